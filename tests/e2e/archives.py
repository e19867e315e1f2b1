"""Writes to a zone, and waits until its archive has the writes."""

import json
from datetime import UTC, datetime
from typing import Any

from tests.e2e import kube, onezones, trust


def write(zone: onezones.Zone, name: str) -> datetime:
    """Allocate a document, and return a time after that."""
    client = trust.one(zone.url(), zone.session())
    client.document.allocate(f'NAME="{name}"', onezones.DOCUMENT_TYPE)
    return datetime.now(UTC)


def names(zone: onezones.Zone) -> list[str]:
    return sorted(zone.documents(zone.leader()).values())


def windows(zone: onezones.Zone) -> list[dict[str, Any]]:
    command = ("exec", zone.leader(), "-c", "oned", "--", "onedb", "archive-list", "--json")
    return list(json.loads(kube.kubectl("-n", zone.namespace, *command)))


def wait_until_archived(zone: onezones.Zone) -> None:
    now = datetime.now(UTC)

    def is_archived() -> bool:
        until = (zone.server_status(zone.leader())["archive"] or {}).get("until")
        return bool(until) and datetime.fromisoformat(until) >= now

    kube.wait_until("the archive is up to date", is_archived, 60)

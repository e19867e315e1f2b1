"""Reaches another zone of the federation, and makes sure that it is the one that was meant."""

from __future__ import annotations

import json
import os
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from oned.cli.client import ApiError, ClientError, UnknownMethodError, client_from_environment
from oned.cli.toolkit.resource import ZONE, CommandError, Resource
from oned.cli.toolkit.session import Session
from oned.model.calls.failures import FailureKind

if TYPE_CHECKING:
    from lxml.etree import _Element

ANSWER_SECONDS = 5.0
"""How long a zone gets for a question that the command can do without."""


class Listed(NamedTuple):
    """A zone as the list of zones has it."""

    oid: int
    name: str
    endpoint: str

    @classmethod
    def of(cls, zone: _Element) -> Listed:
        endpoint = zone.findtext("TEMPLATE/ENDPOINT") or ""
        return cls(int(zone.findtext("ID") or 0), zone.findtext("NAME") or "", endpoint)

    @property
    def has_endpoint(self) -> bool:
        return self.endpoint not in ("", "-")


def answering(session: Session) -> int | None:
    """Return the ID of the zone that answers, to any user. None if it never was in a federation."""
    try:
        settings = session.document("one.system.config")
    except UnknownMethodError:
        return None
    oid = int(settings.findtext("FEDERATION/ZONE_ID") or 0)
    is_alone = settings.findtext("FEDERATION/MODE", "STANDALONE").upper() == "STANDALONE"
    return None if is_alone and not oid else oid


def find(session: Session, text: str) -> Listed:
    """Return the zone with this ID or name. If the current zone is down, ``remember`` may know it.

    Raises:
        CommandError: there is none, or it has no endpoint.
    """
    known = _remembered(session.client.endpoint)
    known = [it for it in known if text == (str(it.oid) if text.isdecimal() else it.name)]
    asked = session.within(ANSWER_SECONDS) if known else session
    try:
        zone = Listed.of(asked.document("one.zone.info", asked.identify(ZONE, text)))
    except ClientError as error:
        if not known or (isinstance(error, ApiError) and error.kind is not FailureKind.TRANSIENT):
            raise
        zone = known[0]
    if not zone.has_endpoint:
        raise CommandError(f"Zone {zone.name} has no ENDPOINT.")
    return zone


def enter(session: Session, zone: Listed) -> Session:
    """Return a session of the same user with that zone.

    Raises:
        CommandError: another zone answers there, as happens with an ENDPOINT on localhost.
    """
    client = client_from_environment(os.environ, zone.endpoint, session.client.session)
    there = Session(lambda: client, verbose=session.verbose)
    found = None
    with suppress(ClientError):  # Commands that show a zone's trouble must still reach it.
        found = answering(there.within(ANSWER_SECONDS))
    if found not in (None, zone.oid):
        raise CommandError(
            f"The ENDPOINT of zone {zone.oid}, {zone.endpoint}, belongs to zone {found}. Correct"
            f" it with 'onezone update {zone.oid}'."
        )
    return there


def identify_in(session: Session, zone_text: str, resource: Resource, text: str) -> int:
    """Return the ID of a zone's local object. Only that zone can look up its name."""
    if text.isdecimal():
        return session.identify(resource, text)
    if (oid := session.identify(ZONE, zone_text)) == (answering(session) or 0):
        return session.identify(resource, text)
    try:
        return enter(session, find(session, str(oid))).identify(resource, text)
    except (ClientError, CommandError) as error:
        raise CommandError(
            f"Zone {oid} was asked for the {resource.word} named {text}, which you can also give by"
            f" its ID there: {error}"
        ) from None


def directory() -> Path:
    """Return the user's directory for ``one_endpoint``."""
    return Path(os.environ.get("HOME", "/")) / ".one"


def remember(session: Session) -> bool:
    """Try to store all zones' endpoints, so that the user can leave a zone that has gone down."""
    with suppress(ClientError, OSError):
        zones = [Listed.of(it) for it in session.within(ANSWER_SECONDS).pool(ZONE).iterfind("ZONE")]
        (directory() / "one_zones").write_text(json.dumps(zones), encoding="utf-8")
        return True
    return False


def _remembered(current: str) -> list[Listed]:
    """Return the stored zones, if the current endpoint is one of theirs."""
    try:
        stored = json.loads((directory() / "one_zones").read_bytes())
        zones = [Listed(int(oid), str(name), str(endpoint)) for oid, name, endpoint in stored]
    except (OSError, ValueError, TypeError):
        return []
    return zones if any(it.endpoint == current for it in zones) else []

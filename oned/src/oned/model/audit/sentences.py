"""Puts audit records into words, for ``onezone audit --text``. The console uses some of them.

The functions take a record as the API shows it. Their results contain users' text, unescaped.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

from oned.model.access.callers import ONEADMIN

_PROVIDERS = {
    "sign-on": "single sign-on",
    "ldap.synchronize": "LDAP",
    "user.suspend": "the identity provider",
}
_UNSET = "unset"


def author(record: dict[str, Any]) -> str:
    """Return who made a record's call: a user with their ID, a provider, or the zone."""
    if record["via"] == "server":
        return _PROVIDERS.get(record["call"], "the zone")
    return f"{record['user']} ({record['uid']})" if record["user"] else "an unknown user"


def title(subject: dict[str, Any]) -> str:
    """Return an object's type, name if any, and ID, such as ``user ann (2)`` or ``acl 5``."""
    name = subject.get("name")
    return f"{subject['type']} " + (f"{name} ({subject['id']})" if name else str(subject["id"]))


def of_changes(record: dict[str, Any]) -> Iterator[str]:
    """Yield a sentence for each object that the call has changed."""
    for change in record.get("changes", ()):
        yield f"{title(change)}: {'; '.join(_phrases(change))}"


def of_administrator(change: dict[str, Any]) -> Iterator[str]:
    """Yield a phrase if the change makes a user an administrator, or ends that."""
    if change["type"] == "user":
        for side, groups in change.get("values", {}).get("groups", {}).items():
            if any(group["id"] == ONEADMIN for group in groups):
                yield (
                    "became an administrator" if side == "added" else "is no administrator any more"
                )


def _phrases(change: dict[str, Any]) -> Iterator[str]:
    """Yield what has happened to one object, beginning with what matters most."""
    values = change.get("values", {})
    if event := change.get("event"):
        yield event
    yield from of_administrator(change)
    for name, sides in values.items():
        if "added" in sides or "removed" in sides:
            for side, members in sides.items():
                yield f"{name} {side}: {', '.join(map(text, members))}"
        elif event:
            yield f"{name}: {text(*sides.values())}"
        else:
            old, new = (text(sides[side]) if side in sides else _UNSET for side in ("old", "new"))
            yield f"{name}: {old} -> {new}"
    if (names := change.get("changed")) and not event:
        more = f" and {change['more']} more" if "more" in change else ""
        yield f"changed {', '.join(names)}{more}"


def text(value: object) -> str:
    """Format a recorded value. A text is quoted, so that it cannot pass for another phrase."""
    if isinstance(value, dict):
        return title(value).partition(" ")[2]
    return "hidden" if value is None else json.dumps(value, ensure_ascii=False)

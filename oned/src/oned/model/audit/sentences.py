"""Puts audit records into words, for ``onezone audit --text``. The console uses some of them.

The functions take a record as the API shows it. Their results contain users' text, unescaped.
"""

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

_NAMING = (".allocate", ".clone", ".instantiate", ".rename", ".reserve", ".disksaveas")
"""The endings of the methods that give an object a name."""
_REFUSALS = {
    "AUTHENTICATION": "The password, token or code was not accepted.",
    "AUTHORIZATION": "The user lacks a right, a quota is used up, or the object is locked.",
    "LOCKED": "The object is locked.",
    "NO_EXISTS": "Something that the request names does not exist.",
    "RPC_API": "A value is not valid.",
}
"""Explanations of the error codes that have a definite meaning."""
_NOT_RECORDED = "The reason is not recorded."


def author(record: dict[str, Any]) -> str:
    """Return who made a record's call: a user with their ID, a provider, or the zone."""
    if record["via"] == "server":
        return _PROVIDERS.get(record["call"], "the zone")
    return f"{record['user']} ({record['uid']})" if record["user"] else "an unknown user"


def of_refusal(method: str, error: str) -> str:
    """Explain a record's error code, or return "" if ``error`` is empty.

    A record has only the code. For a code with many causes, the result names common ones, and
    says that they are no more than that.
    """
    if error == "AUTHORIZATION" and method.endswith(".info"):
        return "The user may not see it."
    if error == "AUTHORIZATION" and method.endswith(".allocate"):
        return "The user lacks a right, or a quota is used up."
    if error not in ("ACTION", "ALLOCATE", "INTERNAL"):
        return error and _REFUSALS.get(error, _NOT_RECORDED)
    if method.endswith(".delete"):
        causes = ["it is still in use", "it is not empty"]
    elif method.endswith(_NAMING):
        causes = ["the name is taken", "a value is not valid"]
    else:
        causes = ["the object's state does not allow it", "a value is not valid"]
    if error == "INTERNAL":
        causes.insert(0, "the zone is disabled")
    return f"{_NOT_RECORDED} Possible causes: {', '.join(causes[:-1])}, or {causes[-1]}."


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

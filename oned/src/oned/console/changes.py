"""Puts the changes in an audit record into everyday words, for Activity.

``onezone audit --text`` prints the same changes tersely, with the names that the record has. The
results contain users' text, unescaped.
"""

import re
from collections.abc import Callable, Iterator
from typing import Any

from oned.console.names import kinds
from oned.model.audit import sentences
from oned.model.calls import wording
from oned.model.work_phrases import capitalized

_PRIVATE = {"new": "600"}
"""The permissions of most new objects, which are not worth a mention."""
_HOLDERS = ("owner", "group", "others")
_RIGHTS = {4: "use", 2: "manage", 1: "administer"}
_FACTS = {"driver": "login method", "admins": "administrators", "grantee": "granted to"}
"""The words for facts whose names would not be understood."""
_SUNSTONE = "FIREEDGE/"
"""The prefix of the settings of OpenNebula's web interface."""


def noun(name: str) -> str:
    """Return the everyday word for a type in audit records, such as "network" for "vnet"."""
    return wording.noun(kinds()[name].word) if name in kinds() else "ACL rule"


def of_record(record: dict[str, Any]) -> Iterator[str]:
    """Yield a sentence for each object that the call has changed."""
    for change in record.get("changes", ()):
        title = f"{capitalized(noun(change['type']))} {_text(change)}"
        details = "; ".join(_phrases(change))
        if event := change.get("event"):
            title += f" was {event}"
        yield f"{title}: {details}" if details else title


def _phrases(change: dict[str, Any]) -> Iterator[str]:
    """Yield what has changed in one object, beginning with what matters most."""
    event = change.get("event")
    yield from sentences.of_administrator(change)
    for name, sides in change.get("values", {}).items():
        label = _label(name)
        show: Callable[[object], str] = _permissions if name == "permissions" else _text
        if (change["type"], name) == ("acl", "rule"):
            label, show = "allows", _rule
        if "added" in sides or "removed" in sides:
            for side, members in sides.items():
                yield f"{label} {side}: {', '.join(map(_text, members))}"
        elif event:
            # Every new group gets Sunstone's views, which grant no rights.
            if (name, sides) != ("permissions", _PRIVATE) and not name.startswith(_SUNSTONE):
                yield f"{label} {show(*sides.values())}"
        elif "old" not in sides:
            yield f"{label} set to {show(sides['new'])}"
        elif "new" not in sides:
            yield f"{label} removed, which was {show(sides['old'])}"
        else:
            yield f"{label} changed from {show(sides['old'])} to {show(sides['new'])}"
    if (names := change.get("changed")) and not event:
        more = f" and {change['more']} more" if "more" in change else ""
        yield f"changed {', '.join(map(_label, names))}{more}"


def _label(name: str) -> str:
    """Return the words for a fact. Attributes are in upper case, and stay as users typed them."""
    if name.startswith(_SUNSTONE):
        return f"Sunstone's {name.removeprefix(_SUNSTONE).replace('_', ' ').lower()}"
    return _FACTS.get(name, name.replace("_", " ")) if name.islower() else name


def _permissions(mode: object) -> str:
    """Spell out octal permissions, such as "640 (owner: use, manage; group: use)"."""
    if not (isinstance(mode, str) and mode.isdecimal()):
        return _text(mode)
    holders = []
    for holder, digit in zip(_HOLDERS, mode, strict=False):
        if rights := [word for bit, word in _RIGHTS.items() if int(digit) & bit]:
            holders.append(f"{holder}: {', '.join(rights)}")
    return f"{mode} ({'; '.join(holders) or 'no rights'})"


def _rule(rule: object) -> str:
    """Spell out an ACL rule's rights, followed by the rule as ``oneacl`` takes it."""
    rights = re.search(r" ([A-Z+]+)(?: \S+)?$", str(rule))
    return f"{rights[1].lower().replace('+', ', ')} ({_text(rule)})" if rights else _text(rule)


def _text(value: object) -> str:
    """Format a recorded value. A text is quoted, so that it cannot pass for another phrase."""
    if isinstance(value, dict):
        name = value.get("name")
        return f"{sentences.text(name)} (#{value['id']})" if name else f"#{value['id']}"
    if isinstance(value, bool):
        return "yes" if value else "no"
    return sentences.text(value)

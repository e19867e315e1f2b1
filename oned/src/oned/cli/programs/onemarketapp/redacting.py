"""Removes the secrets from a VM template that is published: everybody can read an app."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from oned.cli.terminal import echo
from oned.template.types import BOOLEAN
from oned.template.user_inputs import UserInput

if TYPE_CHECKING:
    from lxml.etree import _Element

    from oned.cli.toolkit.session import Session

_SECRET_NAME = re.compile(
    r"PASSW(OR)?D|PASSPHRASE|SECRET|CREDENTIAL|(PRIVATE|API|ACCESS)_?KEY|(^|_)(PASS|PSK|TOKEN)(_|$)"
)
_VARIABLE = re.compile(r"\$(\w+)(\[[^\]]*\])?")


def without_secrets(
    session: Session, template: _Element
) -> Iterator[tuple[str, str | dict[str, str]]]:
    """Yield the template's attributes, and say what is left out."""
    config = session.document("one.system.config")
    paths = {(each.text or "").upper() for each in config.iterfind("VM_ENCRYPTED_ATTR")}
    inputs = {str(it.tag): it.text or "" for it in template.iterfind("TEMPLATE/USER_INPUTS/*")}
    paths |= {name for name, it in inputs.items() if UserInput.parse(it).kind == "password"}

    def keeps(path: str, value: str) -> bool:
        name = path.rpartition("/")[2]
        if not value or not (path in paths or name in paths or _SECRET_NAME.search(name)):
            return True
        variable = _VARIABLE.fullmatch(value)
        if (variable and (variable[1] in inputs or variable[2])) or (
            name in ("TOKEN", "RANDOM_PASSWD") and BOOLEAN.read(value, None) is not None
        ):
            return True
        echo(f"Left out {path}: everybody can read an app.", err=True)
        return False

    for element in template.iterfind("TEMPLATE/*"):
        tag = str(element.tag)
        items = {str(it.tag): it.text or "" for it in element}
        if not items:
            if keeps(tag, element.text or ""):
                yield tag, element.text or ""
        elif tag == "USER_INPUTS":
            for name, definition in items.items():
                if not keeps(f"{tag}/{name}", UserInput.parse(definition).default):
                    items[name] = "|".join(definition.split("|")[:3])
            yield tag, items
        else:
            kept = {key: it for key, it in items.items() if keeps(f"{tag}/{key}", it)}
            if tag == "GRAPHICS" and items.get("PASSWD") and "PASSWD" not in kept:
                kept |= {"RANDOM_PASSWD": "YES"}  # The console must not be open instead.
            yield tag, kept

"""Removes the secrets from a VM template that is published: everybody can read an app."""

import re
from collections.abc import Iterator

lazy from lxml.etree import _Element

from oned.cli.terminal import echo
from oned.template import secret_names
from oned.template.types import BOOLEAN
from oned.template.user_inputs import UserInput
lazy from oned.cli.toolkit.session import Session

_VARIABLE = re.compile(r"\$(\w+)(\[[^\]]*\])?")


def without_secrets(
    session: Session, template: _Element
) -> Iterator[tuple[str, str | dict[str, str]]]:
    """Yield the template's (name, value) pairs without secrets, and report each omission.

    A removed console password is replaced with RANDOM_PASSWD.
    """
    config = session.document("one.system.config")
    paths = {(setting.text or "").upper() for setting in config.iterfind("VM_ENCRYPTED_ATTR")}
    inputs = {
        str(item.tag): item.text or "" for item in template.iterfind("TEMPLATE/USER_INPUTS/*")
    }
    paths |= {name for name, text in inputs.items() if UserInput.parse(text).kind == "password"}

    def keeps(path: str, value: str) -> bool:
        """Return True if the attribute holds no secret. Otherwise print that it is left out."""
        name = path.rpartition("/")[2]
        if not value or not (path in paths or name in paths or secret_names.is_secret(name)):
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
        items = {str(item.tag): item.text or "" for item in element}
        if not items:
            if keeps(tag, element.text or ""):
                yield tag, element.text or ""
        elif tag == "USER_INPUTS":
            for name, definition in items.items():
                if not keeps(f"{tag}/{name}", UserInput.parse(definition).default):
                    items[name] = "|".join(definition.split("|")[:3])
            yield tag, items
        else:
            kept = {key: text for key, text in items.items() if keeps(f"{tag}/{key}", text)}
            if tag == "GRAPHICS" and items.get("PASSWD") and "PASSWD" not in kept:
                kept |= {"RANDOM_PASSWD": "YES"}  # The console must not be open instead.
            yield tag, kept

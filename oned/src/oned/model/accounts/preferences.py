"""The attributes of users and groups that the server reads."""

from __future__ import annotations

from oned.config.guards import OPERATIONS
from oned.config.settings import VM_OPERATIONS
from oned.template import Template, types
from oned.template.schema import Fields, Schema


class _Operations(types.ListOf[str]):
    def canonical(self, text: str) -> str:
        """Rewrite only a list that splitting at commas and blanks would misread."""
        is_plain = list(self.read(text, ())) == text.lower().replace(",", " ").split()
        return text if is_plain else super().canonical(text)


_ORDER = types.Choice("ASC", "DESC")
_DEFAULTS: Fields = {
    "DEFAULT_IMAGE_PERSISTENT": types.BOOLEAN,
    "DEFAULT_IMAGE_PERSISTENT_NEW": types.BOOLEAN,
    "API_LIST_ORDER": _ORDER,
}
_OPERATIONS = _Operations(types.Choice(*OPERATIONS), ", ")

GROUP = Schema(
    {
        **_DEFAULTS,
        "OPENNEBULA": Schema(_DEFAULTS, guarded=tuple(_DEFAULTS)),
        **dict.fromkeys(VM_OPERATIONS, _OPERATIONS),
    },
    guarded=(*_DEFAULTS, *VM_OPERATIONS),
    rewritten=VM_OPERATIONS,
)
USER = Schema(
    {**GROUP.fields, "UMASK": types.Pattern("0?[0-7]{1,3}", "three octal digits, such as 177")},
    guarded=GROUP.guarded,
    rewritten=GROUP.rewritten,
)


def setting(template: Template, name: str) -> str:
    """Read a setting from the vector OPENNEBULA, or else from an attribute of its own."""
    vector = template.vector("OPENNEBULA")
    return (vector.get(name, "") if vector else "") or template.get(name)


def list_order(template: Template) -> str:
    """ASC or DESC; empty if the user has not chosen."""
    return _ORDER.read(setting(template, "API_LIST_ORDER"), "")

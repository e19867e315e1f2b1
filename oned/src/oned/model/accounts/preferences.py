"""The attributes of users and groups that the server reads."""

from dataclasses import replace
from typing import Any

from oned.config.guards import OPERATIONS
from oned.config.settings import VM_OPERATIONS
from oned.model.accounts.second_factors import REQUIRED
from oned.template import Template, types
from oned.template.schema import Schema, lenient


class _Operations(types.ListOf[str]):
    def canonical(self, text: str) -> str:
        """Return the form in which to store ``text``, a list of VM operation names.

        That is ``text`` itself if splitting it at commas and spaces gives the right names, ignoring
        case. Otherwise it is the list in standard spelling.
        """
        is_plain = list(self.read(text, ())) == text.lower().replace(",", " ").split()
        return text if is_plain else super().canonical(text)


_ORDER = types.Choice("ASC", "DESC")
_DEFAULTS = lenient(
    {
        "DEFAULT_IMAGE_PERSISTENT": types.BOOLEAN,
        "DEFAULT_IMAGE_PERSISTENT_NEW": types.BOOLEAN,
        "API_LIST_ORDER": _ORDER,
    }
)
_OPERATIONS = _Operations(types.Choice(*OPERATIONS), ", ").tolerating(types.TEXT)
_UMASK = types.Pattern("0*[0-7]{1,3}", "three octal digits, such as 177").lenient()

USER_QUOTA = "USER_QUOTA"
_USER_QUOTA = types.Integer(-2)

_COMMON = Schema(
    {
        **_DEFAULTS,
        "OPENNEBULA": Schema(_DEFAULTS, hinted=tuple(_DEFAULTS)),
        **dict.fromkeys(VM_OPERATIONS, _OPERATIONS),
    },
    hinted=(*_DEFAULTS, *VM_OPERATIONS),
    rewritten=VM_OPERATIONS,
)
_OF_GROUP: dict[str, types.Type[Any]] = {USER_QUOTA: _USER_QUOTA, REQUIRED: types.BOOLEAN}
GROUP = replace(_COMMON, fields={**_COMMON.fields, **_OF_GROUP}, guarded=tuple(_OF_GROUP))
USER = replace(_COMMON, fields={**_COMMON.fields, "UMASK": _UMASK})


def setting(template: Template, name: str) -> str:
    """Return a setting from the vector OPENNEBULA, else from a top-level attribute, else ""."""
    vector = template.vector("OPENNEBULA")
    return (vector.get(name, "") if vector else "") or template.get(name)


def list_order(template: Template) -> str:
    """Return the user's sort order for lists: "ASC", "DESC", or "" if none is chosen."""
    return _ORDER.read(setting(template, "API_LIST_ORDER"), "")


def user_quota(template: Template) -> int:
    """The most members that a group may have; negative if there is no limit."""
    return _USER_QUOTA.read(template.get(USER_QUOTA), -1)


def umask(template: Template, default: int) -> int:
    """Return the template's octal UMASK as a number, or ``default`` if it is missing or invalid."""
    text = _UMASK.read(template.get("UMASK"), "")
    return int(text, 8) if text else default

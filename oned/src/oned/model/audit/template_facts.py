"""Decides how much an audit record may say about each attribute of a template.

This applies to the templates of users, groups, VDCs and security groups. A fact is recorded in
full, unless it is wrapped in ``Secret`` or ``Label``.
"""

import re
from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass
from typing import Any

from oned.config.settings import VM_OPERATIONS
from oned.model.accounts import preferences, second_factors
from oned.template import Template

LABEL_MAX = 256
"""The most characters of a recorded value that grants no right."""

RIGHTS = frozenset(
    {
        *(*VM_OPERATIONS, "UMASK", preferences.USER_QUOTA, second_factors.REQUIRED),
        *("OIDC_GROUP", "GROUP_DN", "EXPLICIT_ACCESS", "SECURITY_GROUPS"),
    }
)
"""The attributes that grant or limit rights."""

FULL_DN = re.compile(r"[\w.-]++ ?=.+,(?: |%20)?(?:dc|ou?|cn?|l|st) ?=[^,]++", re.IGNORECASE)
"""A DN with several components and a usual root. Other texts hardly have this form by chance."""
_DN = re.compile(r"\s*+[\w.-]{1,32}+\s*+=[^=]")
_USUAL_DN = re.compile(r"\s*+(cn|ou|uid)\s*+=", re.IGNORECASE)
_SECRET_NAME = re.compile(
    "PASS|PWD|SECRET|TOKEN|KEY|CRED|AUTH|PRIV|BEARER|COOKIE|SESSION|HASH|SALT|SEED|OTP|FACTOR"
    "|RECOVERY|LICEN[CS]E|SCRIPT(?!ION)|USER_?DATA|(?<![A-Z])(PW|PIN|PSK|PAT|JWT|MFA|2FA)(?![A-Z])"
)
_SECRET_TEXT = re.compile(
    r"(pass|pw|secret|token|key)\w{0,16}\W{0,2}([:=]|is\b)"  # password=...
    r"|:[^\s:@]++@"  # a URL with a password
    r"|-----BEGIN|bearer\s",
    re.IGNORECASE,
)
_ENCODED = re.compile(r"[A-Za-z0-9+/]{20}")
"""Part of a key, a hash or an encrypted value."""

Facts = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Secret:
    """A value that is compared, but never recorded. If ``is_essential``, its name always is."""

    value: object
    is_essential: bool = True


@dataclass(frozen=True, slots=True)
class Label:
    """A value that grants no right, and may be left out of a long record."""

    value: object


def mappings(group: Template) -> set[tuple[str, str]]:
    """Return the (attribute, value) pairs that may map a provider's or LDAP group to this group.

    LDAP's attribute is configured on each server, so every value in the form of a DN counts.
    """
    return {
        (name, value)
        for name, value, _ in group
        if isinstance(value, str) and (name in ("OIDC_GROUP", "GROUP_DN") or _DN.match(value))
    }


def of_template(
    template: Template, secrets: Collection[str], possible_rights: Collection[str] = ()
) -> Facts:
    """Return a fact for each attribute, named ``NAME`` or ``VECTOR/ITEM``.

    The value of a repeated attribute is a list. ``secrets`` has the paths that are known to
    be secret. Attributes in ``possible_rights`` are recorded in full, unless they look secret.
    """
    texts_by_path: defaultdict[str, list[str]] = defaultdict(list)
    for name, value, _ in template:
        if isinstance(value, str):
            texts_by_path[name].append(value)
        else:
            for item, text in value.items():
                texts_by_path[f"{name}/{item}"].append(text)
    return {
        path: Secret(texts) if path in secrets else _fact(path, texts, path in possible_rights)
        for path, texts in texts_by_path.items()
    }


def _fact(path: str, texts: list[str], may_be_right: bool) -> object:
    """Return an attribute's value as a right, ``Label`` or ``Secret``. Long labels are secret."""
    value = texts[0] if len(texts) == 1 else texts
    if path in RIGHTS:
        return value
    joined = "\n".join(texts)
    if (
        (len(joined) > LABEL_MAX and not may_be_right)
        or _SECRET_NAME.search(path)
        or _SECRET_TEXT.search(joined)
        or not all(map(_USUAL_DN.match, filter(_ENCODED.search, texts)))
    ):
        return Secret(value, is_essential=may_be_right)
    return value if may_be_right else Label(value)

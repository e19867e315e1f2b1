"""Reads OpenNebula's ldap_auth.conf: YAML whose keys are Ruby symbols."""

import re
from pathlib import Path
from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta, Struct, field
lazy import yaml

from oned.base import addresses, textfiles
from oned.base.errors import ConfigError

SIZE_MAX = 64 * 1024

LDAPS_PORTS = (636, 3269)
"""The ports on which TLS begins at once. The second is Active Directory's global catalog."""

_NAME = r"(?:[A-Za-z][\w-]*|\d+(?:\.\d+)+)"
_Name = Annotated[str, Meta(pattern=rf"^{_NAME}(?:;[\w-]+)*$")]
"""An attribute by name or OID, with options."""
_Match = Annotated[str, Meta(pattern=rf"^{_NAME}(?:;[\w-]+)*(?::dn)?(?::{_NAME})?$")]
"""An attribute, perhaps with a matching rule."""
_Method = Literal["simple_tls", "start_tls"]


class _Strict(Struct, frozen=True, forbid_unknown_fields=True):
    """Rejects unknown keys, since a misspelt ``:encryption`` or ``:group`` must be noticed."""


class TlsOptions(_Strict, frozen=True):
    ca_file: str | None = None
    ssl_version: str = ""
    """Unused: the newest version that both sides have is negotiated."""
    verify_mode: Literal[1, "OpenSSL::SSL::VERIFY_PEER"] = 1


class Encryption(_Strict, frozen=True):
    method: _Method | None = None
    tls_options: TlsOptions = field(default_factory=TlsOptions)


class Server(_Strict, frozen=True):
    """One LDAP server. The group mapping is never cached, so its file and timeout are unused."""

    base: str
    host: str = "localhost"
    port: Annotated[int, Meta(ge=1, le=65535)] = 389
    user: str | None = None
    password: str | None = None
    auth_method: Literal["simple", "anonymous"] = "simple"
    encryption: _Method | Encryption | bool | None = None
    timeout: Annotated[int, Meta(ge=1, le=60)] = 15
    user_field: _Name = "cn"
    group: str | None = None
    group_base: str | None = None
    group_field: _Match = "member"
    user_group_field: _Name = "dn"
    group_admin_group_dn: str | None = None
    rfc2307bis: bool = True
    mapping_key: _Name = "GROUP_DN"
    mapping_default: Annotated[int, Meta(ge=0, lt=2**31)] | None = None
    mapping_generate: bool = True
    mapping_filename: str = ""
    mapping_timeout: int = 0
    attributes: tuple[str, ...] = ()
    """Unused: those that a login needs are always read."""

    def __post_init__(self) -> None:
        """Raise ValueError if the credentials are inconsistent, or a mapping file is requested."""
        if bool(self.user) != bool(self.password):
            raise ValueError("give both :user and :password, or neither")
        if self.auth_method == "anonymous" and self.user:
            raise ValueError(":auth_method: :anonymous takes no :user")
        if not self.mapping_generate:
            raise ValueError("mapping files are not supported: set GROUP_DN in the groups")

    @property
    def tls(self) -> Encryption | None:
        """The TLS settings, always with a method; None for clear text.

        Clear text needs ``:encryption: false``, or a loopback host and no ``:encryption``.
        """
        given = self.encryption
        is_ldaps = self.port in LDAPS_PORTS
        if given is False or (given is None and not is_ldaps and addresses.is_loopback(self.host)):
            return None
        if not isinstance(given, Encryption):
            given = Encryption(given if isinstance(given, str) else None)
        usual: _Method = "simple_tls" if is_ldaps else "start_tls"
        return Encryption(given.method or usual, given.tls_options)


class Directories(Struct, frozen=True):
    """Each directory is a list of servers that replicate each other."""

    order: list[list[Server]]
    by_pattern: dict[re.Pattern[str], list[Server]]

    def select(self, name: str) -> tuple[str, list[list[Server]]]:
        """Return the user name to search for, and the directories to search, for the login
        ``name``.

        The first regex of ``:match_user_regex`` that matches ``name`` chooses the directory, and
        its first group, if any, is the user name. Without a match, return ``name`` and the
        directories of ``:order``.
        """
        for pattern, servers in self.by_pattern.items():
            if match := pattern.search(name):
                return (match[1] if pattern.groups else "") or name, [servers]
        return name, self.order


def load(path: Path) -> Directories:
    """Read the file.

    Raises:
        ConfigError: it is missing or invalid. The message quotes no password.
    """
    try:
        document = yaml.safe_load(textfiles.read_text(path, SIZE_MAX))
        return _directories(msgspec.convert(_without_symbols(document), dict[str, Any]))
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        raise ConfigError(f"{path}:{mark.line + 1 if mark else 1}: invalid YAML") from None
    except (OSError, RecursionError, ValueError, re.error, msgspec.ValidationError) as error:
        raise ConfigError(f"{path}: {error}") from None


def _directories(document: dict[str, Any]) -> Directories:
    """Build the directories from the parsed file, which needs ``order`` or ``match_user_regex``."""

    def servers(names: Any) -> list[Server]:
        """Return the settings of the LDAP servers that ``names`` refers to, as a flat list.

        ``names`` is one server's name, or nested lists or dicts of names. Raise ValueError if the
        file does not define one of them.
        """
        if isinstance(names, (dict, list)):
            members = names.values() if isinstance(names, dict) else names
            return [server for member in members for server in servers(member)]
        if names not in document:
            raise ValueError(f"the server {names!r} is not defined")
        return [msgspec.convert(document[names], Server, strict=False)]

    order = msgspec.convert(document.get("order") or [], list[Any])
    patterns = msgspec.convert(document.get("match_user_regex") or {}, dict[str, Any])
    if bool(order) == bool(patterns):
        raise ValueError("give either :order or :match_user_regex")
    return Directories(
        [servers(entry) for entry in order],
        {re.compile(text, re.IGNORECASE): servers(entry) for text, entry in patterns.items()},
    )


def _without_symbols(value: Any, key: str = "") -> Any:
    """Return parsed YAML without the leading colons of Ruby symbols.

    They are removed from keys, and from a value whose ``key`` takes a symbol.
    """
    if isinstance(value, dict):
        plain = {str(name).removeprefix(":"): item for name, item in value.items()}
        return {name: _without_symbols(item, name) for name, item in plain.items()}
    is_symbol = isinstance(value, str) and key in {"auth_method", "encryption", "method"}
    return value.removeprefix(":") if is_symbol else value

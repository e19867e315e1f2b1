"""Digests of the settings that all servers of a zone should share.

Every setting counts, unless it is declared ``per_server``. Servers of different releases compare
these digests, so the form of a value must not change.
"""

import hashlib
import json
import re
from collections.abc import Iterator
from dataclasses import fields
from pathlib import Path
from typing import Any

import msgspec

from oned.base.errors import ConfigError
from oned.config import guards, kinds, ldap, names, restricted
from oned.config.archive import Location
from oned.config.declarations import METADATA, PER_SERVER, Group, Section, Single
from oned.config.settings import ENCRYPTED_SUFFIX, RESTRICTED_SUFFIX, Config, VmOperationSettings
from oned.template.ranks import RANK

_ANY_CASE = ("DEFAULT_AUTH", "MAC_PREFIX")
_NOT_COMPARED_IN_LDAP = ("password", "attributes", "mapping_filename", "mapping_timeout")


def digests(config: Config) -> dict[str, str]:
    """Return a digest of each shared setting's normalized value, by its name in oned.conf.

    Settings that have no effect in this server are left out.
    """
    values = dict(_values(config))
    for resource in guards.RESOURCES:
        guarded = set(config.restricted_attributes.get(resource, ()))
        guarded |= {implied for name, implied in restricted.IMPLIED.items() if name in guarded}
        values[resource + RESTRICTED_SUFFIX] = sorted(guarded)
        values[resource + ENCRYPTED_SUFFIX] = sorted(config.encrypted_attributes.get(resource, ()))
    return {
        name: _digest(value) for name, value in values.items() if name not in names.WITHOUT_EFFECT
    }


def ldap_digest(path: Path) -> str:
    """Return a digest of the LDAP file's settings without passwords; "invalid" if loading fails."""
    try:
        directories = ldap.load(path)
    except ConfigError:
        return "invalid"
    order = [[*map(_given, servers)] for servers in directories.order]
    patterns = [
        [regex.pattern, *map(_given, servers)] for regex, servers in directories.by_pattern.items()
    ]
    return _digest([order, patterns])


def _given(server: ldap.Server) -> dict[str, object]:
    """Return an LDAP server's non-default options, without its password and unused options.

    Defaults are left out so that a release with a further option has the same digest. Of the
    encryption settings, only the method counts.
    """
    options = {
        option.name: value
        for option in msgspec.structs.fields(server)
        if (value := getattr(server, option.name)) != option.default
        and option.name not in _NOT_COMPARED_IN_LDAP
    }
    return options | {"encryption": server.tls and server.tls.method}


def _values(settings: Any, prefix: str = "") -> Iterator[tuple[str, object]]:
    """Yield the name and normalized value of each setting that is not ``per_server``.

    Items of sections are named ``SECTION/ITEM``. An optional section also yields whether it is set.
    """
    for item in fields(settings):
        value = getattr(settings, item.name)
        match None if item.metadata.get(PER_SERVER) else item.metadata.get(METADATA):
            case Single(name, kind):
                yield prefix + name, _meaning(name, kind, value)
            case Section(name, optional=is_optional):
                if is_optional:
                    yield name, value is not None
                if value is not None:
                    yield from _values(value, f"{name}/")
            case Group() if isinstance(value, VmOperationSettings):
                yield from _operations(value)
            case Group():
                yield from _values(value)
            case _:
                pass


def _meaning(name: str, kind: kinds.Kind, value: Any) -> object:
    """Normalize a value, so that equivalent spellings have the same digest."""
    text = kind.format(value)
    if isinstance(kind, kinds.Rights):
        return sorted(set(text.split("+")) - {"", "-"})
    if isinstance(kind, kinds.PortRanges):
        return sorted(set().union(*value))
    if isinstance(kind, kinds.HostPorts):
        return sorted(value)
    if isinstance(kind, Location):
        return text.removeprefix("file://").rstrip("/")
    if isinstance(kind, kinds.PasswordLength) and value == kinds.PASSWORD_LENGTH_MIN:
        return "1"  # the default in 0.7
    if kind is RANK:
        return re.findall(r'"[^"]*"|[\w.]+|\S', text)
    return text.lower() if name in _ANY_CASE else text


def _operations(settings: VmOperationSettings) -> Iterator[tuple[str, object]]:
    """Yield ``(name, sorted operations)`` for VM_ADMIN_, VM_MANAGE_ and VM_USE_OPERATIONS.

    An operation that is in several lists appears only in the first of them, which requires the
    highest right.
    """
    decided: set[str] = set()
    for right in ("admin", "manage", "use"):  # The strictest list wins.
        words = set(getattr(settings, right).lower().replace(",", " ").split())
        yield f"VM_{right.upper()}_OPERATIONS", sorted(words - decided)
        decided |= words


def _digest(value: object) -> str:
    """Return the first 12 hex digits of the SHA-256 of a value's JSON."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:12]

"""Compares the old daemon's oned.conf with that of this server. No setting is copied."""

import re
from collections.abc import Iterator
from dataclasses import fields
from pathlib import Path
from typing import Any, NamedTuple

from oned.base import textfiles
from oned.base.errors import ConfigError, TemplateError
from oned.config import Config, names, parse_config
from oned.config.declarations import METADATA, Group, Section, Single
from oned.config.reader import MAXIMUM_SIZE
from oned.config.settings import ALWAYS_ENCRYPTED, ENCRYPTED_SUFFIX, RESTRICTED_SUFFIX
from oned.importing.findings import Finding, Severity
from oned.importing.staging import SourceError
from oned.model.common import checks
from oned.model.zones import LOCAL_ZONE
from oned.template import Template

_KIND = "SETTING"
_DAEMON_SETTINGS = frozenset(
    {
        *("PORT", "LISTEN_ADDRESS", "LOG", "DB", "FEDERATION", "RAFT", "HM_MAD"),
        *("MAX_CONN", "MAX_CONN_BACKLOG", "KEEPALIVE_TIMEOUT", "TIMEOUT", "MESSAGE_SIZE"),
        *("LOG_RESULT_LENGTH", "MONITORING_INTERVAL_HOST", "MONITORING_INTERVAL_DATASTORE"),
        *names.WITHOUT_EFFECT,
    }
)
"""Settings that describe the old daemon rather than its cloud, and are not compared."""
_LEADER_HOOKS = ("RAFT_LEADER_HOOK", "RAFT_FOLLOWER_HOOK")
_OF_ABSENT_DRIVERS = re.compile(
    r"(VM|IMAGE|VNET|DATASTORE)/((NIC|NIC_ALIAS|DISK)/)?VCENTER_\w+"
    r"|HOST/((VCENTER|NSX|EC2|AZ)_\w+|ONE_PASSWORD)"
)
"""Attributes, as RESOURCE/PATH, that only the drivers for vCenter and other clouds used."""


def load(path: Path) -> tuple[Template, Config]:
    """Read the old oned.conf, and return its raw attributes and a ``Config`` parsed from them.

    That ``Config`` ignores the settings of the daemon itself, such as PORT, LOG and RAFT, but
    includes DB. Raise ``SourceError`` if the file is unreadable, empty or invalid.
    """
    try:
        attributes = Template.parse(textfiles.read_text(path, MAXIMUM_SIZE), literal=True)
        if not attributes:
            raise SourceError(f"{path} has no settings")
        left_out = (_DAEMON_SETTINGS - {"DB"}).union(_LEADER_HOOKS)
        policy = Template.stored(it for it in attributes if it.name not in left_out)
        return attributes, parse_config(policy.to_text(), path=path)
    except OSError as error:
        raise SourceError(f"{path}: {error.strerror}") from None
    except TemplateError as error:
        raise SourceError(f"{path}: {error}") from None
    except ConfigError as error:  # Its line number is that of the rendered text.
        raise SourceError(f"{path}: {str(error).partition(': ')[2]}") from None


class Place(NamedTuple):
    """The old zone's place in its federation. Only its oned.conf says which zone a database is."""

    zone_id: int = LOCAL_ZONE
    is_slave: bool = False


def place(attributes: Template) -> Place:
    """Return the old zone's ID, and whether it is a slave, from its FEDERATION setting.

    As in OpenNebula, a standalone zone ignores its ZONE_ID. A master may omit it. Otherwise, raise
    ``SourceError`` if ZONE_ID is not a number.
    """
    federation = checks.given(attributes.vector("FEDERATION"))
    mode = federation.get("MODE", "").upper()
    zone_id = federation.get("ZONE_ID", "")
    if mode not in ("MASTER", "SLAVE"):
        return Place()
    if mode == "MASTER" and not zone_id:
        return Place()
    if not re.fullmatch("[0-9]{1,10}", zone_id):
        raise SourceError(f"the old oned.conf has MODE = {mode}, but no number as its ZONE_ID")
    return Place(int(zone_id), mode == "SLAVE")


def not_given() -> Finding:
    """Return the note that no settings were compared, because the old oned.conf was not given."""
    problem = "The old oned.conf was not read, so its settings were not compared."
    action = "Give it with --old-config, and put the drivers' settings files beside it."
    return Finding(Severity.NOTE, _KIND, None, "", problem, action)


def compare(attributes: Template, old: Config, new: Config) -> Iterator[Finding]:
    """Yield notes for the import's report about old settings that differ in ``new``, or have no
    effect.

    ``attributes`` is the old file, and ``old`` its parsed form. Values that describe only the
    daemon, such as PORT and LOG, are not compared. Yield an error if ``old`` and ``new`` name the
    same MySQL schema.
    """
    pairs = {name: (before, after) for name, before, after in _pairs(old, new)}
    for name, (before, after) in pairs.items():
        if before != after and name in attributes and name not in _DAEMON_SETTINGS:
            text = " ".join(Template.stored(attributes.attributes(name)[:1]).to_text().split())
            problem = "It differs in the new oned.conf."
            action = f"To keep it, set: {text}"
            yield Finding(Severity.NOTE, _KIND, None, name, problem, action)
    yield from _list_findings(attributes, new)
    yield from _zone_findings(attributes)
    before = old.database
    after = new.database
    if before.backend == after.backend == "mysql" and (
        before.server,
        before.port,
        before.schema,
    ) == (after.server, after.port, after.schema):
        problem = "The new oned.conf names the old daemon's schema, which must stay as it is."
        yield Finding(Severity.ERROR, _KIND, None, "DB", problem, "Give it another DB_NAME.")
    list_suffixes = (RESTRICTED_SUFFIX, ENCRYPTED_SUFFIX)
    if unused := sorted(
        key for key in attributes.names() if not (key in pairs or key.endswith(list_suffixes))
    ):
        problem = f"These settings have no effect here: {', '.join(unused)}."
        yield Finding(Severity.NOTE, _KIND, None, "", problem, "Check those that you changed.")


def _list_findings(attributes: Template, new: Config) -> Iterator[Finding]:
    """Yield a note for each old list of restricted or encrypted attributes with more than ``new``.

    Attributes of drivers that do not exist here are skipped. The advice keeps what ``new`` guards.
    """
    for suffix, lists, effect in (
        (RESTRICTED_SUFFIX, new.restricted_attributes, "Users could set"),
        (ENCRYPTED_SUFFIX, new.encrypted_attributes, "These would not be decrypted"),
    ):
        for name in (key for key in attributes.names() if key.endswith(suffix)):
            resource = name.removesuffix(suffix)
            current = lists.get(resource, ())
            always = ALWAYS_ENCRYPTED.get(resource, ()) if suffix == ENCRYPTED_SUFFIX else ()
            old = tuple(str(path).upper() for path in attributes.values(name) if path)
            if lost := [
                path
                for path in old
                if not _covers((*current, *always), path)
                and not _OF_ABSENT_DRIVERS.fullmatch(f"{resource}/{path}")
            ]:
                action = "Copy all its lines to the new oned.conf."
                if added := [path for path in current if not _covers(old, path)]:
                    action += f" They replace the default list, so also add: {', '.join(added)}."
                problem = f"{effect}: {', '.join(lost)}."
                yield Finding(Severity.NOTE, _KIND, None, name, problem, action)


def _covers(known: tuple[str, ...], path: str) -> bool:
    """Return True if ``known`` lists the attribute ``path``, by name or as ``VECTOR/*``."""
    return path.upper() in known or f"{path.upper().partition('/')[0]}/*" in known


def _pairs(old: Any, new: Any) -> Iterator[tuple[str, object, object]]:
    """Yield ``(name, old value, new value)`` for each top-level setting of two configurations.

    For RAFT_LEADER_HOOK and RAFT_FOLLOWER_HOOK both values are None, so that they never differ.
    """
    for item in fields(old):
        before = getattr(old, item.name)
        after = getattr(new, item.name)
        match item.metadata.get(METADATA):
            case Single(name=name) | Section(name=name) if name not in _LEADER_HOOKS:
                yield name, before, after
            case Section(name=name):
                yield name, None, None
            case Group():
                yield from _pairs(before, after)
            case _:
                pass


def _zone_findings(attributes: Template) -> Iterator[Finding]:
    """Yield a note if the old file has Raft hooks, and one if it enables MAC_GLOBAL_SPACE."""
    if any(name in attributes for name in _LEADER_HOOKS):
        problem = "The old servers move an address, or run a command, when their leader changes."
        action = "Give the address to the new zone only after the old servers are stopped."
        yield Finding(Severity.NOTE, _KIND, None, _LEADER_HOOKS[0], problem, action)
    if checks.is_yes(attributes, "MAC_GLOBAL_SPACE"):
        problem = "New address ranges get MAC addresses from MAC_PREFIX and their IP addresses."
        action = "Set MAC in ranges that overlap on one bridge."
        yield Finding(Severity.NOTE, _KIND, None, "MAC_GLOBAL_SPACE", problem, action)

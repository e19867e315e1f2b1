"""Checks the template of a datastore, and completes it with what follows from its drivers."""

from __future__ import annotations

import re
from contextlib import suppress

from oned.config import Config
from oned.config.kinds import is_host
from oned.methods.failures import internal, later
from oned.resources.clusters import DEFAULT
from oned.resources.datastores.model import MOUNTED, NO_DRIVER, Datastore, Type
from oned.state.orders import DUMMY
from oned.state.permissions import MEMBERS_USE
from oned.template import Template

_COPYING = ("ssh", "local", DUMMY)
_OTHER_DRIVERS = (
    *("ceph", "dev", "fs_lvm", "fs_lvm_ssh", "interactive", "iscsi_libvirt", "lvm", "netapp"),
    *("purefa", "restic", "rsync", "virtiofs", *MOUNTED),
)

# Whatever TM_MAD is, a VM runs from copies on its host's own disk.
_OF_SYSTEM = dict.fromkeys(("SHARED", "DS_MIGRATE", "DS_LIVE_MIGRATE", "DS_MIGRATE_SNAP"), "NO")
_OF_OTHERS = dict.fromkeys(("LN_TARGET", "CLONE_TARGET"), "SYSTEM")

_DIRECTORIES = r"\s*/\S*(\s+/\S*)*\s*", "absolute paths, separated by spaces"
_FORMS = {
    "LIMIT_MB": (r"-1|[0-9]{1,15}", "a number of megabytes"),
    "DATASTORE_CAPACITY_CHECK": ("(?i)yes|no", "YES or NO"),
    "DRIVER": ("raw|qcow2", "raw or qcow2"),
    "SAFE_DIRS": _DIRECTORIES,
    "RESTRICTED_DIRS": _DIRECTORIES,
}
_LENGTH_MAX = 4096
_LATER = (
    "CACHE_ENABLE",
    "COMPATIBLE_SYS_DS",
    "LIMIT_TRANSFER_BW",
    "NFS_AUTO_ENABLE",
    "REPLICA_HOST",
)


def first_datastores(config: Config, uname: str, gname: str) -> list[Datastore]:
    """The datastores that every zone has, in the default cluster; oneadmin owns them."""
    made = []
    for oid, name, text in (
        (0, "system", "TYPE=SYSTEM_DS\nTM_MAD=local"),
        (1, "default", "TYPE=IMAGE_DS\nTM_MAD=local\nDS_MAD=fs"),
        (2, "files", "TYPE=FILE_DS\nTM_MAD=local\nDS_MAD=fs"),
    ):
        datastore = Datastore(oid=oid, name=name, uname=uname, gname=gname, clusters={DEFAULT})
        initialize(datastore, Template.parse(text), config)
        made.append(datastore)
    return made


def initialize(datastore: Datastore, template: Template, config: Config) -> None:
    """Complete a new datastore that has its id."""
    datastore.base_path = f"{config.datastore_location}/{datastore.oid}"
    datastore.permissions, datastore.template = MEMBERS_USE, template
    apply_template(datastore)


def apply_template(datastore: Datastore) -> None:
    """Take type and drivers from the template; those that it does not name stay.

    Raises:
        Failure: an attribute is wrong, or asks for what this release does not have.
    """
    template = datastore.template
    datastore.type = kind = _type(template.get("TYPE") or Type(datastore.type).name)
    if datastore.is_system:
        if template.get("DS_MAD") not in ("", NO_DRIVER):
            raise internal("SYSTEM datastores cannot have DS_MAD defined.")
        datastore.ds_mad = NO_DRIVER
        datastore.tm_mad = _driver(datastore, "TM_MAD", datastore.tm_mad, _COPYING)
        derived = _OF_SYSTEM
    else:
        datastore.ds_mad = _driver(datastore, "DS_MAD", datastore.ds_mad, ("fs", DUMMY))
        datastore.tm_mad = _driver(datastore, "TM_MAD", datastore.tm_mad, (*_COPYING, *MOUNTED))
        derived = _OF_OTHERS | ({"DRIVER": "qcow2"} if datastore.tm_mad == "qcow2" else {})
    _check(datastore)
    for name in ("NAME", "BASE_PATH", *_OF_SYSTEM, *_OF_OTHERS):
        template.remove(name)
    for name, value in (derived | {"TYPE": kind.name, "DISK_TYPE": "FILE"}).items():
        template.set(name, value)
    # In OpenNebula, setting SAFE_DIRS alone lets users read every file of the storage host.
    if not template.get("RESTRICTED_DIRS"):
        template.set("RESTRICTED_DIRS", "/")
        template.set("SAFE_DIRS", template.get("SAFE_DIRS") or "/var/tmp")  # noqa: S108


def _type(text: str) -> Type:
    with suppress(KeyError):
        return Type[text.upper()]
    if text.upper() == "BACKUP_DS":
        raise later("A backup datastore")
    raise internal(f"TYPE must be one of {', '.join(Type.__members__)}.")


def _driver(datastore: Datastore, attribute: str, current: str, supported: tuple[str, ...]) -> str:
    name = datastore.template.get(attribute) or current
    if name in ("", NO_DRIVER):
        raise internal(f"No {attribute} in template.")
    if name in supported:
        datastore.template.set(attribute, name)
        return name
    if name in _OTHER_DRIVERS:
        choices = f"{Type(datastore.type).name} takes {', '.join(supported)}"
        raise later(f"{choices}: {attribute} {name}")
    raise internal(f'{attribute} named "{name[:64]}" is not defined in oned.conf')


def _check(datastore: Datastore) -> None:
    template, bridge = datastore.template, datastore.bridge
    for name, (form, meaning) in _FORMS.items():
        value = template.get(name)
        if value and not (len(value) <= _LENGTH_MAX and re.fullmatch(form, value)):
            raise internal(f"{name} must be {meaning}.")
    if template.get("DISK_TYPE").upper() not in ("", "FILE"):
        raise later("A DISK_TYPE other than FILE")
    for name in _LATER:
        if template.get(name).upper() not in ("", "NO"):
            raise later(name)
    if " " in bridge:
        raise later("More than one host in BRIDGE_LIST")
    if bridge and ("%" in bridge or not is_host(bridge)):  # an IPv6 scope can be any text
        raise internal("BRIDGE_LIST must be a host name or an IP address.")

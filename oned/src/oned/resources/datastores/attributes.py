"""Checks the template of a datastore, and completes it with what follows from its drivers."""

import re
from contextlib import suppress
from ipaddress import ip_network

from oned.agent.protocol import disk_types
from oned.config import Config
from oned.config.kinds import is_host
from oned.model.access.permissions import MEMBERS_USE
from oned.model.calls.failures import internal_error, not_supported
from oned.model.common import checks
from oned.model.tables.orders import DUMMY
from oned.resources.clusters import DEFAULT
from oned.resources.datastores import backends, repositories
from oned.resources.datastores.backends import BY_TM_MAD, DERIVED, DS_MADS
from oned.resources.datastores.model import LIMIT, NO_DRIVER, Datastore, Type
from oned.template import Template, types
from oned.template.schema import Schema

_OTHER_DRIVERS = (
    *("dev", "fs_lvm", "interactive", "iscsi_libvirt", "netapp"),
    *("purefa", "restic", "rsync", "virtiofs"),
)

_LENGTH_MAX = 4096
_LATER = ("CACHE_ENABLE", "NFS_AUTO_ENABLE", "REPLICA_HOST")


def directories(text: str) -> list[str]:
    """Split a list of paths at blanks, and at a comma, colon or semicolon that ends a path."""
    return re.sub(r"[,:;](?=[/\s]|$)", " ", types.bare(text)).split()


class _Directories(types.Type[str]):
    def parse(self, text: str) -> str:
        """Validate a list of absolute paths, and return it separated by blanks."""
        paths = directories(text[: _LENGTH_MAX + 1])
        if len(text) > _LENGTH_MAX or not paths or not all(it.startswith("/") for it in paths):
            raise types.BadValue(
                f"absolute paths, separated by spaces ({_LENGTH_MAX} characters at most)"
            )
        return text if paths == text.split() else " ".join(paths)


class _Subnet(types.Type[str]):
    def parse(self, text: str) -> str:
        """Validate an IP address or a network in CIDR notation, and return it as text."""
        try:
            ip_network(types.bare(text), strict=False)
        except ValueError:
            raise types.BadValue("an IP address or a network such as 192.0.2.0/24") from None
        return types.bare(text)


class _StorageHosts(types.Type[str]):
    def parse(self, text: str) -> str:
        """Validate a list of host names or addresses, and return it separated by spaces."""
        hosts = types.ListOf(types.TEXT, most=64).parse(text)
        if "%" in text or not all(map(is_host, hosts)):  # an IPv6 scope can be any text
            raise types.BadValue("a host name or an IP address.")
        return " ".join(hosts)


class _Bandwidth(types.Size):
    def parse(self, text: str) -> int:
        """Parse a bandwidth limit in bytes. Return 0 for a value that turns the limit off."""
        return 0 if types.is_off(text) else super().parse(text)


BANDWIDTH = _Bandwidth(1024, 1 << 40, "B")
COMPATIBLE = "COMPATIBLE_SYS_DS"
IDS = types.ListOf(types.Integer(), ",", most=64)
ADDRESSES = types.ListOf(_Subnet(), " ", most=64)
STORAGE_HOSTS = _StorageHosts()
MOVED = "IMAGES_MOVED"

_GUARDS = ("LIMIT_MB", "SAFE_DIRS", "RESTRICTED_DIRS", "BRIDGE_LIST")
SCHEMA = Schema(
    {
        **dict.fromkeys(("TYPE", "DS_MAD", "TM_MAD", "BASE_PATH"), types.TEXT),
        "DATASTORE_CAPACITY_CHECK": types.BOOLEAN,
        **dict.fromkeys(("SPARSE", "QCOW2_STANDALONE", MOVED), types.BOOLEAN.lenient()),
        **dict.fromkeys(("QCOW2_OPTIONS", "NO_DECOMPRESS", "VEEAM_DS"), types.HINT),
        **dict.fromkeys(("SAFE_DIRS", "RESTRICTED_DIRS"), _Directories()),
        **dict.fromkeys(_LATER, types.UNSUPPORTED),
        "SAFE_ADDRESSES": ADDRESSES.lenient(),
        "BRIDGE_LIST": STORAGE_HOSTS,
        "LIMIT_MB": LIMIT,
        "DRIVER": types.Choice("raw", "qcow2"),
        "DISK_TYPE": types.Unsupported(*(it.name for it in disk_types.declared())),
        COMPATIBLE: IDS.lenient(),
        "LIMIT_TRANSFER_BW": BANDWIDTH,
    },
    hinted=(*_GUARDS, "SAFE_ADDRESSES", "DATASTORE_CAPACITY_CHECK", "LIMIT_TRANSFER_BW"),
    rewritten=(*_GUARDS, "DRIVER"),
)


def first_datastores(config: Config, uname: str, gname: str) -> list[Datastore]:
    """Build a new zone's three datastores, which oneadmin owns in the default cluster."""
    datastores = []
    for oid, name, text in (
        (0, "system", "TYPE=SYSTEM_DS\nTM_MAD=local"),
        (1, "default", "TYPE=IMAGE_DS\nTM_MAD=local\nDS_MAD=fs"),
        (2, "files", "TYPE=FILE_DS\nTM_MAD=local\nDS_MAD=fs"),
    ):
        datastore = Datastore(oid=oid, name=name, uname=uname, gname=gname, clusters={DEFAULT})
        initialize(datastore, Template.parse(text), config)
        datastores.append(datastore)
    return datastores


def initialize(datastore: Datastore, template: Template, config: Config) -> None:
    """Validate ``template``, and fill in a new datastore from it. The ID must be set already."""
    datastore.base_path = f"{config.datastore_location}/{datastore.oid}"
    datastore.permissions = MEMBERS_USE
    datastore.template = template
    checks.accept(SCHEMA, template)
    template.remove(MOVED)
    is_system = types.bare(template.get("TYPE")).upper() == Type.SYSTEM_DS.name
    if is_system and template.get("DS_MAD") not in ("", NO_DRIVER):
        raise internal_error("SYSTEM datastores cannot have DS_MAD defined.")
    apply_template(datastore)


def apply_template(datastore: Datastore) -> None:
    """Set a datastore's type and drivers from its template, and add the derived attributes.

    A type or driver that the template does not name stays as it is.

    NAME and BASE_PATH are removed from the template. Without RESTRICTED_DIRS, that attribute and
    SAFE_DIRS get safe defaults.

    Raises:
        Failure: an attribute is wrong, or asks for what is not supported.
    """
    template = datastore.template
    datastore.type = kind = _type(types.bare(template.get("TYPE")) or Type(datastore.type).name)
    if datastore.is_backup:
        datastore.ds_mad = _driver(datastore, "DS_MAD", datastore.ds_mad, repositories.DRIVERS)
        datastore.tm_mad = NO_DRIVER
        derived = {}
        repositories.check(datastore)
    elif datastore.is_system:
        if template.get("DS_MAD") not in ("", NO_DRIVER):
            template.remove("DS_MAD")
            checks.warn(template, "DS_MAD is dropped: a system datastore has none.")
        datastore.ds_mad = NO_DRIVER
        datastore.tm_mad = _driver(datastore, "TM_MAD", datastore.tm_mad, tuple(BY_TM_MAD))
        derived = datastore.backend.system_attributes()
    else:
        datastore.ds_mad = _driver(datastore, "DS_MAD", datastore.ds_mad, (*DS_MADS, DUMMY))
        datastore.tm_mad = _driver(datastore, "TM_MAD", datastore.tm_mad, tuple(BY_TM_MAD))
        derived = datastore.backend.image_attributes()
        if datastore.tm_mad == "qcow2" and not template.get("DRIVER"):
            template.set("DRIVER", "qcow2")
    _check_base_path(datastore)
    _apply_backend(datastore)
    for name in ("NAME", "BASE_PATH", *DERIVED):
        template.remove(name)
    for name, value in (
        derived | {"TYPE": kind.name, "DISK_TYPE": datastore.backend.disk_type.name}
    ).items():
        template.set(name, value)
    # In OpenNebula, setting SAFE_DIRS alone lets users read every file of the storage host.
    if not template.get("RESTRICTED_DIRS"):
        template.set("RESTRICTED_DIRS", "/")
        template.set("SAFE_DIRS", template.get("SAFE_DIRS") or "/var/tmp")  # noqa: S108


def _apply_backend(datastore: Datastore) -> None:
    """Validate a datastore against its backend, and set its ``disk_type``.

    If the backend supports only one host in BRIDGE_LIST, the others are dropped with a warning.
    """
    backend = datastore.backend
    if datastore.type == Type.FILE_DS and not backend.disk_type.is_in_directory:
        raise internal_error(f"A FILE_DS cannot be on {backend.title}: use DS_MAD=fs.")
    first, *others = datastore.template.get("BRIDGE_LIST").split() or [""]
    if others and not (backend.has_several_bridges or datastore.is_backup):
        datastore.template.set("BRIDGE_LIST", first)
        checks.warn(
            datastore.template, f"Only {first} stays in BRIDGE_LIST, without {' '.join(others)}."
        )
    # After a change of drivers, the template still has the former type.
    if datastore.disk_type == backend.disk_type.number:
        type_name = types.bare(datastore.template.get("DISK_TYPE")).upper()
        wanted = backends.of_disk({"DISK_TYPE": type_name})
        if wanted.disk_type.name not in (disk_types.FILE.name, backend.disk_type.name):
            raise internal_error(f"DISK_TYPE {type_name} needs TM_MAD {wanted.tm_mads[0]}.")
    backend.check(datastore)
    datastore.disk_type = backend.disk_type.number


def _type(text: str) -> Type:
    """Parse a datastore's TYPE, ignoring case. Refuse an unknown one."""
    with suppress(KeyError):
        return Type[text.upper()]
    raise internal_error(f"TYPE must be one of {', '.join(Type.__members__)}.")


def _driver(datastore: Datastore, attribute: str, current: str, supported: tuple[str, ...]) -> str:
    """Return the driver that the template's ``attribute`` names, or else ``current``.

    Writes it back to the template in lower case. Refuses a missing or unsupported driver.
    """
    name = types.bare(datastore.template.get(attribute)).lower() or current
    if name in ("", NO_DRIVER):
        raise internal_error(f"No {attribute} in template.")
    if name in supported:
        datastore.template.set(attribute, name)
        return name
    choices = f"{Type(datastore.type).name} takes {', '.join(supported)}"
    if name in _OTHER_DRIVERS or (datastore.is_backup and name in DS_MADS):
        raise not_supported(f"{choices}: {attribute} {name}", attribute=attribute)
    text = f'{attribute} named "{name[:64]}" is not supported: {choices}'
    raise internal_error(text, attribute=attribute)


def _check_base_path(datastore: Datastore) -> None:
    """Add a warning to the template if its BASE_PATH, which is ignored, names another location.

    The path may end in any ID, because templates are copied between datastores.
    """
    location = datastore.base_path.rpartition("/")[0]
    path = types.bare(datastore.template.get("BASE_PATH"))
    if path and not re.fullmatch(rf"{re.escape(location)}(/+[0-9]*)?/?", path):
        checks.warn(
            datastore.template,
            f"BASE_PATH has no effect: mount or link the storage at {datastore.base_path}.",
        )

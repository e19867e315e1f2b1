"""Reduces the XML body of an object to the values that the checks need.

``Items`` holds the texts of one element's children, by tag. An ``Object`` is the ``Items`` of the
root element, plus selected nested elements. A ``Key`` is an object's table and ID. ``Unreadable``
is raised for a malformed body.
"""

from collections.abc import Callable, Mapping, Sequence
from decimal import Decimal
from sys import intern
from typing import NamedTuple

from lxml import etree

from oned.fsck.findings import Rows
from oned.model.vm_states import State

VM = "vm_pool"
HOST = "host_pool"
IMAGE = "image_pool"
NETWORK = "network_pool"
USER = "user_pool"
GROUP = "group_pool"
CLUSTER = "cluster_pool"
DATASTORE = "datastore_pool"
ROUTER = "vrouter_pool"
VM_GROUP = "vmgroup_pool"
SECURITY_GROUP = "secgroup_pool"
JOB = "backupjob_pool"
MARKET = "marketplace_pool"
APP = "marketplaceapp_pool"
VDC = "vdc_pool"
ZONE = "zone_pool"
HOOK = "hook_pool"

NICS = ("TEMPLATE/NIC", "TEMPLATE/NIC_ALIAS", "TEMPLATE/PCI")
DISK = "TEMPLATE/DISK"
RECORD = "HISTORY_RECORDS/HISTORY"
BACKUP_CONFIG = "BACKUPS/BACKUP_CONFIG"
BACKUP_IDS = "BACKUPS/BACKUP_IDS"

_PARSER = etree.XMLParser(resolve_entities=False, huge_tree=True, collect_ids=False)
_TEMPLATES = ("TEMPLATE", "USER_TEMPLATE")
_WORDS = {
    VM: "VM",
    VDC: "VDC",
    JOB: "backup job",
    APP: "app",
    ROUTER: "virtual router",
    VM_GROUP: "VM group",
    SECURITY_GROUP: "security group",
}
_ADDRESS = "NETWORK_ID AR_ID MAC IP IP6"
_NIC = (
    f"{_ADDRESS} NIC_ID TYPE PCI_ID SECURITY_GROUPS FLOATING_ONLY VROUTER_NIC_ID"
    " VROUTER_UNCOUNTED VROUTER_AR_ID VROUTER_MAC VROUTER_IP VROUTER_IP6"
)
_WANTED = {
    VM: {
        "TEMPLATE": "CPU MEMORY VROUTER_ID",
        **dict.fromkeys(NICS, _NIC),
        DISK: "IMAGE_ID DATASTORE_ID SIZE DISK_SNAPSHOT_TOTAL_SIZE DISK_TYPE CLONE LN_TARGET"
        " TM_MAD",
        "TEMPLATE/FILE_IMAGE": "IMAGE_ID",
        "TEMPLATE/GRAPHICS": "PORT",
        "TEMPLATE/SNAPSHOT": "SYSTEM_DISK_SIZE",
        "TEMPLATE/VMGROUP": "VMGROUP_ID ROLE",
        BACKUP_CONFIG: "BACKUP_JOB_ID INCREMENTAL_BACKUP_ID",
        RECORD: "SEQ ETIME HID CID DS_ID HOSTNAME VM_MAD TM_MAD ACTION",
    },
    HOST: {
        "HOST_SHARE": "CPU_USAGE MEM_USAGE RUNNING_VMS",
        "HOST_SHARE/DATASTORES": "DISK_USAGE",
    },
    IMAGE: {"SNAPSHOTS/SNAPSHOT": "SIZE"},
    NETWORK: {
        "TEMPLATE": "EXPLICIT_ACCESS",
        "AR_POOL/AR": f"{_ADDRESS} TYPE SIZE SHARED ALLOCATED PARENT_NETWORK_AR_ID"
        " VLAN_ID OUTER_VLAN_ID",
    },
    ROUTER: {NICS[0]: _NIC},
    ZONE: {"SERVER_POOL/SERVER": "ID"},
    JOB: {"TEMPLATE": "BACKUP_VMS"},
}
"""The items to keep of nested elements. Those directly below the root are all kept."""
_ITEMS = {
    table: {path: tuple(names.split()) for path, names in paths.items()}
    for table, paths in _WANTED.items()
}


class Unreadable(Exception):
    """A body is no XML, or lacks a value that every such object has."""


class Key(NamedTuple):
    """Names an object, which may not exist."""

    table: str
    oid: int

    def __str__(self) -> str:
        return f"{_WORDS.get(self.table) or self.table.removesuffix('_pool')} {self.oid}"

    @property
    def unchanged(self) -> Rows:
        """A precondition for a repair: this object's row must stay as it is, or stay absent."""
        return Rows(self.table, (self.oid,))

    @property
    def existing(self) -> Rows:
        """A precondition for a repair: this object must still exist, but may have changed."""
        return Rows(self.table, (self.oid,), may_change=True)


class Items:
    """The texts of an element's children. An empty one counts as missing."""

    __slots__ = ("key", "values")

    def __init__(self, key: Key, values: Mapping[str, str]) -> None:
        self.key = key
        self.values = values

    def __contains__(self, name: str) -> bool:
        return name in self.values

    def text(self, name: str) -> str:
        """Return the text of the child ``name``, or ""."""
        return self.values.get(name, "")

    def is_yes(self, name: str) -> bool:
        """Return True if the child ``name`` says YES, Y, TRUE, ON or 1, ignoring case and
        quotes.
        """
        return self.text(name).strip(" \"'").upper() in ("YES", "Y", "TRUE", "ON", "1")

    def number(self, name: str, default: int | None = None) -> int:
        """Return a child's text as an integer, or ``default`` if the child is missing or empty.

        Raise ``Unreadable`` if it is invalid, or if a default is needed and there is none.
        """
        return self.read(name, int) if default is None or name in self.values else default

    def decimal(self, name: str) -> Decimal:
        """Return a child's text as a finite decimal number, or raise ``Unreadable``."""
        return self.read(name, _finite)

    def read[T](self, name: str, parse: Callable[[str], T]) -> T:
        """Return a child's text as converted by ``parse``. Raise ``Unreadable`` if that fails."""
        try:
            return parse(self.text(name))
        except ValueError, ArithmeticError:
            shown = self.text(name)[:40]
            raise Unreadable(f'{self.key} has the invalid {name} "{shown}"') from None


def _finite(text: str) -> Decimal:
    """Parse a decimal number. Raise an error for NaN or infinity, as for invalid text."""
    int(number := Decimal(text))
    return number


class Object(Items):
    """An object: its plain elements, its lists of IDs, and the wanted nested elements."""

    __slots__ = ("_lists", "_nested")

    def __init__(self, key: Key, root: etree._Element) -> None:
        """Extract the values that the checks need.

        A terminated VM keeps only its ID, state and ID lists.
        """
        values: dict[str, str] = {}
        super().__init__(key, values)
        self._lists: dict[str, set[int]] = {}
        self._nested: dict[str, list[Items]] = {}
        for child in root:
            if not len(child):
                if child.text:
                    values[intern(str(child.tag))] = intern(child.text)
            elif child.tag not in _TEMPLATES and all(item.tag == "ID" for item in child):
                self._lists[str(child.tag)] = {self._id(item) for item in child}
        if key.table == VM and not self.state.exists:
            self.values = {name: values[name] for name in ("ID", "STATE", "LCM_STATE")}
            return
        if key.table == VM and (backups := set(map(self._id, root.iterfind(f"{BACKUP_IDS}/ID")))):
            self._lists[BACKUP_IDS] = backups
        for path, names in _ITEMS.get(key.table, {}).items():
            if nested := [
                Items(key, _only(element, names)) for element in root.iterfind(path) if len(element)
            ]:
                self._nested[path] = nested

    def _id(self, element: etree._Element) -> int:
        """Return the integer in an ``<ID>`` element, or raise ``Unreadable``."""
        return Items(self.key, {"ID": element.text or ""}).number("ID")

    @property
    def oid(self) -> int:
        return self.key.oid

    @property
    def state(self) -> State:
        """The state of this object, which must be a VM. Raises ``Unreadable`` if it is invalid."""
        pair = self.number("STATE"), self.number("LCM_STATE")
        try:
            return State(pair)
        except ValueError:
            raise Unreadable(f"{self.key} has the invalid STATE and LCM_STATE {pair}") from None

    def ids(self, name: str) -> set[int]:
        """Return the IDs that the element ``name`` lists; an empty set if it is missing."""
        return self._lists.get(name) or set()

    def each(self, *paths: str) -> Sequence[Items]:
        """Return the nested elements at ``paths``, such as "TEMPLATE/DISK".

        Only elements with children, at the paths that ``_WANTED`` lists, were kept. Any other path
        matches nothing.
        """
        return [items for path in paths for items in self._nested.get(path, ())]

    def first(self, path: str) -> Items:
        """Return the first nested element at ``path``, or empty ``Items`` if none was kept."""
        return self._nested[path][0] if path in self._nested else Items(self.key, {})


def _only(element: etree._Element, names: tuple[str, ...]) -> dict[str, str]:
    """Return a dict from tag to text for the children of ``element`` that ``names`` lists.

    Children without text are skipped. If a tag repeats, its first text is used.
    """
    children = element.iterchildren(*names, reversed=True)
    return {intern(str(child.tag)): intern(child.text) for child in children if child.text}


def parse(key: Key, body: object) -> etree._Element:
    """Parse an object's XML and return the root element, or raise ``Unreadable``."""
    try:
        return etree.fromstring(str(body), _PARSER)
    except etree.XMLSyntaxError, ValueError:
        # The parser's message may quote the body, which can hold secrets.
        raise Unreadable(f"the body of {key} is not XML") from None

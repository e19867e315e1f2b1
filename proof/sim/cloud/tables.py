"""The committed tables, read as a client would: with an XML parser and OpenNebula's numbers."""

from __future__ import annotations

import json
from dataclasses import dataclass
from functools import lru_cache
from xml.etree import ElementTree as ET

from oned.agent.protocol import Order
from proof.sim.cloud.hypervisor import DATASTORES
from proof.sim.ledger import Reference

SYSTEM_DATASTORE = f"{DATASTORES}/0"

_STATES = {1: "PENDING", 2: "HOLD", 6: "DONE", 8: "POWEROFF", 10: "CLONING", 11: "CLONING_FAILURE"}
_LCM_STATES = {
    1: "PROLOG",
    2: "BOOT",
    3: "RUNNING",
    11: "EPILOG",
    12: "SHUTDOWN",
    16: "UNKNOWN",
    15: "CLEANUP_RESUBMIT",
    18: "SHUTDOWN_POWEROFF",
    19: "BOOT_UNKNOWN",
    20: "BOOT_POWEROFF",
    23: "CLEANUP_DELETE",
    36: "BOOT_FAILURE",
    39: "PROLOG_FAILURE",
    40: "EPILOG_FAILURE",
}
_IMAGE_STATES = (
    *("INIT", "READY", "USED", "DISABLED", "LOCKED", "ERROR", "CLONE", "DELETE"),
    *("USED_PERS", "LOCKED_USED", "LOCKED_USED_PERS"),
)


def number(element: ET.Element, path: str) -> int:
    return int(element.findtext(path, ""))


def ids(element: ET.Element, path: str) -> set[int]:
    return {int(each.text or "") for each in element.iterfind(f"{path}/ID")}


def image_state(image: ET.Element) -> str:
    return _IMAGE_STATES[number(image, "STATE")]


@dataclass(frozen=True, slots=True)
class Vm:
    """``host`` is empty unless it is on one. ``cpu`` is in hundredths of a core."""

    xml: ET.Element
    oid: int
    name: str
    state: str
    host: str
    cpu: int
    memory_mb: int
    disks: list[dict[str, str]]
    nics: list[dict[str, str]]

    def __str__(self) -> str:
        return f"VM {self.oid} ({self.state}{self.host and ' on '}{self.host})"


@lru_cache(maxsize=256)
def _parse(body: str) -> ET.Element:
    return ET.fromstring(body)


@lru_cache(maxsize=64)
def _vm(xml: ET.Element) -> Vm:
    active = _LCM_STATES.get(number(xml, "LCM_STATE"))
    state = active or _STATES[number(xml, "STATE")]
    disks, nics = (
        [{key.tag: key.text or "" for key in device} for device in xml.iterfind(f"TEMPLATE/{tag}")]
        for tag in ("DISK", "NIC")
    )
    is_placed = active or state == "POWEROFF"
    return Vm(
        xml,
        oid=number(xml, "ID"),
        name=xml.findtext("NAME", ""),
        state=state,
        host=xml.findtext("HISTORY_RECORDS/HISTORY/HOSTNAME", "") if is_placed else "",
        cpu=round(100 * float(xml.findtext("TEMPLATE/CPU", ""))),
        memory_mb=number(xml, "TEMPLATE/MEMORY"),
        disks=disks,
        nics=nics,
    )


class Tables:
    """Objects by id, after one entry; ``orders`` has host and order by ``vm-3`` or ``image-0``."""

    def __init__(self, reference: Reference) -> None:
        def read(table: str, key: str = "oid") -> dict[int, ET.Element]:
            rows = reference.rows(f"SELECT {key}, body FROM {table} ORDER BY 1")
            return {int(oid or 0): _parse(str(body)) for oid, body in rows}

        self.vms = {oid: _vm(xml) for oid, xml in read("vm_pool").items()}
        self.live_vms = [vm for vm in self.vms.values() if vm.state != "DONE"]
        self.hosts = read("host_pool")
        self.images = read("image_pool")
        self.datastores = read("datastore_pool")
        self.networks = read("network_pool")
        self.leases = reference.rows("SELECT network_id, vm_id FROM leases")
        self.image_users = reference.rows(
            "SELECT owner_id, member_id FROM object_references WHERE relation = 'IMAGE/VMS'"
        )
        self.usage = reference.rows(
            "SELECT holder, owner_id, item, item_id, amount FROM quota_usage"
        )
        self.quotas = {
            "UID": read("user_quotas", "user_oid"),
            "GID": read("group_quotas", "group_oid"),
        }
        self.orders: dict[str, tuple[str, Order]] = {}
        for name, body in reference.rows("SELECT name, body FROM open_orders ORDER BY 1"):
            row = json.loads(str(body))
            self.orders[str(name)] = row["target"][1], row["order"]

    def vm_named(self, name: str) -> Vm | None:
        return next((vm for vm in self.vms.values() if vm.name == name), None)

    def images_of(self, vm: Vm) -> list[ET.Element]:
        return [self.images[int(disk["IMAGE_ID"])] for disk in vm.disks if "IMAGE_ID" in disk]

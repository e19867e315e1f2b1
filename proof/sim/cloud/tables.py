"""The committed tables, read as a client would: with an XML parser and OpenNebula's numbers."""

import json
from collections import defaultdict
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple
from xml.etree import ElementTree as ET

from oned.agent.protocol import Order
from oned.model.vm_states import State
from proof.sim.ledger import Reference

SYSTEM_DATASTORES = (0, 100)
IMAGE_DATASTORE = 1

_IMAGE_STATES = (
    *("INIT", "READY", "USED", "DISABLED", "LOCKED", "ERROR", "CLONE", "DELETE"),
    *("USED_PERS", "LOCKED_USED", "LOCKED_USED_PERS"),
)


def number(element: ET.Element, path: str) -> int:
    return int(element.findtext(path, ""))


def ids(element: ET.Element, path: str) -> set[int]:
    return {int(each.text or "") for each in element.iterfind(f"{path}/ID")}


def is_in_place(disk: dict[str, str]) -> bool:
    """Whether the guest writes to the image itself."""
    return (disk.get("LN_TARGET"), disk.get("CLONE")) == ("NONE", "NO")


def image_state(image: ET.Element) -> str:
    return _IMAGE_STATES[number(image, "STATE")]


def is_backup(image: ET.Element) -> bool:
    return image.findtext("TYPE") == "6"


class Placement(NamedTuple):
    role: str
    host: str
    datastore: int
    port: int
    is_stored: bool = False
    directory: str = ""


class Step(NamedTuple):
    """Where a VM's operation is; empty if it has none."""

    kind: str = ""
    name: str = ""


@dataclass(frozen=True, slots=True)
class Vm:
    """``host`` is empty unless it is on one. ``cpu`` is in hundredths of a core."""

    xml: ET.Element
    oid: int
    name: str
    state: str
    host: str
    datastore: int
    cpu: int
    memory_mb: int
    disks: list[dict[str, str]]
    nics: list[dict[str, str]]
    aliases: list[dict[str, str]]

    @property
    def has_failed(self) -> bool:
        return self.state.endswith("FAILURE")

    @property
    def is_locked(self) -> bool:
        return self.xml.find("LOCK") is not None

    def __str__(self) -> str:
        return f"VM {self.oid} ({self.state}{self.host and ' on '}{self.host})"


@lru_cache(maxsize=256)
def _parse(body: str) -> ET.Element:
    return ET.fromstring(body)


@lru_cache(maxsize=64)
def _vm(xml: ET.Element) -> Vm:
    active = number(xml, "LCM_STATE")
    state = State((number(xml, "STATE"), active)).name
    disks, nics, aliases = (
        [{key.tag: key.text or "" for key in device} for device in xml.iterfind(f"TEMPLATE/{tag}")]
        for tag in ("DISK", "NIC", "NIC_ALIAS")
    )
    is_placed = active or state in ("POWEROFF", "SUSPENDED")
    return Vm(
        xml,
        oid=number(xml, "ID"),
        name=xml.findtext("NAME", ""),
        state=state,
        host=xml.findtext("HISTORY_RECORDS/HISTORY/HOSTNAME", "") if is_placed else "",
        datastore=int(xml.findtext("HISTORY_RECORDS/HISTORY/DS_ID", -1)),
        cpu=round(100 * float(xml.findtext("TEMPLATE/CPU", ""))),
        memory_mb=number(xml, "TEMPLATE/MEMORY"),
        disks=disks,
        nics=nics,
        aliases=aliases,
    )


class Tables:
    """Objects by id, after one entry; ``orders`` has host and order by the key of their row."""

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
        self.bookings = reference.rows("SELECT host_id, vm, body FROM host_bookings")
        self.members = reference.rows(
            "SELECT vm, host_id, target_id FROM vmgroup_members ORDER BY vm"
        )
        self.plans = reference.rows("SELECT cluster_id, state FROM cluster_plans")
        self.stuck_hosts = {
            host
            for (host,) in reference.rows(
                "SELECT host_id FROM maintenance_vms JOIN host_maintenances USING (host_id, round)"
                " WHERE reason != ''"
            )
        }
        self.network_updates = reference.rows("SELECT vm_id, status FROM network_updates")
        self.backups = reference.rows("SELECT vm, image FROM vm_backups")
        self.schedules = reference.rows("SELECT vm, time, done, message FROM scheduled_actions")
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
        self.group_locks: dict[str, list[str]] = {
            str(name): [host for host, _ in json.loads(str(body))[1]]
            for name, body in reference.rows("SELECT name, body FROM volume_group_locks")
        }
        self.steps = {
            vm: Step(str(kind), str(step))
            for vm, kind, step in reference.rows("SELECT vm, kind, step FROM operations")
        }
        self.leftovers: dict[int, list[Placement]] = defaultdict(list)
        cleanups = list(
            reference.rows("SELECT hostname, remaining FROM placements WHERE remaining != ''")
        )
        for (body,) in reference.rows("SELECT body FROM host_leftovers"):
            oid, _, _, _, hostname, _, _, ds_id, *_, remaining, _, _ = json.loads(str(body))
            self.leftovers[oid].append(Placement("fenced", hostname, ds_id, 0))
            cleanups.append((hostname, remaining))
        # The directories that former hosts have yet to delete, each with its host.
        self.doomed = {
            (host, work["machine"]["directory"])
            for host, remaining in cleanups
            for work in json.loads(str(remaining))
            if work["action"] == "delete"
        }
        self.placements: dict[int, list[Placement]] = defaultdict(list)
        for vm, role, host, datastore, port, is_stored, directory in reference.rows(
            "SELECT vm, role, hostname, ds_id, port, host_id < 0, directory"
            " FROM placements ORDER BY epoch"
        ):
            placement = Placement(
                str(role),
                str(host),
                int(datastore or 0),
                int(port or 0),
                bool(is_stored),
                str(directory),
            )
            self.placements[int(vm or 0)].append(placement)

    def step_of(self, vm: Vm) -> Step:
        return self.steps.get(vm.oid, Step())

    def vm_of(self, key: str) -> Vm | None:
        """The VM of an order's row, such as ``vm-3`` or ``vm-3@1``; None for ``image-0``."""
        kind, _, oid = key.partition("@")[0].partition("-")
        return self.vms[int(oid)] if kind == "vm" else None

    def vm_in(self, domain: str) -> Vm:
        return self.vms[int(domain.removeprefix("one-"))]

    def vms_on(self, host: str) -> list[Vm]:
        placed = self.placements
        return [vm for oid, vm in self.vms.items() if any(it.host == host for it in placed[oid])]

    def stored(self, vm: Vm) -> Placement | None:
        """The placement with the good copy of a VM that was stopped or undeployed."""
        found = (it for it in self.placements[vm.oid] if it.role in ("home", "source"))
        return next((it for it in found if it.is_stored), None)

    def is_busy(self, vm: Vm) -> bool:
        return any(self.vm_of(key) is vm for key in self.orders)

    def vm_named(self, name: str) -> Vm | None:
        return next((vm for vm in self.vms.values() if vm.name == name), None)

    def images_of(self, vm: Vm) -> list[ET.Element]:
        return [self.images[int(disk["IMAGE_ID"])] for disk in vm.disks if "IMAGE_ID" in disk]

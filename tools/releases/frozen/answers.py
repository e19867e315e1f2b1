"""Records what a zone answers to its clients, and finds what a later answer lacks."""

from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from lxml import etree

from tools.releases import xml_elements
from tools.releases.xml_elements import POOLS, SESSION, Refused

type Answer = tuple[str, str, list[Any], str | None]
"""A session, a method, its arguments, and the XML of the answer, or None for a refusal."""

_ALL = (-2, -1, -1)
_OTHER_READS: dict[str, tuple[object, ...]] = {
    **dict.fromkeys(("acl.info", "groupquota.info", "hook.scripts", "userquota.info"), ()),
    **dict.fromkeys(("zone.certificate", "zone.receivers"), (0,)),
    "hooklog.info": (-1, -1, -1, 0),
    "vmpool.accounting": _ALL,
    "vmpool.infoextended": (*_ALL, -2),
    "vmpool.showback": (-2, -1, -1, -1, -1),
    "vmpool.showbacktotals": ("user", -2, -1, -1, -1, -1),
}
_TENANTS_READS: list[tuple[str, tuple[object, ...]]] = [
    ("user.info", (-1,)),
    ("user.info", (0,)),
    *((f"{noun}pool.info", POOLS[noun]) for noun in ("document", "template", "vm", "vn")),
]
_OUTCOMES = {
    "vm": (
        "STATE | LCM_STATE | TEMPLATE/MEMORY | TEMPLATE/DISK/*[self::DISK_ID or self::SIZE]"
        " | TEMPLATE/NIC/IP | TEMPLATE/SNAPSHOT/NAME | SNAPSHOTS/SNAPSHOT/NAME"
        " | HISTORY_RECORDS/HISTORY[last()]/HID | TEMPLATE/QEMU_GA_EXEC/STATUS"
    ),
    "image": "STATE[../TYPE != 6]",
    "marketapp": "STATE",
    "backupjob": "UPDATED_VMS/ID | ERROR_VMS[../TEMPLATE/BACKUP_VMS = 'ALL']/ID",
    "vn": "USED_LEASES",
    "vrouter": "GATEWAY/STATE | GATEWAY/HOSTS/HOST/ROLE | GATEWAY/FORWARDS/FORWARD/ID",
    "host": "HOST_SHARE/*[self::MEM_USAGE or self::RUNNING_VMS]",
    "user": "VM_QUOTA/VM/*[self::VMS_USED or self::MEMORY_USED or self::RUNNING_VMS_USED]",
}


class Client(xml_elements.Zone):
    """A client that reads everything."""

    def ask(self, session: str, method: str, arguments: list[Any]) -> str | None:
        with suppress(Refused):
            return str(self.call(method, *arguments, session=session))
        return None

    def objects(self, noun: str) -> list[int]:
        """List the IDs of a kind of object, which a release may lack."""
        with suppress(Refused):
            return [int(oid) for oid in self.pool(noun).xpath("*[NAME]/ID/text()")]
        return []

    def record(self, *tenants: str) -> list[Answer]:
        """Read all objects as oneadmin, with their secrets, and some with the given sessions."""
        reads = [*_OTHER_READS.items()]
        for noun, arguments in POOLS.items():
            reads.append((f"{noun}pool.info", arguments))
            reads += [(f"{noun}.info", (oid, True)) for oid in self.objects(noun)]
        asked = [(SESSION, *read) for read in reads]
        asked += [(session, *read) for session in tenants for read in _TENANTS_READS]
        answers = [(who, name, [*what], self.ask(who, name, [*what])) for who, name, what in asked]
        known = {name for who, name, _, xml in answers if who == SESSION and xml is not None}
        return [answer for answer in answers if answer[1] in known]

    def bills(self, month: int, year: int) -> list[Answer]:
        """Read all bills up to a month, and their totals."""
        period: list[Any] = [-2, -1, -1, month, year]
        reads = [("vmpool.showback", period)]
        reads += [("vmpool.showbacktotals", [by, *period]) for by in ("user", "group")]
        return [(SESSION, name, what, self.call(name, *what)) for name, what in reads]

    def outcomes(self) -> dict[str, list[str]]:
        """Return what operations change: states, devices, snapshots, leases and usage."""
        found = {}
        for noun, path in _OUTCOMES.items():
            for oid in self.objects(noun):
                if xml := self.ask(SESSION, f"{noun}.info", [oid]):
                    root: Any = etree.fromstring(xml)
                    if values := sorted(f"{it.tag}={it.text}" for it in root.xpath(path)):
                        found[f"{noun} {oid}"] = values
        return found


def losses(recorded: str | None, present: str | None) -> Iterator[str]:
    """Yield the path and the texts of each recorded element that is now missing or different."""
    if recorded is None or present is None:
        if recorded != present:
            yield f"/: {'now' if present is None else 'no longer'} refused"
        return
    texts = dict(_leaves(etree.fromstring(present)))
    for path, text in _leaves(etree.fromstring(recorded)):
        if path not in texts or (text and texts[path] != text):
            yield f"{path}: {text!r} is now {texts.get(path)!r}"


def billed(bill: Any) -> str:
    """Return what a bill is for: the ID of a VM, or else a type and an ID, as in ``IMAGE3``."""
    return f"{bill.findtext('TYPE', '')}{bill.findtext('ID') or bill.findtext('VMID')}"


def _leaves(element: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield the path and text of an element and its descendants.

    A path tells namesakes apart by their ID, as in ``VM[7]``, or else by their place: ``NIC#1``.
    A bill has its object and the ID of its owner: ``SHOWBACK[7:2]``.
    """
    path = path or f"/{element.tag}"
    yield path, (element.text or "").strip()
    seen: Counter[str] = Counter()
    for child in element:
        oid = child.findtext("ID") or child.findtext("OID")
        if child.tag == "SHOWBACK":
            oid = f"{billed(child)}:{child.findtext('UID')}"
        name = f"{child.tag}[{oid}]" if oid else child.tag
        yield from _leaves(child, f"{path}/{name}#{seen[name]}".removesuffix("#0"))
        seen[name] += 1

"""A VM as it is stored, with its last history record.

Rows of other tables are derived from ``vm.spec``. A loaded VM keeps a *spec fingerprint* of the
values that those rows depend on, so that they need not be rebuilt when it is saved with the same
values.
"""

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, fields
from functools import cache, wraps
from operator import attrgetter, call
from typing import Any, ClassVar, NamedTuple, Self, cast

from oned.model.access.acl import ObjectType
from oned.model.pools import xml
from oned.model.pools.elements import (
    EGID,
    ID,
    LOCK,
    NAME,
    OWNER,
    PERMISSIONS,
    Element,
    Usual,
    attributes,
    constant,
    ids,
    number,
    text,
)
from oned.model.pools.objects import Kind, PoolObject
from oned.model.pools.xml import Body
from oned.model.tables.entry import Reader
from oned.model.vm_states import State
from oned.resources.images import snapshot_tree
from oned.resources.settings import backup_settings
from oned.template import Template


@dataclass(slots=True, kw_only=True)
class HistoryRecord:
    """A history record: one stay on a host. Its attributes are OpenNebula's elements, in order.

    Times that begin with p, r and e are those of prolog, running and epilog; ``action`` says why
    the stay ended, and ``uid`` who asked for it.
    """

    oid: int
    seq: int = 0
    hostname: str
    hid: int
    cid: int
    stime: int
    etime: int = 0
    vm_mad: str
    tm_mad: str
    ds_id: int
    plan_id: int = -2
    action_id: int = -1
    pstime: int = 0
    petime: int = 0
    rstime: int = 0
    retime: int = 0
    estime: int = 0
    eetime: int = 0
    action: int = 0
    uid: int = -1
    gid: int = -1
    request_id: int = -1

    @staticmethod
    def parse(text: str) -> HistoryRecord:
        """Parse the XML of one HISTORY element."""
        if match := _USUAL_RECORD(text):
            return _record(match.groups())
        record = _read_record(Body(f"<VM><HISTORY_RECORDS>{text}</HISTORY_RECORDS></VM>"))
        assert record is not None
        return record

    @property
    def last_time(self) -> int:
        """The latest time in the record."""
        phases = self.pstime, self.petime, self.rstime, self.retime, self.estime, self.eetime
        return max(self.stime, self.etime, *phases)

    def close(self, now: int) -> None:
        """Set the end time of the record, and of each started phase, to ``now`` if it is unset."""
        for phase in ("", "p", "r", "e"):
            if getattr(self, f"{phase}stime") and not getattr(self, f"{phase}etime"):
                setattr(self, f"{phase}etime", now)

    def to_xml(self, form: str = "") -> str:
        """Return the HISTORY element with all fields, or those of a ``form`` from
        ``record_form``.
        """
        texts = map(xml.escape, (self.hostname, self.vm_mad, self.tm_mad))
        return (form or _RECORD_XML).format(self, *texts)


_RECORD_TYPES = {it.name: int if it.type is int else str for it in fields(HistoryRecord)}
_ESCAPED = {"hostname": "{1}", "vm_mad": "{2}", "tm_mad": "{3}"}


def record_form(*names: str) -> str:
    """Return a format string for ``HistoryRecord.to_xml`` that renders only the named fields."""
    return xml.record("HISTORY", {name: _ESCAPED.get(name, f"{{0.{name}}}") for name in names})


_RECORD_XML = record_form(*_RECORD_TYPES)
_USUAL_RECORD = re.compile(
    xml.record("HISTORY", dict.fromkeys(_RECORD_TYPES, "{}")).replace("{}", r"([^<&\r]++)")
).fullmatch


class Outline(NamedTuple):
    """What accounting needs of a history record. It is several times as quick to read.

    Attributes:
        times: the start and end of the stay, and then of prolog, running and epilog.
    """

    oid: int
    hid: int
    tm_mad: str
    times: tuple[int, ...]

    @staticmethod
    def parse(text: str) -> Outline:
        """Read the XML of one HISTORY element."""
        if match := _USUAL_RECORD(text):
            oid, hid, tm_mad, *times = match.group(*_OUTLINED_GROUPS)
        else:
            oid, hid, tm_mad, *times = attrgetter(*_OUTLINED)(HistoryRecord.parse(text))
        return Outline(int(oid), int(hid), tm_mad, tuple(map(int, times)))

    @property
    def stime(self) -> int:
        return self.times[0]

    @property
    def etime(self) -> int:
        return self.times[1]


_OUTLINED = ("oid", "hid", "tm_mad", *(name for name in _RECORD_TYPES if name.endswith("time")))
_OUTLINED_GROUPS = tuple(1 + list(_RECORD_TYPES).index(name) for name in _OUTLINED)


def _write_record(record: HistoryRecord | None) -> str:
    """Return the XML of a HISTORY_RECORDS element that holds the record, if there is one."""
    return f"<HISTORY_RECORDS>{record.to_xml() if record else ''}</HISTORY_RECORDS>"


def _read_record(body: Body) -> HistoryRecord | None:
    """Return the first history record in a VM's XML, or None if it has none."""
    for texts in body.nested("HISTORY_RECORDS"):
        return _record(texts[name.upper()] for name in _RECORD_TYPES)
    return None


def _record(texts: Iterable[str]) -> HistoryRecord:
    """Build a history record from the text of each of its fields, in declaration order."""
    values: Iterable[Any] = map(call, _RECORD_TYPES.values(), texts, strict=False)
    return HistoryRecord(**dict(zip(_RECORD_TYPES, values, strict=True)))


_record_values = attrgetter(*_RECORD_TYPES)


def _copy_record(record: HistoryRecord | None) -> HistoryRecord | None:
    return record and _record(_record_values(record))


_RECORDS = Element(
    "record",
    "HISTORY_RECORDS",
    _write_record,
    _read_record,
    usual=Usual.of(
        _write_record(None),
        f"<HISTORY_RECORDS>{xml.record('HISTORY', dict.fromkeys(_RECORD_TYPES, '{}'))}"
        "</HISTORY_RECORDS>",
        read=lambda texts: _record(texts) if texts else None,
    ),
    copy=_copy_record,
)


@cache
def _state(state: int, lcm_state: int) -> State:
    """Return the ``State`` for OpenNebula's STATE and LCM_STATE numbers."""
    return State((state, lcm_state))


@dataclass(slots=True, kw_only=True)
class Vm(PoolObject):
    """A virtual machine.

    Attributes:
        spec: its TEMPLATE: capacity and devices, as the server resolved them.
        template: its USER_TEMPLATE, which ``update`` changes.
        record: its last history record; None until it is deployed.
        snapshots: those of its disks, by DISK_ID. System snapshots are in ``spec``.
        loaded_as: a fingerprint for ``keeps_spec``. If None, all derived rows are rebuilt.
    """

    KIND: ClassVar[Kind] = Kind(
        type=ObjectType.VM,
        root="VM",
        elements=(
            *(ID, *OWNER, NAME, PERMISSIONS, constant("LAST_POLL", "0")),
            *(number("state", column=True), number("lcm_state", column=True)),
            *(number("state", "PREV_STATE"), number("lcm_state", "PREV_LCM_STATE")),
            *(number("resched"), number("stime"), number("etime"), text("deploy_id"), LOCK),
            *(constant("MONITORING"), ids("sched_actions")),
            *(attributes("spec", "TEMPLATE"), attributes("template", "USER_TEMPLATE")),
            _RECORDS,
            snapshot_tree.OF_DISKS,
            backup_settings.ELEMENT,
            EGID,
        ),
        live=f"state != {State.DONE.value[0]}",
        called="virtual machine",
        shared=False,
    )

    state: int = 0
    lcm_state: int = 0
    resched: int = 0
    stime: int
    etime: int = 0
    deploy_id: str = ""
    sched_actions: set[int] = field(default_factory=set)
    spec: Template = field(default_factory=Template)
    record: HistoryRecord | None = None
    snapshots: dict[int, snapshot_tree.Tree] = field(default_factory=dict)
    backups: backup_settings.Backups = backup_settings.NO_BACKUPS
    egid: int = -1
    loaded_as: tuple[object, ...] | None = field(default=None, compare=False, repr=False)

    @classmethod
    def load(cls, reader: Reader, oid: int) -> Self | None:
        """Load a VM and remember its fingerprint for ``keeps_spec``.

        Return None if it is missing.
        """
        if vm := super(Vm, cls).load(reader, oid):  # A dataclass with slots needs the arguments.
            vm.loaded_as = vm._outline()  # noqa: SLF001  # its own class
        return vm

    def keeps_spec(self) -> bool:
        """Return True if the VM still matches its fingerprint, so that its derived rows are valid.

        A VM that did not come from ``load`` has no fingerprint, and returns False. A mismatch
        clears the fingerprint, so all later calls return False too: the transaction may have
        rewritten those rows meanwhile.
        """
        if self.loaded_as and self.loaded_as != self._outline():
            self.loaded_as = None
        return self.loaded_as is not None

    def _outline(self) -> tuple[object, ...]:
        """Return the fingerprint for ``keeps_spec``: the values that derived rows depend on."""
        return self.oid, self.spec.to_xml(), self.lifecycle_state is State.DONE, self.unknown_xml

    @property
    def lifecycle_state(self) -> State:
        """The ``State`` that combines the VM's STATE and LCM_STATE."""
        return _state(self.state, self.lcm_state)

    @property
    def current_history(self) -> HistoryRecord:
        """The VM's last history record. The VM must have been deployed at least once."""
        assert self.record is not None, f"VM {self.oid} was never deployed"
        return self.record


def cached_by_spec[F: Callable[..., Any]](function: F) -> F:
    """Decorate a function of a VM so that its result is cached until ``vm.spec`` changes.

    The function must read nothing else of the VM, and its callers must not modify the result.
    """

    @wraps(function)
    def cached(vm: Vm, *arguments: str) -> object:
        """Return the cached result of ``function`` for these arguments, computing it if needed."""
        key = (function, arguments)
        if (result := vm.spec.derived.get(key)) is None:
            result = vm.spec.derived[key] = function(vm, *arguments)
        return result

    return cast("F", cached)

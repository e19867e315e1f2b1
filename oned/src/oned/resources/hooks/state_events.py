"""Detects that an object's state has changed, and builds the event in OpenNebula's format.

A ``Source`` is a type of object that has states.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache, cached_property
from typing import NamedTuple

from oned.model import vm_states
from oned.model.access.acl import ObjectType
from oned.model.calls.call import Call
from oned.model.pools import xml
from oned.model.pools.objects import MODELS, PoolObject
from oned.model.pools.paths import BodyFields, BodyPath
from oned.model.tables import series
from oned.model.tables.entry import Statement
from oned.model.tables.orders import Target
from oned.resources.hooks import bodies, public
from oned.resources.hosts import model as hosts
from oned.resources.images import model as images
from oned.resources.networks.model import Network
from oned.resources.vms.model import Vm

type Numbers = tuple[int, int]
"""STATE and LCM_STATE; the latter is 0 unless the object is a VM."""

HISTORY_MAX = 32
"""The former history records in a VM's event."""

_RECORDS = BodyPath(Vm.KIND, "HISTORY_RECORDS")
_SERVICE = BodyPath(Vm.KIND, "USER_TEMPLATE/SERVICE_ID")
_FORMER_RECORDS = f"SELECT oid, body FROM {series.HISTORY.table} WHERE oid >= ? AND oid < ?"  # noqa: S608


class Source(NamedTuple):
    """A resource that has states.

    Attributes:
        name: in a hook's RESOURCE, and in topics.
        states: the names of STATE and LCM_STATE, for each state that occurs.
        deleted: the state that is reported when an object is deleted.
    """

    name: str
    model: type[PoolObject]
    states: Mapping[Numbers, tuple[str, str]]
    deleted: Numbers | None = None


def _named(**numbers: int) -> dict[Numbers, tuple[str, str]]:
    """Turn ``NAME=number`` arguments into a table of states: ``{(number, 0): (NAME, "")}``.

    The second items are the number and name of the LCM_STATE, which only VMs have.
    """
    return {(int(number), 0): (name, "") for name, number in numbers.items()}


VM = Source(
    "VM",
    Vm,
    {
        state.value: ("ACTIVE", state.name)
        if state.value[0] == vm_states.ACTIVE
        else (state.name, "LCM_INIT")
        for state in vm_states.State
    },
)
_HOST_STATES = _named(
    INIT=hosts.INIT,
    MONITORED=hosts.MONITORED,
    ERROR=hosts.ERROR,
    DISABLED=hosts.DISABLED,
    OFFLINE=hosts.OFFLINE,
)
SOURCES = {
    source.model.KIND.table: source
    for source in (
        VM,
        Source("HOST", hosts.Host, _HOST_STATES),
        Source("IMAGE", images.Image, _named(**images.State.__members__), (images.State.DELETE, 0)),
        Source("NET", Network, _named(READY=1, DONE=4), (4, 0)),
    )
}
"""The types of objects that have states, by the name of their table."""


@dataclass(frozen=True)
class StateEvent:
    """An object has entered a state. Its body is parsed only on demand."""

    source: Source
    oid: int
    body: str
    state: Numbers
    previous: Numbers

    @property
    def trigger(self) -> str:
        """The new state as ``RESOURCE/STATE/LCM_STATE``, to match against ``Hook.trigger``."""
        return "/".join((self.source.name, *self.source.states[self.state]))

    @cached_property
    def _subject(self) -> PoolObject:
        """The object whose state has changed, parsed from its body."""
        return self.source.model.parse(self.body)

    @property
    def target(self) -> Target | None:
        """Where a remote hook runs: the VM's last host, or the host itself. Otherwise None."""
        subject = self._subject
        if isinstance(subject, Vm) and subject.record:
            return Target(hosts.DRIVERS[subject.record.vm_mad], subject.record.hostname)
        return subject.target if isinstance(subject, hosts.Host) else None

    @property
    def _service(self) -> str:
        """The ID of the VM's OneFlow service, or "" if there is no valid one."""
        service_id = _SERVICE.text(self.body) if self.source is VM else ""
        return service_id if re.fullmatch(r"[0-9]{1,10}", service_id) else ""

    def topics(self) -> list[str]:
        """Return the topics under which the event is published."""
        state, lcm_state = self.source.states[self.state]
        return [
            f"EVENT {self.source.name} {self.oid}/{state}/{lcm_state} ",
            f"EVENT STATE {self.trigger}/{self.oid} ",
            *([f"EVENT SERVICE {self._service} "] if self._service else []),
        ]

    def message(self, view: Call) -> str:
        """Return the HOOK_MESSAGE for subscribers. The change must be in the database already."""
        state, lcm_state = self.source.states[self.state]
        fields = {
            "HOOK_TYPE": "STATE",
            "HOOK_OBJECT": self.source.name,
            "STATE": state,
            "LCM_STATE": lcm_state,
            "RESOURCE_ID": str(self.oid),
            "SERVICE_ID": self._service,
        }
        head = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items() if value)
        if (target := self.target) or self.source is VM:
            head += f"<REMOTE_HOST>{xml.escape(target.host) if target else ''}</REMOTE_HOST>"
        return f"<HOOK_MESSAGE>{head}{public.shown(self.render(view))}</HOOK_MESSAGE>"

    def render(self, view: Call, entry: Sequence[Statement] = ()) -> str:
        """Return the object's XML with its new and previous state, and a VM's earlier history.

        If the event's change is not in the database yet, ``entry`` must have its statements.
        """
        body = bodies.render(view, self.source.model, self.oid, self.body)
        count = 2 if self.source is VM else 1
        numbers = (*self.state[:count], *self.previous[:count])
        tags = _state_tags(self.source.model)
        states = [f"<{tag}>{number}</{tag}>" for tag, number in zip(tags, numbers, strict=True)]
        body = _states(self.source.model.KIND.type).replace(body, *states)
        if isinstance(vm := self._subject, Vm) and vm.record and vm.record.seq:
            former = _former_records(view, self.oid, vm.record.seq, entry)
            return _RECORDS.insert(body, first=former)
        return body


def detect(source: Source, oid: int, before: str, after: str) -> StateEvent | None:
    """Return the event if two bodies of an object differ in state, and otherwise None.

    An empty body means that the object does not exist. A state that ``source`` does not list gives
    None.
    """
    previous = _numbers(source, before) if before else None
    state = _numbers(source, after) if after else source.deleted
    if state is None or state == previous or state not in source.states or not (before or after):
        return None
    return StateEvent(source, oid, after or before, state, previous or (0, 0))


def _state_tags(model: type[PoolObject]) -> list[str]:
    """Return the names of the XML elements that hold a model's current and previous state."""
    names = ("STATE", "LCM_STATE", "PREV_STATE", "PREV_LCM_STATE")
    return [name for name in names if name in model.KIND.tags]


@cache
def _states(of: ObjectType) -> BodyFields:
    """Return the accessor that reads and replaces the state elements in bodies of this type."""
    return BodyFields(MODELS[of].KIND, *_state_tags(MODELS[of]))


def _numbers(source: Source, body: str) -> Numbers:
    """Return a body's STATE and LCM_STATE. The latter is 0 unless the object is a VM."""
    state, second, *_ = _states(source.model.KIND.type).read(body)
    return int(state), second if source is VM else 0


def _former_records(view: Call, oid: int, seq: int, entry: Sequence[Statement]) -> str:
    """Return the XML of a VM's last ``HISTORY_MAX`` history records before the number ``seq``.

    Records that the unapplied ``entry`` writes replace the stored ones.
    """
    keys = range(series.key(oid, max(seq - HISTORY_MAX, 0)), series.key(oid, seq))
    stored = view.reader.rows(_FORMER_RECORDS, (keys.start, keys.stop))
    records = {int(key or 0): str(body) for key, body in stored}
    records.update(bodies.written(series.HISTORY.rows, entry))
    return "".join(records.get(key, "") for key in keys)

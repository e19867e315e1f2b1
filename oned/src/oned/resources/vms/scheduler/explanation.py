"""Explains where the scheduler would put a VM, and why not on each of the other hosts.

Nothing is changed. The generators yield regularly, so that other calls can run meanwhile.
"""

from collections.abc import Mapping
from functools import partial
from itertools import batched

from oned.manual import cite
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.calls.registry import Registry, Where, integer
from oned.model.calls.slices import Paced
from oned.model.common.lists import Parts, Stream
from oned.model.pools import xml
from oned.model.vm_states import State
from oned.resources.hosts.model import DISABLED, ERROR, MONITORED, OFFLINE, Host
from oned.resources.vms.ha import evacuation
from oned.resources.vms.lifecycle import engine
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import choice, demands, owners, rescheduling, surroundings
from oned.resources.vms.scheduler.choice import NoPlacement, Placement
from oned.resources.vms.scheduler.scoring import Sliced
from oned.resources.vms.scheduler.screening import Screening

_STATES = {DISABLED: "disabled", ERROR: "in error", OFFLINE: "offline"}
_HOSTS_A_SLICE = 16


def register(registry: Registry) -> None:
    """Register the API method ``one.vm.why``."""
    registry.read(
        "one.vm.why",
        _why,
        integer("id"),
        where=Where.LEADER,
        rights=("USE VM",),
        summary="Where a VM would go and what excludes each host, as XML (not in OpenNebula)",
    )


def _why(call: Call, oid: int) -> Stream:
    """Handle ``one.vm.why``: return the explanation as XML. Refuse a VM that is DONE."""
    vm = call.load_authorized(Vm, oid, Right.USE, lock=False)
    if not vm.lifecycle_state.exists:
        raise engine.wrong_state("why", vm)
    return explain(call, vm)


def explain(call: Call, vm: Vm, *, is_brief: bool = False) -> Stream:
    """Return the explanation as a stream of PLACEMENT XML. The VM need not be in the database.

    ``is_brief`` ignores the VM's state, and examines and lists all hosts only if none suits it.
    """
    return Stream("PLACEMENT", partial(_parts, call, vm, is_brief=is_brief))


def _parts(call: Call, vm: Vm, *, is_brief: bool) -> Parts:
    """Yield "" while the hosts are examined, and then the result's XML, or a NOTE with an error."""
    survey = _Survey(call.again(), vm, is_brief=is_brief)
    try:
        for _ in survey.run():
            yield ""
    except Failure as failure:
        yield _note(failure.text)
    else:
        yield from survey.render()


def _note(text: str) -> str:
    """Return ``text`` as an escaped NOTE element."""
    return f"<NOTE>{xml.escape(xml.printable(text))}</NOTE>"


class _Survey:
    """Examines the hosts for one VM."""

    def __init__(self, call: Call, vm: Vm, *, is_brief: bool) -> None:
        self._call = call
        self._vm = vm
        self._is_brief = is_brief
        self._names: dict[int, str] = {}  # of the hosts that the caller may see or deploy to
        self._reasons: dict[int, str] = {}
        self._best: Placement | None = None

    def run(self) -> Sliced[None]:
        """Examine the hosts, and record the best placement and each unsuitable host's reason."""
        call = self._call
        vm = self._vm
        evacuation.check_can_leave(call, vm)
        yield from (loading := Paced(surroundings.current(call)))
        offers = loading.result.offers
        screening = Screening(call, vm, offers)
        yield from screening.slices
        keeps_memory = rescheduling.keeps_memory(call, vm)
        request = demands.build_request(call, vm, offers, screening, keeps_memory=keeps_memory)
        if vm.lifecycle_state.is_on_host:
            self._reasons[vm.current_history.hid] = "The VM is on this host"
            stores = [demands.own_datastore(call, vm)]
        else:
            stores = demands.datastores(vm, screening, offers.datastores.values())
        others = (it for it in screening.ordered(offers.ranking) if it.oid not in self._reasons)
        for count, host in enumerate(others, 1):
            try:
                placement = choice.examine(request, host, stores)
                self._best = self._best or placement
            except NoPlacement as reason:
                self._reasons[host.oid] = str(reason)
            if self._is_brief and self._best:
                return
            if count % _HOSTS_A_SLICE == 0:
                yield
        yield from self._list(loading.result.hosts)

    def _list(self, hosts: Mapping[int, Host]) -> Sliced[None]:
        """Record the names of the hosts that the caller may see, and which are not MONITORED."""
        may = owners.rights(self._call, self._call.caller)
        for batch in batched(sorted(hosts), 4 * _HOSTS_A_SLICE):
            for host in map(hosts.__getitem__, batch):
                if may(Right.MANAGE, host) or may(Right.USE, host):
                    self._names[host.oid] = host.name
                if host.state != MONITORED:
                    state = _STATES.get(host.state, "not monitored yet")
                    self._reasons.setdefault(host.oid, f"The host is {state}")
            yield

    def render(self) -> Parts:
        """Yield XML for any notes, the chosen host, datastore and networks, and each host the
        caller may see.

        A host's REASON says why it cannot take the VM, and is empty if it can.
        """
        state = self._vm.lifecycle_state
        if self._vm.lock:
            yield _note("The scheduler skips this VM while it is locked")
        elif state is not State.PENDING and not (self._vm.resched or self._is_brief):
            yield _note(f"The VM is in state {state.name}, and does not wait for a host")
        if not (self._names or (self._is_brief and self._best)):
            if self._call.caller.is_admin:
                advice = f"Add one: see {cite('add-a-host')}"
            else:
                advice = "Ask an administrator for one"
            yield _note(f"There is no host that you may use. {advice}")
        if best := self._best:
            name = self._names.get(best.host, "")
            chosen = {"host_id": best.host, "hostname": name, "ds_id": best.datastore}
            yield xml.record("CHOICE", chosen)
            for number, network in best.networks:
                yield xml.record("NIC", {"nic_id": number, "network_id": network})
        yield "".join(
            xml.record("HOST", {"id": oid, "name": name, "reason": self._reasons.get(oid, "")})
            for oid, name in self._names.items()
        )

"""Explains where the scheduler would put a VM, and why not on each of the other hosts.

Nothing is changed. The generators yield regularly, so that other calls can run meanwhile.
"""

from functools import partial
from itertools import batched

from oned.manual import cite
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.calls.registry import Registry, Where, integer
from oned.model.common.lists import Parts, Stream
from oned.model.pools import xml
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import DISABLED, ERROR, MONITORED, OFFLINE, Host
from oned.resources.vms.ha import evacuation
from oned.resources.vms.lifecycle import engine
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import choice, demands, owners, rescheduling
from oned.resources.vms.scheduler.choice import NoPlacement, Placement
from oned.resources.vms.scheduler.offers import Offers, stored_ids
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


def explain(call: Call, vm: Vm) -> Stream:
    """Return the explanation as a stream of PLACEMENT XML. The VM need not be in the database."""
    return Stream("PLACEMENT", partial(_parts, call, vm))


def _parts(call: Call, vm: Vm) -> Parts:
    """Yield "" while the hosts are examined, and then the result's XML, or a NOTE with an error."""
    survey = _Survey(call.again(), vm)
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
    """Examines every host for one VM."""

    def __init__(self, call: Call, vm: Vm) -> None:
        self._call = call
        self._vm = vm
        self._offers = Offers()
        self._names: dict[int, str] = {}  # of the hosts that the caller may see or deploy to
        self._reasons: dict[int, str] = {}
        self._best: Placement | None = None

    def run(self) -> Sliced[None]:
        """Examine all hosts, and record the best placement and each unsuitable host's reason."""
        call = self._call
        vm = self._vm
        offers = self._offers
        evacuation.check_can_leave(call, vm)
        yield from self._load()
        screening = Screening(call, vm, offers)
        yield from screening.slices
        keeps_memory = rescheduling.keeps_memory(call, vm)
        request = demands.build_request(call, vm, offers, screening, keeps_memory=keeps_memory)
        if vm.lifecycle_state.is_on_host:
            stores = [demands.own_datastore(call, vm)]
        else:
            stores = demands.datastores(vm, screening, offers.datastores.values())
        for count, host in enumerate(screening.ordered(offers.ranking), 1):
            try:
                placement = choice.examine(request, host, stores)
                self._best = self._best or placement
            except NoPlacement as reason:
                self._reasons[host.oid] = str(reason)
            if count % _HOSTS_A_SLICE == 0:
                yield

    def _load(self) -> Sliced[None]:
        """Load the candidate hosts and datastores, and the names of the hosts that the caller may
        see.

        The VM's current host, and hosts that are not MONITORED, are not candidates. The reason for
        excluding each is recorded.
        """
        call = self._call
        vm = self._vm
        may = owners.rights(self._call, self._call.caller)
        for store in Datastore.load_all(call.reader, stored_ids(call, Datastore.KIND)):
            self._offers.put_datastore(store.oid, store)
        ids = stored_ids(call, Host.KIND)
        for batch in batched(ids, _HOSTS_A_SLICE):
            for host in Host.load_all(call.reader, batch):
                if may(Right.MANAGE, host) or may(Right.USE, host):
                    self._names[host.oid] = host.name
                if vm.lifecycle_state.is_on_host and vm.current_history.hid == host.oid:
                    self._reasons[host.oid] = "The VM is on this host"
                elif host.state != MONITORED:
                    state = _STATES.get(host.state, "not monitored yet")
                    self._reasons[host.oid] = f"The host is {state}"
                else:
                    self._offers.put_host(host.oid, host)
            yield

    def render(self) -> Parts:
        """Yield XML for any notes, the chosen host, datastore and networks, and each host the
        caller may see.

        A host's REASON says why it cannot take the VM, and is empty if it can.
        """
        state = self._vm.lifecycle_state
        if self._vm.lock:
            yield _note("The scheduler skips this VM while it is locked")
        elif state is not State.PENDING and not self._vm.resched:
            yield _note(f"The VM is in state {state.name}, and does not wait for a host")
        if not self._names:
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

"""Plans the migration of several VMs: each one's target host, or the reason why it cannot move.

Each VM uses up CPU and memory for those after it. Nothing is stored: the page then submits the
form ``vm-migrate`` for each VM, with the planned values.
"""

from collections.abc import Hashable, Mapping, Sequence

from oned.console import messages
from oned.console.forms import dry_runs
from oned.console.forms.base import ApiCall
from oned.console.forms.fields import Field, Option, Refused
from oned.console.viewer import Viewer
from oned.console.views.base import Json
from oned.model.access.permissions import Right
from oned.model.calls import wording
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, action_error
from oned.model.calls.slices import QUERY, Steps
from oned.model.vm_states import State
from oned.resources.vms import lifecycle
from oned.resources.vms.capacity import demand
from oned.resources.vms.lifecycle import engine
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import choice, demands, owners, rescheduling, surroundings
from oned.resources.vms.scheduler.offers import Offers
from oned.resources.vms.scheduler.screening import Screening, requirements
from oned.template import types
from oned.transactions.fair_scheduling import pause
from oned.transactions.slicing import finish

PAUSE_WARNING = "The guest is paused until its memory and disks have moved."


def migration(oid: int, host_id: int, *, is_live: bool) -> ApiCall:
    """Build the ``one.vm.migrate`` call for a VM, with the capacity check enabled."""
    checks_capacity = True
    return ApiCall("one.vm.migrate", oid, host_id, is_live, checks_capacity)


async def describe(viewer: Viewer, ids: Sequence[int], typed: Mapping[str, str]) -> Json:
    """Return the dialog's ``fields``, and ``previews`` by VM ID for the answers in ``typed``.

    Raises ``Refused`` if an answer is invalid.
    """
    offers = await finish(_permitted_offers(viewer.call()))
    hosts = sorted(offers.hosts.values(), key=lambda host: host.name)
    options = [Option("", "Chosen by the scheduler")]
    options += [Option(str(host.oid), host.name) for host in hosts]
    fields = (
        Field("HOST_ID", "Host", types.Integer(0), options=options),
        Field("LIVE", "Live, while the guests keep running", types.BOOLEAN, "YES"),
    )
    target, live = (field.read(typed.get(field.name, field.default)) for field in fields)
    planner = _Planner(viewer, offers, int(target) if target else None, is_live=live != "NO")
    previews = {}
    for oid in dict.fromkeys(ids):
        try:
            previews[str(oid)] = await planner.add(oid)
        except Failure as failure:
            reason = wording.sentence(messages.plain(failure.reason))
            previews[str(oid)] = {"refusal": {"text": reason}}
        await pause()
    return {"fields": [field.describe() for field in fields], "previews": previews}


def _permitted_offers(call: Call) -> Steps[Offers]:
    """Return new offers with the system datastores, and the hosts that the user may migrate to."""
    offers = (yield from surroundings.current(call)).offers.copy()
    may = owners.rights(call, call.caller)
    for host in list(offers.hosts.values()):
        if not may(Right.MANAGE, host):
            offers.put_host(host.oid, None)
        yield QUERY
    return offers


class _Planner:
    """Assigns VMs to the host ``target``, or to the scheduler's choice if that is None."""

    def __init__(
        self, viewer: Viewer, offers: Offers, target: int | None, *, is_live: bool
    ) -> None:
        self._viewer = viewer
        self._call = viewer.call()
        self._offers = offers
        self._target = target
        self._is_live = is_live
        self._screenings: dict[Hashable, Screening] = {}
        self._planned: dict[int, int] = {}

    async def add(self, oid: int) -> Json:
        """Reserve room for a VM, and return its ``notes``, ``warning`` and ``values`` to submit.

        Raises ``Failure`` if the VM cannot move, or the user may not see or migrate it.
        """
        call = self._call
        call.load_authorized(Vm, oid, Right.USE, lock=False)
        vm = call.load_authorized(Vm, oid, lifecycle.right(call, "migrate"))
        if not vm.lifecycle_state.is_on_host:
            raise engine.wrong_state("migrate", vm)
        host_id = self._choose_host(vm, await self._screen(vm))
        is_running = vm.lifecycle_state.without_backup is State.RUNNING
        move = migration(oid, host_id, is_live=is_running and self._is_live)
        verdict = await dry_runs.decide(self._viewer, move)
        if verdict.failure:
            raise verdict.failure
        self._offers.ranking.book(host_id, demand.capacity(vm))
        self._planned[oid] = host_id
        values = {"HOST_ID": str(host_id)}
        if is_running:
            values["LIVE"] = types.BOOLEAN.format(self._is_live)
        route = f"From {vm.current_history.hostname} to {self._offers.hosts[host_id].name}."
        return {
            "notes": [route, *map(wording.sentence, verdict.warnings)],
            "warning": PAUSE_WARNING if is_running and not self._is_live else "",
            "values": values,
        }

    async def _screen(self, vm: Vm) -> Screening:
        """Evaluate a VM's placement requirements for all hosts, or return the cached result."""
        key = tuple(requirements(vm).items())
        if key not in self._screenings:
            screening = Screening(self._call, vm, self._offers)
            for _ in screening.slices:
                await pause()
            self._screenings[key] = screening
        return self._screenings[key]

    def _choose_host(self, vm: Vm, screening: Screening) -> int:
        """Return the ID of the VM's next host, or raise ``Failure`` if there is no suitable one."""
        call = self._call
        offers = self._offers
        if self._target is None:
            return rescheduling.best_host(call, vm, offers, screening, planned=self._planned)
        if self._target == vm.current_history.hid:
            raise action_error("It is already on this host")
        offer = next((offer for offer in offers.ranking if offer.oid == self._target), None)
        if offer is None:
            raise Refused("HOST_ID", "The chosen host is not available")
        keeps_memory = rescheduling.keeps_memory(call, vm)
        request = demands.build_request(
            call, vm, offers, screening, keeps_memory=keeps_memory, planned=self._planned
        )
        try:
            return choice.examine(request, offer, [demands.own_datastore(call, vm)]).host
        except choice.NoPlacement as reason:
            raise action_error(f"The host cannot take it. {reason}") from None

"""Lets the user choose a VM's system datastore, at its creation or by moving the VM.

A VM *survives* its host if it restarts on another one after a failure, which needs shared storage.
"""

from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from dataclasses import replace

from lxml import etree

from oned.config.kinds import HA_POLICY
from oned.console.forms import dry_runs
from oned.console.forms.base import ApiCall, Form
from oned.console.forms.fields import Field, Option, Refused
from oned.console.forms.migration_plans import PAUSE_WARNING
from oned.console.forms.vm_base import VmForm, datastore_options, waiting_notes
from oned.console.viewer import Viewer, joined
from oned.console.views import availability
from oned.console.views.vms import placement
from oned.model.calls import wording
from oned.model.calls.failures import Failure
from oned.model.vm_states import State
from oned.resources import datastores
from oned.resources.datastores import Datastore
from oned.resources.datastores.backends import BY_TM_MAD
from oned.resources.hosts.model import Host
from oned.resources.reactions.fencing import forecast
from oned.resources.vms.ha import policy
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import explanation
from oned.resources.vms.scheduler.screening import DATASTORES
from oned.template import Template, types

_STORAGE = "STORAGE"
_SECTION = "Storage and availability"
_LOCAL_WARNING = "On this datastore, the VM cannot restart with its data if its host fails."


def _system_datastores(viewer: Viewer) -> list[Option]:
    """Return options for the system datastores that the user may see, the shared ones first."""

    def detail(store: etree._Element) -> str:
        backend = BY_TM_MAD.get(store.findtext("TM_MAD", "").lower())
        return "shared by the hosts" if backend and backend.shares_volumes else ""

    return datastore_options(viewer, datastores.Type.SYSTEM_DS, detail)


class PlacedVm(Form):
    """The base of the forms that create a VM: its storage, and what its host's failure would do."""

    _choice: tuple[int, int] | None = None
    """The host and the datastore that the scheduler would choose, once ``forecast`` ran."""

    def storage_fields(self, template: Template) -> Iterator[Field]:
        """Ask for the system datastore and the restart policy, by default as in ``template``."""
        usual = "As in the template" if template.get(DATASTORES) else "Chosen by the scheduler"
        stores = [
            option._replace(detail=option.detail or "local to each host")
            for option in _system_datastores(self.viewer)
        ]
        hint = "A VM that should restart gets shared storage first, and needs it."
        options = [Option("", usual), *stores]
        yield Field(_STORAGE, "Storage", hint=hint, options=options, section=_SECTION)
        own = HA_POLICY.read(template.get("HA_POLICY"), "")
        options = [] if own else [Option("", availability.INHERITED)]
        options += [Option(*pair) for pair in availability.POLICIES.items()]
        policy_field = Field("HA_POLICY", "Restart policy", HA_POLICY, own, section=_SECTION)
        # An empty answer could not undo the template's policy.
        yield replace(policy_field, options=options, is_required=bool(own))

    def add_storage(self, template: Template) -> None:
        """Add the changed answers to ``storage_fields`` to the new VM's ``template``."""
        if self.values[_STORAGE]:
            template.add(DATASTORES, f"ID = {self.number(_STORAGE)}")
        if self.values["HA_POLICY"] not in ("", self.asked["HA_POLICY"].default):
            template.add("HA_POLICY", self.values["HA_POLICY"])

    async def forecast(self, call: ApiCall) -> list[str]:  # noqa: ARG002
        """Keep the scheduler's choice for the new VM, or return a note on why there is none."""
        if (vm := next((it for it in self.drafted if isinstance(it, Vm)), None)) is None:
            return []
        found = await joined(explanation.explain(self.viewer.call(), vm, is_brief=True))
        if (choice := found.find("CHOICE")) is not None:
            self._choice = int(choice.findtext("HOST_ID", "")), int(choice.findtext("DS_ID", ""))
        return waiting_notes(placement(found))

    def survival(self, vm: Vm) -> str:
        """Say what would happen to the new VM if its host failed; "" if no host can take it."""
        call = self.viewer.call()
        host_id, store_id = self._choice or (-1, -1)
        host, store = call.peek(Host, host_id), call.peek(Datastore, store_id)
        if host is None or store is None:
            return ""
        outlook = forecast.of_new_vm(call, vm, host, store)
        if outlook.obstacles:
            return " ".join(map(wording.sentence, ["It stays down", *outlook.obstacles.values()]))
        if outlook.is_recreated:
            return "It starts again from its images, without its data."
        return "It restarts on another host, if its own can be fenced and another has room."


class MoveStorage(VmForm):
    NAME = "vm-move-storage"
    TITLE = "Move storage"
    EDITS = False

    _stores: list[Option]
    _ways: list[Option]

    async def load(self) -> None:
        """Find the other system datastores, and the ways to move the VM to the chosen one.

        Raises ``Refused`` if there is no other datastore.
        """
        if not self.vm.lifecycle_state.is_on_host:
            raise Refused("", "The VM is on no host. Choose its storage when you deploy it")
        record = self.vm.current_history
        call = self.viewer.call()
        self._stores = [
            option
            for option in _system_datastores(self.viewer)
            if int(option.value) != record.ds_id
            and record.cid in call.view(Datastore, int(option.value)).clusters
        ]
        if not self._stores:
            raise Refused("", "Its cluster has no other system datastore. Add a shared one first")
        self._stores.sort(key=lambda option: self._ends_restarts(int(option.value)))
        first = int(self._stores[0].value)
        store = types.Integer().read(self.typed.get("DATASTORE_ID", ""), first)
        candidates = [option async for option in self._candidates()]
        self._ways = [
            way
            for way in candidates
            if not (await dry_runs.decide(self.viewer, self._move(store, way.value))).failure
        ] or candidates[-1:]  # Its dry run then shows the refusal.

    def _ends_restarts(self, oid: int) -> bool:
        """Return True if the VM could restart on another host now, but not from this datastore."""
        call, vm = self.viewer.call(), self.vm
        own, other = (call.peek(Datastore, it) for it in (vm.current_history.ds_id, oid))
        return bool(
            own and other and policy.could_leave(vm, own) and not policy.could_leave(vm, other)
        )

    async def _candidates(self) -> AsyncIterator[Option]:
        """Yield the ways to move, least disruptive first. A value is "HOST_ID/[live]"."""
        home = self.vm.current_history
        if self.vm.lifecycle_state.without_backup is not State.RUNNING:
            yield Option(f"{home.hid}/", f"On {home.hostname}")
            return
        yield Option(f"{home.hid}/live", f"Live, on {home.hostname}")
        with suppress(Failure):
            preview = placement(await self.viewer.streamed("one.vm.why", self.id))
            for host in preview["suitable"]:
                if host["id"] == preview["best"]:
                    yield Option(f"{host['id']}/live", f"Live, by migrating to {host['name']}")
        yield Option(f"{home.hid}/", f"With a pause, on {home.hostname}")

    def fields(self) -> Iterator[Field]:
        """Ask for the new datastore, and for the way to get there."""
        hint = "On shared storage, the VM can restart elsewhere if its host fails."
        stores = self._stores
        if self._ends_restarts(int(stores[0].value)):
            hint = "No other datastore would let the VM restart elsewhere if its host fails."
            stores = [Option("", "Choose one"), *stores]
        yield Field("DATASTORE_ID", "Datastore", hint=hint, is_required=True, options=stores)
        yield Field("WAY", "How", is_required=True, options=self._ways)

    def warning(self) -> str:
        """Return a warning if a running guest will be paused, or could no longer restart."""
        runs = self.vm.lifecycle_state.without_backup is State.RUNNING
        pause = PAUSE_WARNING if runs and not self.values["WAY"].endswith("live") else ""
        loss = _LOCAL_WARNING if self._ends_restarts(self.number("DATASTORE_ID")) else ""
        return f"{loss} {pause}".strip()

    def call(self) -> ApiCall:
        """Build the migration. Raises ``Refused`` if no datastore is chosen."""
        if not self.values["DATASTORE_ID"]:
            raise Refused("DATASTORE_ID", "Choose a datastore")
        return self._move(self.number("DATASTORE_ID"), self.values["WAY"] or self._ways[0].value)

    def _move(self, store: int, way: str) -> ApiCall:
        """Build the ``one.vm.migrate`` call, with the capacity check enabled.

        Raises ``Refused`` if ``way`` names no host.
        """
        host, _, live = way.partition("/")
        checks_capacity = True
        host_id = types.Integer().read(host, -1)
        if self.viewer.call().peek(Host, host_id) is None:
            raise Refused("WAY", "Choose one of the ways")
        return ApiCall("one.vm.migrate", self.id, host_id, bool(live), checks_capacity, store)

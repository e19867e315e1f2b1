"""Console forms that rename, describe, lock and migrate a VM."""

from collections.abc import Iterator, Sequence

from oned.console.forms import dry_runs, migration_plans
from oned.console.forms.base import ApiCall
from oned.console.forms.fields import Field, Option, Refused
from oned.console.forms.vm_base import VmForm, exclusions
from oned.console.views.base import Json
from oned.console.views.vms import placement
from oned.model.calls import wording
from oned.model.common import verbs
from oned.model.vm_states import State
from oned.template import Template, types


class Rename(VmForm):
    NAME = "vm-rename"
    TITLE = "Rename"

    def fields(self) -> Iterator[Field]:
        """Ask for the new name, prefilled with the current one."""
        yield Field("NAME", "Name", default=self.vm.name, is_required=True)

    def call(self) -> ApiCall:
        return ApiCall("one.vm.rename", self.id, self.values["NAME"])


class Describe(VmForm):
    NAME = "vm-describe"
    TITLE = "Edit description and labels"

    def fields(self) -> Iterator[Field]:
        """Ask for the VM's description and labels, prefilled with the current ones."""
        shown = self.viewer.vm(self.id)
        text, labels = (
            shown.findtext(f"USER_TEMPLATE/{name}", "") for name in ("DESCRIPTION", "LABELS")
        )
        yield Field("DESCRIPTION", "Description", default=text, control="lines")
        yield Field("LABELS", "Labels", default=labels, hint="Separated by commas")

    def call(self) -> ApiCall:
        """Build the call that updates the description and labels, as far as they were changed."""
        template = Template()
        for name in self.changed:
            template.add(name, self.values[name])
        return ApiCall("one.vm.update", self.id, template.to_text(), verbs.APPEND)


class Lock(VmForm):
    NAME = "vm-lock"
    TITLE = "Lock"

    def fields(self) -> Iterator[Field]:
        """Ask for the lock level, which determines the operations that are blocked."""
        options = [
            Option("2", "All changes, such as power off and terminate"),
            Option("1", "All changes, and any use"),
            Option("3", "Only what needs an administrator's rights"),
        ]
        yield Field("LEVEL", "Prevent", is_required=True, options=options)

    def call(self) -> ApiCall:
        return ApiCall("one.vm.lock", self.id, self.number("LEVEL"))


class Unlock(VmForm):
    NAME = "vm-unlock"
    TITLE = "Unlock"

    def call(self) -> ApiCall:
        return ApiCall("one.vm.unlock", self.id)


class Migrate(VmForm):
    NAME = "vm-migrate"
    TITLE = "Migrate"
    EDITS = False

    _hosts: list[Option]
    _not_live = ""
    """Why a running VM can only be migrated with a pause."""

    async def load(self) -> None:
        """Store the hosts that can take the VM in ``_hosts``, or raise ``Refused`` if none can.

        If dry runs show that a running VM can be migrated to the selected host, but not live, store
        the reason in ``_not_live``.
        """
        preview = placement(await self.viewer.streamed("one.vm.why", self.id))
        hosts = sorted(preview["suitable"], key=lambda host: host["id"] != preview["best"])
        self._hosts = [Option(str(host["id"]), host["name"]) for host in hosts]
        if not hosts:
            raise Refused("", f"No other host can take this VM. {exclusions(preview)}")
        if self._runs:
            target = types.Integer().read(self.typed.get("HOST_ID", ""), hosts[0]["id"])
            live = await dry_runs.decide(self.viewer, self._move(target, is_live=True))
            cold = await dry_runs.decide(self.viewer, self._move(target, is_live=False))
            if live.failure and not cold.failure:
                self._not_live = wording.sentence(live.failure.reason)

    @property
    def _runs(self) -> bool:
        """Whether the VM is running, possibly with a backup in progress."""
        return self.vm.lifecycle_state.without_backup is State.RUNNING

    def fields(self) -> Iterator[Field]:
        """Ask for the target host and, if the VM is running, whether to migrate it live."""
        hint = "Those that can take it, the scheduler's choice first"
        yield Field("HOST_ID", "Host", hint=hint, is_required=True, options=self._hosts)
        if self._runs:
            default = "NO" if self._not_live else "YES"
            label = "Live, while the guest keeps running"
            yield Field("LIVE", label, types.BOOLEAN, default, self._not_live)

    def warning(self) -> str:
        """Return a warning if a running guest will be paused, and otherwise ""."""
        is_paused = self._runs and not self.flag("LIVE")
        return migration_plans.PAUSE_WARNING if is_paused else ""

    def call(self) -> ApiCall:
        return self._move(self.number("HOST_ID"), is_live=self.flag("LIVE"))

    def _move(self, host_id: int, *, is_live: bool) -> ApiCall:
        """Build the ``one.vm.migrate`` call to a host, with the capacity check enabled."""
        return migration_plans.migration(self.id, host_id, is_live=is_live)

    async def describe_several(self, ids: Sequence[int]) -> Json:
        """Return the fields for migrating all these VMs, and each one's target or refusal."""
        return await migration_plans.describe(self.viewer, ids, self.typed)

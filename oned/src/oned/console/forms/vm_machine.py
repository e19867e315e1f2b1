"""Console forms for a VM's boot order, screen, TPM and CPU model, which apply at its next start."""

from collections.abc import Iterator
from functools import cached_property

from oned.console.forms import vm_cpus
from oned.console.forms.base import ApiCall
from oned.console.forms.fields import Field, Option, Refused
from oned.console.forms.vm_base import VmForm, as_vector
from oned.console.forms.vm_new import SCREEN
from oned.console.views import vm_parts
from oned.model.common import verbs
from oned.model.vm_states import State
from oned.resources.clusters import Cluster
from oned.resources.hosts import Host
from oned.resources.settings.vm_settings.fields import CPU_MODES
from oned.resources.vms.definition import spec
from oned.resources.vms.machine import cpu_settings, cpus, firmware, hardware

_USUAL = "usual"


class _Change(VmForm):
    def notes(self) -> list[str]:
        """Return a note that the change needs a power cycle, if the VM is running."""
        if self.vm.lifecycle_state.without_backup is not State.RUNNING:
            return []
        return ["This takes effect when you power the VM off and start it. A reboot is not enough."]


class BootOrder(_Change):
    """Moves one device to the front, so that no answer can leave the system's disk out."""

    NAME = "vm-boot-order"
    TITLE = "Set boot order"

    @cached_property
    def _devices(self) -> dict[str, str]:
        """The labels of the VM's bootable devices, by their names in OS/BOOT, such as "disk0"."""
        return vm_parts.boot_devices(self.vm)

    @cached_property
    def _present(self) -> list[str]:
        """The VM's current boot order, as device names."""
        return vm_parts.boot_order(self.viewer, self.vm)

    def fields(self) -> Iterator[Field]:
        """Ask for the device to boot from first, or for the default order."""
        options = [Option(*device) for device in self._devices.items()]
        options.append(Option(_USUAL, "Default", "the system disk, then an ISO"))
        yield Field(
            "FIRST",
            "Boot first from",
            default=next(iter(self._present), _USUAL),
            hint="The others follow in their present order.",
            is_required=True,
            options=options,
            supplies=("OS/BOOT",),
        )

    def call(self) -> ApiCall:
        """Build the call that moves the chosen device to the front, or clears the boot order.

        Raises ``Refused`` if the VM no longer has the device.
        """
        if (first := self.values["FIRST"]) not in {*self._devices, _USUAL}:
            raise Refused("FIRST", "The VM no longer has this device")
        order = () if first == _USUAL else dict.fromkeys((first, *self._present))
        system = as_vector("OS", {"BOOT": ",".join(order)})
        return ApiCall("one.vm.updateconf", self.id, system, verbs.APPEND)


class AddScreen(_Change):
    NAME = "vm-screen"
    TITLE = "Add screen"

    def notes(self) -> list[str]:
        """Return notes if VNC replaces another graphics type, or a power cycle is needed."""
        kind = hardware.section(self.vm, "GRAPHICS").get("TYPE", "VNC").upper()
        replaced = [] if kind == "VNC" else [f"VNC replaces {kind}, which the console cannot show."]
        return [*replaced, *super().notes()]

    def call(self) -> ApiCall:
        """Build the call that sets the VM's graphics type to VNC."""
        return ApiCall("one.vm.updateconf", self.id, as_vector("GRAPHICS", SCREEN), verbs.APPEND)


class AddTpm(VmForm):
    NAME = "vm-tpm"
    TITLE = "Add TPM"

    def notes(self) -> list[str]:
        """Return a note on what a TPM rules out."""
        return [
            (
                "A VM with a TPM has no system snapshots. After a host failure, it restarts only if"
                " its system datastore is a shared file system."
            )
        ]

    def call(self) -> ApiCall:
        """Build the call that gives the VM a TPM 2.0. One that it has already stays as it is."""
        usual = "tpm-tis" if hardware.is_arm(self.vm) else "tpm-crb"
        tpm = as_vector("TPM", {"MODEL": firmware.tpm_model(self.vm) or usual})
        return ApiCall("one.vm.updateconf", self.id, tpm, verbs.APPEND)


class CpuModel(_Change):
    NAME = "vm-cpu-model"
    TITLE = "Set CPU model"

    @cached_property
    def _host(self) -> Host | None:
        """The host that the VM is on, or None."""
        is_on_host = self.vm.lifecycle_state.is_on_host
        return self.viewer.call().peek(Host, self.vm.current_history.hid) if is_on_host else None

    async def load(self) -> None:
        """Read the hosts of the VM's cluster, or of all clusters that it could be deployed to."""
        host = self._host
        clusters = {host.cluster_id} if host else spec.clusters(self.viewer.call(), self.vm)
        is_arm = hardware.is_arm(self.vm)
        self._hosts = [] if is_arm else await vm_cpus.x86_hosts(self.viewer, clusters)

    def fields(self) -> Iterator[Field]:
        """Ask for the CPU model."""
        present = hardware.section(self.vm, "CPU_MODEL").get("MODEL", "")
        yield vm_cpus.model_field(self._hosts, present)

    def warning(self) -> str:
        """Return a warning if the VM's cluster overrides the model or its host lacks it, or ""."""
        if (host := self._host) is None:
            return ""
        cluster = self.viewer.call().view(Cluster, host.cluster_id)
        if forced := cpu_settings.cluster_model(cluster, self.vm):
            return f"This has no effect while the cluster gives every VM the model {forced}."
        model = self.values["CPU_MODEL"]
        if model not in CPU_MODES.words and cpus.offer(host).lack(cpus.Cpu(model)):
            return f"The VM's host lacks {model}, so the VM cannot start there."
        return ""

    def call(self) -> ApiCall:
        """Build the call that sets or clears the model, and keeps the VM's CPU features."""
        model = as_vector("CPU_MODEL", {"MODEL": self.values["CPU_MODEL"]})
        return ApiCall("one.vm.updateconf", self.id, model, verbs.APPEND)

"""The console form that creates a VM without a template, to install a system from an ISO.

A *profile* is the hardware that suits a guest system.
"""

from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property

from oned.console.forms import vm_cpus, vm_new
from oned.console.forms.base import ApiCall
from oned.console.forms.fields import Field, Option
from oned.console.forms.vm_base import SIZES, iso_field, network_options, size_field
from oned.console.forms.vm_profiles import LINUX, PROFILES, Profile
from oned.console.forms.vm_storage import PlacedVm
from oned.model.calls import wording
from oned.resources.datastores import Datastore
from oned.resources.images import Image
from oned.resources.networks.model import Network
from oned.template import Template, Vector, cpu_models, types

_SYSTEM = types.Choice(*PROFILES)


class InstallVm(PlacedVm):
    """Creates a VM with an empty disk and an ISO.

    The disk is first in the boot order, so the ISO boots only until a system is installed.
    """

    NAME = "vm-install"
    TITLE = "Create VM"
    EDITS = False

    @property
    def _profile(self) -> Profile:
        """The profile of the chosen system, or that of Linux without a valid choice."""
        return PROFILES.get(_SYSTEM.read(self.typed.get("SYSTEM", ""), ""), LINUX)

    async def load(self) -> None:
        """Read the hosts that the VM could run on, for the choice of CPU models."""
        self._hosts = await vm_cpus.x86_hosts(self.viewer, self._clusters())

    def _clusters(self) -> set[int] | None:
        """Return the clusters with the chosen ISO, datastore and network; None if none exists."""
        call = self.viewer.call()
        ids = {
            field.name: types.Integer().read(self.typed.get(field.name, field.preset), -1)
            for field in self._general_fields
            if field.name in ("IMAGE_ID", "DATASTORE_ID", "NIC")
        }
        iso = call.peek(Image, ids["IMAGE_ID"])
        resources = (
            call.peek(Datastore, iso.datastore_id if iso else -1),
            call.peek(Datastore, ids["DATASTORE_ID"]),
            call.peek(Network, ids["NIC"]),
        )
        cluster_sets = [resource.clusters for resource in resources if resource]
        return set.intersection(*cluster_sets) if cluster_sets else None

    @cached_property
    def _general_fields(self) -> list[Field]:
        """The fields for name, ISO, system, size, disk, network and security group."""
        systems = [Option(name, profile.label) for name, profile in PROFILES.items()]
        summary = self._profile.summary
        networks = network_options(self.viewer)
        networks.append(vm_new.NO_NETWORK)
        return [
            Field("NAME", "Name", is_required=True),
            iso_field(self.viewer, supplies=("DISK[1]",)),
            Field("SYSTEM", "System", _SYSTEM, hint=summary, is_required=True, options=systems),
            *(size_field(name, "1", "Size") for name in SIZES),
            *vm_new.disk_fields(self.viewer, "DISK[0]", is_required=True),
            Field(
                "NIC",
                "Network",
                is_required=True,
                options=networks,
                supplies=("NIC",),
                section="Network",
            ),
            vm_new.group_field(self.viewer, "The network's groups"),
        ]

    def fields(self) -> Iterator[Field]:
        """Yield the general fields with the profile's sizes, then firmware, devices and CPU."""
        profile = self._profile
        for field in self._general_fields:
            yield replace(field, default=str(profile.sizes.get(field.name, field.default)))
        if len(profile.firmwares) > 1:
            kind = types.Choice(*profile.firmwares)
            yield Field("FIRMWARE", "Firmware", kind, is_required=True, section="Machine")
        options = [Option(name, it.label, it.detail) for name, it in profile.devices.items()]
        kind = types.Choice(*profile.devices)
        yield Field(
            "DEVICES", "Devices", kind, is_required=True, options=options, section="Machine"
        )
        model = vm_cpus.proposal(self.viewer.call(), self._hosts)
        yield vm_cpus.model_field(self._hosts, model, "Machine")
        yield from self.storage_fields(Template())

    def _nics(self) -> list[dict[str, str]]:
        """Return a list with one NIC in the chosen network, or [] if none was chosen."""
        is_wanted = self.values["NIC"] not in {"", vm_new.NO_NETWORK.value}
        return [{"NETWORK_ID": str(self.number("NIC"))}] if is_wanted else []

    def warning(self) -> str:
        """Return a warning if the VM is too small, or ""."""
        return " ".join(self._shortfalls())

    def _shortfalls(self) -> Iterator[str]:
        """Yield a sentence for each size that is below what the system's installer requires."""
        profile = self._profile
        for name, least in profile.sizes.items():
            if profile.requires_sizes and self.number(name) < least:
                field = self.asked[name]
                amount = wording.size(least) if isinstance(field.kind, types.Size) else least
                yield f"{field.label}: {profile.label} needs at least {amount}."

    def notes(self) -> list[str]:
        """Return the profile's advice for the installation."""
        return list(self._profile.notes)

    def call(self) -> ApiCall:
        """Build the ``one.vm.allocate`` call."""
        return ApiCall("one.vm.allocate", self._vm_template().to_text())

    def _vm_template(self) -> Template:
        """Build the template of a VM with the profile's hardware, the new disk and the ISO."""
        profile = self._profile
        devices = profile.devices[self.values["DEVICES"] or self.asked["DEVICES"].preset]
        vm = self.template("NAME", *SIZES)
        vm.add("DISK", Vector({**vm_new.new_disk(self), "DEV_PREFIX": devices.disk}))
        iso = {"IMAGE_ID": str(self.number("IMAGE_ID")), "DEV_PREFIX": devices.iso}
        vm.add("DISK", Vector(iso))
        for nic in self._nics():
            vm.add("NIC", vm_new.with_group(self, nic | {"MODEL": devices.nic}))
        system = {"FIRMWARE": self.values.get("FIRMWARE", profile.firmwares[0])}
        system |= profile.vectors.get("OS", {})
        if model := self.values["CPU_MODEL"]:
            vm.add("CPU_MODEL", Vector({"MODEL": model}))
            if cpu_models.instruction_sets(model):  # An ARM host must not take the VM.
                system["ARCH"] = "x86_64"
        for name, items in {**profile.vectors, "OS": system}.items():
            vm.add(name, Vector(items))
        if profile.has_one_socket:
            vm.add("TOPOLOGY", Vector({"SOCKETS": "1", "CORES": self.values["VCPU"]}))
        vm.add("GRAPHICS", vm_new.SCREEN)
        vm.add("INPUT", vm_new.TABLET)
        vm.add("CONTEXT", Vector({"NETWORK": "YES"}))  # A VM cannot get a context later.
        self.add_storage(vm)
        return vm

"""The console form that creates a VM from a template.

The call sends only the attributes that the user changes or the template lacks, as the ``extra``
template.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cached_property

from lxml import etree

from oned.console.forms import vm_inputs, vm_new
from oned.console.forms.base import ApiCall
from oned.console.forms.fields import Field, Option, declared
from oned.console.forms.vm_base import (
    SIZES,
    image_options,
    network_options,
    size_field,
)
from oned.console.forms.vm_storage import PlacedVm
from oned.console.names import Names
from oned.console.views.vms import user_inputs
from oned.model.accounts.users import User
from oned.model.calls.failures import action_error
from oned.resources import images
from oned.resources.templates import template_details
from oned.resources.templates.vm_templates import VmTemplate, is_for_routers, load_usable
from oned.resources.vms import attributes
from oned.resources.vms.contextualization import authorized_keys
from oned.resources.vms.storage import disks
from oned.template import Template, Vector, ssh_keys, types
from oned.template.user_inputs import UserInput

_KEY = authorized_keys.KEY
_OWNERS_KEY = authorized_keys.OWNERS_KEYS
_NONE = vm_new.NO_NETWORK.value
_UNCHANGED = "template"
_DISK_SIZE = declared(attributes.DISK, "SIZE")
_OF_FORMER_NETWORK = (
    *("NETWORK", "NETWORK_ID", "NETWORK_UID", "NETWORK_UNAME", "NETWORK_MODE", "AR_ID"),
    *("SCHED_REQUIREMENTS", "SCHED_RANK", "IP", "IP6", "MAC"),
)


class CreateVm(PlacedVm):
    NAME = "vm-create"
    TITLE = "Create VM"
    EDITS = False
    ID_OF = "template"

    @cached_property
    def source(self) -> VmTemplate:
        """The VM template. Raises ``Failure`` if the user may not use it, or it is for routers."""
        template = load_usable(self.viewer.call(), self.id, lock=False)
        if is_for_routers(template):
            raise action_error("This template is for virtual routers, and cannot create a VM")
        return template

    @cached_property
    def _document(self) -> etree._Element:
        """The template's XML, as ``one.template.info`` shows it to the user."""
        return self.viewer.document("one.template.info", self.id)

    @cached_property
    def _questions(self) -> dict[str, UserInput]:
        """The template's USER_INPUTS, by attribute name."""
        return user_inputs(self._document)

    @cached_property
    def _own_key(self) -> str:
        """The SSH_PUBLIC_KEY of the logged-in user's account, or ""."""
        return self.viewer.call().load(User, self.viewer.uid).template.get(_KEY)

    @property
    def _graphics(self) -> Vector:
        """The template's GRAPHICS vector, or an empty one."""
        return self.source.template.vector("GRAPHICS") or Vector()

    def _devices(self, name: str) -> list[Vector]:
        """Return the template's DISK or NIC vectors, except empty ones (as in marketplace apps)."""
        return [
            vector
            for vector in self.source.template.vectors(name)
            if attributes.items(name, vector)
        ]

    def fields(self) -> Iterator[Field]:
        """Ask for name, size, disks, storage, networks, SSH keys, user inputs and start options."""
        yield Field("NAME", "Name", hint=f"If it is empty: {self.source.name} and the VM's ID")
        yield from self._size_fields()
        yield from self._disk_fields()
        yield from self.storage_fields(self.source.template)
        yield from self._network_fields()
        yield vm_new.group_field(self.viewer, "As in the template and the network")
        if _KEY not in self._questions:
            hint = "One in each line. The guest needs cloud-init or one-context to accept them."
            if not self._own_key:
                hint += " Set yours on your account's page, and they appear here."
            keys = Field(_KEY, "SSH public keys", ssh_keys.Keys(), self._own_key, hint)
            yield replace(keys, control="lines", section="Access")
            if authorized_keys.of_template(self.source.template):
                label = "Leave out the keys that the template contains"
                yield Field("ONLY_ENTERED", label, types.BOOLEAN, "NO", section="Access")
        lists = sum(it.kind.startswith("list") for it in self._questions.values())
        most = vm_inputs.CHOICES_MAX // max(lists, 1)
        for name, question in self._questions.items():
            if name not in SIZES:
                default = question.default or (self._own_key if name == _KEY else "")
                yield vm_inputs.field(name, question._replace(default=default), "Template", most)
        if not self._graphics.get("TYPE"):
            default = types.BOOLEAN.format(self._has_only_isos)
            yield Field("SCREEN", "Give it a screen", types.BOOLEAN, default, section="Start")
        yield Field("HOLD", "Hold it: do not start it yet", types.BOOLEAN, "NO", section="Start")

    def _size_fields(self) -> Iterator[Field]:
        """Yield the VCPU, CPU and MEMORY fields, within the limits of the template's user inputs.

        VCPU is left out if it follows from the template's TOPOLOGY.
        """
        template = self.source.template
        for name in SIZES:
            stored = declared(attributes.VM, name).canonical(template.get(name))
            if name == "VCPU" and not stored and "TOPOLOGY" in template:
                continue  # They follow from the topology.
            field = size_field(name, stored or ("" if name == "MEMORY" else "1"), "Size")
            question = self._questions.get(name)
            yield vm_inputs.limited(field, question) if question else field

    def _extended(self, name: str, vectors: list[Vector]) -> list[Vector]:
        """Return the first ``DISKS_MAX`` DISK or NIC vectors, with their images' or networks'
        details.
        """
        shown = Template()
        for vector in vectors[: attributes.DISKS_MAX]:
            shown.add(name, vector)
        template_details.extend(self.viewer.call(), shown, self.source.uid)
        return shown.vectors(name)

    @cached_property
    def _has_only_isos(self) -> bool:
        """Whether the template has disks, and all of them are CD-ROMs."""
        vectors = self._extended("DISK", self._devices("DISK"))
        return bool(vectors) and all(map(disks.is_cdrom, vectors))

    def _disk_fields(self) -> Iterator[Field]:
        """Yield a size field for each disk that is neither persistent nor a CD-ROM.

        Also asks for an image if the template has no disk, and offers an empty disk if it has only
        ISOs.
        """
        vectors = self._devices("DISK")
        if self._has_only_isos:
            yield from vm_new.disk_fields(self.viewer, f"DISK[{len(vectors)}]", is_required=False)
        if not vectors:
            options = image_options(self.viewer, images.Type.OS)
            yield Field(
                "IMAGE_ID", "Image", options=options, supplies=("DISK/IMAGE_ID",), section="Disk"
            )
            vectors = self._chosen_disk(self.typed.get("IMAGE_ID", ""))
        for number, disk in enumerate(self._extended("DISK", vectors)):
            if disk.get("PERSISTENT") != "YES" and not disks.is_cdrom(disk):
                yield Field(
                    f"DISK{number}",
                    "Disk size" if len(vectors) == 1 else f"Size of disk {number}",
                    _DISK_SIZE,
                    _DISK_SIZE.canonical(disk.get("SIZE", "")),
                    f"A copy of {disk['IMAGE']}" if "IMAGE" in disk else "",
                    supplies=("DISK/SIZE", f"DISK[{number}]/SIZE"),
                    section="Disk",
                )

    @staticmethod
    def _chosen_disk(image_id: str) -> list[Vector]:
        """Return a list with one DISK vector for the image, or [] if the ID is not a number."""
        return [Vector({"IMAGE_ID": image_id})] if image_id.isdecimal() else []

    def _network_fields(self) -> Iterator[Field]:
        """Yield a network selector for each of the template's NICs, up to ``NICS_MAX``.

        A template without NICs gets one selector.
        """
        nics = self._devices("NIC")
        networks = network_options(self.viewer)
        for number, nic in enumerate(nics[: attributes.NICS_MAX] or [Vector()]):
            options = type(networks)(networks)
            default = ""
            if own := _network_of(nic, Names(self.viewer)):
                options.insert(0, Option(_UNCHANGED, "As in the template", own))
            if len(nics) <= 1:  # Without one of several, the boot order could mean another.
                options.append(vm_new.NO_NETWORK)
                default = _NONE if not nics and "PCI" in self.source.template else ""
            yield Field(
                f"NIC{number}",
                "Network" if len(nics) <= 1 else f"Network {number}",
                default=default,
                is_required=True,
                options=options,
                supplies=(f"NIC[{number}]" if len(nics) > 1 else "NIC",),
                section="Network",
            )

    def call(self) -> ApiCall:
        """Build the ``one.template.instantiate`` call, with the answers as extra attributes."""
        extra = Template()
        for name in SIZES:
            stored = declared(attributes.VM, name).canonical(self.source.template.get(name))
            if self.values.get(name, "") not in {"", stored or ("1" if name == "VCPU" else "")}:
                extra.add(name, self.values[name])
        for name, question in self._questions.items():
            if answer := self.values.get(f"input {name}"):
                vm_inputs.check_unprivileged(self.viewer, self._document, name)
                extra.add(name, question.encode(answer))
        self._replace(extra, "DISK", list(self._disks()))
        self._replace(extra, "NIC", [vm_new.with_group(self, it) for it in self._nics()])
        if self.flag("SCREEN"):
            extra.add("GRAPHICS", Vector({**self._graphics, **vm_new.SCREEN}))
        self._add_context(extra)
        self.add_storage(extra)
        name = self.values["NAME"]
        hold = self.flag("HOLD")
        return ApiCall("one.template.instantiate", self.id, name, hold, extra.to_text())

    def _replace(self, extra: Template, name: str, vectors: list[Vector]) -> None:
        """Add ``vectors`` to ``extra`` to override the template's DISKs or NICs, if they differ."""
        if vectors != self._devices(name):
            for vector in vectors or [Vector()]:  # An empty one removes the template's.
                extra.add(name, vector)

    def _disks(self) -> Iterator[Vector]:
        """Yield the VM's DISK vectors with the entered sizes, and the new empty disk, if any."""
        vectors = self._devices("DISK")
        if not vectors and self.number("IMAGE_ID") >= 0:
            vectors = self._chosen_disk(self.values["IMAGE_ID"])
        for number, disk in enumerate(vectors):
            size = self.values.get(name := f"DISK{number}")
            is_changed = size and size != self.asked[name].default
            yield Vector({**disk, "SIZE": str(size)}) if is_changed else disk
        if self.values.get("NEW_DISK"):
            yield vm_new.new_disk(self)

    def _nics(self) -> Iterator[Vector]:
        """Yield the VM's NIC vectors with the chosen networks, omitting "No network".

        A NIC with a newly chosen network loses the items that belong to the former one, such as its
        IP.
        """
        for number, nic in enumerate(self._devices("NIC") or [Vector()]):
            choice = self.values.get(name := f"NIC{number}", _UNCHANGED)
            if choice == _UNCHANGED:
                yield nic
            elif choice not in {_NONE, ""}:
                kept = {key: value for key, value in nic.items() if key not in _OF_FORMER_NETWORK}
                yield Vector(kept | {"NETWORK_ID": str(self.number(name))})

    def _add_context(self, extra: Template) -> None:
        """Add to ``extra`` the CONTEXT with which the guest configures its NICs and SSH keys.

        CONTEXT is added only if it differs from the template's. Entered keys that differ from the
        account's are also added, as SSH_PUBLIC_KEY. This must happen at creation, because a VM
        cannot get a context later.
        """
        stored = self.source.template.vector("CONTEXT") or Vector()
        context = dict(stored)
        if not (stored and self._devices("NIC")):
            context.setdefault("NETWORK", "YES")
        if self.flag("ONLY_ENTERED"):
            context[_KEY] = _OWNERS_KEY
            context.pop(authorized_keys.EC2_KEY, None)
        if _KEY in self.values:
            present = context.get(_KEY, "")
            keys = self.values[_KEY]
            variable = _OWNERS_KEY
            if keys != self.asked[_KEY].kind.canonical(self._own_key):
                # Through a variable, since one within the keys' own text would be replaced.
                variable = f"${_KEY}" if keys else ""
                extra.add(_KEY, keys)
            if _OWNERS_KEY in present:
                context[_KEY] = present.replace(_OWNERS_KEY, variable)
            elif keys and variable not in present:
                context[_KEY] = f"{present}\n{variable}".strip()
        if context != dict(stored):
            extra.add("CONTEXT", Vector(context))


def _network_of(nic: Mapping[str, str], names: Names) -> str:
    """Return the name of a NIC's network, or a phrase if it is automatic or hidden; "" if none."""
    if nic.get("NETWORK_MODE", "").lower() == "auto":
        return "chosen by the scheduler"
    if oid := nic.get("NETWORK_ID"):
        return names.of("vnet", types.Integer().read(oid, -1)) or "a network that you may not use"
    return nic.get("NETWORK", "")

"""Copies a VM to a template or to another VM. A backup's restore gets its template here too."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace

from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import Right
from oned.model.calls.access import create, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.calls.registry import Parameter, Registry, Type, integer, string
from oned.model.common import authorship, checks, sealing, verbs
from oned.model.pools.objects import Kind
from oned.resources.templates import vm_templates
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms import lifecycle
from oned.resources.vms.backups import blueprint
from oned.resources.vms.contextualization import authorized_keys
from oned.resources.vms.contextualization.variables import Variables
from oned.resources.vms.definition import allocation
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.operations import disk_saveas
from oned.resources.vms.origin import Origin
from oned.template import Template, Vector
from oned.template.types import Integer
from oned.template.user_inputs import UserInput

_OF_ORIGINAL = ("SCHED_ACTION", "SUBMIT_ON_HOLD", "TM_MAD_SYSTEM")
"""Attributes that are copied from a VM's original template, since the VM does not keep them."""


def register(registry: Registry) -> None:
    """Register the API methods ``one.vm.save``, ``one.vm.savetemplate`` and ``one.vm.clone``."""
    registry.write(
        "one.vm.save",
        _save,
        *(integer("id"), string("name")),
        rights=(*verbs.needed(Right.MANAGE, Vm.KIND), "CREATE TEMPLATE"),
        summary="Create a template of a VM as it is now, with its images (not in OpenNebula)",
    )
    copying = verbs.needed(Right.MANAGE, Vm.KIND)
    copies = "copies of its disks, which need CREATE IMAGE and USE DATASTORE"
    registry.write(
        "one.vm.savetemplate",
        _save_with_disks,
        *(integer("id"), string("name")),
        rights=(*copying, "CREATE TEMPLATE"),
        summary=f"Create a template of a VM, with {copies} (not in OpenNebula)",
    )
    registry.write(
        "one.vm.clone",
        _clone,
        *(integer("id"), string("name"), Parameter("hold", Type.BOOLEAN, default=False)),
        rights=(*copying, "CREATE VM"),
        summary=f"Copy a VM, with persistent {copies} (not in OpenNebula)",
    )


def insert(draft: Draft, vm: Vm, name: str, template: Template) -> int:
    """Store a template that was built from ``vm``, and return its ID.

    Secrets that the caller may not have are left out. Restricted attributes stay: only an
    administrator can have given them to the VM. The reply warns of other users' SSH keys.
    """
    template = _for_caller(draft.call, vm, template)
    created = vm_templates.insert(draft, name, template, is_trusted=_is_trusted(vm, template))
    authorized_keys.warn_of_foreign(draft.call, created, "The template keeps")
    return created.oid


def _for_caller(call: Call, vm: Vm, template: Template) -> Template:
    """Return ``template`` for the VM's owner or an admin, else a copy without its secrets."""
    if call.caller.is_admin or call.caller.uid == vm.uid:
        return template
    public = sealing.redacted(call, Vm.KIND, template)
    if public != template:
        checks.warn(public, "The encrypted attributes of another user's VM are left out.")
    return public


def _is_trusted(vm: Vm, template: Template) -> bool:
    """Return True if a template made from ``vm`` counts as written by an administrator.

    It does not if it names paths on hosts, and the VM was imported or has no HARDWARE_VERSION,
    unless oneadmin owns the VM. OpenNebula lets any user name a kernel on the host.
    """
    is_checked = vm.uid == ONEADMIN or not (hardware.is_legacy(vm) or hardware.is_imported(vm))
    return is_checked or not authorship.host_paths(template)


def _load(call: Call, oid: int, created: Kind) -> Vm:
    """Return VM ``oid``, if the caller may save its disks and create objects of kind ``created``.

    Otherwise refuse. The caveats of copying the VM are added to the call's warnings.
    """
    vm = call.load(Vm, oid)
    call.authorize(needs(lifecycle.right(call, "disk-saveas"), vm, Vm.KIND), create(created))
    call.warn(*disk_saveas.caveats(vm))
    return vm


def _save(call: Call, oid: int, name: str) -> int:
    """Create a template from VM ``oid`` without copying its disks, and return its ID."""
    vm = _load(call, oid, vm_templates.KIND)
    with Draft(call) as draft:
        return _to_template(draft, vm, name, {})


def _save_with_disks(call: Call, oid: int, name: str) -> int:
    """Start saving a VM's disks as images, create a template with them, and return its ID."""
    vm = _load(call, oid, vm_templates.KIND)
    with Draft(call) as draft:
        copies = disk_saveas.save_all(draft, draft.update(vm), name, persistent=False)
        return _to_template(draft, vm, name, copies)


def _to_template(draft: Draft, vm: Vm, name: str, copies: Mapping[int, int]) -> int:
    """Build and store a template from a VM, without its users' SSH keys, and return its ID.

    ``copies`` maps disk IDs to the IDs of the images that replace them.
    """
    template = blueprint.build(draft, vm, copies, has_nics=True, has_ips=False)
    written = Template()
    if (number := Integer().read(vm.spec.get("TEMPLATE_ID"), None)) is not None:
        template.set("SAVED_TEMPLATE_ID", str(number))
        with suppress(Failure):  # It may be gone, or out of the caller's reach.
            original = draft.call.load_authorized(VmTemplate, number, Right.USE, lock=False)
            written = original.template
            _generalize(draft, vm, template, original)
    authorized_keys.drop_personal(draft.call, vm, template, written)
    return insert(draft, vm, name, template)


def _clone(call: Call, oid: int, name: str, hold: bool) -> int:
    """Create a copy of VM ``oid`` with persistent copies of its disks, and return its ID.

    The new VM waits in CLONING until the disks are copied. The clone of another user's VM gets
    the caller's SSH keys instead of that user's.
    """
    vm = _load(call, oid, Vm.KIND)
    name = name or f"{vm.name[:100]}-copy"
    with Draft(call) as draft:
        copies = disk_saveas.save_all(draft, draft.update(vm), name, persistent=True)
        template = blueprint.build(draft, vm, copies, has_nics=True, has_ips=False)
        written = Template()
        if (number := Integer().read(vm.spec.get("TEMPLATE_ID"), None)) is not None:
            template.set("TEMPLATE_ID", str(number))
            with suppress(Failure):  # as above
                written = call.load_authorized(VmTemplate, number, Right.USE, lock=False).template
                _restore_variables(draft, vm, template, written)
        if call.caller.uid != vm.uid:
            authorized_keys.drop_personal(call, vm, template, written)
        template = _for_caller(call, vm, template)
        call.warn_of(template)
        template.set("NAME", name)
        origin = Origin(
            Template.stored(template),
            is_trusted=_is_trusted(vm, template),
            is_offer=call.author.is_admin,
        )
        clone = allocation.allocate(draft, template, hold=hold, origin=origin)
        authorized_keys.warn_of_foreign(call, clone, "The clone keeps")
        return clone.oid


def _generalize(draft: Draft, vm: Vm, template: Template, original: VmTemplate) -> None:
    """Add to ``template`` the settings of the VM's ``original`` template that a VM does not keep.

    These are SCHED_ACTION, SUBMIT_ON_HOLD, TM_MAD_SYSTEM, USER_INPUTS and the variables in CONTEXT.
    Inputs for restricted attributes are copied only if an administrator wrote them. The answers to
    password inputs are removed.
    """
    call = draft.call
    written = original.template
    for name in _OF_ORIGINAL:
        for value in written.values(name):
            template.add(name, value)
    suspect = set()
    if not vm_templates.AUTHORSHIP.is_trusted(call, original):
        suspect = {path.partition("/")[2] for path, _ in authorship.user_inputs(call, written)}
    if inputs := checks.given(written.vector("USER_INPUTS"), without=suspect):
        template.set("USER_INPUTS", Vector(inputs))
    for name, definition in inputs.items():
        if UserInput.parse(definition).kind == "password":
            template.remove(name)
    _restore_variables(draft, vm, template, written)


def _restore_variables(draft: Draft, vm: Vm, template: Template, written: Template) -> None:
    """Put variables such as ``$NAME`` back into the CONTEXT of ``template``.

    An item's text is taken from the original template, ``written``, if it still expands to the VM's
    value. FILES_DS is left as it is.
    """
    clear = replace(vm, spec=vm.spec.copy(), template=vm.template.copy())
    written = written.copy()
    for sealed in (clear.spec, clear.template, written):
        sealing.unseal(draft.call, Vm.KIND, sealed)
    stated = checks.given(written.vector("CONTEXT"))
    present = hardware.section(clear, "CONTEXT")
    variables = Variables(draft, clear, stated)
    items = dict(template.vector("CONTEXT") or {})
    variables.override_context({key: it for key, it in present.items() if key not in stated})
    for key, text in stated.items():
        with suppress(Failure):
            if (
                "$" in text
                and key != "FILES_DS"
                and present.get(key) == variables.context_item(key)
            ):
                items[key] = text
    if items:
        template.set("CONTEXT", Vector(items))

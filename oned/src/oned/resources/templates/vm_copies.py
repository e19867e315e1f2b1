"""Creates the template of a VM's copy: ``one.vm.save``, and the same for a backup's restore."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import Right
from oned.model.calls.access import create, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.calls.registry import Registry, integer, string
from oned.model.common import authorship, checks, sealing, verbs
from oned.model.tables.levels import Level
from oned.resources.templates import vm_templates
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms import lifecycle
from oned.resources.vms.backups import blueprint
from oned.resources.vms.contextualization.variables import Variables
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.template import Template, Vector
from oned.template.types import Integer
from oned.template.user_inputs import UserInput

_OF_ORIGINAL = ("SCHED_ACTION", "SUBMIT_ON_HOLD", "TM_MAD_SYSTEM")
"""They apply to each new VM, which does not keep them as they were written."""


def register(registry: Registry) -> None:
    with registry.since(Level.OPERATIONS):
        registry.write(
            "one.vm.save",
            _save,
            *(integer("id"), string("name")),
            rights=(*verbs.needed(Right.MANAGE, Vm.KIND), "CREATE TEMPLATE"),
            summary="Create a template of a VM as it is now, with its images (not in OpenNebula)",
        )


def insert(draft: Draft, vm: Vm, name: str, template: Template) -> int:
    """Store the template that ``blueprint`` has built, without the secrets of another user's VM.

    Restricted attributes stay: only an administrator can have given them to the VM.
    """
    call = draft.call
    if not call.caller.is_admin and call.caller.uid != vm.uid:
        public = sealing.redacted(call, Vm.KIND, template)
        if public != template:
            checks.warn(public, "The encrypted attributes of another user's VM are left out.")
        template = public
    # OpenNebula lets any user name a kernel on the host.
    is_checked = vm.uid == ONEADMIN or not (hardware.is_legacy(vm) or hardware.is_imported(vm))
    is_trusted = is_checked or not authorship.host_paths(template)
    return vm_templates.insert(draft, name, template, is_trusted=is_trusted).oid


def _save(call: Call, oid: int, name: str) -> int:
    vm = call.load(Vm, oid)
    call.authorize(
        needs(lifecycle.right(call, "disk-saveas"), vm, Vm.KIND), create(vm_templates.KIND)
    )
    with Draft(call) as draft:
        template = blueprint.build(draft, vm, {}, has_nics=True, has_ips=False)
        if (number := Integer().read(vm.spec.get("TEMPLATE_ID"), None)) is not None:
            template.set("SAVED_TEMPLATE_ID", str(number))
            with suppress(Failure):  # It may be gone, or out of the caller's reach.
                original = call.load_authorized(VmTemplate, number, Right.USE, lock=False)
                _generalize(draft, vm, template, original)
        return insert(draft, vm, name, template)


def _generalize(draft: Draft, vm: Vm, template: Template, original: VmTemplate) -> None:
    """Take over what the VM's own template leaves open for each new VM."""
    call, written = draft.call, original.template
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
    """Use the text of each context item that still gives the VM's value, such as ``$NAME``."""
    clear, written = replace(vm, spec=vm.spec.copy(), template=vm.template.copy()), written.copy()
    for each in (clear.spec, clear.template, written):
        sealing.unseal(draft.call, Vm.KIND, each)
    given, present = checks.given(written.vector("CONTEXT")), hardware.section(clear, "CONTEXT")
    variables, items = Variables(draft, clear, given), dict(template.vector("CONTEXT") or {})
    variables.override_context({key: it for key, it in present.items() if key not in given})
    for key, text in given.items():
        with suppress(Failure):
            if (
                "$" in text
                and key != "FILES_DS"
                and present.get(key) == variables.context_item(key)
            ):
                items[key] = text
    if items:
        template.set("CONTEXT", Vector(items))

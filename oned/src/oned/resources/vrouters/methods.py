"""``one.vrouter.*``. Each call changes the router and all of its VMs in one log entry."""

from collections.abc import Callable
from dataclasses import replace

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls import long_changes
from oned.model.calls.access import create, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, Draft
from oned.model.calls.failures import Code, Failure, action_error, internal_error
from oned.model.calls.registry import Parameter, Registry, Type, integer, string, template
from oned.model.calls.slices import Steps
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import (
    checks,
    dependents,
    footprint,
    ownership,
    secrecy,
    usage,
    verbs,
    weak_references,
)
from oned.model.common.resource import Resource
from oned.model.common.weak_references import ById
from oned.model.pools.objects import NO_OID
from oned.model.tables.levels import Level
from oned.model.vm_states import State
from oned.resources.hosts.gateway_placements import PLACEMENTS
from oned.resources.networks import lease_holders, router_ports
from oned.resources.networks.attributes import GATEWAY_SETTINGS, GATEWAY_TO
from oned.resources.networks.model import DEFINED, Network
from oned.resources.networks.router_ports import PORTS
from oned.resources.templates import vm_templates
from oned.resources.templates.service_owners import for_service_owner
from oned.resources.vm_sets.vrouters import gateway_rows, interfaces
from oned.resources.vm_sets.vrouters.gateway_rows import FORWARDS, GATEWAYS
from oned.resources.vm_sets.vrouters.model import SCHEMA, VM_ATTRIBUTES, VMS_MAX, VirtualRouter
from oned.resources.vms import attributes, lifecycle
from oned.resources.vms.definition import allocation, spec
from oned.resources.vms.model import Vm
from oned.resources.vms.operations.delete import Delete
from oned.resources.vms.operations.nic_attach import AttachNic
from oned.resources.vms.operations.nic_detach import DetachNic
from oned.resources.vms.operations.terminate import Terminate
from oned.resources.vrouters.gateways import forwards, name_servers, views
from oned.resources.vrouters.gateways import lifecycle as gateways
from oned.template import Template
from oned.template.attributes import NAMES_MAX

SIZE_MAX = 64 * 1024

DEVICES_MAX = 64
"""The most disks and interfaces in total, when one call creates several VMs."""

_KIND = VirtualRouter.KIND
_LEASING = lease_holders.dependency(VirtualRouter)
_ENDING = (State.EPILOG, State.CLEANUP_DELETE)


def _validator(call: Call, uid: int, oid: int) -> Callable[[VirtualRouter], None]:
    """Return a function that validates a router's size and NIC count, and user ``uid``'s quota."""
    check_quota = footprint.limit(_KIND, call, uid, oid)

    def check(router: VirtualRouter) -> None:
        """Refuse a router that is too large, has too many NICs, or exceeds its owner's quota."""
        if len(router.template.to_xml()) > SIZE_MAX:
            raise internal_error(f"A virtual router has {SIZE_MAX >> 10} KiB at most")
        if len(router.nics) > attributes.NICS_MAX:
            raise internal_error(f"A virtual router has {attributes.NICS_MAX} NICs at most")
        check_quota(router)

    return check


def _change_vms(draft: Draft, router: VirtualRouter, change: Callable[[Vm], None]) -> Steps[None]:
    """Return a pausable generator that calls ``change`` on each of the router's VMs.

    The changes are saved with ``draft``.
    """
    return long_changes.for_each(
        draft.call, Vm, router.vms, lambda vm: change(draft.edit(Vm, vm.oid))
    )


def _locked_vm(call: Call, router: VirtualRouter) -> str | None:
    """Return a message if a locked VM prevents the router's deletion, else None."""
    for vm in Vm.load_all(call.reader, router.vms):
        if vm.lock and vm.lock.blocks(Right.MANAGE):
            return f"Its VM {vm.oid} is locked."
    return None


def _tear_down(draft: Draft, router: VirtualRouter) -> Steps[None]:
    """Release a deleted router's NICs, terminate its VMs, and refund its quota usage."""

    def end(vm: Vm) -> None:
        """Hard-terminate a VM, or delete it if its state forbids that.

        A VM in EPILOG or CLEANUP_DELETE is skipped.
        """
        if vm.lifecycle_state not in _ENDING:
            draft.call.authorize(needs(lifecycle.right(draft.call, "terminate"), vm, Vm.KIND))
            terminate = Terminate(hard=True)
            operation = terminate if lifecycle.accepts(draft, vm, terminate) else Delete()
            cause = f"virtual router {router.oid} deleted by {draft.call.caller.uname}"
            lifecycle.start(draft, vm, operation, cause=cause)

    if gateways.is_gateway(draft.call, router.oid):
        gateways.tear_down(draft, draft.update(router))
        return
    for nic in draft.update(router).nics:
        interfaces.release(draft, router.oid, nic)
    yield from _change_vms(draft, router, end)
    usage.refund(draft, router.uid, router.gid, interfaces.quota_usage(router.nics))


def _keep_own(call: Call, router: VirtualRouter, new: Template) -> None:
    """Copy what an update cannot change to its template ``new``: NICs, and a gateway's TYPE."""
    interfaces.replace(new, router.nics)
    if gateways.is_gateway(call, router.oid):
        new.set(gateways.TYPE, gateways.GATEWAY)


def _users_of(call: Call, network: Network) -> list[int]:
    """Return the routers whose leases prevent a network's deletion.

    The network's own gateway goes with it, and a gateway's retired addresses do not count.
    """
    own = {it.oid for it in GATEWAYS.find(call.reader, network_id=network.oid)}
    connected = {it.router_id for it in PORTS.find(call.reader, network_id=network.oid)}
    return sorted((connected - own).intersection(_LEASING.find(call, network)))


def _connected_to(call: Call, network: Network) -> set[int]:
    """Return the routers with a NIC in a network, except for its gateway, which goes with it."""
    own = {it.oid for it in GATEWAYS.find(call.reader, network_id=network.oid)}
    return router_ports.routers(call, network.oid) - own


RESOURCE: Resource[VirtualRouter] = Resource(
    noun="vrouter",
    model=VirtualRouter,
    verbs=("info", "filtered_list", "update", "rename", "delete", "lock"),
    long_verbs=("delete",),
    schema=SCHEMA,
    before_update=_keep_own,
    quota=_validator,
    usage=lambda _call, router: interfaces.quota_usage(router.nics),
    usage_in_rows=lambda draft, router: gateway_rows.quota_usage(
        draft.find(FORWARDS, router_id=router.oid)
    ),
    show=views.show,
    show_all=views.show_all,
    delete_blocker=_locked_vm,
    cascade=_tear_down,
    conceal=secrecy.without_named_secrets,
)
weak_references.declare(
    VirtualRouter,
    "vrouter",
    ById(ObjectType.TEMPLATE, "TEMPLATE/TEMPLATE_ID"),
    *weak_references.OF_NICS,
    instead=[
        dependents.Dependency(VirtualRouter, ObjectType.NET, _connected_to, is_one_sided=True)
    ],
)
dependents.declare(
    replace(_LEASING, find=_users_of),
    dependents.Dependency(
        VirtualRouter,
        ObjectType.HOST,
        lambda call, host: [
            it.router_id
            for it in PLACEMENTS.find(call.reader, host_id=host.oid)
            if not it.is_leaving
        ],
    ),
)


@DEFINED.of(Network)
def _follow_network(draft: Draft, network: Network) -> None:
    """Create, adapt or delete a network's gateway, as the network's GATEWAY_TO now says.

    A network without address ranges gets its gateway with the first one.
    """
    call = draft.call
    asked = network.template.get(GATEWAY_TO)
    former = None if draft.is_new(Network, network.oid) else call.view(Network, network.oid)
    is_changed = asked != (former.template.get(GATEWAY_TO) if former else "")
    if former:
        name_servers.warn_of_outside(call, network, former)
    if network.is_reservation:
        if former and asked and is_changed:
            raise action_error(gateways.NOT_FOR_RESERVATIONS, attribute=GATEWAY_TO)
        return
    network.template.remove(GATEWAY_SETTINGS)
    if former and (router := gateways.of_network(draft, network)):
        if is_changed and not asked:
            call.authorize(needs(Right.MANAGE, router, _KIND))
            verbs.remove(draft, RESOURCE, router)
        else:
            gateways.follow(draft, router, network, former)
    elif asked and (is_changed or not (former and former.ranges)):
        call.require(Level.SAFE_DEFAULTS, GATEWAY_TO)
        if network.ranges:
            router = gateways.create_for(draft, network)
            _validator(call, router.uid, NO_OID)(router)


@DELETED.of(Network)
def _delete_with_network(draft: Draft, network: Network) -> None:
    """Delete the gateway of a deleted network. Refuse if the gateway is locked."""
    if router := gateways.of_network(draft, network):
        if router.lock and router.lock.blocks(Right.MANAGE):
            raise action_error(f"Cannot delete virtual network. Its gateway {router.oid} is locked")
        outside = gateways.sides(router)[1]
        address = f", and gives up {outside['VROUTER_IP']}" if outside else ""
        draft.call.warn(f"Its gateway, virtual router {router.oid}, is deleted too{address}")
        gateways.forget(draft, router)
        verbs.remove(draft, RESOURCE, router)


@ownership.CHOWNED.of(Network)
def _give_with_network(draft: Draft, network: Network) -> None:
    """Give a network's new owner and group its gateway too, if that had the former ones."""
    if router := gateways.of_network(draft, network):
        former = draft.call.view(Network, network.oid)
        if (router.uid, router.gid) == (former.uid, former.gid):
            forwards.end_before_chown(draft, router, network.uid)
            ownership.set_owner(draft, RESOURCE, router.oid, network.uid, network.gid)


@ownership.CHMODDED.of(Network)
def _share_with_network(draft: Draft, network: Network) -> None:
    """Give a network's new permissions to its gateway too, if both had the same until now."""
    if router := gateways.of_network(draft, network):
        former = draft.call.view(Network, network.oid)
        if all(getattr(router, it) == getattr(former, it) for it in ("uid", "gid", "permissions")):
            if draft.call.may(needs(Right.MANAGE, router, _KIND)):
                router.permissions = network.permissions


def register(registry: Registry) -> None:
    text = template("template", secret=True)
    instances = (
        *(integer("count"), integer("template_id"), string("name")),
        *(Parameter("hold", Type.BOOLEAN), template("extra", secret=True)),
    )
    owner = (integer("user_id"), integer("group_id"))
    both = "a virtual router and its VMs"
    registry.write(
        "one.vrouter.allocate",
        _allocate,
        text,
        rights=verbs.needed(Right.CREATE, _KIND),
        summary="Create a virtual router, and lease its floating addresses",
    )
    long = long_changes.method
    for verb, handler, parameters, summary in (
        ("instantiate", _instantiate, instances, "Create VMs of a virtual router"),
        ("attachnic", long(_attach), [text], f"Add a NIC to {both}"),
        ("detachnic", long(_detach), [integer("nic_id")], f"Remove a NIC from {both}"),
        ("chmod", long(_chmod), ownership.BITS, f"Change the permissions of {both}"),
        ("chown", long(_chown), owner, f"Give {both} to another user or group"),
    ):
        registry.write(
            f"one.vrouter.{verb}",
            handler,
            *(integer("id"), *parameters),
            rights=verbs.needed(Right.MANAGE, _KIND),
            summary=summary,
        )
    with registry.since(Level.SAFE_DEFAULTS):
        registry.write(
            "one.vrouter.addforward",
            forwards.add,
            *(integer("id"), template("template")),
            rights=verbs.needed(Right.MANAGE, _KIND),
            summary="Forward a gateway's ports, or a whole public address, to a VM, and return the"
            " forward's ID (not in OpenNebula)",
        )
        registry.write(
            "one.vrouter.delforward",
            forwards.remove,
            *(integer("id"), integer("forward_id")),
            rights=verbs.needed(Right.MANAGE, _KIND),
            summary="Remove a forward from a gateway (not in OpenNebula)",
        )
    verbs.register(registry, RESOURCE)


def _take_nics(call: Call, given: Template) -> list[dict[str, str]]:
    """Remove the NICs from a template, validate them like those of a VM, and return them."""
    vm = Vm(name="", stime=call.now, template=Template.stored(given.attributes("NIC")))
    given.remove("NIC")
    verbs.check_restricted(call, allocation.RESOURCE, vm.template, called="NIC")
    call.warn(*attributes.validate(vm, Template()))
    return attributes.take(vm, "NIC")


@for_service_owner
def _allocate(call: Call, given: TemplateArgument) -> int:
    """Create a router without VMs, lease its floating addresses, and return its ID.

    A gateway needs rights on its networks instead of the right to create routers.
    """
    new = given.accept()
    if not (is_gateway := gateways.is_requested(new)):
        call.authorize(create(_KIND))
    if (name := new.get("NAME")) or not is_gateway:
        verbs.check_free_name(call, RESOURCE, name)
    checks.accept(SCHEMA, new)
    new.remove("NAME")
    with Draft(call) as draft:
        router = draft.insert(call.own(VirtualRouter(name=name, template=new)))
        nics = _take_nics(call, new)
        if is_gateway:
            gateways.set_up(draft, router, nics)
        else:
            for nic in nics:
                interfaces.add(draft, router, nic)
        _validator(call, router.uid, NO_OID)(router)
    return router.oid


@for_service_owner
def _instantiate(  # noqa: PLR0917  # the parameters of the API
    call: Call,
    oid: int,
    count: int,
    template_id: int,
    name: str,
    hold: bool,
    extra: TemplateArgument,
) -> int:
    """Create ``count`` VMs for router ``oid`` from a VM template, and return ``oid``.

    ``template_id`` is stored as the router's default template; -1 uses the current default. ``%i``
    in ``name`` is replaced by the VM's index within this call.
    """
    router = call.load_authorized(VirtualRouter, oid, Right.MANAGE)
    if gateways.is_gateway(call, oid):
        raise action_error("A gateway has no VMs: hosts run it themselves")
    if not 0 <= count <= VMS_MAX - len(router.vms):
        raise action_error(f"Cannot add {count} VMs: a virtual router has 0 to {VMS_MAX}")
    if template_id == NO_OID and (template_id := router.default_template_id) == NO_OID:
        raise action_error(
            "A template ID was not provided, and the virtual router does not have a default one"
        )
    source = vm_templates.load_usable(call, template_id)
    if not vm_templates.is_for_routers(source):
        raise action_error("Only virtual router templates are allowed. Set VROUTER = YES")
    origin = replace(vm_templates.merge(call, source, extra), fixed=router.vm_attributes())
    with Draft(call) as draft:
        draft.update(router).template.set("TEMPLATE_ID", str(template_id))
        _prepare(draft, router, source.template)
        _check_count(count, source.template)
        with vm_templates.for_owner(call, source):
            for index in range(count):
                vm_name = (name or f"vr-{router.name[:100]}-%i").replace("%i", str(index))
                router.vms.add(
                    vm_templates.create_vm(draft, source, vm_name, origin, hold=hold).oid
                )
    return oid


def _check_count(count: int, new: Template) -> None:
    """Refuse to create ``count`` VMs from the template ``new`` if that is too much for one call.

    Their devices, attributes and XML size are limited in total, to about those of the largest
    allowed VM. A single VM is always accepted.
    """
    devices = sum(len(new.vectors(name)) for name in ("DISK", "NIC", "NIC_ALIAS", "PCI"))
    sizes = (devices, DEVICES_MAX), (new.count(), NAMES_MAX), (len(new.to_xml()), spec.SIZE_MAX)
    if count > (most := max(min(limit // max(size, 1) for size, limit in sizes), 1)):
        raise action_error(
            f"One call creates {most} VMs of this size at most. Add the others with further calls"
        )


def _prepare(draft: Draft, router: VirtualRouter, new: Template) -> None:
    """Adapt the VM template ``new`` for a router's VMs, in place.

    Removes the attributes that only the server may set, such as VROUTER_ID. If the router has NICs,
    they replace the template's.
    """
    for name in VM_ATTRIBUTES:
        new.remove(name)
    for name in ("NIC", "NIC_DEFAULT", "NIC_ALIAS", "PCI"):
        if own := [checks.given(it, without=interfaces.DERIVED) for it in new.vectors(name)]:
            interfaces.replace(new, own, name)
    if nics := interfaces.attached(draft, router):
        usable = [interfaces.without_deleted_groups(draft.call, it) for it in nics]
        interfaces.replace(new, map(interfaces.for_vm, usable))


def _attach(call: Call, oid: int, given: TemplateArgument) -> Steps[None]:
    """Add the NIC in ``given`` to a router, and start attaching it to the router's VMs."""
    router = call.load_authorized(VirtualRouter, oid, Right.MANAGE)
    new = given.accept()
    if "NIC_ALIAS" in new:
        raise action_error("Alias can't be attached to virtual router.")
    nics = _take_nics(call, new)
    if len(nics) != 1 or len(new):
        raise action_error("The template must contain one NIC attribute, and nothing else")
    if gateways.is_gateway(call, oid):
        with Draft(call) as draft:
            gateways.attach(draft, draft.update(router), nics[0])
        return

    def attach(vm: Vm) -> None:
        """Start attaching the new NIC to a VM, unless the VM is in EPILOG or CLEANUP_DELETE."""
        if vm.lifecycle_state not in _ENDING:
            _hotplug(draft, vm, AttachNic(interfaces.for_vm(nic)))

    try:
        nic = interfaces.add(draft := Draft(call), draft.update(router), nics[0])
        _validator(call, router.uid, oid)(router)
        yield from _change_vms(draft, router, attach)
        yield from draft.commit_in_steps()
    except Failure as failure:
        if failure.code is Code.INTERNAL:
            raise failure.restated(Code.ACTION, failure.text) from None
        raise


def _detach(call: Call, oid: int, nic_id: int) -> Steps[None]:
    """Start detaching NIC ``nic_id`` from a router's VMs, except those that are being terminated.

    The NIC is removed from the router, and its floating address freed, once no VM has it.
    """
    router = call.load_authorized(VirtualRouter, oid, Right.MANAGE)
    nic = next((it for it in router.nics if it["NIC_ID"] == str(nic_id)), None)
    if nic is None:
        raise action_error(f"NIC with NIC_ID {nic_id} does not exist.")
    if gateways.is_gateway(call, oid):
        with Draft(call) as draft:
            gateways.detach(draft, draft.update(router), nic)
        return

    def detach(vm: Vm) -> None:
        """Start detaching a VM's copy of the NIC, unless the VM is being terminated."""
        is_ending = vm.lifecycle_state in (State.SHUTDOWN, *_ENDING)
        for own in vm.spec.vectors("NIC"):
            if own.get(interfaces.ROUTER_NIC_ID) == str(nic_id) and not is_ending:
                _hotplug(draft, vm, DetachNic(nic_id=int(own["NIC_ID"])))

    interfaces.release(draft := Draft(call), draft.update(router).oid, nic)
    yield from _change_vms(draft, router, detach)
    yield from draft.commit_in_steps()


def _hotplug(draft: Draft, vm: Vm, operation: lifecycle.Operation) -> None:
    """Start a NIC operation on a VM. Refuse if the caller's rights or the VM's state forbid it."""
    draft.call.authorize(needs(lifecycle.right(draft.call, "nic-attach"), vm, Vm.KIND))
    if not lifecycle.accepts(draft, vm, operation):
        raise action_error(
            f"Could not change the NICs of VM {vm.oid}, wrong state {vm.lifecycle_state.name}."
            " All VMs of the router must be running or powered off"
        )
    lifecycle.start(draft, vm, operation)


def _chmod(call: Call, oid: int, *bits: int) -> Steps[None]:
    """Set the permissions of a router and all its VMs."""
    draft = Draft(call)
    ownership.set_permissions(call, router := draft.edit(VirtualRouter, oid), bits)
    yield from _change_vms(draft, router, lambda vm: ownership.set_permissions(call, vm, bits))
    yield from draft.commit_in_steps()


def _chown(call: Call, oid: int, uid: int, gid: int) -> Steps[None]:
    """Change the owner and group of a router and all its VMs."""

    def hand_over(vm: Vm) -> None:
        """Give one VM the router's new owner and group."""
        ownership.set_owner(draft, allocation.RESOURCE, vm.oid, uid, gid)

    draft = Draft(call)
    if gateways.is_gateway(call, oid):
        forwards.end_before_chown(
            draft, call.load_authorized(VirtualRouter, oid, Right.MANAGE), uid
        )
    router = ownership.set_owner(draft, RESOURCE, oid, uid, gid)
    yield from long_changes.for_each(call, Vm, router.vms, hand_over)
    yield from draft.commit_in_steps()

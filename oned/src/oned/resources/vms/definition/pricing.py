"""Keeps tenants from lowering a VM's bill by how they create, copy or resize it.

A *template offer*, or just offer here, is a VM template that an administrator owns, and whose size
no tenant has changed. Its prices and its CPU for each VCPU apply as they are, but what it gives for
free is free only at its size. Everything else costs at least the *list prices*: those of
DEFAULT_COST or, for each that is 0, the highest among the administrators' templates that the tenant
may use. This module writes the result into the VM's TEMPLATE, where its owner sees it.
"""

from collections.abc import Collection, Mapping
from contextlib import suppress
from decimal import ROUND_DOWN, Decimal
from typing import NamedTuple

from oned.model.access.acl import ObjectType
from oned.model.access.callers import ONEADMIN
from oned.model.accounts.users import User
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.calls.json_rows import JsonRows
from oned.model.pools.objects import MODELS, PoolObject
from oned.model.tables import rows
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.resources import images
from oned.resources.vms.history.spans import CPU_PER_VCPU, number, own_price, total
from oned.resources.vms.model import Vm
from oned.resources.vms.origin import Origin
from oned.template import Template, types

CPU, MEMORY, DISK = _PRICES = ("CPU_COST", "MEMORY_COST", "DISK_COST")
_SIZES = ("CPU", "VCPU", "MEMORY", "DISK")
_NUMBER = types.Number()
_MB = types.Size()
_ENLARGED = "It is free only at the size that was offered"
_COPIED = "The lower price is not that of an administrator's template"

_RESIZED = JsonRows("RESIZED_OFFER_", bool)
"""Marks the administrators' VM templates whose size a tenant has changed."""


class TemplatePrices(NamedTuple):
    """The prices of a VM template that has any above 0."""

    oid: int
    cpu_cost: str
    memory_cost: str
    disk_cost: str


PRICED = Table("priced_templates", TemplatePrices, level=Level.SAFE_DEFAULTS, shared=False)


def prices_of(_call: Call, found: PoolObject) -> TemplatePrices | None:
    """Return the row of ``PRICED`` for a VM template, or None if it has no price above 0."""
    prices = [number(found.template.get(name)) for name in _PRICES]
    return TemplatePrices(found.oid, *map(_NUMBER.format, prices)) if any(prices) else None


def is_offer(call: Call, found: PoolObject) -> bool:
    """Return True if a VM template is an offer."""
    is_owned = _is_administrator(call, found.uid, found.gid)
    return is_owned and not _RESIZED.get(call.reader, found.oid)


def note_update(draft: Draft, found: PoolObject) -> None:
    """Withdraw an offer whose size a tenant changes, until an administrator updates it."""
    call = draft.call
    former = call.view(type(found), found.oid)
    if call.author.is_admin:
        if former.name == found.name:  # A new name says nothing about the content.
            note_deletion(draft, found)
    elif (
        call.has(Level.SAFE_DEFAULTS)
        and any(former.template.values(name) != found.template.values(name) for name in _SIZES)
        and _is_administrator(call, found.uid, found.gid)
    ):
        _RESIZED.put(draft, found.oid, value=True)


def note_deletion(draft: Draft, found: PoolObject) -> None:
    """Forget that a tenant has changed the size of a VM template."""
    if _RESIZED.drafted(draft, found.oid):
        _RESIZED.put(draft, found.oid, None)


def complete(call: Call, vm: Vm, origin: Origin) -> None:
    """Give a new VM at least the list prices where no offer applies, and its least billed CPU.

    For an administrator, this only concerns the prices that come from a template that is no offer.
    ``origin`` gets a warning for each price that is not the one in the template.
    """
    if not call.has(Level.SAFE_DEFAULTS):
        return
    offered = origin.template
    if call.author.is_admin:
        copied = [name for name in _PRICES if name in offered and name not in origin.extra]
        origin.warnings.extend(_raise(call, vm, () if origin.is_offer else copied, _COPIED))
        return
    if origin.is_offer:
        free = [name for name in _PRICES if not _price(call, vm, name)]
        enlarged = [name for name in free if _exceeds_offer(call, vm, origin, name)]
        origin.warnings.extend(_raise(call, vm, enlarged, _ENLARGED))
        keeps_ratio = CPU not in enlarged
    else:
        written = [name for name in _PRICES if name in vm.spec]
        missing = [name for name in _PRICES if name not in written]
        origin.warnings.extend(_raise(call, vm, written, _COPIED))
        _raise(call, vm, missing, "")
        keeps_ratio = False
    ratio = _ratio(call, offered if keeps_ratio else Template())
    if ratio * _vcpus(vm.spec) > number(vm.spec.get("CPU")) and _price(call, vm, CPU):
        vm.spec.set(CPU_PER_VCPU, _NUMBER.format(ratio))


def prepare_resize(call: Call, vm: Vm) -> None:
    """Record the VM's present CPU for each VCPU, so that a tenant's resize cannot lower it.

    An administrator's resize removes that limit instead.
    """
    if call.author.is_admin:
        vm.spec.remove(CPU_PER_VCPU)
    elif CPU_PER_VCPU not in vm.spec and call.has(Level.SAFE_DEFAULTS):
        if (ratio := _ratio(call, vm.spec)) and _price(call, vm, CPU):
            vm.spec.set(CPU_PER_VCPU, _NUMBER.format(ratio))


def enlarge(call: Call, vm: Vm, *names: str) -> dict[str, str]:
    """Give the list price to what a tenant enlarges, if it was free, and warn of that.

    ``names`` are the prices of what grows. Returns the former values of the attributes that have
    changed, for ``undo``.
    """
    if call.author.is_admin or not call.has(Level.SAFE_DEFAULTS):
        return {}
    former = {name: vm.spec.get(name) for name in (*names, CPU_PER_VCPU)}
    free = [name for name in names if not _price(call, vm, name)]
    call.warn(*_raise(call, vm, free, _ENLARGED))
    if CPU in free and _price(call, vm, CPU) and (ratio := _ratio(call, Template())):
        vm.spec.set(CPU_PER_VCPU, _NUMBER.format(ratio))
    return {name: value for name, value in former.items() if value != vm.spec.get(name)}


def undo(vm: Vm, former: Mapping[str, str]) -> None:
    """Restore the attributes that ``enlarge`` has returned, because the VM did not grow."""
    for name, value in former.items():
        if value:
            vm.spec.set(name, value)
        else:
            vm.spec.remove(name)


def _raise(call: Call, vm: Vm, names: Collection[str], reason: str) -> list[str]:
    """Replace each of these prices with the list price, unless it is higher.

    A price of DEFAULT_COST is not written into the VM, which so follows its changes. Returns a
    warning that ends with ``reason`` for each price that has risen.
    """
    defaults = _defaults(call)
    highest = {} if all(defaults[name] for name in names) else _highest(call)
    warnings = []
    for name in names:
        least = defaults[name] or highest[name]
        if (price := _price(call, vm, name)) > least:
            continue
        if least == defaults[name]:
            vm.spec.remove(name)
        else:
            vm.spec.set(name, _NUMBER.format(least))
        if price < least:
            new, old = map(_NUMBER.format, (least, price))
            warnings.append(f"The VM's {name} is {new} instead of {old}. {reason}.")
    return warnings


def _exceeds_offer(call: Call, vm: Vm, origin: Origin, name: str) -> bool:
    """Return True if extra attributes give a VM more than its offer of what has this price."""
    offered = origin.template
    if name == CPU:
        has_more = number(vm.spec.get("CPU")) > number(offered.get("CPU"))
        return ("CPU" in origin.extra and has_more) or (
            "VCPU" in origin.extra and _vcpus(vm.spec) > _vcpus(offered)
        )
    if name == MEMORY:
        offered_mb = _MB.read(offered.get("MEMORY"), 0)
        return "MEMORY" in origin.extra and number(vm.spec.get("MEMORY")) > offered_mb
    return "DISK" in origin.extra and total(vm.spec.vectors("DISK"), "SIZE") > sum(
        _size_mb(call, vm, disk) for disk in offered.vectors("DISK")
    )


def _size_mb(call: Call, vm: Vm, disk: Mapping[str, str]) -> int:
    """Return the size that a template's DISK would have in ``vm``."""
    size_mb = _MB.read(disk.get("SIZE", ""), 0)
    with suppress(Failure):  # It may have no image.
        return max(size_mb, images.find(call, disk, vm.uid).size)
    return size_mb


def _highest(call: Call) -> dict[str, Decimal]:
    """Return the highest of each price among the administrators' templates that the caller may use.

    Those that a tenant has resized count too, or a tenant could lower the result.
    """
    kind = MODELS[ObjectType.TEMPLATE].KIND
    usable = access.visible(call.caller, kind, call.rules, call.reader)
    # Untracked: a price that changes meanwhile could as well have changed after the call.
    query = rows.loose(
        PRICED.name,
        "SELECT DISTINCT uid, gid, cpu_cost, memory_cost, disk_cost"  # noqa: S608
        f" FROM {kind.table} CROSS JOIN priced_templates USING (oid) WHERE {usable.sql or 1}",
    )
    highest = dict.fromkeys(_PRICES, Decimal())
    for uid, gid, *texts in call.reader.rows(*query(*usable.parameters)):
        prices = {name: Decimal(str(text)) for name, text in zip(_PRICES, texts, strict=True)}
        is_higher = any(prices[name] > highest[name] for name in _PRICES)
        if is_higher and _is_administrator(call, int(uid or 0), int(gid or 0)):
            highest = {name: max(prices[name], highest[name]) for name in _PRICES}
    return highest


def _is_administrator(call: Call, uid: int, gid: int) -> bool:
    """Return True if an object's owner is in the group oneadmin.

    The object's own group counts only if the owner was deleted, since ``chown`` may leave it.
    """
    if uid == ONEADMIN:
        return True
    owner = call.peek(User, uid)
    return ONEADMIN in owner.groups if owner else gid == ONEADMIN


def _ratio(call: Call, template: Template) -> Decimal:
    """Return a template's CPU for each VCPU, but at most SHOWBACK_CPU_PER_VCPU."""
    most = call.config.usage.cpu_per_vcpu
    ratio = number(template.get("CPU")) / _vcpus(template) or most
    return min(ratio.quantize(Decimal("0.000001"), ROUND_DOWN), most)


def _vcpus(template: Template) -> Decimal:
    return number(template.get("VCPU")) or Decimal(1)


def _defaults(call: Call) -> dict[str, Decimal]:
    default = call.config.usage.default_cost
    return {CPU: default.cpu, MEMORY: default.memory, DISK: default.disk}


def _price(call: Call, vm: Vm, name: str) -> Decimal:
    """Return the VM's own price ``name``, or else the default."""
    return Decimal(own_price(vm, name) or _defaults(call)[name])

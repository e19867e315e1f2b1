"""Keeps tenants from lowering a VM's bill by how they create or resize it.

A VM template of the administrators is offered at its prices and its CPU for each VCPU. What a
tenant defines instead costs no less: this module adds the missing attributes to the VM's TEMPLATE,
where its owner sees them.
"""

from decimal import ROUND_DOWN, Decimal
from typing import NamedTuple

from oned.model.access.acl import ObjectType
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.pools.objects import MODELS, PoolObject
from oned.model.tables import rows
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.resources.vms.history.spans import CPU_PER_VCPU, number, own_price
from oned.resources.vms.model import Vm
from oned.resources.vms.origin import Origin
from oned.template import Template, types

_PRICES = ("CPU_COST", "MEMORY_COST", "DISK_COST")
_NUMBER = types.Number()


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


def complete(call: Call, vm: Vm, origin: Origin) -> None:
    """Add the prices and the least billed CPU that a tenant's new VM lacks to its TEMPLATE.

    A VM without prices that comes from no offer gets the highest ones among the templates that the
    tenant may use, except those that DEFAULT_COST sets.
    """
    if call.author.is_admin or not call.has(Level.SAFE_DEFAULTS):
        return
    default = call.config.usage.default_cost
    defaults = (default.cpu, default.memory, default.disk)
    if not (origin.is_offer or all(defaults) or any(name in vm.spec for name in _PRICES)):
        for name, price, highest in zip(_PRICES, defaults, _highest(call), strict=True):
            if highest and not price:
                vm.spec.set(name, _NUMBER.format(highest))
    ratio = _ratio(call, origin.template if origin.is_offer else Template())
    if ratio * _vcpus(vm.spec) > number(vm.spec.get("CPU")) and _is_cpu_priced(call, vm):
        vm.spec.set(CPU_PER_VCPU, _NUMBER.format(ratio))


def prepare_resize(call: Call, vm: Vm) -> None:
    """Record the VM's present CPU for each VCPU, so that a tenant's resize cannot lower it.

    An administrator's resize removes that limit instead.
    """
    if call.author.is_admin:
        vm.spec.remove(CPU_PER_VCPU)
    elif CPU_PER_VCPU not in vm.spec and call.has(Level.SAFE_DEFAULTS):
        if (ratio := _ratio(call, vm.spec)) and _is_cpu_priced(call, vm):
            vm.spec.set(CPU_PER_VCPU, _NUMBER.format(ratio))


def _highest(call: Call) -> list[Decimal]:
    """Return the highest of each price among the templates that the caller may use."""
    kind = MODELS[ObjectType.TEMPLATE].KIND
    usable = access.visible(call.caller, kind, call.rules, call.reader)
    # Untracked: a price that changes meanwhile could as well have changed after the call.
    query = rows.loose(
        PRICED.name,
        f"SELECT DISTINCT cpu_cost, memory_cost, disk_cost FROM {kind.table}"  # noqa: S608
        f" CROSS JOIN priced_templates USING (oid) WHERE {usable.sql or 1}",
    )
    found = call.reader.rows(*query(*usable.parameters))
    return [
        max((Decimal(str(row[column])) for row in found), default=Decimal())
        for column in range(len(_PRICES))
    ]


def _ratio(call: Call, template: Template) -> Decimal:
    """Return a template's CPU for each VCPU, but at most SHOWBACK_CPU_PER_VCPU."""
    most = call.config.usage.cpu_per_vcpu
    ratio = number(template.get("CPU")) / _vcpus(template) or most
    return min(ratio.quantize(Decimal("0.000001"), ROUND_DOWN), most)


def _vcpus(template: Template) -> Decimal:
    return number(template.get("VCPU")) or Decimal(1)


def _is_cpu_priced(call: Call, vm: Vm) -> bool:
    return bool(Decimal(own_price(vm, "CPU_COST") or call.config.usage.default_cost.cpu))

"""Checks the attributes of a VM against our types, and puts them into canonical form.

OpenNebula has already resolved them, so they include items that no user may write. Each item is
checked separately, so that thousands of VMs can share cached results. An *import fault* is a
validation error or warning.
"""

from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import NamedTuple

from oned.importing import bodies
from oned.model.calls.failures import Failure
from oned.model.common import checks
from oned.resources.networks import attributes as network_attributes
from oned.resources.networks import drivers
from oned.resources.vms import attributes
from oned.resources.vms.definition import spellings
from oned.resources.vms.model import Vm
from oned.resources.vms.network import security
from oned.template import Attribute, Template
from oned.template.schema import Schema
from oned.template.types import TEXT, bare

_GENERATED = {
    "PCI": frozenset({"VM_BUS"}),
    "OS": frozenset({"UUID", "KERNEL", "INITRD"}),
    "GRAPHICS": frozenset({"PORT"}),
    "NUMA_NODE": frozenset({"MEMORY"}),
    "DISK": frozenset({"SIZE"}),
}
"""Items that the old daemon has set, in a form that a template may not have."""
NICS = ("NIC", "NIC_ALIAS", "PCI")
_LINK = Schema({**drivers.INHERITED, "VN_MAD": TEXT, "FILTER": security.FILTER_NAME})
"""The types of the items that a connected NIC has in effect, although no template may set them."""
_DISPENSABLE = {*network_attributes.LINK.fields} - {"EXTERNAL", *drivers.IDS, *drivers.VLAN_LISTS}
"""A fault in one of these items of a NIC is only reported: the NIC stays in its VLAN."""
_DUMMY = ("dummy", "dummy_format")
_SINGLES = Schema(attributes.SINGLES)


class Fault(NamedTuple):
    """An attribute that has no effect here. The VM works without it, unless ``is_refused``."""

    text: str
    is_refused: bool


def normalize(vm: Vm, secrets: tuple[str, ...]) -> list[Fault]:
    """Rewrite a VM's TEMPLATE in canonical form, and return its faults.

    CONTEXT, CPU and MEMORY are checked, but not rewritten. The original spelling of changed vectors
    is recorded in the VM. ``secrets`` names the encrypted attributes.
    """
    spec = vm.spec
    faults = list[Fault]()
    respelt = list[Attribute]()
    for name in spec.names():
        if name in attributes.VECTORS:
            changes = [
                (vector, _changes(name, _requested(name, vector, faults), faults))
                for vector in spec.vectors(name)
            ]
            if name != "CONTEXT" and any(changed for _, changed in changes):
                respelt += spec.attributes(name)
                canonical = [_applied(*change) for change in changes]
                bodies.replace(spec, name, [vector for vector in canonical if vector])
        elif name in attributes.SINGLES:
            text, fault = _check_item("", name, spec.get(name))
            faults += [fault] if fault else []
            if text != spec.get(name) and name not in ("CPU", "MEMORY"):
                spec.set(name, text)
        elif fault := _other_fault(name, spec):
            faults.append(fault)
    if respelt:
        spellings.record(vm, Template.stored(respelt), secrets)
    return faults


def template_faults(template: Template, *, vectors: bool = True) -> Iterator[str]:
    """Yield the message of each fault in a template as its user wrote it.

    Vectors such as DISK and NIC are checked only if ``vectors`` is set, and without their items
    that contain ``$``. The plain attributes in ``attributes.SINGLES``, such as CPU and MEMORY, are
    not checked.
    """
    for name in template.names():
        if name in attributes.VECTORS:
            faults: list[Fault] = []
            for vector in template.vectors(name) if vectors else ():
                _changes(
                    name, {k: value for k, value in vector.items() if "$" not in value}, faults
                )
            yield from (each.text for each in faults)
        elif name not in attributes.SINGLES and (fault := _other_fault(name, template)):
            yield fault.text


def request_faults(name: str, vector: Mapping[str, str]) -> Iterator[tuple[str, Fault]]:
    """Yield (key, fault) for each faulty item of a vector ``name`` in a request for new VMs."""
    for key in _declared(name, vector):
        if fault := _check_item(name, key, vector[key])[1]:
            yield key, fault


def _declared(name: str, vector: Mapping[str, str]) -> list[str]:
    """Return the sorted keys of a vector ``name`` that have a type, and are not generated."""
    keys = attributes.VECTORS[name].fields.keys() & vector.keys()
    return sorted(keys.difference(_GENERATED.get(name, ())))


def _requested(name: str, vector: Mapping[str, str], faults: list[Fault]) -> Mapping[str, str]:
    """Return a vector without the link settings of a connected NIC, such as VLAN_ID.

    Those are validated as a network's are, and their faults are appended to ``faults``. So is the
    FILTER of NIC_DEFAULT, which the VM's NICs inherit.
    """
    if name == "NIC_DEFAULT":
        kept = {"FILTER"}
    elif name in NICS and "AR_ID" in vector:
        kept = set(_LINK.fields)
    else:
        return vector
    faults.extend(
        _weighed(name, key, fault)
        for key in sorted(kept.intersection(vector))
        if (fault := _link_fault(name, key, vector[key]))
    )
    return {key: text for key, text in vector.items() if key not in kept or not text}


@lru_cache(maxsize=4096)
def _link_fault(name: str, key: str, text: str) -> Fault | None:
    """Return the fault of one link setting in the connected NIC, alias or PCI NIC ``name``."""
    return _fault(_LINK, {key: text}, f"{name}: ")


def _weighed(name: str, key: str, fault: Fault) -> Fault:
    """Return ``fault``, as a mere warning if it concerns a dispensable item of a NIC."""
    return fault._replace(is_refused=False) if name in NICS and key in _DISPENSABLE else fault


def _changes(name: str, vector: Mapping[str, str], faults: list[Fault]) -> dict[str, str]:
    """Validate the items of a vector called ``name``, such as DISK, and append their faults to
    ``faults``.

    Return the canonical value of each item that needs rewriting, by key; "" for an empty item.
    Unknown items, and those that OpenNebula has set itself, are skipped.
    """
    changes = {}
    for key in _declared(name, vector):
        text, fault = _check_item(name, key, original := vector[key])
        if fault:
            faults.append(_weighed(name, key, fault))
        if text != original or not text:
            changes[key] = text
    return changes


def _applied(vector: Mapping[str, str], changes: Mapping[str, str]) -> dict[str, str]:
    """Return a copy of ``vector`` with ``changes`` applied. An empty change removes its item."""
    return {
        key: value for key, value in {**vector, **changes}.items() if value or key not in changes
    }


@lru_cache(maxsize=4096)
def _check_item(name: str, key: str, text: str) -> tuple[str, Fault | None]:
    """Return the canonical form of a value, and its fault or None. A refused value is unchanged.

    ``name`` is the vector that has the item ``key``, or "" for a top-level attribute.
    """
    schema = attributes.VECTORS[name] if name else _SINGLES
    if text in _DUMMY or not bare(text):
        return bare(text), None
    fault = _fault(schema, {key: text}, f"{name}: " if name else "")
    return text if fault and fault.is_refused else schema.canonical({key: text})[key], fault


def _other_fault(name: str, template: Template) -> Fault | None:
    """Validate the attribute ``name`` against the general VM schema, and return its fault or None.

    Unknown attributes, VROUTER_ID and SCHED_ACTION are not checked.
    """
    if name not in attributes.VM.fields or name in ("VROUTER_ID", "SCHED_ACTION"):
        return None
    return _fault(attributes.VM, Template.stored(template.attributes(name)), "")


def _fault(schema: Schema, values: checks.Values, place: str) -> Fault | None:
    """Return the validation error or else the first warning, prefixed with ``place``, or None."""
    try:
        checks.validate(schema, values)
    except Failure as failure:
        return Fault(place + failure.text, is_refused=True)
    warnings = (
        Fault(place + text.rstrip("."), is_refused=False) for text in schema.warnings(values)
    )
    return next(warnings, None)

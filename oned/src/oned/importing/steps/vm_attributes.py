"""Checks the attributes of a VM against our types, and puts them into canonical form.

OpenNebula has already resolved them, so they include items that no user may write. Each item is
judged by itself, which lets thousands of VMs share the results.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import lru_cache

from oned.importing import bodies
from oned.model.calls.failures import Failure
from oned.model.common import checks
from oned.resources.networks import attributes as network_attributes
from oned.resources.vms import attributes, written
from oned.resources.vms.model import Vm
from oned.template import Attribute, Template
from oned.template.schema import Schema
from oned.template.types import bare

_OF_NETWORKS = frozenset({*network_attributes.NETWORK.fields, *network_attributes.RANGE.fields}) - {
    "EXTERNAL"
}
_OWN_OF_NICS = frozenset({"IP", "MAC", *network_attributes.GUEST})
_RESOLVED = {
    **dict.fromkeys(("NIC", "NIC_ALIAS", "NIC_DEFAULT"), _OF_NETWORKS | _OWN_OF_NICS),
    "PCI": _OF_NETWORKS | _OWN_OF_NICS | {"VM_BUS"},
    "OS": frozenset({"UUID", "KERNEL", "INITRD"}),
    "GRAPHICS": frozenset({"PORT"}),
    "NUMA_NODE": frozenset({"MEMORY"}),
    "DISK": frozenset({"SIZE"}),
}
"""Items that are checked with the network or not at all, because the old daemon has set them."""
_JUDGED = {
    name: frozenset(schema.fields).difference(_RESOLVED.get(name, ()))
    for name, schema in attributes.VECTORS.items()
}
_DUMMY = ("dummy", "dummy_format")
_SINGLES = Schema(attributes.SINGLES)


def normalize(vm: Vm, secrets: tuple[str, ...]) -> list[str]:
    """Make a VM's TEMPLATE canonical, and return what in it is not supported."""
    spec, faults, respelt = vm.spec, list[str](), list[Attribute]()
    for name in spec.names():
        if name in attributes.VECTORS:
            changes = [(it, _changes(name, it, faults)) for it in spec.vectors(name)]
            if name != "CONTEXT" and any(changed for _, changed in changes):
                respelt += spec.attributes(name)
                canonical = [_applied(*each) for each in changes]
                bodies.replace(spec, name, [each for each in canonical if each])
        elif name in attributes.SINGLES:
            text, fault = _judge("", name, spec.get(name))
            faults += [fault] if fault else []
            if text != spec.get(name) and name not in ("CPU", "MEMORY"):
                spec.set(name, text)
        elif fault := _other_fault(name, spec):
            faults.append(fault)
    if respelt:
        written.record(vm, Template.stored(respelt), secrets)
    return faults


def template_faults(template: Template, *, vectors: bool = True) -> Iterator[str]:
    """Yield what is not supported in a template that is not resolved."""
    for name in template.names():
        if name in attributes.VECTORS:
            faults: list[str] = []
            for vector in template.vectors(name) if vectors else ():
                _changes(name, {k: it for k, it in vector.items() if "$" not in it}, faults)
            yield from faults
        elif name not in attributes.SINGLES and (fault := _other_fault(name, template)):
            yield fault


def _changes(name: str, vector: Mapping[str, str], faults: list[str]) -> dict[str, str]:
    """Return the canonical form of the items that are written otherwise, or are empty."""
    changes = {}
    for key in sorted(_JUDGED[name].intersection(vector)):
        text, fault = _judge(name, key, given := vector[key])
        if fault:
            faults.append(fault)
        if text != given or not text:
            changes[key] = text
    return changes


def _applied(vector: Mapping[str, str], changes: Mapping[str, str]) -> dict[str, str]:
    return {key: it for key, it in {**vector, **changes}.items() if it or key not in changes}


@lru_cache(maxsize=4096)
def _judge(name: str, key: str, text: str) -> tuple[str, str]:
    """Return the canonical form of an item, and its fault if it has one."""
    schema = attributes.VECTORS[name] if name else _SINGLES
    if text in _DUMMY or not bare(text):
        return bare(text), ""
    try:
        checks.validate(schema, {key: text})
    except Failure as failure:
        return text, f"{name}: {failure.text}" if name else failure.text
    return schema.canonical({key: text})[key], ""


def _other_fault(name: str, template: Template) -> str:
    if name not in attributes.VM.fields or name in ("VROUTER_ID", "SCHED_ACTION"):
        return ""
    try:
        checks.validate(attributes.VM, Template.stored(template.attributes(name)))
    except Failure as failure:
        return failure.text
    return ""

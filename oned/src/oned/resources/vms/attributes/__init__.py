"""The type of each attribute of a VM, for ``allocate``, ``instantiate`` and ``update``.

Each module with a ``TOPIC`` is discovered automatically. Names that no topic declares are the
user's own, and are kept. Rules that involve several attributes are in ``domain``, ``hardware``,
``disks`` and ``nics``.
"""

from __future__ import annotations

from collections.abc import Mapping
from importlib import import_module
from pkgutil import iter_modules

from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.resources.ha_settings import POLICY
from oned.resources.networks.attributes import LINK
from oned.resources.vm_settings.fields import is_off
from oned.resources.vms.attributes.core import (
    CORE,
    CPUS_MAX,
    DISKS_MAX,
    EXPANDED_CONTEXT,
    NICS_MAX,
    OF_HOST,
    TOPOLOGY,
    VCPUS_MAX,
    VOLATILE_DISK,
)
from oned.resources.vms.attributes.level3 import REFUSED
from oned.resources.vms.attributes.topic import Topic, merge
from oned.resources.vms.model import Vm
from oned.template import Attribute, Template
from oned.template.schema import InvalidAttribute, Repeated, Schema
from oned.template.types import Unsupported, bare

__all__ = [
    "CPUS_MAX",
    "DISKS_MAX",
    "EXPANDED_CONTEXT",
    "NICS_MAX",
    "OF_HOST",
    "TOPOLOGY",
    "VCPUS_MAX",
    "VOLATILE_DISK",
]

REPEATS_MAX = 32
"""Of any one vector, empty ones included. It is checked first, to bound the time for the rest."""

_GUARDED = {
    "GRAPHICS": ("TYPE", "LISTEN", "PASSWD", "RANDOM_PASSWD"),
    "DISK": ("SIZE", "READONLY", "TOTAL_BYTES_SEC", "TOTAL_IOPS_SEC"),
    "NIC": LINK.guarded,
}


def _vectors(topic: Topic) -> dict[str, Schema]:
    declared = {**topic.sections, **topic.devices}
    found = {name: Schema(it, guarded=_GUARDED.get(name, ())) for name, it in declared.items()}
    return found | {"NIC_DEFAULT": found["NIC"]}


def _schema(topic: Topic) -> Schema:
    vectors = _vectors(topic)
    repeated = {name: Repeated(vectors[name], most) for name, most in topic.most.items()}
    guarded = [name for name in POLICY if name in topic.others]
    return Schema(
        {**topic.others, **topic.singles, **vectors, **repeated},
        guarded=("SCHED_REQUIREMENTS", "SCHED_DS_REQUIREMENTS", "SUBMIT_ON_HOLD", *guarded),
    )


_MODULES = [import_module(each.name) for each in iter_modules(__path__, f"{__name__}.")]
_ALL = merge(CORE, REFUSED, *(module.TOPIC for module in _MODULES if hasattr(module, "TOPIC")))
_AT_LEVEL_3 = _schema(merge(CORE, REFUSED))

VM = _schema(_ALL)

SINGLES = _ALL.singles
"""The plain attributes that move to a new VM's TEMPLATE."""

VECTORS = _vectors(_ALL)
"""The vectors that move to a new VM's TEMPLATE."""

SECTIONS = {name: VECTORS[name] for name in _ALL.sections}
"""The vectors that describe the machine. A VM has at most one of each."""

DISK = VECTORS["DISK"]


def check_level(call: Call, given: Template, *stored: Template) -> None:
    """Refuse the validated attributes that a server of the previous release would ignore."""
    if call.has(Level.OPERATIONS):
        return
    try:
        _AT_LEVEL_3.check(given, *stored)
    except InvalidAttribute as error:
        call.require(Level.OPERATIONS, str(error).removesuffix(" is not supported yet"))


def validate(vm: Vm, old: Template) -> None:
    """Check the values of ``vm.template`` that are neither in ``old`` nor in ``vm.spec``."""
    new = vm.template
    owner = Schema({"AS_UID": Unsupported(str(vm.uid)), "AS_GID": Unsupported(str(vm.gid))})
    checked = [name for name in new.names() if name in owner.fields or VM.concerns(name)]
    names = {name for name in checked if new.values(name) != old.values(name)}
    for name in sorted(names & VECTORS.keys()):
        if len(new.values(name)) > REPEATS_MAX:
            raise internal_error(f"Too many {name} attributes: more than {REPEATS_MAX}")
    changed = Template.stored(it for it in new if it.name in names and not _declines(it))
    for schema in (VM, owner):
        checks.validate(schema, changed, old, vm.spec)


def _declines(attribute: Attribute) -> bool:
    """Whether it is a value such as TPM = NO, which stays valid once that vector is supported."""
    name, value, _ = attribute
    return name in REFUSED.others and name in VECTORS and isinstance(value, str) and is_off(value)


def items(name: str, vector: Mapping[str, str]) -> dict[str, str]:
    """The items of a validated vector that have a value, in canonical form."""
    fields, values = VECTORS[name].fields, VECTORS[name].canonical(vector)
    if not any(map(bare, values.values())):
        return {}
    return {key: it for key, it in values.items() if (it if key in fields else bare(it))}


def take(vm: Vm, name: str) -> list[dict[str, str]]:
    """Remove the vectors ``name`` from the user's template, and return those with any items."""
    found = [values for vector in vm.template.vectors(name) if (values := items(name, vector))]
    vm.template.remove(name)
    return found

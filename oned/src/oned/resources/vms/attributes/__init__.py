"""The type of each attribute of a VM, for ``allocate``, ``instantiate`` and ``update``.

Each module with a ``TOPIC`` is discovered automatically. Names that no topic declares are the
user's own, and are kept. Rules that involve several attributes are in ``domain``,
``machine.hardware``, ``storage.disks`` and ``network.nics``.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import lru_cache
from importlib import import_module
from itertools import chain
from pkgutil import iter_modules

from oned.model.calls.call import Call
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.resources.networks.attributes import LINK
from oned.resources.settings.ha_settings import POLICY
from oned.resources.settings.vm_settings.fields import is_off
from oned.resources.vms.attributes.core import (
    CORE,
    CPUS_MAX,
    DISKS_MAX,
    EXPANDED_CONTEXT,
    FILE_SYSTEM,
    NICS_MAX,
    OF_HOST,
    TOPOLOGY,
    VCPUS_MAX,
    VOLATILE_DISK,
)
from oned.resources.vms.attributes.level3 import REFUSED
from oned.resources.vms.attributes.topic import Topic, merge
from oned.resources.vms.model import Vm
from oned.template import Attribute, Template, Vector, warnings
from oned.template.attributes import Value
from oned.template.schema import Fault, InvalidAttribute, Repeated, Schema, Values
from oned.template.types import bare
from oned.template.xml import element

__all__ = [
    "CPUS_MAX",
    "DISKS_MAX",
    "EXPANDED_CONTEXT",
    "FILE_SYSTEM",
    "NICS_MAX",
    "OF_HOST",
    "TOPOLOGY",
    "VCPUS_MAX",
    "VOLATILE_DISK",
]

REPEATS_MAX = 32
"""More of one vector than a VM can have. It bounds work that comes before their count."""

_REMEMBERED, _REMEMBERED_LENGTH = 512, 4096
"""How many checks of values are kept, and of what length: most VMs repeat those of others."""

_GRAPHICS = ("TYPE", "LISTEN", "PASSWD", "RANDOM_PASSWD")
_REQUIREMENTS = ("SCHED_REQUIREMENTS", "SCHED_DS_REQUIREMENTS")


def _has_no_console(graphics: Values) -> bool:
    return bare(graphics.get("TYPE", "")).upper() in {"", "NONE"}


def _vectors(topic: Topic) -> dict[str, Schema]:
    found = {name: Schema(it) for name, it in {**topic.sections, **topic.devices}.items()}
    nic = replace(found["NIC"], guarded=LINK.guarded, hinted=LINK.hinted)
    return found | {
        "GRAPHICS": replace(found["GRAPHICS"], hinted=_GRAPHICS, is_idle=_has_no_console),
        "DISK": replace(
            found["DISK"],
            guarded=("READONLY",),
            hinted=("SIZE", "TOTAL_BYTES_SEC", "TOTAL_IOPS_SEC"),
        ),
        "NIC": nic,
        "NIC_DEFAULT": replace(nic, is_idle=lambda _: True),  # see ``_check_inherited``
    }


def _schema(topic: Topic) -> Schema:
    vectors = _vectors(topic)
    repeated = {name: Repeated(vectors[name], most) for name, most in topic.most.items()}
    return Schema(
        {**topic.others, **topic.singles, **vectors, **repeated},
        hinted=(*_REQUIREMENTS, "SUBMIT_ON_HOLD", *POLICY),
        once=("SCHED_REQUIREMENTS", *(vectors.keys() - {"GRAPHICS", "NIC_DEFAULT"})),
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

_NO_LABELS = Schema({name: Repeated(Schema({})) for name in VECTORS if name in REFUSED.others})
"""A plain value such as TPM = YES asks for something that the VM would lack."""


def check_level(call: Call, given: Template, *stored: Template) -> None:
    """Refuse the validated attributes that a server of level 3 would ignore."""
    if call.has(Level.OPERATIONS):
        return
    try:
        _AT_LEVEL_3.check(_applied(given), *stored, new=Fault.VALUE)
    except InvalidAttribute as error:
        call.require(Level.OPERATIONS, str(error).removesuffix(" is not supported yet"))


def _applied(given: Template) -> Template:
    """The declared vectors without the items that are ignored."""
    kinds = {**VM.fields, **VECTORS}
    return Template.stored(
        Attribute(name, Vector.stored(kind.canonical(value)))
        if isinstance(value, Vector) and isinstance(kind := kinds.get(name), Schema)
        else Attribute(name, value)
        for name, value, _ in given
    )


def validate(vm: Vm, old: Template) -> list[str]:
    """Check the values of ``vm.template`` that are neither in ``old`` nor in ``vm.spec``.

    Returns:
        the warnings about them.
    """
    return _review(vm, (old, vm.spec), again=Fault.NONE)


def validate_new(vm: Vm, source: Template) -> list[str]:
    """Like ``validate``, for a new VM. Only its names are excused by the stored ``source``."""
    _check_inherited(vm.template)
    return _review(vm, (source,), again=Fault.VALUE)


def _review(vm: Vm, stored: tuple[Template, ...], *, again: Fault) -> list[str]:
    given = _declared(vm.template)
    found = checks.reviewed(VM, given, *stored, old=again)
    checks.validate(_NO_LABELS, given, *stored, old=again)
    return found


def _check_inherited(given: Template) -> None:
    """Refuse the bad items of NIC_DEFAULT that a NIC would get."""
    if not (defaults := given.vector("NIC_DEFAULT")):
        return
    nics = [nic for nic in given.vectors("NIC") if items("NIC", nic)][:REPEATS_MAX]
    inherited = {key: it for key, it in defaults.items() if not all(nic.get(key) for nic in nics)}
    with checks.inside("NIC_DEFAULT"), checks.within("NIC_DEFAULT"):
        checks.validate(VECTORS["NIC"], inherited, new=Fault.VALUE)


def doubts(template: Template, *applied: Template) -> list[str]:
    """Describe the faults of a template that is only stored, except for what is ``applied``."""
    return warnings.joined((), VM.warnings(_declared(template), *applied, also=Fault.ANY))


def _declared(template: Template) -> Template:
    """The attributes that may be refused, or get a warning."""
    names = [it for it in filter(VM.concerns, template.names()) if _is_doubtful(template, it)]
    return Template.stored(
        it for name in names for it in template.attributes(name) if not _declines(it)
    )


def _is_doubtful(template: Template, name: str) -> bool:
    values = template.values(name)
    length = sum([len(element(name, it)) for it in values])
    return length > _REMEMBERED_LENGTH or _has_findings(name, *values)


@lru_cache(maxsize=_REMEMBERED)
def _has_findings(name: str, *values: Value) -> bool:
    """Stored values only excuse findings, so an attribute without any is fine on every object."""
    alone = Template.stored(Attribute(name, it) for it in values)
    return any(any(schema.warnings(alone, also=Fault.ANY)) for schema in (VM, _NO_LABELS))


def _declines(attribute: Attribute) -> bool:
    """Whether it is a value such as TPM = NO, which stays valid once that vector is supported."""
    name, value, _ = attribute
    return name in REFUSED.others and name in VECTORS and isinstance(value, str) and is_off(value)


def items(name: str, vector: Mapping[str, str]) -> dict[str, str]:
    """The items of a validated vector that have a value, in canonical form."""
    if not vector:
        return {}
    is_short = sum(map(len, chain(vector.keys(), vector.values()))) <= _REMEMBERED_LENGTH
    return dict((_remembered_items if is_short else _items)(name, tuple(vector.items())))


def _items(name: str, given: tuple[tuple[str, str], ...]) -> dict[str, str]:
    fields = VECTORS[name].fields
    values = VECTORS[name].canonical(dict(given))
    if not any(map(bare, values.values())):
        return {}
    return {key: it for key, it in values.items() if (it if key in fields else bare(it))}


_remembered_items = lru_cache(maxsize=_REMEMBERED)(_items)


def take(vm: Vm, name: str) -> list[dict[str, str]]:
    """Remove the vectors ``name`` from the user's template, and return those that count."""
    if not (given := vm.template.attributes(name)):
        return []
    vectors = vm.template.vectors(name)[: None if name in _ALL.most else 1]
    vm.template.remove(name)
    for each in given:
        if isinstance(each.value, str) and bare(each.value) and not _declines(each):
            vm.template.add(name, each.value)  # the user's label
    return [values for vector in vectors if (values := items(name, vector))]

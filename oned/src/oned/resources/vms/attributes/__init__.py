"""Declares and validates a VM's attributes, for ``allocate``, ``instantiate`` and ``update``.

An *attribute topic* declares the types of a group of related attributes. Each module with a
``TOPIC`` is discovered automatically. Names that no topic declares are the user's own, and are
kept. Begin with ``topic`` and ``core``.

Rules that involve several attributes are in ``domain``, ``machine.hardware``, ``storage.disks`` and
``network.nics``.

An *attribute fault* is an invalid value or a misspelt name.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import lru_cache
from importlib import import_module
from itertools import chain
from pkgutil import iter_modules

from oned.model.common import checks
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
from oned.resources.vms.attributes.topic import Topic, merge
from oned.resources.vms.model import Vm
from oned.template import Attribute, Template, warnings
from oned.template.attributes import Value
from oned.template.schema import Fault, Repeated, Schema, Values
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
"""An upper bound on the vectors of one name. It limits work done before they are counted."""

_REMEMBERED, _REMEMBERED_LENGTH = 512, 4096
"""The entries of each validation cache, and the longest cached value. Most VMs share values."""

_GRAPHICS = ("TYPE", "LISTEN", "PASSWD", "RANDOM_PASSWD")
_REQUIREMENTS = ("SCHED_REQUIREMENTS", "SCHED_DS_REQUIREMENTS")


def _has_no_console(graphics: Values) -> bool:
    """Return True if the TYPE of a GRAPHICS vector is missing or NONE."""
    return bare(graphics.get("TYPE", "")).upper() in {"", "NONE"}


def _vectors(topic: Topic) -> dict[str, Schema]:
    """Return the schema of each vector of a topic, and of NIC_DEFAULT, by name."""
    schemas = {name: Schema(fields) for name, fields in {**topic.sections, **topic.devices}.items()}
    nic = replace(schemas["NIC"], guarded=LINK.guarded, hinted=LINK.hinted)
    return schemas | {
        "GRAPHICS": replace(schemas["GRAPHICS"], hinted=_GRAPHICS, is_idle=_has_no_console),
        "DISK": replace(
            schemas["DISK"],
            guarded=("READONLY",),
            hinted=("SIZE", "TOTAL_BYTES_SEC", "TOTAL_IOPS_SEC"),
        ),
        "NIC": nic,
        "NIC_DEFAULT": replace(nic, is_idle=lambda _: True),  # see ``_check_inherited``
    }


def _schema(topic: Topic) -> Schema:
    """Build the schema for an entire VM template from a topic."""
    vectors = _vectors(topic)
    repeated = {name: Repeated(vectors[name], most) for name, most in topic.most.items()}
    return Schema(
        {**topic.others, **topic.singles, **vectors, **repeated},
        hinted=(*_REQUIREMENTS, "SUBMIT_ON_HOLD", *POLICY),
        once=("SCHED_REQUIREMENTS", *(vectors.keys() - {"GRAPHICS", "NIC_DEFAULT"})),
    )


_MODULES = [import_module(module.name) for module in iter_modules(__path__, f"{__name__}.")]
_ALL = merge(CORE, *(module.TOPIC for module in _MODULES if hasattr(module, "TOPIC")))

VM = _schema(_ALL)

SINGLES = _ALL.singles
"""The plain attributes that move to a new VM's TEMPLATE."""

VECTORS = _vectors(_ALL)
"""The vectors that move to a new VM's TEMPLATE."""

SECTIONS = {name: VECTORS[name] for name in _ALL.sections}
"""The vectors that describe the machine. A VM has at most one of each."""

DISK = VECTORS["DISK"]

_FEATURES = ("TPM", "NUMA_NODE", "PCI", "NIC_ALIAS", "VMGROUP")
_NO_LABELS = Schema(dict.fromkeys(_FEATURES, Repeated(Schema({}))))
"""Refuses a plain value in place of these vectors: with TPM = YES, the VM would get no TPM."""


def validate(vm: Vm, old: Template) -> list[str]:
    """Validate the values of ``vm.template`` that are neither in ``old`` nor in ``vm.spec``.

    Returns the warnings about them, or raises ``Failure`` for an invalid one.
    """
    return _review(vm, (old, vm.spec), again=Fault.NONE)


def validate_new(vm: Vm, source: Template) -> list[str]:
    """Validate a new VM's user template, and return the warnings or raise ``Failure``.

    A misspelt name is tolerated if the stored template ``source`` has it too. An invalid value is
    not.
    """
    _check_inherited(vm.template)
    return _review(vm, (source,), again=Fault.VALUE)


def _review(vm: Vm, stored: tuple[Template, ...], *, again: Fault) -> list[str]:
    """Validate ``vm.template``, and return the warnings or raise ``Failure``.

    ``again`` is the kind of fault that is refused even in values that a ``stored`` template already
    has.
    """
    suspect = _declared(vm.template)
    messages = checks.reviewed(VM, suspect, *stored, old=again)
    checks.validate(_NO_LABELS, suspect, *stored, old=again)
    return messages


def _check_inherited(template: Template) -> None:
    """Raise ``Failure`` if a NIC would inherit an invalid item from NIC_DEFAULT."""
    if not (defaults := template.vector("NIC_DEFAULT")):
        return
    nics = [nic for nic in template.vectors("NIC") if items("NIC", nic)][:REPEATS_MAX]
    inherited = {
        key: value for key, value in defaults.items() if not all(nic.get(key) for nic in nics)
    }
    with checks.inside("NIC_DEFAULT"), checks.within("NIC_DEFAULT"):
        checks.validate(VECTORS["NIC"], inherited, new=Fault.VALUE)


def stored_warnings(template: Template, *applied: Template) -> list[str]:
    """Return a warning for each fault in ``template``, instead of raising.

    This is for a template that is only stored, and does not create a VM yet. Values that also occur
    in one of the ``applied`` templates are skipped.
    """
    return warnings.joined((), VM.warnings(_declared(template), *applied, also=Fault.ANY))


def _declared(template: Template) -> Template:
    """Return a template with only those attributes that may be refused or get a warning."""
    names = [
        name for name in filter(VM.concerns, template.names()) if _needs_validation(template, name)
    ]
    return Template.stored(
        attribute
        for name in names
        for attribute in template.attributes(name)
        if not _declines(attribute)
    )


def _needs_validation(template: Template, name: str) -> bool:
    """Return True if an attribute needs full validation.

    It does if the cached check finds a fault or a warning, or if it is too long for the cache.
    """
    values = template.values(name)
    length = sum([len(element(name, it)) for it in values])
    return length > _REMEMBERED_LENGTH or _has_findings(name, *values)


@lru_cache(maxsize=_REMEMBERED)
def _has_findings(name: str, *values: Value) -> bool:
    """Return True if attribute ``name`` with these ``values`` has a fault or causes a warning.

    The result is cached. An object's earlier values can only make validation more tolerant, so an
    attribute that passes here is valid on every object.
    """
    alone = Template.stored(Attribute(name, it) for it in values)
    return any(any(schema.warnings(alone, also=Fault.ANY)) for schema in (VM, _NO_LABELS))


def _declines(attribute: Attribute) -> bool:
    """Return True if a plain value turns off a feature that is a vector, as in TPM = NO."""
    name, value, _ = attribute
    return name in _FEATURES and isinstance(value, str) and is_off(value)


def items(name: str, vector: Mapping[str, str]) -> dict[str, str]:
    """Return the non-empty items of a validated vector called ``name``, in canonical form."""
    if not vector:
        return {}
    is_short = sum(map(len, chain(vector.keys(), vector.values()))) <= _REMEMBERED_LENGTH
    return dict((_remembered_items if is_short else _items)(name, tuple(vector.items())))


def _items(name: str, pairs: tuple[tuple[str, str], ...]) -> dict[str, str]:
    """Return the non-empty items of a vector in canonical form, without using the cache."""
    fields = VECTORS[name].fields
    values = VECTORS[name].canonical(dict(pairs))
    if not any(map(bare, values.values())):
        return {}
    return {
        key: value for key, value in values.items() if (value if key in fields else bare(value))
    }


_remembered_items = lru_cache(maxsize=_REMEMBERED)(_items)


def take(vm: Vm, name: str) -> list[dict[str, str]]:
    """Remove the vectors ``name`` from ``vm.template``, and return their canonical items.

    Empty vectors are dropped, as are all but the first of a vector that may not repeat. Plain
    values of that name stay, unless they are blank or only turn the feature off.
    """
    if not (named := vm.template.attributes(name)):
        return []
    vectors = vm.template.vectors(name)[: None if name in _ALL.most else 1]
    vm.template.remove(name)
    for attribute in named:
        if isinstance(attribute.value, str) and bare(attribute.value) and not _declines(attribute):
            vm.template.add(name, attribute.value)  # the user's label
    return [values for vector in vectors if (values := items(name, vector))]

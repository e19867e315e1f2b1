"""Renders a VM for clients: in full, or in the short form that ``one.vmpool.info`` lists.

A VM's body has normalized values. Clients get these back as they wrote them, in their own
spellings. Short forms and spellings are stored in rows beside the VM, so that reading parses
nothing.
"""

from bisect import bisect_left
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.draft import derive
from oned.model.pools.elements import writer
from oned.model.pools.paths import BodyPath
from oned.model.tables.table import Table
from oned.resources.secgroups import vm_rules
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.definition import spellings
from oned.resources.vms.model import Vm, record_form
from oned.resources.vms.schedules import model as schedules
from oned.template import Attribute, Template, Vector
from oned.template.xml import element


class ShortForm(NamedTuple):
    """A VM as ``one.vmpool.info`` lists it."""

    oid: int
    body: str


class Spelling(NamedTuple):
    """The replacement in a VM's body that restores its owner's spellings: see ``spellings``."""

    oid: int
    stored_xml: str
    shown_xml: str


SHORT_FORMS = Table("vm_short_forms", ShortForm, shared=False)
SPELLINGS = Table("vm_spellings", Spelling, shared=False)

_HEAD_TAGS = (
    *("ID", "UID", "GID", "UNAME", "GNAME", "NAME", "LAST_POLL", "STATE", "LCM_STATE"),
    *("RESCHED", "STIME", "ETIME", "DEPLOY_ID", "LOCK"),
)
_write_head = writer([each for each in Vm.KIND.elements if each.tag in _HEAD_TAGS])
_STORED_SPEC = BodyPath(Vm.KIND, "TEMPLATE")
_LISTED_SPEC = BodyPath(None, "TEMPLATE")
_CAPACITY = ("CPU", "MEMORY", "VCPU")
_OF_NIC = (
    *("IP", "EXTERNAL_IP", "IP6", "IP6_ULA", "IP6_LINK", "IP6_GLOBAL", "MAC"),
    *("NETWORK", "NETWORK_ID", "NIC_ID", "SECURITY_GROUPS"),
    *("NETWORK_MODE", "SCHED_RANK", "SCHED_REQUIREMENTS"),
)
_NICS = ("NIC", "PCI", "NIC_ALIAS")
"""The short form shows each of them as a NIC."""
_SPEC = {
    **dict.fromkeys(_CAPACITY, ()),
    "DISK": (
        *("DISK_ID", "DATASTORE", "DATASTORE_ID", "IMAGE", "IMAGE_ID", "SIZE", "TYPE", "CLONE"),
        *("CLONE_TARGET", "LN_TARGET", "DISK_SNAPSHOT_TOTAL_SIZE"),
    ),
    "NIC": _OF_NIC,
    "GRAPHICS": (),
}
"""In the order of OpenNebula's schema, which is not alphabetical here."""
_TEMPLATE = dict.fromkeys(
    (
        "ERROR",
        "LABELS",
        "SCHED_DS_RANK",
        "SCHED_DS_REQUIREMENTS",
        "SCHED_MESSAGE",
        "SCHED_RANK",
        "SCHED_REQUIREMENTS",
    ),
    (),
)
_RECORD = record_form("oid", "seq", "hostname", "hid", "cid", "ds_id", "vm_mad", "tm_mad", "action")


def full(call: Call, oid: int, body: str) -> str:
    """Return a VM's body with its owner's spellings."""
    if not spellings.has_spellings(body):
        return body
    spelling = SPELLINGS.get(call.reader, oid)
    # The row does not fit a body that was decrypted, or read before the VM's last change.
    if spelling and (
        shown := _STORED_SPEC.substitute(body, spelling.stored_xml, spelling.shown_xml)
    ):
        return shown
    return spellings.restore(Vm.parse(body)).body()


def joined(call: Call, oid: int, body: str) -> str:
    """Return a VM's body with its security group rules and scheduled actions added to TEMPLATE."""
    rules = vm_rules.shown(call, oid)
    actions = schedules.to_xml(call.reader, oid, body)
    if not (rules or actions):
        return body
    # OpenNebula's schema has the rules in their alphabetical place, and the actions last.
    return _STORED_SPEC.insert(body, first=rules, last=actions, behind="SECURITY_GROUP_RULE")


def short(vm: Vm, spec: str = "") -> str:
    """Return the XML of a VM's short form. ``spec`` is its TEMPLATE element, if already rendered.

    Changing this format needs a data migration for the stored short forms.
    """
    record = vm.record.to_xml(_RECORD) if vm.record else ""
    spec = spec or f"<TEMPLATE>{_part(_listed_spec(vm), _SPEC)}</TEMPLATE>"
    return (
        f"<VM>{_write_head(vm)}{spec}<MONITORING/>"
        f"<USER_TEMPLATE>{_part(vm.template, _TEMPLATE)}</USER_TEMPLATE>"
        f"<HISTORY_RECORDS>{record}</HISTORY_RECORDS></VM>"
    )


def short_has_any(paths: Iterable[str]) -> bool:
    """Whether the short form includes one of these paths, ``NAME`` or ``VECTOR/ITEM``."""
    listed = _SPEC | dict.fromkeys(_NICS, _OF_NIC) | _TEMPLATE
    return any(
        name in listed and (not listed[name] or item in listed[name])
        for name, _, item in (path.partition("/") for path in paths)
    )


def _part(template: Template, wanted: Mapping[str, tuple[str, ...]]) -> str:
    """Return the XML of those attributes of ``template`` whose names are keys of ``wanted``.

    Each name maps to the items to keep of a compound attribute, or to () to keep all of them.
    """
    parts = [
        element(name, Vector.stored({key: text for key, text in value.items() if key in items}))
        if items and isinstance(value, Vector)
        else element(name, value)
        for name, items in wanted.items()
        for value in template.values(name)
    ]
    return "".join(parts)


def _listed_spec(vm: Vm) -> Template:
    """Return the attributes of TEMPLATE for the short form, with aliases and PCI NICs as NIC."""
    spec = _shown_spec(vm)
    nics = [nic for name in _NICS for nic in spec.vectors(name) if name != "PCI" or pci.is_nic(nic)]
    return Template.stored(
        [
            *(Attribute(name, spec.get(name)) for name in _CAPACITY),
            *spec.attributes("DISK"),
            *(Attribute("NIC", nic) for nic in nics),
            *spec.attributes("GRAPHICS"),
        ]
    )


def _shown_spec(vm: Vm) -> Template:
    """Return the VM's TEMPLATE in its owner's spellings, without changing the VM."""
    if not spellings.has_spellings(vm.spec.to_xml()):
        return vm.spec
    return spellings.restore(replace(vm, spec=vm.spec.copy())).spec


def _short_form(call: Call, vm: Vm) -> ShortForm:
    """Build the VM's short-form row, reusing the stored TEMPLATE element if that is unchanged."""
    stored = SHORT_FORMS.get(call.reader, vm.oid) if vm.keeps_spec() else None
    spec = next(_LISTED_SPEC.elements(stored.body), "") if stored else ""
    return ShortForm(vm.oid, short(vm, spec))


def _spelling(_call: Call, vm: Vm) -> Spelling | None:
    """Build the row with the text replacement that restores a VM's spellings; None if it has
    none.
    """
    stored = vm.spec.to_xml()
    shown = _shown_spec(vm).to_xml()
    if stored == shown:
        return None
    start = _common_length(stored, shown)
    end = -_common_length(stored[start:][::-1], shown[start:][::-1])
    old = stored[start:end]
    new = shown[start:end]
    is_unambiguous = spellings.has_spellings(old) and stored.replace(old, new, 1) == shown
    return Spelling(vm.oid, old, new) if is_unambiguous else Spelling(vm.oid, stored, shown)


def _common_length(one: str, other: str) -> int:
    """Return the index of the last "<" in the common prefix of two texts, or 0 if it has none."""
    same = bisect_left(range(len(one)), True, key=lambda at: not other.startswith(one[: at + 1]))
    return max(one.rfind("<", 0, same), 0)


derive(Vm, SHORT_FORMS, _short_form)
derive(Vm, SPELLINGS, _spelling, unless=Vm.keeps_spec)

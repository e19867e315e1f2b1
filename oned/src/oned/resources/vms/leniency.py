"""Faults in stored VM templates that release 0.2 overlooked.

Such a template still instantiates, with a warning in the VM's log for each fault. No call can add
a malformed value of this kind. All other faults are refused when a VM is created.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from oned.model.calls.failures import Code, Failure
from oned.model.common import checks
from oned.resources.images.attributes import check_read_only
from oned.resources.networks.attributes import GUEST
from oned.resources.vm_settings.fields import SWITCHES
from oned.resources.vms import attributes, context, hardware
from oned.template import Attribute, Template, Value, Vector
from oned.template.schema import Schema, near_miss
from oned.template.types import bare

_UNCHECKED = (
    *("MEMORY_MAX", "MEMORY_SLOTS", "MEMORY_RESIZE_MODE", "VCPU_MAX", "SUBMIT_ON_HOLD"),
    *("BACKUP_CONFIG", "USER_PRIORITY", "HYPERV_TIMERS", "IMPORTED", "VROUTER_ID"),
)
_PLAIN = (*attributes.SINGLES, "SCHED_REQUIREMENTS", "SCHED_DS_REQUIREMENTS", "REQUIREMENTS")
_OF_NIC = dict.fromkeys((*GUEST, "NETWORK_MODE", "EXTERNAL_IP", "IP6_GLOBAL", "IP6_ULA"), "")
_UNCHECKED_ITEMS: Mapping[str, Mapping[str, str]] = {
    "OS": {"FIRMWARE_SECURE": ""},
    "FEATURES": {
        **dict.fromkeys(SWITCHES, "NO"),
        **dict.fromkeys(("MIGRATE_COMPRESSED", "PCIHOLE64"), ""),
    },
    "GRAPHICS": {"RANDOM_PASSWD": "YES"},
    "RAW": {"VALIDATE": ""},
    "DISK": {
        "READONLY": "NO",
        **dict.fromkeys(("TM_MAD_SYSTEM", "SPARSE", "RECOVERY_SNAPSHOT_FREQ", "MOUNT_TAG"), ""),
    },
    "NIC": _OF_NIC,
    "NIC_DEFAULT": _OF_NIC,
}
"""By vector and item: what replaces a bad value, if anything."""

_IGNORED = "is ignored"


class Fault(NamedTuple):
    """A tolerated value, the failure that it causes as new input, and what becomes of it."""

    path: str
    value: Value
    failure: Failure
    outcome: str

    @property
    def warning(self) -> str:
        return f"{self.path} of the template {self.outcome}: {self.failure.text}"


class Review:
    """The tolerated faults of a template.

    Attributes:
        faults: all that were found.
        repaired: the template without them, which still has to be validated.
        usable: ``repaired``, plus the faulty values that only guests and clients read.
    """

    def __init__(self, template: Template) -> None:
        self.faults: list[Fault] = []
        self._nics = template.vectors("NIC")[: attributes.REPEATS_MAX]
        repaired, usable = list[Attribute](), list[Attribute]()
        for name in template.names():
            if not attributes.VM.concerns(name):
                own = template.attributes(name)
                usable += own
                repaired += own
                continue
            values = template.values(name)
            is_inert = self._is_inert_fault(name, values)
            for number, value in enumerate(values if is_inert else self._effective(name, values)):
                good = kept = value
                is_reviewed = name in _UNCHECKED_ITEMS and number < attributes.REPEATS_MAX
                if is_reviewed and isinstance(value, Vector):
                    good, kept = self._items(name, number, value)
                usable.append(Attribute(name, kept))
                if not is_inert:
                    repaired.append(Attribute(name, good))
        self.repaired, self.usable = Template.stored(repaired), Template.stored(usable)

    def added_to(self, old: Template) -> Iterator[Fault]:
        """The faults that ``old`` does not have."""
        known = {(it.path, it.value) for it in Review(old).faults} if self.faults else set()
        return (it for it in self.faults if (it.path, it.value) not in known)

    def _is_inert_fault(self, name: str, values: list[Value]) -> bool:
        schema = attributes.VM
        if name not in _UNCHECKED and not _is_slip(schema, name):
            return False
        if failure := _refusal(schema, name, *values):
            outcome = _IGNORED if len(values) == 1 else "has a value that is ignored"
            self.faults += [Fault(name, value, failure, outcome) for value in values]
        return failure is not None

    def _effective(self, name: str, values: list[Value]) -> list[Value]:
        """Leave out values of the wrong shape, and repetitions of which only the first counts."""
        used: list[Value]
        if name in _PLAIN:
            used = [value for value in values if isinstance(value, str)]
        elif name in attributes.SECTIONS or name == "CONTEXT":
            used = [value for value in values if isinstance(value, Vector)]
        elif name in attributes.VECTORS:
            return [it for it in values if (it if isinstance(it, str) else any(it.values()))]
        else:
            return values
        if name == "GRAPHICS" or (name in _PLAIN and name != "SCHED_REQUIREMENTS"):
            used = used[:1]
        if used == values or not (failure := _refusal(attributes.VM, name, *values)):
            return values
        outcome, kept = "has a value that is ignored" if used else _IGNORED, set(used)
        self.faults += [Fault(name, it, failure, outcome) for it in values if it and it not in kept]
        return used

    def _items(self, name: str, number: int, vector: Vector) -> tuple[Vector, Vector]:
        """The vector for ``repaired``, and the one for ``usable``."""
        schema, good, passed = attributes.VECTORS[name], dict(vector), {}
        place = f"{name} {number}" if name in {"DISK", "NIC"} else name
        for key, text in vector.items():
            if not self._was_unchecked(name, key, vector):
                continue
            if failure := _refusal(schema, key, text):
                del good[key]
                outcome = _IGNORED
                if substitute := _UNCHECKED_ITEMS[name].get(key):
                    good[key], outcome = substitute, f"is read as {substitute}"
                elif key in GUEST:
                    passed[key], outcome = text, "goes to the guest as written"
                self._note(place, key, text, failure, outcome)
        if name == "GRAPHICS" and _console(vector) in hardware.PASSWORD_BYTES:
            self._repair_password(good)
        return Vector.stored(good), Vector.stored(good | passed)

    def _was_unchecked(self, name: str, key: str, vector: Vector) -> bool:
        if key not in attributes.VECTORS[name].fields:
            return _is_slip(attributes.VECTORS[name], key)
        if name == "NIC_DEFAULT" and all(nic.get(key) for nic in self._nics):
            return True  # no NIC inherits it
        if name == "GRAPHICS" and (console := _console(vector)) != "VNC":
            if console == "NONE" or key == "KEYMAP":  # QEMU loads a keymap only for VNC
                return True
        if key == "NETWORK_MODE":
            return bare(vector[key]).lower() not in {"auto", "dummy"}
        return key in _UNCHECKED_ITEMS[name]

    def _repair_password(self, graphics: dict[str, str]) -> None:
        try:
            hardware.complete_graphics(attributes.items("GRAPHICS", graphics), "random")
        except Failure as failure:
            if text := graphics.get("PASSWD"):
                most = hardware.PASSWORD_BYTES[_console(graphics)]
                graphics["PASSWD"] = text.encode()[:most].decode(errors="ignore")
                self._note("GRAPHICS", "PASSWD", text, failure, "is shortened")
            for key in hardware.password_slips(graphics):
                self._note("GRAPHICS", key, graphics.pop(key), failure, _IGNORED)

    def _note(self, place: str, key: str, text: str, failure: Failure, outcome: str) -> None:
        located = Failure(failure.code, f"{place}: {failure.text}")
        self.faults.append(Fault(f"{place.partition(' ')[0]}/{key}", text, located, outcome))


def check_template(new: Template, old: Template) -> None:
    """Refuse the malformed values that a VM template gains, if ``instantiate`` would not.

    Unsupported features and variables can be stored.
    """
    for fault in Review(new).added_to(old):
        is_variable = isinstance(fault.value, str) and fault.value.startswith("$")
        if fault.failure.code is not Code.ACTION and not is_variable:
            raise fault.failure
    check_read_only(new.vectors("DISK"), old.vectors("DISK"))
    if "$" not in (switch := context.network_switch(new))["NETWORK"]:
        with checks.within("CONTEXT"):
            checks.validate(attributes.EXPANDED_CONTEXT, switch, context.network_switch(old))


def _console(graphics: Mapping[str, str]) -> str:
    return bare(graphics.get("TYPE", "")).upper() or "NONE"


def _is_slip(schema: Schema, name: str) -> bool:
    return name not in schema.fields and near_miss(name, schema.guarded) is not None


def _refusal(schema: Schema, name: str, *values: Value) -> Failure | None:
    try:
        checks.validate(schema, Template.stored(Attribute(name, value) for value in values))
    except Failure as failure:
        return failure
    return None

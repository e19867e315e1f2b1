"""Picks what lists are searched, filtered and sorted by from stored XML, without parsing it."""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import ip_address

from oned.console import messages
from oned.console.cache import Column
from oned.console.selection import sort_key
from oned.model.calls import wording
from oned.model.pools.objects import Kind
from oned.model.pools.paths import BodyFields, BodyPath
from oned.model.vm_states import State
from oned.resources.vms.model import Vm

_ADDRESSES = "IP|IP6|IP6_GLOBAL|IP6_ULA"
_NAMES = "NAME|UNAME|GNAME|CLUSTER|MARKETPLACE"
_SEARCHED = BodyPath(None, f"**/{_NAMES}|HOSTNAME|LABELS|MAC|{_ADDRESSES}")
_OWN_NAMES = BodyPath(None, _NAMES)
_STATE = BodyFields(Vm.KIND, "STATE", "LCM_STATE")
_IMAGE_IDS = BodyPath(Vm.KIND, "TEMPLATE/DISK/IMAGE_ID")
_GID = BodyPath(None, "GID")
_GROUPS = BodyPath(None, "GROUPS/ID")
_STATES = {it.value: it for it in State}


def text_of(path: str, kind: Kind | None = None) -> Column:
    """The first text at a path."""
    return BodyPath(kind, path).text


def by_text(tag: str) -> Column:
    pick = text_of(tag)
    return lambda body: sort_key(pick(body))


def by_number(path: str, kind: Kind | None = None) -> Column:
    pick = text_of(path, kind)
    return lambda body: int(text) if (text := pick(body)).isdecimal() else -1


def grouped(tag: str, groups: Mapping[int, str], other: str | None) -> Column:
    """The group that a code stands for."""
    code = by_number(tag)
    return lambda body: groups.get(code(body), other)


def searched(body: str) -> str:
    """Names, addresses and labels, in lower case."""
    return "\n".join(_SEARCHED.texts(body)).lower()


def searched_head(body: str) -> str:
    """Like ``searched``, without the template, which may have secrets."""
    return "\n".join(_OWN_NAMES.texts(body)).lower()


def _vm_state(vm: str) -> State:
    state, lcm_state = _STATE.read(vm)
    return _STATES[state, lcm_state]


def vm_state(vm: str) -> str:
    return wording.state(_vm_state(vm).name)


_host_id = by_number("HISTORY_RECORDS/HISTORY/HID", Vm.KIND)
_host_name = text_of("HISTORY_RECORDS/HISTORY/HOSTNAME", Vm.KIND)
_address = text_of(f"TEMPLATE/NIC|NIC_ALIAS|PCI/{_ADDRESSES}", Vm.KIND)
_ERROR = BodyPath(None, "USER_TEMPLATE/ERROR")


def vm_error_time(vm: str) -> int:
    return messages.time_of(_ERROR.text(vm)) if _ERROR.may_be_in(vm) else 0


def vm_host_id(vm: str) -> int:
    return int(_host_id(vm)) if _vm_state(vm).is_on_host else -1


def vm_host(vm: str) -> str | float:
    return sort_key(_host_name(vm) if _vm_state(vm).is_on_host else "")


def vm_images(vm: str) -> tuple[int, ...]:
    return tuple(int(oid) for oid in _IMAGE_IDS.texts(vm) if oid.isdecimal())


def group_ids(body: str) -> tuple[int, ...]:
    """An object's group, or all groups of a user."""
    return tuple(int(it) for it in (_GID.text(body), *_GROUPS.texts(body)) if it.isdecimal())


def vm_address(vm: str) -> bytes:
    """IPv4 before IPv6, and VMs without an address last."""
    try:
        address = ip_address(_address(vm))
    except ValueError:
        return b"\xff"
    return bytes([address.version]) + address.packed

"""Picks what lists are searched, filtered and sorted by from stored XML, without parsing it."""

from __future__ import annotations

import re
from collections.abc import Mapping
from html import unescape
from ipaddress import ip_address

from oned.console.cache import Column
from oned.console.selection import sort_key
from oned.model.vm_states import State

_VALUE = r">(?:<!\[CDATA\[)?+([^<\]]*)"
_ADDRESSES = "IP|IP6|IP6_GLOBAL|IP6_ULA"
_SEARCHED = re.compile(
    f"<(?:NAME|UNAME|GNAME|CLUSTER|HOSTNAME|LABELS|MAC|MARKETPLACE|{_ADDRESSES}){_VALUE}"
)
_STATE = re.compile(r"<STATE>(\d+)</STATE><LCM_STATE>(\d+)<")
_IMAGE_IDS = re.compile(f"<IMAGE_ID{_VALUE}")
_STATES = {(str(it.value[0]), str(it.value[1])): it for it in State}


def text_of(tag: str) -> Column:
    """The text of the first element of this name."""
    pattern = re.compile(f"<(?:{tag}){_VALUE}")

    def pick(body: str) -> str:
        found = pattern.search(body)
        return unescape(found[1]) if found else ""

    return pick


def by_text(tag: str) -> Column:
    pick = text_of(tag)
    return lambda body: sort_key(pick(body))


def by_number(tag: str) -> Column:
    pick = text_of(tag)
    return lambda body: int(text) if (text := pick(body)).isdecimal() else -1


def grouped(tag: str, groups: Mapping[int, str], other: str | None) -> Column:
    """The group that a code stands for."""
    code = by_number(tag)
    return lambda body: groups.get(code(body), other)


def searched(body: str) -> str:
    """Names, addresses and labels, in lower case."""
    return unescape("\n".join(_SEARCHED.findall(body))).lower()


def searched_head(body: str) -> str:
    """Like ``searched``, without the template, which may have secrets."""
    return searched(body.partition("<TEMPLATE>")[0])


def _vm_state(vm: str) -> State:
    found = _STATE.search(vm)
    assert found
    return _STATES[found[1], found[2]]


def vm_state(vm: str) -> str:
    return _vm_state(vm).name


_host_id, _host_name, _address = by_number("HID"), text_of("HOSTNAME"), text_of(_ADDRESSES)


def vm_host_id(vm: str) -> int:
    return int(_host_id(vm)) if _vm_state(vm).is_on_host else -1


def vm_host(vm: str) -> str | float:
    return sort_key(_host_name(vm) if _vm_state(vm).is_on_host else "")


def vm_images(vm: str) -> tuple[int, ...]:
    return tuple(int(oid) for oid in _IMAGE_IDS.findall(vm) if oid.isdecimal())


def vm_address(vm: str) -> bytes:
    """IPv4 before IPv6, and VMs without an address last."""
    try:
        address = ip_address(_address(vm))
    except ValueError:
        return b"\xff"
    return bytes([address.version]) + address.packed

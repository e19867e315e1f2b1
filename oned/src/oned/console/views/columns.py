"""Columns: functions that extract a value to search, filter or sort by from an object's XML.

They work on the stored text, without building a tree.
"""

from collections.abc import Mapping
from ipaddress import ip_address

from oned.console import messages, search
from oned.console.cache import Column
from oned.console.selection import sort_key
from oned.model.calls import wording
from oned.model.pools.objects import Kind
from oned.model.pools.paths import BodyFields, BodyPath
from oned.model.vm_states import State
from oned.resources.vms.model import Vm

_ADDRESSES = "IP|IP6|IP6_GLOBAL|IP6_ULA"
_NAMES = "NAME|UNAME|GNAME|CLUSTER|MARKETPLACE"
_SEARCHED = BodyPath(None, f"**/{_NAMES}|HOSTNAME|LABELS|MAC|EXTERNAL_IP|IP6_LINK|{_ADDRESSES}")
_LABELS = BodyPath(None, "USER_TEMPLATE/LABELS")
_OWN_NAMES = BodyPath(None, _NAMES)
_STATE = BodyFields(Vm.KIND, "STATE", "LCM_STATE")
_IMAGE_IDS = BodyPath(Vm.KIND, "TEMPLATE/DISK/IMAGE_ID")
_GID = BodyPath(None, "GID")
_GROUPS = BodyPath(None, "GROUPS/ID")
_COLONS_IN_MAC = 5
_STATES = {it.value: it for it in State}


def text_of(path: str, kind: Kind | None = None) -> Column:
    """Return a column that extracts the first text at ``path``."""
    return BodyPath(kind, path).text


def by_text(tag: str) -> Column:
    """Return a column that gives the natural sort key of the text at ``tag``."""
    pick = text_of(tag)
    return lambda body: sort_key(pick(body))


def by_number(path: str, kind: Kind | None = None) -> Column:
    """Return a column that extracts the non-negative integer at ``path``, or else -1."""
    pick = text_of(path, kind)
    return lambda body: int(text) if (text := pick(body)).isdecimal() else -1


def grouped(tag: str, groups: Mapping[int, str], other: str | None) -> Column:
    """Return a column that maps the number at ``tag`` through ``groups``, or else to ``other``."""
    code = by_number(tag)
    return lambda body: groups.get(code(body), other)


def searched(body: str) -> str:
    """Return the text that a search looks in: names, addresses and labels, in lower case."""
    texts = list(_SEARCHED.texts(body))
    texts += [search.canonical_address(text) for text in texts if _may_be_ipv6(text)]
    if _LABELS.may_be_in(body):
        texts += map(search.mark_label, search.split_labels(_LABELS.text(body)))
    return "\n".join(texts).lower()


def _may_be_ipv6(text: str) -> bool:
    """Return False for names, MACs and IPv4 addresses, far faster than parsing them would."""
    return "::" in text or text.count(":") > _COLONS_IN_MAC


def searched_head(body: str) -> str:
    """Return an object's top-level names, such as its own and its owner's, in lower case.

    This is for searches that must skip the template, which may have secrets.
    """
    return "\n".join(_OWN_NAMES.texts(body)).lower()


def _vm_state(vm: str) -> State:
    """Return the state that a VM's STATE and LCM_STATE denote."""
    state, lcm_state = _STATE.read(vm)
    return _STATES[state, lcm_state]


def vm_state(vm: str) -> str:
    """Return the display label of a VM's state."""
    return wording.state(_vm_state(vm).name)


_host_name = text_of("HISTORY_RECORDS/HISTORY/HOSTNAME", Vm.KIND)
_address = text_of(f"TEMPLATE/NIC|NIC_ALIAS|PCI/{_ADDRESSES}", Vm.KIND)
_ERROR = BodyPath(None, "USER_TEMPLATE/ERROR")


def vm_error_time(vm: str) -> int:
    """Return the Unix time in a VM's ERROR attribute, or 0 if it has none."""
    return messages.time_of(_ERROR.text(vm)) if _ERROR.may_be_in(vm) else 0


def vm_host(vm: str) -> str | float:
    """Return the sort key of the name of a VM's host. VMs that are not on a host sort last."""
    return sort_key(_host_name(vm) if _vm_state(vm).is_on_host else "")


def vm_images(vm: str) -> tuple[int, ...]:
    """Return the IDs of the images behind a VM's disks."""
    return tuple(int(oid) for oid in _IMAGE_IDS.texts(vm) if oid.isdecimal())


def group_ids(body: str) -> tuple[int, ...]:
    """Return the ID of an object's group, or the IDs of all groups of a user."""
    return tuple(int(gid) for gid in (_GID.text(body), *_GROUPS.texts(body)) if gid.isdecimal())


def vm_address(vm: str) -> bytes:
    """Return the sort key of a VM's first address: IPv4, then IPv6, then VMs without one."""
    try:
        address = ip_address(_address(vm))
    except ValueError:
        return b"\xff"
    return bytes([address.version]) + address.packed

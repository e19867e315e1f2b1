"""The attributes with which a network, an address range or a NIC asks for filters."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from oned.model.common import checks
from oned.resources.networks.drivers import DRIVERS, OPEN_VSWITCH, OVS_FILTERING, Driver
from oned.template import types

GROUPS = "SECURITY_GROUPS"
GROUPS_MAX = 32
"""In one attribute, and on all NICs of a VM together."""
IP_FILTER, MAC_FILTER = FILTERS = ("FILTER_IP_SPOOFING", "FILTER_MAC_SPOOFING")

_IDS = types.ListOf(types.Integer(), most=GROUPS_MAX)
FIELDS: Mapping[str, types.Type[Any]] = {GROUPS: _IDS, **dict.fromkeys(FILTERS, types.BOOLEAN)}


def group_ids(values: checks.Values) -> set[int]:
    text = values.get(GROUPS, "")
    return {0} if text == "0" else set(_IDS.read(text, ()))


def listed(ids: Iterable[int]) -> str:
    """Write a value of SECURITY_GROUPS, or fail the call if it is too long."""
    text = ",".join(map(str, sorted(ids)))
    checks.required({GROUPS: text}, GROUPS, _IDS)
    return text


def is_filtered(nic: Mapping[str, str]) -> bool:
    """Whether groups and filters apply to a NIC, or to a network's link."""
    if is_on_switch(nic):
        return checks.is_yes(nic, OVS_FILTERING)
    return DRIVERS.get(nic.get("VN_MAD", ""), Driver()).is_filtered


def is_on_switch(nic: Mapping[str, str]) -> bool:
    return DRIVERS.get(nic.get("VN_MAD", ""), Driver()).bridge_type == OPEN_VSWITCH


def driver_of(nic: Mapping[str, str]) -> str:
    """Describe the driver of a NIC or a link that is not filtered, for a message."""
    return nic["VN_MAD"] + (f" without {OVS_FILTERING} = YES" if is_on_switch(nic) else "")


def is_wanted(values: checks.Values) -> bool:
    """Whether they ask for more than the default group."""
    return bool(group_ids(values) - {0}) or any(checks.is_yes(values, key) for key in FILTERS)

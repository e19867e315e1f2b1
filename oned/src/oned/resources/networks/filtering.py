"""Reads the security groups and spoofing filters of a network, an address range or a NIC."""

from collections.abc import Iterable, Mapping
from typing import Any

from oned.model.calls.failures import Failure, action_error
from oned.model.common import checks
from oned.resources.networks.drivers import DRIVERS, OPEN_VSWITCH, Driver
from oned.template import types

DEFAULT = 0
"""The ID of the security group ``default``."""
GROUPS = "SECURITY_GROUPS"
GROUPS_MAX = 32
"""The most security groups in one attribute, and on all NICs of a VM together."""
IP_FILTER, MAC_FILTER = FILTERS = ("FILTER_IP_SPOOFING", "FILTER_MAC_SPOOFING")

_IDS = types.ListOf(types.Integer(), most=GROUPS_MAX)
FIELDS: Mapping[str, types.Type[Any]] = {GROUPS: _IDS, **dict.fromkeys(FILTERS, types.BOOLEAN)}


def group_ids(values: checks.Values) -> set[int]:
    """Return the IDs in SECURITY_GROUPS; none if it is missing or invalid."""
    text = values.get(GROUPS, "")
    return {0} if text == "0" else set(_IDS.read(text, ()))


def listed(ids: Iterable[int]) -> str:
    """Return IDs as a sorted SECURITY_GROUPS value. Refuse more than ``GROUPS_MAX``."""
    text = ",".join(map(str, sorted(ids)))
    checks.required({GROUPS: text}, GROUPS, _IDS)
    return text


def is_filtered(nic: Mapping[str, str]) -> bool:
    """Return True if the driver of a NIC or network enforces security groups and filters."""
    key = switch_of(nic)
    return checks.is_yes(nic, key) if key else nic.get("VN_MAD", "") in DRIVERS


def switch_of(nic: Mapping[str, str]) -> str:
    """Return the attribute that turns on filtering for a NIC's or network's driver; "" if none."""
    return DRIVERS.get(nic.get("VN_MAD", ""), Driver()).switch


def is_on_switch(nic: Mapping[str, str]) -> bool:
    """Return True if the driver of a NIC or network uses Open vSwitch."""
    return DRIVERS.get(nic.get("VN_MAD", ""), Driver()).bridge_type == OPEN_VSWITCH


def driver_of(nic: Mapping[str, str]) -> str:
    """Name a NIC's or network's driver, for a message that says it does not filter traffic.

    Returns VN_MAD, followed by words such as "without OVS_FILTERING = YES".
    """
    return nic["VN_MAD"] + (f" without {key} = YES" if (key := switch_of(nic)) else "")


def unenforced(link: Mapping[str, str], network_id: int | str) -> Failure:
    """Return the refusal of a security group for a NIC or network that is not filtered."""
    return action_error(
        f"Driver {driver_of(link)} enforces no security groups. An administrator can set it for"
        f" network {network_id} with: onevnet update --append",
        attribute=GROUPS,
        reason="This network does not enforce security groups",
    )


def is_wanted(values: checks.Values) -> bool:
    """Return True if ``values`` ask for a spoofing filter, or a non-default security group."""
    return bool(group_ids(values) - {0}) or any(checks.is_yes(values, key) for key in FILTERS)

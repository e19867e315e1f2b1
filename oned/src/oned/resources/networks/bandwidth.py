"""The bandwidth limits of a NIC."""

from collections.abc import Mapping

from oned.model.calls.failures import internal_error

_RATES = {"average": "AVG_BW", "peak": "PEAK_BW", "burst": "PEAK_KB"}
_ITEMS = {
    f"{direction.upper()}_{suffix}": (direction, rate)
    for direction in ("inbound", "outbound")
    for rate, suffix in _RATES.items()
}


def limits(nic: Mapping[str, str]) -> dict[str, dict[str, int]]:
    """Return a NIC's non-zero limits under libvirt's names, as in ``{"inbound": {"peak": 10}}``."""
    by_direction: dict[str, dict[str, int]] = {}
    for key in filter(nic.keys().__contains__, _ITEMS):
        # A stored NIC may have any word for "off".
        if (text := nic[key]).isdecimal() and int(text):
            direction, rate = _ITEMS[key]
            by_direction.setdefault(direction, {})[rate] = int(text)
    return by_direction


def check(nic: Mapping[str, str]) -> None:
    """Refuse a peak or burst limit in a direction that has no average limit."""
    for direction, rates in limits(nic).items():
        if "average" not in rates:
            name = direction.upper()
            raise internal_error(
                f"{name}_PEAK_BW and {name}_PEAK_KB need {name}_AVG_BW", attribute=f"{name}_AVG_BW"
            )

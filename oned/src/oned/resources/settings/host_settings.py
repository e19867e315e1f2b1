"""The attributes of hosts, and of the clusters from which hosts inherit them."""

from dataclasses import dataclass
from decimal import Decimal
from typing import NamedTuple

from oned.resources.settings import cluster_plans, dedication_settings, ha_settings
from oned.template import types
from oned.template.schema import Schema, lenient

_MOST = 10**15
_PERCENT = types.Number(-_MOST, 100)
_STORED = types.Number(-_MOST, _MOST)


class Reservation(NamedTuple):
    """Capacity that VMs do not get; a negative amount overcommits the host."""

    amount: Decimal | int
    is_percent: bool


@dataclass(frozen=True)
class Reserved(types.Type[Reservation]):
    """A percentage of the host's capacity, or an absolute amount."""

    absolute: types.Type[int]
    meaning: str

    def parse(self, text: str) -> Reservation:
        """Parse reserved capacity as a percentage or an absolute amount, or raise ``BadValue``."""
        word = types.bare(text)
        try:
            if word.endswith("%"):
                return Reservation(_PERCENT.parse(word[:-1]), is_percent=True)
            return Reservation(self.absolute.parse(word), is_percent=False)
        except types.BadValue:
            raise types.BadValue(f"a percentage of up to 100% or {self.meaning}") from None

    def part_of(self, total: int, text: str) -> int:
        """Return how much of the capacity ``total`` the setting ``text`` reserves, or 0 if invalid.

        ``text`` is a percentage or an absolute amount. Fractions and values above 100% are
        accepted, because a stored template may have them.
        """
        word = types.bare(text)
        stored = Reservation(_STORED.read(word.removesuffix("%"), 0), word.endswith("%"))
        amount, is_percent = self.read(word, stored)
        return int(amount * total / 100 if is_percent else amount)


class _Amount(types.Type[str]):
    """Any amount that ``Reserved.part_of`` can read, even a fraction or more than 100%."""

    def parse(self, text: str) -> str:
        """Return the trimmed text if it is a number or a percentage.

        Raise ``BadValue`` otherwise.
        """
        _STORED.parse(types.bare(text).removesuffix("%"))
        return types.bare(text)


_AMOUNT = _Amount()

RESERVED = {
    "RESERVED_CPU": Reserved(types.Integer(-_MOST, _MOST), "an integer, in which 100 is one core"),
    "RESERVED_MEM": Reserved(types.Size(-_MOST, _MOST, "KB"), "a size in KB or with a unit (2G)"),
}

CLUSTER = Schema(
    {
        **{name: kind.tolerating(_AMOUNT).lenient() for name, kind in RESERVED.items()},
        **lenient({**ha_settings.POLICY, **dedication_settings.FIELDS}),
        "ONE_DRS": cluster_plans.ONE_DRS.lenient(),
        "FENCE_AGENT": types.Misplaced("a host"),
    },
    hinted=(
        *(*RESERVED, *ha_settings.POLICY, "ONE_DRS"),
        *("ISOLCPUS", "PCI_FILTER", "PCI_SHORT_ADDRESS"),
    ),
)

ONLY_FOR_CLUSTERS = {"ONE_DRS": types.HINT}

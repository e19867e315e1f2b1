"""Stores the gateways that hosts run otherwise than a restored database has them.

Such a gateway *differs*. Hosts keep it as it is, and nobody can change it, until an administrator
reclaims or dismisses it. ``oned.resources.zone.restores.gateways`` finds them.
"""

from msgspec import Struct

from oned.agent.protocol.gateways import Forward
from oned.model import comparison
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.calls.json_rows import JsonRows

REASON = "It differs from the restored zone. An administrator must run: onezone reclaim"


class Wire(Struct, frozen=True):
    """What a side is connected to on a host: a bridge, and VLAN or VXLAN IDs."""

    bridge: str
    vlans: tuple[int, ...]


class End(Struct, frozen=True):
    """A side of a gateway, with its own IPv4 address."""

    wire: Wire
    address: str


class Difference(Struct, frozen=True):
    """A gateway as the first host that disagrees with the database has it.

    Attributes:
        is_known: the database has this gateway, with another outside or other forwards.
        hosts: its rank on each host that disagrees, by name.
        held: the addresses that it keeps from being leased, as network ID, range ID and index.
    """

    router_id: int
    is_known: bool
    hosts: dict[str, int]
    inside: End
    outside: End | None
    forwards: tuple[Forward, ...]
    held: tuple[tuple[int, int, int], ...] = ()

    @property
    def ends(self) -> list[End]:
        """Its inside, and its outside if it has one."""
        return [self.inside, *([self.outside] if self.outside else [])]


ROWS = JsonRows(f"{comparison.PREFIX}GATEWAY_", Difference)


def require_settled(draft: Draft, router_id: int) -> None:
    """Refuse a change of a gateway that differs, since no host would follow it."""
    if (row := ROWS.drafted(draft, router_id)) and row.is_known:
        raise action_error(f"Gateway {router_id} cannot be changed. {REASON}")


def require_unserved(draft: Draft, wire: Wire) -> None:
    """Refuse a new gateway on a wire that one which the restore has lost still serves."""
    for row in ROWS.values(draft.call.reader):
        if not row.is_known and row.inside.wire == wire and ROWS.drafted(draft, row.router_id):
            raise action_error(
                f"Gateway {row.router_id} still serves this network's bridge and VLAN. {REASON}"
            )

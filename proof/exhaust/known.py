"""Lists the core's attributes, so that the search refuses a core with unknown state."""

from dataclasses import fields, is_dataclass
from typing import Any

from oned.raft.leader_state import Leadership, Transfer
from oned.raft.log import Log
from oned.raft.machine import Raft
from oned.raft.progress import Progress
from oned.raft.types import Entry, HardState
from oned.raft.writes import Write, Writes

KNOWN: dict[type, tuple[str, str]] = {
    Raft: (
        """server_id term voted_for log initialised options role leader_id commit applied
        leadership writes random last_contact election_deadline pre_campaign granted outbox""",
        """reads promised_until promised_round hurried_until by_transfer campaigns_last disk
        sync_seconds awaits_votes""",
    ),
    Writes: (
        """durable messages _stored_hard_state _durable_hard_state _handed_out _under_way
        _truncate_from""",
        "",
    ),
    Log: (
        "_reader base_index base_term _tail_from _tail _last_before_tail _configurations",
        "_tail_bytes",
    ),
    Leadership: (
        "server_id term log writes started heartbeat next_heartbeat term_start progress transfer",
        """round _round_sent quorum_round lease_start _lease_broken round_wanted questions
        tell_commit_at lease ending""",
    ),
    Progress: (
        "next match flow probing inflight",
        "last_reply last_stuck_reply round asks answers told_commit",
    ),
    Transfer: ("to deadline told", ""),
    Write: ("hard_state truncate_from entries apply_to messages", ""),
    Entry: ("index term data configuration", ""),
    HardState: ("term voted_for", ""),
}
"""For each class, the attributes that are frozen and thawed, and those that keep their initial
value because they only serve reads, leases, timers and logging. Events bring their own ``disk``.

No search runs until a new attribute is added to one of the two.
"""

_names = {kind: (set(kept.split()), set(left.split())) for kind, (kept, left) in KNOWN.items()}


def check_known(kind: type, found: set[str]) -> None:
    """Raise AssertionError if a class of the core has other attributes than are listed."""
    kept, left = _names[kind]
    strange = (kept - found) | (found - kept - left)
    assert not strange, (
        f"the search does not know {kind.__name__} as it is: {sorted(strange)}"
        " (proof/exhaust/known.py)"
    )


def known(thing: object) -> dict[str, Any]:
    """The attributes of a part of the core, all of which the search must know."""
    found = vars(thing)
    check_known(type(thing), set(found))
    return found


def check_slots() -> None:
    for kind in KNOWN:
        if is_dataclass(kind):
            check_known(kind, {field.name for field in fields(kind)})

"""Faults that servers share: slow and stuck disks, and the network of the floating IP."""

from proof.mutants.faults import FOLLOWING, STATE
from proof.mutants.mutant import SHARED, Edit, Mutant

_STALLS = "oned.fitness.stalls"
_DISK_WATCH = "oned.node.disk_watch"
_FLOATING_IP = "oned.fitness.floating_ip"


def _in(scenario: str, name: str, breaks: str, *edits: Edit) -> Mutant:
    return Mutant(name, breaks, edits, runs=SHARED, scenario=scenario)


MUTANTS = (
    _in(
        "equally-slow-disks",
        "step-down-for-an-equally-slow-server",
        "A leader steps down only for servers that sync much faster.",
        Edit(_STALLS, "TIMES_SLOWER = 4", "TIMES_SLOWER = 0"),
        Edit(_STALLS, "return Verdict.TEST", "return Verdict.STEP_DOWN"),
    ),
    _in(
        "equally-slow-disks",
        "heartbeat-waits-for-the-disk",
        "A follower answers heartbeats during a slow sync.",
        Edit(FOLLOWING, "confirm_round(state, heard)", "pass"),
    ),
    _in(
        "leaders-disk-stuck",
        "stuck-leader-stays",
        "A leader whose disk alone is stuck steps down within two seconds.",
        Edit(_STALLS, "return Verdict.STEP_DOWN", "return Verdict.WAIT"),
    ),
    _in(
        "leader-dies-on-slow-disks",
        "election-ignores-slow-syncs",
        "An election waits until slow disks have stored the votes.",
        Edit(STATE, "(self.disk_delay if self.awaits_votes else 0.0)", "0.0"),
    ),
    _in(
        "election-after-a-stall",
        "election-counts-as-a-stall",
        "A new leader does not count the time of its election as stalled writes.",
        Edit(_DISK_WATCH, "is_idle or not core.is_leading:", "is_idle:"),
    ),
    _in(
        "all-disks-stuck",
        "stalled-writes-unreported",
        "A zone that keeps its leader, but completes no writes, reports a problem.",
        Edit(
            _DISK_WATCH, "yield problems.WRITES_STALLED", "yield from (); problems.WRITES_STALLED"
        ),
    ),
    _in(
        "leaders-site-cut-off",
        "one-neighbour-counts-as-a-majority",
        "The floating IP goes to a server that a majority reaches.",
        Edit(
            _FLOATING_IP,
            "self.is_majority(self.contacts(anchor))",
            "len(self.contacts(anchor)) > 1",
        ),
    ),
    _in(
        "routed-sites",
        "routed-servers-blame-the-leader",
        "A server that could never reach the floating IP does not count against the leader.",
        Edit(_FLOATING_IP, " and (view.has_worked or name in lost)", ""),
    ),
    _in(
        "idle-hooks",
        "hook-is-believed",
        "A hook that succeeds without adding the floating IP is noticed.",
        Edit(_FLOATING_IP, "if not segment.views[self._server].holds:", "if False:"),
    ),
)

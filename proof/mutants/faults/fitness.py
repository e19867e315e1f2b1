"""Fitness to lead: automatic transfers, the zone's time, and a second opinion on hosts."""

from proof.mutants.faults import ELECTIONS, STATE
from proof.mutants.mutant import CLOUD_FITNESS, FITNESS, Edit, Mutant

_CHOICE, _PACE = "oned.fitness.choice", "oned.fitness.pace"
_WATCH, _EXCHANGE = "oned.node.fitness.watch", "oned.node.fitness.exchange"


def _in(scenario: str, name: str, breaks: str, *edits: Edit, runs: str = FITNESS) -> Mutant:
    return Mutant(name, breaks, edits, runs=runs, scenario=scenario)


MUTANTS = (
    _in(
        "leader-with-partial-partition",
        "partial-partition-unnoticed",
        "A leader that has lost a follower hands over to a server that has both.",
        Edit(_WATCH, "yield from contact.findings(self._name, hears, voters)", "pass"),
    ),
    _in(
        "fault-follows-the-leader",
        "transfers-counted-by-each-server",
        "The limit of three transfers in ten minutes is the zone's, not one server's.",
        Edit(_EXCHANGE, "in report.transfers[:TRANSFERS_KEPT]:", "in ():"),
    ),
    _in(
        "all-impaired",
        "transfer-among-equals",
        "A zone whose servers are equally impaired keeps its leader.",
        Edit(_CHOICE, "for finding in these} < {", "for finding in these} <= {"),
    ),
    _in(
        "brief-faults",
        "transfer-at-the-first-finding",
        "A fault of a second moves no leader.",
        Edit(_CHOICE, " and now - since[rival.server_id] >= SETTLE_SECONDS", ""),
    ),
    _in(
        "fittest-successor",
        "any-fitter-server-will-do",
        "An impaired leader hands over to the fittest server.",
        Edit(_CHOICE, "(rank(rival), rival.troubled_at, rival.server_id)", "rival.server_id"),
    ),
    _in(
        "busy-leader",
        "busy-counts-as-starved",
        "A leader that is merely busy stays.",
        Edit(_PACE, "if late > OWN_WORK * used else", "if late else"),
    ),
    _in(
        "turned-off",
        "transfers-cannot-be-turned-off",
        "With AUTO_TRANSFER = NO, the leader never hands over by itself.",
        Edit(_CHOICE, "if not situation.is_automatic:", "if False:"),
    ),
    _in(
        "kept-leader",
        "kept-despite-everything",
        "A leader is kept only despite the impairments that the administrator has named.",
        Edit(_CHOICE, "finding.name not in despite and EVERYTHING not in despite", "not despite"),
    ),
    _in(
        "campaigns-last",
        "impaired-server-keeps-its-turn",
        "When a leader is gone, an impaired server lets the fit ones campaign first.",
        Edit(ELECTIONS, "if state.campaigns_last:", "if False:"),
    ),
    _in(
        "campaigns-last",
        "impaired-server-times-out-as-soon",
        "When a leader freezes, an impaired server waits longer than the fit ones.",
        Edit(STATE, " + self.campaigns_last + ", " + "),
    ),
    _in(
        "dead-machine",
        "dead-machine-unnoticed",
        "A leader whose machine has died is replaced before the election timeout.",
        Edit("oned.node.transport.peers", "if verdict.is_gone and name:", "if False:"),
    ),
    _in(
        "wrong-clock-leads",
        "own-clock-beats-the-majority",
        "Nothing is ended or purged by a clock that the majority contradicts.",
        Edit(
            "oned.fitness.clocks",
            "return wall if self._belief.base == self._own else now + self._belief.base",
            "return wall",
        ),
        runs=CLOUD_FITNESS,
    ),
    _in(
        "staying-leader-loses-a-host",
        "fenced-on-the-leaders-word",
        "No host is powered off while another server reaches it.",
        Edit("oned.fitness.hosts.reach", "if _is_alive(answer)]:", "if False]:"),
        runs=CLOUD_FITNESS,
    ),
)

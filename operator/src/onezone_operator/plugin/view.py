"""Renders the output of ``status`` and ``explain``. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from typing import Any

from onezone_operator.models.observed import Fitness, ObservedZone, ReportedStandby
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.status import LevelStatus, OneZoneStatus
from onezone_operator.plugin import fixtures
from onezone_operator.plugin.fixtures import Fixtures, FixturesView
from onezone_operator.reconcile import Health, Step, build_status, diagnose, plan, refusals
from onezone_operator.reconcile.allowlist import NOT_ALLOWED
from onezone_operator.reconcile.forecast import STEPS_MAX
from onezone_operator.reconcile.recovery_key import IN_CLUSTER
from onezone_operator.reconcile.reporting.attention import CANNOT_HEAL, list_attention
from onezone_operator.reconcile.reporting.fitness import explain_fitness
from onezone_operator.reconcile.reporting.problems import list_problems
from onezone_operator.reconcile.servers.federation import CONDITION as FEDERATION
from onezone_operator.reconcile.servers.fitness import read_fitness
from onezone_operator.reconcile.servers.spread import CONDITION as SPREAD
from onezone_operator.reconcile.steps import Nothing, Wait

EXIT_UNHEALTHY = 1
_COLUMNS = ("SERVER", "ROLE", "VOTE", "TERM", "LAG", "DATABASE", "READY", "NODE", "NOTE")
_MAIN_CONDITIONS = ("Ready", "Reconciled", "Stalled")
_NEXT_LINE = f"\n{'':<10}"

_OPERATORS_WAITS = frozenset(
    {"LoginRefused", "LoginUnconfirmed", NOT_ALLOWED, "NodeLost", *refusals.REASONS}
)
"""Only the operator knows its allowlist, its rights, and what Kubernetes has refused."""

_FINDINGS = {
    "kept": " is kept as the leader ",
    "no_successor": "No fit server could ",
    "stays": " is impaired, and stays",
    "transfers_off": "Automatic transfers ",
    "unknown": " reports no fitness.",
    "unreachable": " is unreachable.",
}
"""By problem, the words of the line in the condition AllServersFit that says the same."""


@dataclass(frozen=True, slots=True)
class Facts:
    """The facts about one zone.

    Attributes:
        silent: the error for each server whose ``/status`` could not be read.
        unread: kinds that the plan needs, and the user may not read.
    """

    zone: OneZone
    observed: ObservedZone
    silent: Mapping[str, str]
    unread: frozenset[str] = frozenset()
    fixtures: Fixtures = field(default_factory=Fixtures)


@dataclass(frozen=True, slots=True)
class ServerView:
    """One line of the table."""

    name: str
    role: str
    voter: bool
    ready: bool
    term: int | None
    lag: int | None
    database: str | None
    node: str | None
    note: str
    fitness: Fitness | None = None


@dataclass(frozen=True, slots=True)
class ZoneView:
    """The displayed state of one zone.

    Attributes:
        health: the diagnosis in one word.
        step: kind of the next step.
        waiting_for: what it waits for, in one word; None if it does not wait.
        planned_by: ``plugin`` if the step was just planned, ``operator`` if it is from the status.
        fitness: the reason of the condition AllServersFit.
        findings: the lines of its message, with the present figures.
        problems: as in ``status.problems``, but all of them, with the present figures.
        spread: which failure domain holds a majority, by the operator, which can read Nodes.
        refused: what Kubernetes refuses, according to the operator.
        fingerprint: the SHA-256 of the CA that clients must trust; None without HTTPS.
        profile: the profile in force.
        attention: what a person must do, the most urgent first, each with a reason and a message.
        conditions: the type and status of Ready, Reconciled and Stalled.
        verdict: ``health``, or how severe the problems of a healthy quorum are.
    """

    namespace: str
    name: str
    health: str
    diagnosis: str
    leader: str | None
    term: int | None
    desired: int
    ready_servers: str
    endpoint: str | None
    step: str
    next: str
    waiting_for: str | None
    planned_by: str
    level: str | None = None
    servers: tuple[ServerView, ...] = ()
    federation: str | None = None
    standby: str | None = None
    fitness: str | None = None
    findings: tuple[str, ...] = ()
    fixtures: FixturesView | None = None
    problems: tuple[dict[str, Any], ...] = ()
    spread: str | None = None
    refused: str = ""
    fingerprint: str | None = None
    profile: str | None = None
    attention: tuple[dict[str, str], ...] = ()
    conditions: tuple[dict[str, str], ...] = ()
    verdict: str = ""


def build_view(facts: Facts, now: datetime) -> ZoneView:
    """Build a zone's displayed state, computing its plan and status as the operator would."""
    zone = facts.zone
    cannot_heal = zone.status.attention is not None and zone.status.attention.reason == CANNOT_HEAL
    observed = replace(facts.observed, lacks_volume_right=cannot_heal)
    step: Step = Nothing("NotPlanned", "You may not read all that the plan needs")
    if not facts.unread:
        step = plan(zone, observed, now)
    status = build_status(zone, observed, step, now)
    by_operator = facts.unread or zone.status.plan.waiting_for in _OPERATORS_WAITS
    standing = zone.status if by_operator or zone.status.holds("Stalled") else status
    shown = zone.status.plan if by_operator else status.plan
    leader = observed.reports.get(status.leader or "")
    diagnosis = diagnose(observed, zone_uuid=status.zone_uuid)
    fitness = read_fitness(observed, diagnosis)
    verdict = explain_fitness(zone, observed, diagnosis)
    servers = []
    for server in status.servers:
        report = observed.reports.get(server.name)
        pod = observed.pod(server.name)
        notes = [pod.trouble if pod is not None else "no pod", facts.silent.get(server.name)]
        if server.last_contact is not None:
            notes.append(f"last contact at {server.last_contact}")
        refused = _refused(observed, server.name)
        if refused:
            notes.append(f"its data is not the zone's: {refused}")
        servers.append(
            ServerView(
                name=server.name,
                role=server.role,
                voter=server.voter,
                ready=server.ready,
                term=server.term,
                lag=server.lag,
                database=(report.database or None) if report is not None else None,
                node=server.node,
                note="; ".join(each for each in notes if each),
                fitness=fitness.get(server.name),
            )
        )
    admitted = zone.status.condition(refusals.CONDITION)
    spread = zone.status.condition(SPREAD)
    return ZoneView(
        namespace=zone.namespace,
        name=zone.name,
        health=status.diagnosis.health,
        verdict=status.diagnosis.verdict,
        diagnosis=status.diagnosis.message,
        leader=status.leader,
        term=status.term,
        desired=zone.spec.replicas,
        ready_servers=status.ready_servers,
        endpoint=status.endpoint,
        step=shown.step,
        next=shown.message or "unknown: the operator has not written a plan",
        waiting_for=shown.waiting_for,
        planned_by="operator" if by_operator else "plugin",
        level=_level(status.level),
        servers=tuple(servers),
        federation=_federation(status),
        standby=_standby(leader.standby if leader else None),
        fitness=verdict.reason if verdict else None,
        findings=tuple(verdict.message.splitlines()) if verdict else (),
        refused=admitted.message if admitted else "",
        spread=spread.message if spread and spread.status == "False" else None,
        fingerprint=_fingerprint(zone, observed),
        profile=zone.spec.profile,
        attention=tuple(entry.model_dump() for entry in list_attention(zone, observed, standing)),
        conditions=tuple(
            {"type": kind, "status": condition.status}
            for kind in _MAIN_CONDITIONS
            if (condition := (status if kind == "Ready" else standing).condition(kind))
        ),
        fixtures=fixtures.build_view(facts.fixtures),
        problems=tuple(
            problem.model_dump() for problem in list_problems(zone, observed, diagnosis, now)
        ),
    )


def _fingerprint(zone: OneZone, observed: ObservedZone) -> str | None:
    """Return the SHA-256 of the CA of the API's certificate, or None if none could be read."""
    certificate = observed.api_certificate
    if certificate is None or not certificate.trusted:
        return None
    if zone.spec.tls.is_own and certificate.is_of_authority and observed.authority is not None:
        return observed.authority.fingerprint  # During a rotation, several are trusted.
    return certificate.trusted[0]


def _level(level: LevelStatus | None) -> str | None:
    """Return the text for the zone's feature level, or None if that is unknown.

    The level is a number that decides which features all servers use. The text also has the latest
    available level, "held" if raising it is blocked, and the servers that run an older release.
    """
    if level is None:
        return None
    parts = [str(level.current)]
    if level.current < level.latest:
        parts[0] += f" of {level.latest}"
    if level.held:
        parts.append("held")
    if level.lagging:
        parts.append(f"of a former release: {', '.join(level.lagging)}")
    return "; ".join(parts)


def _federation(zone: OneZoneStatus) -> str | None:
    """Describe the zone's role, lag and any problem in its federation. None without one."""
    if (status := zone.federation) is None:
        return None
    parts = [f"{status.role} with the ID {status.zone_id}"]
    if status.lag:
        parts.append(f"up to {status.lag} changes behind")
    if status.silence_seconds:
        parts.append(f"cut off from its master for up to {status.silence_seconds} s")
    if (condition := zone.condition(FEDERATION)) is not None and condition.status == "False":
        return f"{'; '.join(parts)}. {condition.message}"
    return "; ".join(parts)


def _standby(standby: ReportedStandby | None) -> str | None:
    """Return a text with a standby zone's lag behind its primary, and any problem.

    A standby is a zone that follows another, for disaster recovery. For other zones, ``standby``
    and the result are None.
    """
    if standby is None:
        return None
    state = standby.error or ("it has handed over" if standby.is_handed_over else "")
    text = f"{standby.lag_seconds} s behind its primary" + (f": {state}" if state else "")
    return ". ".join(filter(None, (text, standby.warning)))


def _refused(observed: ObservedZone, server: str) -> str | None:
    """Return the reason why a server reports that ``server``'s data is not the zone's, or None."""
    members = (member for report in observed.reports.values() for member in report.members)
    return next((m.refused for m in members if m.name == server and m.refused), None)


def exit_code(views: Sequence[ZoneView]) -> int:
    """Return 0 if every zone is healthy, and otherwise ``EXIT_UNHEALTHY``."""
    return 0 if all(view.health == Health.HEALTHY for view in views) else EXIT_UNHEALTHY


def as_data(view: ZoneView) -> dict[str, Any]:
    """Plain data with camelCase keys, for JSON and YAML."""
    data: dict[str, Any] = _camel(asdict(view))
    return data


def render_zones(views: Sequence[ZoneView]) -> str:
    """Format a table with one line for each zone."""
    head = ("NAMESPACE", "NAME", "HEALTH", "SERVERS", "LEADER", "TERM", "NEXT")
    rows = [
        (
            view.namespace,
            view.name,
            view.verdict or view.health,
            view.ready_servers,
            _text(view.leader),
            _text(view.term),
            (view.attention[0]["message"] if view.attention else view.next)
            + _stalled(view.fixtures),
        )
        for view in views
    ]
    return _table([head, *rows])


def _stalled(view: FixturesView | None) -> str:
    """Return the suffix ". Stalled fixtures: N" for a zone's line, or "" if none is stalled."""
    return f". Stalled fixtures: {view.stalled}" if view and view.stalled else ""


def render_table(view: ZoneView) -> str:
    """Format one zone: a summary, a table of its servers, and one of any pending fixtures."""
    leader = "none confirmed" if view.leader is None else f"{view.leader}, term {view.term}"
    waiting = f"{view.waiting_for}: " if view.waiting_for else ""
    source = "" if view.planned_by == "plugin" else " (from the operator's last status)"
    to_do = _NEXT_LINE.join(entry["message"] for entry in view.attention)
    states = ", ".join(map("{type}={status}".format_map, view.conditions))
    head = [
        ("Zone", f"{view.namespace}/{view.name}"),
        *([("To do", to_do)] if to_do else []),
        ("State", states),
        ("Health", f"{view.verdict or view.health}: {view.diagnosis}"),
        ("Leader", leader),
        ("Servers", f"{view.ready_servers} ready, {view.desired} desired"),
        ("Endpoint", _text(view.endpoint)),
        ("Next", f"{waiting}{'see above' if view.next in to_do else view.next}{source}"),
    ]
    if view.fingerprint is not None:
        head.insert(-1, ("CA", f"SHA-256 {view.fingerprint}"))
    if view.profile is not None:
        head.insert(-1, ("Profile", view.profile))
    if view.level is not None:
        head.insert(-1, ("Level", view.level))
    if view.federation is not None:
        head.insert(-1, ("Role", view.federation))
    if view.standby is not None:
        head.insert(-1, ("Standby", view.standby))
    if view.fixtures is not None:
        head.append(("Fixtures", view.fixtures.summary))
    if view.fitness is not None:
        head.append(("Fitness", _render_fitness(view)))
    if view.refused:
        head.append(("Refused", view.refused))
    if view.spread is not None:
        head.append(("Spread", view.spread))
    if problems := _render_problems(view):
        head.append(("Problems", problems))
    rows = [
        (
            server.name,
            server.role,
            "yes" if server.voter else "no",
            _text(server.term),
            _text(server.lag),
            _text(server.database),
            "yes" if server.ready else "no",
            _text(server.node),
            server.note,
        )
        for server in view.servers
    ]
    lines = [f"{name + ':':<10}{value}" for name, value in head]
    lines += ["", _table([_COLUMNS, *rows])]
    if view.fixtures is not None and view.fixtures.pending:
        lines += ["", _table(fixtures.rows(view.fixtures, view.namespace))]
    return "\n".join(lines)


def _render_fitness(view: ZoneView) -> str:
    """Format the servers' fitness, without the lines that are listed as problems."""
    listed = [
        _FINDINGS[problem["name"]] for problem in view.problems if problem["name"] in _FINDINGS
    ]
    lines = [line for line in view.findings if not any(words in line for words in listed)]
    return f"{view.fitness}: {_NEXT_LINE.join(lines) or 'see below'}"


def _render_problems(view: ZoneView) -> str:
    """Format the problems, except the impairments and the recovery key, which are shown above."""
    shown = {
        (server.name, impairment.name)
        for server in view.servers
        if server.fitness is not None and view.fitness is not None
        for impairment in server.fitness.impairments
    }
    if any(entry["reason"] == IN_CLUSTER for entry in view.attention):
        shown.add(("", "recovery_key"))
    rest = (entry for entry in view.problems if (entry["server"], entry["name"]) not in shown)
    return _NEXT_LINE.join(map("{severity}: {text} [{name}]. {remedy}".format_map, rest))


def render_forecast(steps: Sequence[Step]) -> str:
    """Format ``steps`` as a numbered list, with a last line that says what would follow.

    That is the zone's final state, what the operator would wait for, or that the forecast was cut
    off.
    """
    *changes, last = steps
    if len(steps) == STEPS_MAX:
        changes = list(steps)
        end = "… and more: the forecast ends here."
    elif isinstance(last, Nothing):
        end = f"Then: {last.reason}: {last.message}"
    elif isinstance(last, Wait):
        end = f"Then it waits ({last.reason}): {last.message}"
    else:
        changes = list(steps)
        end = "What follows, such as restarts, depends on the result of that step."
    lines = [f"{number:>3}. {step.sentence}" for number, step in enumerate(changes, 1)]
    return "\n".join([*(lines or ["Nothing would be changed."]), end])


def forecast_data(steps: Sequence[Step]) -> list[dict[str, str | None]]:
    """Return the steps as plain data, including the final one."""
    return [
        {"step": type(step).__name__, "message": step.sentence, "waitingFor": step.awaited}
        for step in steps
    ]


def _table(rows: Sequence[tuple[str, ...]]) -> str:
    """Format rows as left-aligned columns."""
    widths = [max(len(row[column]) for row in rows) for column in range(len(rows[0]))]
    return "\n".join(
        "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
        for row in rows
    )


def _text(value: object) -> str:
    """Format a table cell, with "-" for None."""
    return "-" if value is None else str(value)


def _camel(value: Any) -> Any:
    """Recursively convert dict keys to camelCase, and tuples to lists."""
    if isinstance(value, dict):
        return {_camel_word(key): _camel(each) for key, each in value.items()}
    return [_camel(each) for each in value] if isinstance(value, list | tuple) else value


def _camel_word(name: str) -> str:
    first, *rest = name.split("_")
    return first + "".join(word.capitalize() for word in rest)

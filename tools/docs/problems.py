"""Builds the page of standing problems from their declarations."""

from __future__ import annotations

from oned.fitness import impairments, production
from oned.fitness.problems import ALL, Problem, Subject

_HEAD = """\
# Standing problems

A problem is listed for as long as it lasts. `onezone check`, the console's overview, `/status`, the
metric `oned_problem` and a OneZone's status show the same list: see
[Monitor a zone](../how-to/monitor.md#check-the-next-failover). Every server has the whole list,
also without a leader. Servers that are cut off from each other differ in what they know.

A problem that concerns a *failover* makes `onezone check` exit with 1; the others do so only with
`--all`. A *notice* may be intended, and counts only with `--strict`. Notices raise no alert.

With `--json`, each `FINDING` has the problem's `NAME`, and `FAILOVER`. `PROBLEMS` counts all
problems, and `FAILOVER_PROBLEMS` those that concern a failover.

## The verdict

| Most severe entry | Console | `onezone check --all` | HEALTH of a OneZone with a whole quorum |
|---|---|---|---|
| none, or a notice | Healthy | "no problems found", exit code 0 | Healthy |
| degraded | Degraded | exit code 1 | Degraded |
| critical | Needs attention | exit code 1 | Critical |

A problem is listed by its cause. `no_quorum`, `quorum` and `no_successor` say what follows from the
causes, and at most one of them is listed. While another server leads, a server's impairment is at
most degraded here: the zone's state is critical only if no server could take over.
"""

_SECTIONS = {
    Subject.SERVER: "## Of a server\n\nEvery [impairment](impairments.md) is listed too, and"
    " concerns a failover. Those below never move the leader.",
    Subject.ZONE: "## Of the zone",
    Subject.OBJECTS: "## Of objects\n\nThe list has one entry for each kind, with the first IDs and"
    " no names. The console adds names and causes.\nTenants see only these problems, and only for"
    " the objects that they may see.",
}
_LACKS = """
## What a zone may lack

The one notice `not_production` lists these, and names the step that adds them all. That step starts
to purge old records, and its protection of credentials cannot be undone. A standby gets protected
credentials from its primary. With
`plain_http`, it also replaces the impairment `cleartext`, and concerns a failover while a server
has that. Each keeps its series in `oned_problem`, and is in `lacks` of `/status`.

| name | when it is listed | to add only this |
|---|---|---|
"""
_COLUMNS = "| name | severity | failover | when it is listed | remedy |\n|---|---|---|---|---|\n"


def build_problems() -> str:
    """Return the page, with a table for each subject, and one for what a zone may lack."""
    declared = [
        problem
        for problem in ALL.values()
        if problem.name not in impairments.ALL and problem not in production.LACKS
    ]
    page = _HEAD
    for subject, heading in _SECTIONS.items():
        rows = [_row(problem) for problem in declared if problem.subject is subject]
        page += f"\n{heading}\n\n{_COLUMNS}{''.join(rows)}"
    lacks = (f"| `{lack.name}` | {lack.when}. | {lack.remedy} |\n" for lack in production.LACKS)
    return page + _LACKS + "".join(lacks)


def _row(problem: Problem) -> str:
    lasting = f", for {problem.after_seconds:g} s" if problem.after_seconds else ""
    runbook = f" [Runbook](../runbooks/{problem.runbook}.md)" if problem.runbook else ""
    cells = (
        f"`{problem.name}`",
        problem.severity.name.lower(),
        "yes" if problem.failover else "no",
        f"{problem.when}{lasting}.",
        problem.remedy + runbook,
    )
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |\n"

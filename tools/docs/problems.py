"""Builds the page of standing problems from their declarations."""

import re

from oned.base.advice import KUBERNETES, LOCAL, PACKAGE, Installation
from oned.fitness import impairments, remedies
from oned.fitness.problems import ALL, Problem, Subject
from oned.manual import pages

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

A server gives only the remedy that fits its installation: a package under systemd, Kubernetes, or a
local zone of `oned zone up` or `oned demo`. Without a variant, the first text applies.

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
_COLUMNS = "| name | severity | failover | when it is listed | remedy |\n|---|---|---|---|---|\n"
_EXAMPLES = {
    "Package": Installation(PACKAGE),
    "Kubernetes": Installation(KUBERNETES, zone="ZONE", namespace="NAMESPACE"),
    "Local zone": Installation(LOCAL, directory="DIRECTORY"),
}
_CITATION = re.compile(r"'onezone manual ([\w/.-]+)(#[\w-]+)?'")


def build_problems() -> str:
    """Return the page, with a table for each subject."""
    declared = [problem for problem in ALL.values() if problem.name not in impairments.ALL]
    page = _HEAD
    for subject, heading in _SECTIONS.items():
        rows = [_row(problem) for problem in declared if problem.subject is subject]
        page += f"\n{heading}\n\n{_COLUMNS}{''.join(rows)}"
    return page


def remedy_cell(name: str) -> str:
    """Return a problem's remedy with all its variants, as Markdown for a cell of a table."""
    advice = remedies.ALL[name]
    texts = [advice.general]
    texts += [
        f"**{label}:** {advice.fit(example)}"
        for label, example in _EXAMPLES.items()
        if advice.variant(example.platform)
    ]
    return _CITATION.sub(_link, "<br>".join(texts))


def _link(citation: re.Match[str]) -> str:
    """Return the link for a citation of the manual."""
    return f"[{citation[1]}](../{pages.find(citation[1])}.md{citation[2] or ''})"


def _row(problem: Problem) -> str:
    lasting = f", for {problem.after_seconds:g} s" if problem.after_seconds else ""
    runbook = f" [Runbook](../runbooks/{problem.runbook}.md)" if problem.runbook else ""
    cells = (
        f"`{problem.name}`",
        problem.severity.name.lower(),
        "yes" if problem.failover else "no",
        f"{problem.when}{lasting}.",
        remedy_cell(problem.name) + runbook,
    )
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |\n"

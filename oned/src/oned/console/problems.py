"""Formats the current problems of the zone and its objects for the web console.

It detects none itself. A ``Concern`` is a problem of the zone or a server, and an ``Affected`` is
one object, such as a VM, with its problem.
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import chain, groupby
from typing import Any

from oned.console import advice, messages
from oned.console.names import Names
from oned.console.viewer import Viewer
from oned.fitness import problem_list, problems
from oned.fitness.problems import Concern
from oned.resources.problems.affected import ALL_HOSTS, Affected
from oned.resources.vm_sets.vrouters.gateway_rows import GATEWAYS

NAMED = 5
"""Objects that are named for one problem. Further ones are counted."""

GENERAL_RUNBOOK = "OneZoneProblem"

_PAGES = {
    "vm": "vms",
    "host": "hosts",
    "datastore": "datastores",
    "image": "images",
    "vnet": "networks",
    "backupjob": "backupjobs",
    "secgroup": "secgroups",
    "vrouter": "networks",
}
_FILTERS = {
    problems.HOST_DOWN: "?group=error",
    problems.HOST_OFFLINE: "?group=offline",
    problems.VM_FAILED: "?group=failed",
    problems.VM_UNPLACED: "?group=waiting",
    problems.VM_OVER_QUOTA: "?group=waiting",
    problems.IMAGE_ERROR: "?group=error",
}
_ON_OTHER_PAGES = {
    problems.VM_BLOCKED.name: {
        "text": "Some VMs would not restart if their host failed.",
        "link": {"path": "availability?group=blocked", "label": "Show these VMs"},
    }
}
"""The problems of the zone whose objects a page lists by name, with a link to that page."""
_OUTAGES = (problems.HOST_DOWN, problems.DATASTORE_ERROR, problems.VM_FAILED)
"""The problems that are shown as errors: the object is unusable, even if the zone is fine."""


def of_zone(concerns: Iterable[Concern], reports: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Return the zone's concerns as two lists: ``problems``, critical first, and ``notices``.

    Args:
        concerns: the zone's current problems.
        reports: ``/status`` of the servers that answer.
    """
    shown: dict[str, Any] = {"problems": [], "notices": []}
    by_name = {report["name"]: report for report in reports}
    for concern in sorted(concerns, key=lambda concern: concern.severity != problem_list.CRITICAL):
        shown["notices" if concern.severity == problem_list.NOTICE else "problems"].append(
            {
                "name": concern.name,
                "is_critical": concern.severity == problem_list.CRITICAL,
                "failover": concern.failover,
                "runbook": _runbook(concern, by_name.get(concern.server)),
                "text": f"{concern.text}.",
                "remedy": _remedy(concern),
            }
            | _ON_OTHER_PAGES.get(concern.name, {})
        )
    return shown


def _remedy(concern: Concern) -> str:
    """Return the console's advice to administrators, unless the concern has a remedy of its own."""
    problem = problems.ALL.get(concern.name)
    is_general = problem is not None and concern.remedy == problem.remedy
    return advice.remedy(problem, is_admin=True) if problem and is_general else concern.remedy


def _runbook(concern: Concern, report: Mapping[str, Any] | None) -> str:
    """Return the name of the page in docs/runbooks for a concern, or else ``GENERAL_RUNBOOK``.

    The generic problem ``problems.TROUBLE`` has several runbooks. ``report``, the affected server's
    status, selects one.
    """
    problem = problems.ALL.get(concern.name)  # None if a later release reports it
    if problem is problems.TROUBLE and report and report["database"] == "ok":
        if any(member["refused"] for member in report["members"]):
            return "OneZoneServerRefused"
        return (
            "OneZoneDatabasesDiffer" if report["databases_differ"] else "OneZoneFloatingIPInDoubt"
        )
    return problem.runbook if problem and problem.runbook else GENERAL_RUNBOOK


async def of_objects(
    viewer: Viewer, affected: Mapping[str, list[Affected]]
) -> list[dict[str, Any]]:
    """Return a list entry for each affected object that the user may see.

    For each problem, the objects beyond ``NAMED`` are summed up in one "N more" entry.
    """
    names = Names(viewer)
    items = []
    every = chain.from_iterable(affected.values())
    for _, group in groupby(every, key=lambda entry: (entry.problem.name, entry.noun)):
        objects = list(group)
        first = objects[0]
        page = _PAGES.get(first.noun, "")
        remedy = advice.remedy(first.problem, is_admin=viewer.caller.is_admin)
        if first.oid == ALL_HOSTS:
            items += [_item(first, page, "The hosts", remedy)] if viewer.caller.is_admin else []
            continue
        visible = await names.visible(first.noun, [entry.oid for entry in objects])
        visible_entries = [entry for entry in objects if entry.oid in visible]
        labels = names.labels(first.noun, (entry.oid for entry in visible_entries[:NAMED]))
        for entry in visible_entries[:NAMED]:
            name = labels.get(entry.oid) or f"#{entry.oid}"
            if first.noun == "vrouter":
                items.append(_gateway_item(viewer, names, entry, name, remedy))
                continue
            if first.noun == "backupjob":
                name = f"The backup job {name}"
            elif first.noun == "hook":
                name = f"The hook {name}"
            items.append(_item(entry, page and f"{page}/{entry.oid}", name, remedy))
        if (more := len(visible_entries) - NAMED) > 0:
            rest = first._replace(text=f"{'have' if more > 1 else 'has'} this problem", cause="")
            items.append(
                _item(rest, page + _FILTERS.get(first.problem, ""), f"{more:,} more", remedy)
            )
    return items


def _gateway_item(
    viewer: Viewer, names: Names, affected: Affected, name: str, remedy: str
) -> dict[str, Any]:
    """Return the entry for the gateway ``name``, with a link to its network's page, which shows it.

    Only administrators get the cause, which quotes its hosts.
    """
    row = GATEWAYS.get(viewer.call().reader, affected.oid)
    if not viewer.caller.is_admin:
        affected = affected._replace(cause="")
    if row and (network := names.of("vnet", row.network_id)):
        return _item(affected, f"networks/{row.network_id}", f"The gateway of {network}", remedy)
    return _item(affected, "", f"The gateway {name}", remedy)


def _item(affected: Affected, path: str, name: str, remedy: str) -> dict[str, Any]:
    """Return the dict that displays one object's problem, with its text, cause and remedy.

    The browser shows ``name`` before the text, as a link to the console's ``path``.
    """
    return {
        "problem": affected.problem.name,
        "tone": "bad" if affected.problem in _OUTAGES else "warn",
        "path": path,
        "name": name,
        "text": affected.text,
        "detail": messages.plain(affected.cause),
        "remedy": remedy,
    }

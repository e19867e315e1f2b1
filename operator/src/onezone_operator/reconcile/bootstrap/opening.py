"""Chooses the server from which a RecoverQuorum task opens a copy: see ``reconcile.copies``.

*Opening* rebuilds a copy as a separate, inactive zone.
"""

from onezone_operator.models.observed import ObservedZone, ServerReport
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.reconcile.identity import zone_uuid
from onezone_operator.reconcile.quorum import majority


def candidates(zone: OneZone, observed: ObservedZone) -> list[ServerReport]:
    """Return the reports of the servers with the zone's database, the newest log first."""
    usable = (
        report
        for report in observed.reports.values()
        if report.initialised
        and report.database in {"", "ok"}
        and report.zone_uuid == zone_uuid(zone, observed)
    )
    return sorted(usable, key=lambda report: (-report.log_term, -report.log_index, report.name))


def preview(zone: OneZone, observed: ObservedZone, task: OneZoneTask) -> tuple[str, list[str]]:
    """Describe what the task would do to open the copy, for the user to confirm.

    Returns:
        ("", the sentences of the description), or (the reason, []) if the copy cannot be opened
        yet.
    """
    reports = candidates(zone, observed)
    named = [report for report in reports if task.spec.server in (None, report.name)]
    if not named:
        return f"Waiting for {task.spec.server or 'a server'} to answer with a copied database", []
    chosen = named[0]
    newest = reports[0]
    silent = sorted(pod.name for pod in observed.pods if pod.name not in observed.reports)
    voters = sum(member.voter for member in newest.members)
    if task.spec.server is None and (silent or len(reports) < majority(voters)):
        missing = ", ".join(silent) or "the other servers"
        return f"{missing} may have a newer log. Wait, or name the server {newest.name}", []
    sentences = [
        (
            f"The copy of {zone.copy_of} is rebuilt from {chosen.name}, whose log ends with entry"
            f" {chosen.log_index} of term {chosen.log_term}. The original is not changed."
        ),
        "The databases of its other servers are renamed to one.db.replaced-…, not deleted.",
        "It gets a new history, and changes no host until you run 'onezone activate' in it.",
    ]
    if (chosen.log_term, chosen.log_index) < (newest.log_term, newest.log_index):
        sentences.append(f"The log of {newest.name} is newer. What only it holds is lost.")
    return "", sentences

"""Merges what a zone lacks of the production profile into the one notice ``not_production``.

Servers report each *lack* as a problem of its own, with the step that fits their installation as
its remedy. So the lists of servers that differ are merged like any other, and each lack keeps its
series in ``oned_problem``.
"""

from collections.abc import Sequence
from dataclasses import replace

from oned.fitness import problems
from oned.fitness.impairments import CLEARTEXT, listed
from oned.fitness.problems import Concern

LACKS = (
    problems.PLAIN_HTTP,
    problems.PLAIN_CREDENTIALS,
    problems.UNSEALED,
    problems.NO_BACKUPS,
    problems.NO_RETENTION,
)
"""In the order of the profile."""

AWAIT_CONVERSION = "See 'onezone migrations'. In a federation, the master hashes passwords."
PROTECT_PRIMARY = "Protect the credentials in the primary zone: a standby follows it."


def lacks(concerns: Sequence[Concern]) -> list[Concern]:
    """Return those of ``concerns`` that the notice replaces.

    These are the lacks, and with plain HTTP also each server's report that it has been used.
    """
    names = [lack.name for lack in LACKS]
    if any(concern.name == problems.PLAIN_HTTP.name for concern in concerns):
        names.insert(1, CLEARTEXT.name)
    return [concern for name in names for concern in concerns if concern.name == name]


def fold(concerns: Sequence[Concern]) -> list[Concern]:
    """Return ``concerns`` with one notice, at the end, instead of the zone's lacks.

    While there is one, ``backups_local`` is left out: plain backups should not be spread.
    """
    parts = lacks(concerns)
    if not parts:
        return list(concerns)
    hidden = {problems.BACKUPS_LOCAL.name, *(part.name for part in parts)}
    return [*(concern for concern in concerns if concern.name not in hidden), _notice(parts)]


def _notice(parts: Sequence[Concern]) -> Concern:
    """Build the notice. It concerns a failover if a part does, which keeps the exit codes."""
    of_zone = [part for part in parts if not part.server]
    clauses = [part.text[:1].lower() + part.text[1:] for part in of_zone]
    if receivers := [part.server for part in parts if part.server]:
        clauses[0] += f", which other machines have lately sent to {listed(receivers)}"
    remedies = list(dict.fromkeys(part.remedy for part in of_zone))
    text = f"The zone is not ready for production: {'; '.join(clauses)}"
    notice = problems.NOT_PRODUCTION.concern(text, remedy=" ".join(remedies))
    return replace(notice, failover=any(part.failover for part in parts))

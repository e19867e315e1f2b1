"""Checks whether the changes of a live primary zone still reach its standby."""

from oned.model import standby
from oned.model.calls.call import Call
from oned.resources.zone.restores.original import Findings
from oned.resources.zone.standby.queries import ArchiveState, ask_archive

LAG_SECONDS_MAX = 60
"""A working primary renews its archive sooner, even with the longest interval and a failover."""

UPLOAD_SECONDS = 10
"""What an entry may take to reach the standby, beyond the primary's interval."""

WAIT_SECONDS_MAX = 20
"""Shorter than the timeout of the command line."""

_ADVICE = "Check ARCHIVE in the primary, and the clocks of both zones"


def measure(call: Call, primary: Findings, archive: ArchiveState) -> tuple[int, str]:
    """Return the standby's lag in seconds, and the reason why it is stale, or "" if it is not.

    This may wait up to ``WAIT_SECONDS_MAX`` for the primary's last entry to arrive.
    """
    position = standby.read(call.reader)
    assert position is not None
    # A folder's name ends with the last part of its history, and perhaps a branch.
    rebuild = position.history.partition(".")[0].rpartition("-")[2]
    reported = [
        (answer.get("applied", 0), answer.get("archive_seconds", 0))
        for answer in primary.answers
        if (answer["history"] or "").endswith(rebuild)
    ]
    applied, interval = max(reported, default=(0, 0))
    allowed = max(interval, 0) + UPLOAD_SECONDS
    waited = 0
    # Ask even if the entry has arrived, because this function runs again after the wait.
    if applied and not archive["error"]:
        waited = min(allowed, WAIT_SECONDS_MAX)
        archive = ask_archive(call, index=applied, seconds=waited)
    lag = round(archive.get("lag_seconds", 0))
    if position.index < applied and max(lag, waited) >= allowed:
        return lag, (
            f"The standby is stale: the primary has entry {applied}, and its archive still ends at"
            f" {position.index}. {_ADVICE}"
        )
    if primary.signs and lag > LAG_SECONDS_MAX:
        return lag, (
            f"The standby is stale: the primary is alive, and has not archived for {lag} s."
            f" {_ADVICE}"
        )
    return lag, ""

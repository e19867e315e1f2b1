"""Whether a primary that is alive still brings its changes to the standby."""

from __future__ import annotations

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
    """Return the lag in seconds, and why the standby is stale; empty if it is not."""
    position = standby.read(call.reader)
    assert position is not None
    # A folder's name ends with the last part of its history, and perhaps a branch.
    rebuild = position.history.partition(".")[0].rpartition("-")[2]
    told = [
        (it.get("applied", 0), it.get("archive_seconds", 0))
        for it in primary.answers
        if (it["history"] or "").endswith(rebuild)
    ]
    applied, interval = max(told, default=(0, 0))
    allowed = max(interval, 0) + UPLOAD_SECONDS
    waited = 0
    if applied and not archive["error"]:  # also once it has arrived: this decision is repeated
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

"""Handles a host's report that another zone, the *successor*, has replaced this one.

The host says so when it refuses this zone's leader. One host may be wrong, so its report is only
stored until it is confirmed. An inactive zone sends no orders to its hosts.
"""

import re
from contextlib import suppress

from oned.agent.protocol.wire import Successor
from oned.config.kinds import Endpoint
from oned.model import activation, takeover
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.reason_codes import ReasonCode
from oned.model.pools import xml
from oned.model.tables import attributes, zone_history
from oned.model.takeover import Word
from oned.resources.zone.restores import copies, original

_TEXT_MAX = 400
_HISTORY = re.compile(r"[0-9a-f.]+")


def note_refusal(call: Call, host: str, successor: Successor) -> None:
    """Store a host's report of a takeover, or make the zone inactive if the report is confirmed.

    A report is confirmed if another host has made one too, or if ``host`` is the only host.
    ``successor`` is the part of the host's message with the successor's history ID and URL.
    """
    details = f", history {successor['history']} at {successor['endpoint']}"
    text = xml.printable(f"host {host} {activation.SUCCESSOR}{details[:_TEXT_MAX]}")
    known = takeover.read(call.reader)
    is_alone = not known and set(original.hosts(call)) <= {host}
    if is_alone or (known and known.host != host):
        copies.note_answer(call, host, [text], ReasonCode.TAKEN_OVER)
    elif not known or known.text != text:
        report = Word(host, text)
        if len(details) <= _TEXT_MAX and _HISTORY.fullmatch(successor["history"]):
            with suppress(ValueError):
                endpoint = Endpoint().parse(successor["endpoint"])
                report = Word(host, text, successor["history"], endpoint)
        with Draft(call) as draft:
            draft.put(attributes.ROWS, report.row())


def ask_successor(call: Call) -> None:
    """Query the successor at the URL in the stored report. If it is active, deactivate this zone.

    Nothing happens without a stored report that has a URL.
    """
    report = takeover.read(call.reader)
    own = zone_history.read(call.reader)
    if report is None or not report.endpoint or report.history == own:
        return
    _, answers = original.ask(call, {}, [report.endpoint])
    if any(it["history"] == report.history for it in answers.values()):
        copies.note_answer(call, report.host, [report.text], ReasonCode.TAKEN_OVER)


def has_refused(call: Call, host: str) -> bool:
    """Return True if the stored report of a takeover comes from this host."""
    return (word := takeover.read(call.reader)) is not None and word.host == host


def withdraw(call: Call, host: str) -> None:
    """Delete the stored report if it comes from ``host``.

    This is for a host that accepts this zone again, or that an administrator overrules.
    """
    if has_refused(call, host):
        with Draft(call) as draft:
            draft.delete(attributes.ROWS, takeover.NAME)

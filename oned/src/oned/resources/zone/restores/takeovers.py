"""Decides what follows from a host's word that another zone has taken over."""

from __future__ import annotations

import re
from contextlib import suppress

from oned.config.kinds import Endpoint
from oned.model import activation, takeover
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.pools import xml
from oned.model.tables import attributes, zone_history
from oned.model.takeover import Word
from oned.resources.zone.restores import copies, original

_TEXT_MAX = 400
_SUCCESSOR = re.compile(r", history ([0-9a-f.]+) at (\S+)")


def note_refusal(call: Call, host: str, successor: str) -> None:
    """Store a host's word. A second host's, or the only one's, makes the zone inactive.

    ``successor`` is the rest of the refusal, with that zone's history and URL.
    """
    text = xml.printable(f"host {host} {activation.SUCCESSOR}{successor[:_TEXT_MAX]}")
    known = takeover.read(call.reader)
    is_alone = not known and set(original.hosts(call)) <= {host}
    if is_alone or (known and known.host != host) or not call.has(takeover.LEVEL):
        copies.note_answer(call, host, [text])
    elif not known or known.text != text:
        word = Word(host, text)
        if found := _SUCCESSOR.fullmatch(successor[:_TEXT_MAX]):
            with suppress(ValueError):
                word = Word(host, text, found[1], Endpoint().parse(found[2]))
        with Draft(call) as draft:
            draft.put(attributes.ROWS, word.row())


def ask_successor(call: Call) -> None:
    """Make the zone inactive if the zone that the host has named is active at that URL."""
    word = takeover.read(call.reader)
    own = zone_history.read(call.reader)
    if word is None or not word.endpoint or word.history == own:
        return
    _, answers = original.ask(call, {}, [word.endpoint])
    if any(it["history"] == word.history for it in answers.values()):
        copies.note_answer(call, word.host, [word.text])


def has_refused(call: Call, host: str) -> bool:
    return (word := takeover.read(call.reader)) is not None and word.host == host


def withdraw(call: Call, host: str) -> None:
    """Drop the word of a host that obeys this zone again, or that an administrator overrules."""
    if has_refused(call, host):
        with Draft(call) as draft:
            draft.delete(attributes.ROWS, takeover.NAME)

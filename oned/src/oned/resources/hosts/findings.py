"""What the last check of a host found. Its WARNING lists that after the warnings of its report."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import msgspec
from msgspec import Struct

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.pools import xml
from oned.model.tables.levels import Level
from oned.model.tables.orders import DUMMY
from oned.model.tables.table import Table
from oned.resources.hosts.model import Host

CHARACTERS_MAX = 8000
"""Of the findings of one check. Further ones are counted."""


class Findings(Struct, frozen=True):
    """The result of a check.

    Attributes:
        basis: a digest of what the zone asked of the host. Another one needs another check.
        on_request: the findings of the parts that only a requested check has.
        device: a digest of the host's fence device at that time.
    """

    basis: str = ""
    lines: tuple[str, ...] = ()
    device: str = ""
    on_request: tuple[str, ...] = ()


class _Row(NamedTuple):
    host_id: int
    body: str


FINDINGS = Table("host_findings", _Row, level=Level.SAFEGUARDS, shared=False)


def load(call: Call, oid: int) -> Findings:
    row = FINDINGS.get(call.reader, oid) if call.has(FINDINGS.level) else None
    return msgspec.json.decode(row.body, type=Findings) if row else Findings()


def record(call: Call, oid: int, found: Findings, reported: Sequence[str]) -> None:
    """Store the result of a check, unless it is unchanged. ``reported`` is as for ``show``."""
    host = Host.load(call.reader, oid)
    # A report withdraws its warning as soon as the cause is gone, which a copy would prevent.
    lines = _limited([it for it in dict.fromkeys(found.lines) if it not in reported])
    found = msgspec.structs.replace(found, lines=lines, on_request=_limited(found.on_request))
    if host is None or found == (before := load(call, oid)):
        return
    with Draft(call) as draft:
        draft.put(FINDINGS, _Row(oid, msgspec.json.encode(found).decode()))
        if (found.lines, found.on_request) != (before.lines, before.on_request):
            show(draft.update(host), found, reported)


def show(host: Host, found: Findings, reported: Sequence[str]) -> None:
    """Set a host's WARNING. ``reported`` are the warnings of its latest report."""
    if host.vm_mad == DUMMY:  # It may have been a real host when it was checked.
        found = Findings()
    lines = [*xml.printable("\n".join(reported)).splitlines()]
    lines += map(xml.printable, (*found.on_request, *found.lines))
    if lines:
        host.template.set("WARNING", "\n".join(dict.fromkeys(lines)))
    else:
        host.template.remove("WARNING")


def _limited(lines: Sequence[str]) -> tuple[str, ...]:
    total = 0
    for count, line in enumerate(lines):
        if (total := total + len(line)) > CHARACTERS_MAX:
            rest = f"There are {len(lines) - count} more findings. Fix these, and check again"
            return (*lines[:count], rest)
    return tuple(lines)

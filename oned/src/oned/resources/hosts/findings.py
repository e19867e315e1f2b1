"""Stores the findings (warnings) of the last check of a host's setup.

The host's WARNING attribute lists them after the warnings of its latest monitoring report.
"""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec
from msgspec import Struct

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.pools import xml
from oned.model.tables.orders import DUMMY
from oned.model.tables.table import Table
from oned.resources.hosts.model import Host

CHARACTERS_MAX = 8000
"""The size limit for the findings of one check. Further findings are only counted."""


class Findings(Struct, frozen=True, omit_defaults=True):
    """The result of a check.

    Attributes:
        basis: a digest of what the zone asked of the host. Another one needs another check.
        on_request: the findings of the parts that only a requested check has.
        device: a digest of the host's fence device at that time.
        unmounted: the directories of shared datastores that the host has not mounted.
        unshared: those that are other storage than on the other hosts.
    """

    basis: str = ""
    lines: tuple[str, ...] = ()
    device: str = ""
    on_request: tuple[str, ...] = ()
    unmounted: tuple[str, ...] = ()
    unshared: tuple[str, ...] = ()


class _Row(NamedTuple):
    host_id: int
    body: str


FINDINGS = Table("host_findings", _Row, shared=False)


def load(call: Call, oid: int) -> Findings:
    """Return the stored findings of host ``oid``; empty ones if it was never checked."""
    row = FINDINGS.get(call.reader, oid)
    return msgspec.json.decode(row.body, type=Findings) if row else Findings()


def of_warned(call: Call, host: Host) -> Findings:
    """Return a host's findings. They are not read if its WARNING shows that it has none."""
    return load(call, host.oid) if host.template.get("WARNING") else Findings()


def record(call: Call, oid: int, found: Findings, reported: Sequence[str]) -> None:
    """Store a check's findings and update the host's WARNING, unless they are unchanged.

    Lines that the latest report has too (``reported``) are not stored.
    """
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
    """Set or remove a host's WARNING: the ``reported`` warnings, followed by the findings.

    A dummy host shows only the ``reported`` warnings.
    """
    if host.vm_mad == DUMMY:  # It may have been a real host when it was checked.
        found = Findings()
    lines = [*xml.printable("\n".join(reported)).splitlines()]
    lines += map(xml.printable, (*found.on_request, *found.lines))
    if lines:
        host.template.set("WARNING", "\n".join(dict.fromkeys(lines)))
    else:
        host.template.remove("WARNING")


def _limited(lines: Sequence[str]) -> tuple[str, ...]:
    """Return the leading lines within ``CHARACTERS_MAX``, plus one that counts any others."""
    total = 0
    for count, line in enumerate(lines):
        if (total := total + len(line)) > CHARACTERS_MAX:
            rest = f"There are {len(lines) - count} more findings. Fix these, and check again"
            return (*lines[:count], rest)
    return tuple(lines)

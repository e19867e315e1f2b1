"""Checks that the tables of a zone agree with each other, and works out repairs.

It reads rows and XML itself, and imports nothing from ``oned.resources``: a mistake in their
bookkeeping is not repeated here. The objects' own bodies count as the truth. Everything that is
derived from them is computed again and compared.
"""

from __future__ import annotations

from collections.abc import Iterator

from oned.fsck import backups, counters, hosts, leases, networks, orders, quotas, references, vms
from oned.fsck.content import Content, Progress
from oned.fsck.findings import Finding
from oned.fsck.objects import Unreadable
from oned.model.tables.entry import Reader

__all__ = ["Content", "Finding", "check", "findings"]

_CHECKS = (counters, references, vms, orders, hosts, leases, networks, backups, quotas)


def check(reader: Reader) -> list[Finding]:
    """Check tables that do not change meanwhile."""
    return list(findings(Content(reader)))


def findings(content: Content, progress: Progress = lambda *_: None) -> Iterator[Finding]:
    """Run all checks. An unreadable object ends them: whatever it holds would look unused."""
    yield from content.load(progress)
    if content.is_complete:
        try:
            for done, module in enumerate(_CHECKS, 1):
                yield from module.check(content)
                progress("checks", done, len(_CHECKS))
        except Unreadable as error:
            content.is_complete = False
            yield Finding(str(error))

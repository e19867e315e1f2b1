"""Checks that the tables of a zone agree with each other, and works out repairs.

The objects' own bodies, their stored XML, count as the truth. Everything that is derived from them
is computed again and compared. A check changes nothing: it yields an *fsck finding* for each
inconsistency, with *fixes* if the correct value is known.

This package reads rows and XML itself, and imports nothing from ``oned.resources``, so that a
mistake in their bookkeeping is not repeated here.

Begin reading at ``content``, which loads the zone with the help of ``objects``. ``findings``
defines the results, and ``sizes`` measures VMs. Each other module checks one topic in its function
``check``.
"""

from collections.abc import Iterator

from oned.fsck import backups, counters, hosts, leases, networks, orders, quotas, references, vms
from oned.fsck.content import Content, Progress
from oned.fsck.findings import Finding
from oned.fsck.objects import Unreadable
from oned.model.tables.entry import Reader

__all__ = ["Content", "Finding", "check", "findings"]

_CHECKS = (counters, references, vms, orders, hosts, leases, networks, backups, quotas)


def check(reader: Reader) -> list[Finding]:
    """Run all checks, and return the inconsistencies. The tables must not change meanwhile."""
    return list(findings(Content(reader)))


def findings(content: Content, progress: Progress = lambda *_: None) -> Iterator[Finding]:
    """Load the objects into ``content``, run all checks, and yield the inconsistencies.

    If an object is unreadable, report it, set ``content.is_complete`` to False and skip the
    remaining checks, because the object's resources would look unused. ``progress`` is called with
    the name of a stage, the work done and the total.
    """
    yield from content.load(progress)
    if content.is_complete:
        try:
            for done, module in enumerate(_CHECKS, 1):
                yield from module.check(content)
                progress("checks", done, len(_CHECKS))
        except Unreadable as error:
            content.is_complete = False
            yield Finding(str(error))

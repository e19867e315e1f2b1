"""Links the backups of one VM into chains: a full backup followed by its increments.

Numbers and dates do not show what belongs together: a VM has many chains, and a zone may have
continued the same one both before and after it was restored. So backups are linked by label, a
unique name: each increment records its parent's. A *merge* is a full backup that replaces the
oldest part of a chain.
"""

from collections.abc import Iterable, Mapping

from oned.resources.backups.chains.stored import Stored


def assemble(backups: Iterable[Stored]) -> list[list[Stored]]:
    """Return the complete chains, each with its full backup first.

    No backup is in two chains, so deleting one never harms another. An increment whose parent is
    missing is in none.
    """
    unused = {backup.label: backup for backup in backups}
    # Of several merges after the same backup, the last one counts.
    ranked = sorted(unused.values(), key=_rank)
    merges = {backup.merged_by: backup for backup in ranked if backup.merged_by}
    chains = []
    for last in reversed(ranked):
        if last.label in unused and (chain := _ending_in(last, unused, merges)):
            chains.append(chain)
            for backup in chain:
                del unused[backup.label]
                merges.pop(backup.merged_by, None)
    return chains


def _rank(backup: Stored) -> tuple[int, bool, int, str]:
    """Return a backup's sort key: its increment number, whether it is a merge, date and label.

    The backup with the highest key is the first candidate for the end of a chain.
    """
    return backup.increment.id, bool(backup.merged_by), backup.increment.date, backup.label


def _ending_in(
    last: Stored, unused: Mapping[str, Stored], merges: Mapping[str, Stored]
) -> list[Stored]:
    """Return the chain from a full backup to ``last``, or [] if a parent is missing.

    A merge replaces the increment with its number. It is preferred even if that increment still
    exists, because the former leader may have ordered its deletion.

    ``unused`` holds the backups that are in no chain yet, by label. ``merges`` holds the merges, by
    the label of the backup that triggered each.
    """
    chain = [last]
    merged = dict[int, Stored]()
    while (child := chain[-1]).parent:
        for label in (child.label, child.parent):
            if merge := merges.get(label):
                merged.setdefault(merge.increment.id, merge)
        parent = merged.get(child.increment.id - 1) or unused.get(child.parent)
        if parent is None or parent.increment.id >= child.increment.id:
            return []
        chain.append(parent)
    return chain[::-1]

"""Evaluates a survey, in which a restored master asks its slaves for their shared rows.

The result says which slave to copy from, and whether an administrator must decide first. A zone's
copy is *partial* while it has only some pages of a snapshot.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property

from oned.model.federation.log import Version
from oned.model.federation.membership import Epoch, Membership, Recovery
from oned.model.federation.messages import Surveyed
from oned.resources.federation.copying import Place, Rows

RESUME = "onezone federation resume"


@dataclass(frozen=True, kw_only=True)
class Findings:
    """The result of one survey.

    Attributes:
        epoch: the newest that any zone knows. It may name another master.
        own: the version of this zone's rows.
        answers: by zone ID.
        silent: why a zone's rows cannot be had, by its ID.
        rows: those of the ``source`` that differ from this zone's.
        alone: the places of those that grant rights, and that no other slave has.
    """

    epoch: Epoch
    own: Version
    answers: Mapping[int, Surveyed]
    silent: Mapping[int, str]
    rows: Rows = field(default_factory=dict)
    alone: frozenset[Place] = frozenset()

    def is_current(self, version: Version) -> bool:
        """Return True if a slave's copy with ``version`` is at least as new as this zone's copy.

        The result is always True while this zone's own copy is partial.
        """
        return self.own.is_partial or version.rank(self.epoch) >= self.own.rank(self.epoch)

    @cached_property
    def current(self) -> list[int]:
        """The IDs of the slaves whose copy is at least as new as this zone's.

        If this zone's copy is partial, all slaves that answered count. Complete copies come before
        partial ones, and then newer before older.
        """
        versions = {zone: answer.version for zone, answer in self.answers.items()}
        zone_ids = [zone for zone, version in sorted(versions.items()) if self.is_current(version)]
        return sorted(
            zone_ids,
            key=lambda zone: (not versions[zone].is_partial, versions[zone].rank(self.epoch)),
            reverse=True,
        )

    @cached_property
    def source(self) -> int | None:
        """The ID of the slave to copy from. None if no complete copy is as new as this zone's."""
        return next(
            (zone for zone in self.current if not self.answers[zone].version.is_partial), None
        )

    @property
    def newest(self) -> Version:
        """The version of the slave's copy that will be taken, or of this zone's own if none
        will.
        """
        return self.own if self.source is None else self.answers[self.source].version

    @cached_property
    def missing(self) -> dict[int, str]:
        """The zones that may have newer rows which cannot be fetched: the reason, by zone ID."""
        best = self.newest.rank(self.epoch)
        ahead = (
            zone for zone, answer in self.answers.items() if answer.version.rank(self.epoch) > best
        )
        return {**self.silent, **dict.fromkeys(ahead, "it has only a part of a newer snapshot")}

    @property
    def last_id(self) -> int:
        """The highest ID of a shared object that any slave has reported, or 0."""
        return max((answer.last_id for answer in self.answers.values()), default=0)

    @cached_property
    def mark(self) -> str:
        """A hash of these findings, by which an administrator approves exactly what was shown."""
        facts = (self.epoch.rank, self.own.is_partial, sorted(self.missing), len(self.alone))
        digest = hashlib.sha256(repr(facts).encode())
        for (part, key), row in self.rows.items():
            digest.update(repr((part.table.name, key, row)).encode())
        return digest.hexdigest()[:16]

    def obstacles(self, state: Recovery) -> list[str]:
        """Return the reasons why the master must wait for an administrator, if there are any."""
        reasons = [
            f"zone {zone} may have newer accounts ({reason})"
            for zone, reason in sorted(self.missing.items())
            if zone not in state.without
        ]
        if state.is_held:
            reasons.append("it was restored to roll the accounts back")
        if state.approved != self.mark:
            if self.alone:
                reasons.append(f"only zone {self.source} has changes that grant rights")
            if self.newest.is_partial:
                reasons.append("no zone has more than a part of a snapshot")
        return reasons


def newest_epoch(own: Membership, heard: list[Epoch]) -> Epoch:
    """Return the highest-ranking of this zone's epoch and those that the slaves have reported.

    Reported epochs of another federation or an expelled master are ignored. In a tie a slave's
    epoch wins, because an earlier restore from the same backup has begun it.
    """
    assert own.epoch is not None
    valid = [
        epoch
        for epoch in heard
        if epoch.federation == own.epoch.federation and own.trusts(epoch.master)
    ]
    return max((*valid, own.epoch), key=lambda epoch: (epoch.rank, epoch.level))

"""What a recovering master has learned from its slaves, and whether it may go on by itself."""

from __future__ import annotations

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
        """Whether a zone's rows are at least as new as this zone's."""
        return self.own.is_partial or version.rank(self.epoch) >= self.own.rank(self.epoch)

    @cached_property
    def current(self) -> list[int]:
        """The slaves with such rows: first those with whole copies, and of them the newest."""
        versions = {zone: it.version for zone, it in self.answers.items()}
        found = [zone for zone, it in sorted(versions.items()) if self.is_current(it)]
        return sorted(
            found,
            key=lambda zone: (not versions[zone].is_partial, versions[zone].rank(self.epoch)),
            reverse=True,
        )

    @cached_property
    def source(self) -> int | None:
        """The slave whose rows this zone is to take; None if its own are the newest."""
        return next((it for it in self.current if not self.answers[it].version.is_partial), None)

    @property
    def newest(self) -> Version:
        return self.own if self.source is None else self.answers[self.source].version

    @cached_property
    def missing(self) -> dict[int, str]:
        """Why a zone may have rows that this one cannot get, by its ID."""
        best = self.newest.rank(self.epoch)
        ahead = (zone for zone, it in self.answers.items() if it.version.rank(self.epoch) > best)
        return {**self.silent, **dict.fromkeys(ahead, "it has only a part of a newer snapshot")}

    @property
    def last_id(self) -> int:
        return max((each.last_id for each in self.answers.values()), default=0)

    @cached_property
    def mark(self) -> str:
        """Identifies what an administrator is shown."""
        facts = (self.epoch.rank, self.own.is_partial, sorted(self.missing), len(self.alone))
        digest = hashlib.sha256(repr(facts).encode())
        for (part, key), row in self.rows.items():
            digest.update(repr((part.table.name, key, row)).encode())
        return digest.hexdigest()[:16]

    def obstacles(self, state: Recovery) -> list[str]:
        """Say why the master waits for an administrator; nothing if it need not."""
        found = [
            f"zone {zone} may have newer accounts ({reason})"
            for zone, reason in sorted(self.missing.items())
            if zone not in state.without
        ]
        if state.is_held:
            found.append("it was restored to roll the accounts back")
        if state.approved != self.mark:
            if self.alone:
                found.append(f"only zone {self.source} has changes that grant rights")
            if self.newest.is_partial:
                found.append("no zone has more than a part of a snapshot")
        return found


def newest_epoch(own: Membership, heard: list[Epoch]) -> Epoch:
    """Of equal ranks, a slave's wins: an earlier restore from the same backup has begun it."""
    assert own.epoch is not None
    valid = [it for it in heard if it.federation == own.epoch.federation and own.trusts(it.master)]
    return max((*valid, own.epoch), key=lambda each: (each.rank, each.level))

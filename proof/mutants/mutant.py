"""The type of a mutant: a name, the property that it breaks, and its edits to the source."""

import importlib.util
from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

ZONE, CLOUD, SERIES, FEDERATION = "zone", "cloud", "series", "federation"
FITNESS, CLOUD_FITNESS, SHARED, RESTORES = "fitness", "cloud-fitness", "shared", "restores"
SUITES = ZONE, CLOUD, SERIES, FEDERATION, FITNESS, CLOUD_FITNESS, SHARED, RESTORES
"""Named as in ``proof.sim.suites``."""

SCENARIO = "scenario="
"""Precedes the name of a scenario that runs alone, without random faults."""


class StaleMutant(Exception):
    """The source has changed, and what a mutant replaces is not in it exactly once."""


@dataclass(frozen=True, slots=True)
class Edit:
    """Replaces ``old``, which occurs exactly once in the module's source, with ``new``."""

    module: str
    old: str
    new: str


@dataclass(frozen=True, slots=True)
class Mutant:
    """One fault.

    Attributes:
        name: words joined by dashes.
        breaks: the promise that does not hold any more, as a sentence.
        edits: all are made together.
        defect: the defect of OpenNebula's Raft that it is, ``N1`` to ``N17``; or empty.
        runs: where it must be found: in the seeds of one of the ``SUITES``, or in a part of the
            sweep, such as ``resume`` (no fault) or ``resume/leader-killed``, which is one seed;
            or in a test, ``FILE::NAME``.
        rule: the only rule of VMs that is checked, where a stricter one would always come first.
        scenario: the one that exposes it. It is tried first, since any change makes seeds stale.
    """

    name: str
    breaks: str
    edits: tuple[Edit, ...]
    defect: str = ""
    runs: str = ZONE
    rule: str = ""
    scenario: str = ""

    @property
    def is_of_vms(self) -> bool:
        return self.runs not in (ZONE, FEDERATION, FITNESS, SHARED) and not is_test(self.runs)


def is_test(runs: str) -> bool:
    return "::" in runs


@lru_cache(maxsize=1)
def _root() -> Path:
    spec = importlib.util.find_spec("oned")
    assert spec is not None
    assert spec.origin is not None
    return Path(spec.origin).parent.parent


def source_path(module: str) -> Path:
    """Where a module's source is, found without importing it."""
    return _root().joinpath(*module.split(".")).with_suffix(".py")


def mutated(text: str, edits: Sequence[Edit]) -> str:
    """A source with all edits made.

    Raises:
        StaleMutant: one of them does not apply.
    """
    for edit in edits:
        count = text.count(edit.old)
        if count != 1:
            raise StaleMutant(f"{edit.module} holds {count} times, not once: {edit.old!r}")
        text = text.replace(edit.old, edit.new)
    return text


def mutated_sources(mutant: Mutant) -> dict[str, str]:
    """The changed source of each module that a mutant touches.

    Raises:
        StaleMutant: an edit does not apply.
    """
    sources = {}
    for module in dict.fromkeys(edit.module for edit in mutant.edits):
        edits = [edit for edit in mutant.edits if edit.module == module]
        sources[module] = mutated(source_path(module).read_text(encoding="utf-8"), edits)
    return sources

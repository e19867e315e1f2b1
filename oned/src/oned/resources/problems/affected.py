"""An object that has a standing problem, and the summary of all such objects."""

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from oned.fitness.impairments import NAMES_SHOWN, Finding, Severity
from oned.fitness.problems import Problem

ALL_HOSTS = -1
"""The object ID of a problem that concerns all hosts together."""

_WORDS = {
    "vm": "VM",
    "vnet": "Network",
    "backupjob": "Backup job",
    "secgroup": "Security group",
    "vrouter": "Gateway",
}


class Affected(NamedTuple):
    """One object's problem.

    Attributes:
        noun: the object's type, as in audit records.
        text: a phrase that follows its name. It is public, so it quotes nobody.
        cause: only for those who may see the object.
        is_expected: it counts only as a notice.
    """

    problem: Problem
    noun: str
    oid: int
    text: str
    cause: str = ""
    is_expected: bool = False


def summarize(objects: Sequence[Affected]) -> Finding:
    """Return one finding for ``objects``, which all have the same problem.

    It describes one object, and lists or counts the others. Objects are named only by their IDs.
    The severity is lowered to a notice if the problem is expected for all of them.
    """
    first, *others = sorted(objects, key=lambda affected: affected.is_expected)
    text = f"{'The hosts' if first.oid == ALL_HOSTS else _named(first)} {first.text}"
    if others:
        shown = pairwise([first, *others[:NAMES_SHOWN]])
        names = (str(it.oid) if it.noun == before.noun else _named(it) for before, it in shown)
        text += f". Also affected: {', '.join(names)}"
    if len(others) > NAMES_SHOWN:
        text += f" and {len(others) - NAMES_SHOWN:,} more"
    return first.problem.found(text, severity=Severity.NOTICE if first.is_expected else None)


def _named(affected: Affected) -> str:
    """Return an object's type and ID, such as "Network 3"."""
    return f"{_WORDS.get(affected.noun, affected.noun.capitalize())} {affected.oid}"

"""Divides the tests into named parts.

`make test` runs QUICK, which needs only Python. `make test-system` runs SYSTEM, and `make test-all`
runs SLOW.

Every test is in exactly one part: the one that lists the longest prefix of its ID. A test that no
part lists goes by its marker, so a new test always runs somewhere.

Begin with ``part``. The parts are declared in ``regular``, ``servers``, ``hosts``, ``full_hosts``
and ``kubernetes``. They name ``preparations``, and ``groups`` of source files, from which
``inputs`` computes digests. The package needs only the standard library.
"""

from collections.abc import Collection
from functools import cache

from tests.parts.full_hosts import FULL_HOSTS
from tests.parts.hosts import HOSTS
from tests.parts.kubernetes import KUBERNETES
from tests.parts.part import SUITES, Part
from tests.parts.preparations import PREPARATIONS
from tests.parts.regular import LINT, QUICK, SYSTEM
from tests.parts.servers import SERVERS, SIMULATOR

__all__ = [
    "GROUPS",
    "LINT",
    "PARTS",
    "PREPARATIONS",
    "QUICK",
    "SLOW",
    "SUITES",
    "SYSTEM",
    "Part",
    "may_have",
    "part_of",
]

SLOW = (*SIMULATOR, *SERVERS, *HOSTS, *FULL_HOSTS, *KUBERNETES)
GROUPS = {"quick": QUICK, "system": SYSTEM, "slow": SLOW}
PARTS = {part.name: part for part in (*QUICK, LINT, *SYSTEM, *SLOW)}
_PREFIXES = sorted(
    (
        (len(prefix), part.name, *prefix.partition("*")[::2])
        for part in PARTS.values()
        for prefix in part.tests
    ),
    reverse=True,
)


def may_have(part: Part, file: str, markers: Collection[str] = ()) -> bool:
    """Whether a file that uses these markers can hold tests of a part, whatever their names."""
    owners = {part_of(f"{file}::", each) for each in ((), markers)}
    return part.name in owners or any(test.startswith(f"{file}::") for test in part.tests)


def part_of(test_id: str, markers: Collection[str]) -> str:
    """Return the name of the part that runs a test."""
    for _, name, start, later in _prefixes_of(test_id.partition("::")[0]):
        if test_id.startswith(start) and later in test_id:
            return name
    return "processes" if "integration" in markers else "unit"


@cache
def _prefixes_of(file: str) -> list[tuple[int, str, str, str]]:
    """Return the prefixes that can match a test of this file, the longest first."""
    return [it for it in _PREFIXES if file.startswith(it[2]) or it[2].startswith(file)]

"""A node's dependencies on its machine, which the simulator replaces."""

from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from oned.base.clock_and_rng import Sources
from oned.storage.export import Export, write_beside

type Exporter = Callable[[Path, Path], Coroutine[Any, Any, Export]]
"""Writes a snapshot of the database at the first path to a file at the second."""


@dataclass(frozen=True, slots=True)
class Runtime(Sources):
    """Clocks, random numbers and processes.

    Attributes:
        export: writes a snapshot in a separate process.
    """

    export: Exporter = write_beside

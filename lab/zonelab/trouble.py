"""Injects disk, clock and resolver faults into a server's process, with a preloaded library."""

import mmap
import shutil
import struct
import subprocess
from dataclasses import astuple, dataclass
from pathlib import Path

SOURCE = Path(__file__).with_name("trouble.c")
_LAYOUT = struct.Struct("=7q")


@dataclass(frozen=True, slots=True)
class Trouble:
    """The faults that ``trouble.c`` injects.

    Attributes:
        slow_ms: added to every sync.
        full: writes fail.
        broken: syncs fail.
        ahead_seconds: offset of the wall clock; negative for behind.
        stuck: syncs block until this is cleared.
        jitter_ms: each sync is faster than ``slow_ms`` by a random part of this.
        dns_fails_ms: unless 0, the lookup of any host name fails after this time.
    """

    slow_ms: int = 0
    full: bool = False
    broken: bool = False
    ahead_seconds: int = 0
    stuck: bool = False
    jitter_ms: int = 0
    dns_fails_ms: int = 0


class Machine:
    """The machine under one server, as the server sees it."""

    def __init__(self, directory: Path, library: Path) -> None:
        self._library = library
        self._path = directory / "trouble"
        self._path.write_bytes(bytes(_LAYOUT.size))
        with self._path.open("r+b") as file:
            self._shared = mmap.mmap(file.fileno(), _LAYOUT.size)

    @property
    def environment(self) -> dict[str, str]:
        return {"LD_PRELOAD": str(self._library), "CHAOS_TROUBLE": str(self._path)}

    def suffer(self, trouble: Trouble) -> None:
        self._shared[:] = _LAYOUT.pack(*(int(word) for word in astuple(trouble)))


def build(directory: Path) -> Path | None:
    """The library; None where there is no C compiler."""
    compiler = shutil.which("cc")
    if compiler is None:
        return None
    library = directory / "trouble.so"
    subprocess.run(
        [compiler, "-O2", "-shared", "-fPIC", "-o", str(library), str(SOURCE), "-ldl"], check=True
    )
    return library

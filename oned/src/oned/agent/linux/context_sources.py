"""Reads the files for a context CD: ``oned.agent.facets.context_sources`` on a real host."""

from __future__ import annotations

import os
from collections.abc import Sequence

from oned.agent.errors import Failed
from oned.agent.facets.context_sources import ContextSources, Entry
from oned.agent.linux import files, programs, remote
from oned.agent.protocol import Location

_PIECE = 1 << 20
_WALK = r"""{ find -P "$1" -printf '%y %s %P\0' || printf '! 0 \0'; } | head -z -n "$2" """
# The open file is checked, since a link may have replaced a part of the path meanwhile.
_FETCH = """exec <"$1"
if [ -f /proc/$$/fd/0 ] && [ "$(readlink /proc/$$/fd/0)" = "$1" ]; then exec head -c "$2"; fi
echo "$1 is no longer a plain file" >&2; exit 1"""


class _ContextSources:
    async def real_paths(self, paths: Sequence[str], host: str) -> list[str]:
        """Resolve symbolic links and ``..``. The paths need not exist."""
        return (await remote.run_anywhere(host, "realpath", "-mz", "--", *paths)).split("\0")[:-1]

    async def walk(self, root: Location, most: int) -> list[Entry]:
        """List up to ``most`` entries: ``root`` and all below it, without following links."""
        command = ("sh", "-c", _WALK, "sh", root["path"], str(most))
        lines = (await remote.run_anywhere(root["host"], *command)).split("\0")[:-1]
        if "! 0 " in lines:
            raise Failed("it is missing, or oneadmin may not read all of it")
        fields = (line.split(" ", 2) for line in lines)
        return [Entry(kind, int(size), name) for kind, size, name in fields]

    async def fetch(self, source: Location, target: str, most: int) -> None:
        """Copy up to ``most`` bytes of a file to ``target``.

        Raises ``Failed`` unless the opened file's real path is exactly that of ``source``.
        """
        command = ("sh", "-c", _FETCH, "sh", source["path"], str(most))
        descriptor = await files.in_thread(_create, target)
        try:
            if await remote.is_remote(source["host"]):
                await remote.run(source["host"], *command, stdout=descriptor)
            else:
                await programs.run(*command, stdout=descriptor)
        finally:
            os.close(descriptor)

    async def extract(self, path: str, offset: int, size: int, target: str) -> None:
        """Copy ``size`` bytes from ``offset`` of a file to the new file ``target``."""
        await files.in_thread(_extract, path, offset, size, target)


def _create(path: str) -> int:
    """Create a new file with mode 0600, and return its descriptor for writing."""
    return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)


def _extract(path: str, offset: int, size: int, target: str) -> None:
    """Copy ``size`` bytes from ``offset`` of a file to the new file ``target``. This blocks."""
    with open(path, "rb") as source, open(_create(target), "wb") as copy:
        source.seek(offset)
        copy.writelines(source.read(min(_PIECE, size - done)) for done in range(0, size, _PIECE))


def facet() -> ContextSources:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _ContextSources()

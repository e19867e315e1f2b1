"""``oned.agent.facets.context_sources`` on a real host."""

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
        return (await remote.run_anywhere(host, "realpath", "-mz", "--", *paths)).split("\0")[:-1]

    async def walk(self, root: Location, most: int) -> list[Entry]:
        command = ("sh", "-c", _WALK, "sh", root["path"], str(most))
        lines = (await remote.run_anywhere(root["host"], *command)).split("\0")[:-1]
        if "! 0 " in lines:
            raise Failed("it is missing, or oneadmin may not read all of it")
        fields = (line.split(" ", 2) for line in lines)
        return [Entry(kind, int(size), name) for kind, size, name in fields]

    async def fetch(self, source: Location, target: str, most: int) -> None:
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
        await files.in_thread(_extract, path, offset, size, target)


def _create(path: str) -> int:
    return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)


def _extract(path: str, offset: int, size: int, target: str) -> None:
    with open(path, "rb") as source, open(_create(target), "wb") as copy:
        source.seek(offset)
        copy.writelines(source.read(min(_PIECE, size - done)) for done in range(0, size, _PIECE))


def facet() -> ContextSources:
    return _ContextSources()

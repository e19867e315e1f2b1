"""Lists and creates directories with find and mkdir."""

from __future__ import annotations

from oned.agent.facets.trees import Trees
from oned.agent.linux import remote


class _Trees:
    async def files(self, directory: str, host: str) -> list[str]:
        found = await remote.run_anywhere(
            host, "find", f"{directory}/", "-type", "f,l", "-printf", r"%P\0"
        )
        return sorted(filter(None, found.split("\0")))

    async def make_directory(self, path: str, host: str) -> None:
        await remote.run_anywhere(host, "sh", "-c", '[ -d "$0" ] || mkdir -m 711 -- "$0"', path)


def facet() -> Trees:
    return _Trees()

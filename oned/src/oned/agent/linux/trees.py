"""Lists and creates directories with find and mkdir."""

from __future__ import annotations

from oned.agent.facets.trees import Trees
from oned.agent.linux import remote


class _Trees:
    async def files(self, directory: str, host: str) -> list[str]:
        """List the files and links at any depth, as sorted relative paths. Fails if unreadable."""
        output = await remote.run_anywhere(
            host, "find", f"{directory}/", "-type", "f,l", "-printf", r"%P\0"
        )
        return sorted(filter(None, output.split("\0")))

    async def make_directory(self, path: str, host: str) -> None:
        """Create a directory in an existing parent, unless it exists. The caller syncs."""
        await remote.run_anywhere(host, "sh", "-c", '[ -d "$0" ] || mkdir -m 711 -- "$0"', path)


def facet() -> Trees:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Trees()

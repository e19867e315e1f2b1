"""Handles the files of marketplace apps: ``oned.agent.facets.marketplaces`` on a real host."""

from __future__ import annotations

import json
import sys

from oned.agent.facets.marketplaces import Marketplaces
from oned.agent.linux import programs, remote
from oned.agent.protocol import Location
from oned.agent.protocol.bucket import Bucket
from oned.agent.system import Lock

_S3 = (
    "import sys; sys.path[:] = sys.argv[1:];"
    " from oned.agent.transfers.s3_objects import main; main()"
)


class _Marketplaces:
    async def md5(self, path: str) -> str:
        # md5sum starts its line with a backslash if it has escaped the name.
        return (await programs.run("md5sum", "--", path)).lstrip("\\")[:32]

    async def make_public(self, file: Location) -> None:
        """Let everybody read a file, as its web server must."""
        command = ("chmod", "644", "--", file["path"])
        if await remote.is_remote(file["host"]):
            await remote.run(file["host"], *command)
        else:
            await programs.run(*command)

    async def upload(self, path: str, bucket: Bucket, key: str, lock: Lock) -> None:
        """Upload the file ``path`` atomically as the S3 object ``key``.

        If ``path`` is "", delete the object instead.

        Unfinished multipart uploads of that key are discarded.
        """
        request = json.dumps({"path": path, "bucket": bucket, "key": key})
        await programs.run(sys.executable, "-IS", "-c", _S3, *sys.path, text=request, lock=lock)

    async def delete(self, bucket: Bucket, key: str, lock: Lock) -> None:
        """Delete an object and its unfinished uploads, if there are any."""
        await self.upload("", bucket, key, lock)


def facet() -> Marketplaces:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Marketplaces()

"""The host interface for the files of marketplace apps, on a web server or in an S3 bucket.

Each call is safe to cancel.
"""

from __future__ import annotations

from typing import Protocol

from oned.agent.protocol import Location
from oned.agent.protocol.bucket import Bucket
from oned.agent.system import Facet, Lock


class Marketplaces(Protocol):
    async def md5(self, path: str) -> str: ...

    async def make_public(self, file: Location) -> None:
        """Let everybody read a file, as its web server must."""

    async def upload(self, path: str, bucket: Bucket, key: str, lock: Lock) -> None:
        """Upload the file ``path`` atomically as the S3 object ``key``, replacing any object of
        that name.

        Unfinished multipart uploads of that key are discarded.
        """

    async def delete(self, bucket: Bucket, key: str, lock: Lock) -> None:
        """Delete an object and its unfinished uploads, if there are any."""


MARKETPLACES: Facet[Marketplaces] = Facet("marketplaces")

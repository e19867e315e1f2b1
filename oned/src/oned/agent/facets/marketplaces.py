"""Primitives for the files of marketplace apps. Each may be cancelled."""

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
        """Create or replace an object atomically, and discard its unfinished uploads."""

    async def delete(self, bucket: Bucket, key: str, lock: Lock) -> None:
        """Delete an object and its unfinished uploads, if there are any."""


MARKETPLACES: Facet[Marketplaces] = Facet("marketplaces")

"""Stores the latest leader's token on the host, and refuses outdated leaders with ``Stale``.

A token has the leader's Raft term and its zone's history. That is an ID to which each restore of
the zone appends a dot and a new part.
"""

from __future__ import annotations

import asyncio
import json
from functools import cached_property

from oned.agent import files
from oned.agent.errors import Stale, TakenOver
from oned.agent.protocol import SUCCEEDED, Token
from oned.agent.system import System


class _Stored(Token):
    """The content of token.json. ``retired`` lists the histories that the host accepted before."""

    retired: list[str]


class LeaderToken:
    """Compares one leader's token with the highest that the host has seen."""

    def __init__(self, system: System, directory: str, token: Token) -> None:
        self._system = system
        self._directory = directory
        self._path = f"{directory}/token.json"
        self.token = token
        self._latest_mark = self._stored_mark = ""

    async def accept(self) -> None:
        """Store the token, so that lower ones are rejected from now on; or raise ``Stale``."""
        async with files.locked(self._system, f"{self._directory}/token.lock"):
            stored = await self._load()
            if stored is None:
                stored = _Stored(history=self.token["history"], term=0, retired=[])
            self._admit(stored)
            if stored["history"] != self.token["history"]:
                stored["retired"].append(stored["history"])
            content = json.dumps({**stored, **self.token}) + "\n"
            await files.replace(self._system, self._path, content.encode())

    async def keep_mark(self, mark: str) -> None:
        """Store ``mark``, the position of the leader's log, in the token file; or raise ``Stale``.

        An empty or unchanged mark is ignored. A zone whose disks were reverted learns from the mark
        that it has lost entries. Concurrent calls share one write.
        """
        if not mark or mark == self._stored_mark:
            return
        self._latest_mark = mark
        async with self._marking:
            if (mark := self._latest_mark) != self._stored_mark:
                async with files.locked(self._system, f"{self._directory}/token.lock"):
                    content = json.dumps({**await self._load_obeyed(), "mark": mark}) + "\n"
                    await files.replace(self._system, self._path, content.encode())
                self._stored_mark = mark

    @cached_property
    def _marking(self) -> asyncio.Lock:
        """The lock that serializes this object's writes in ``keep_mark``."""
        return asyncio.Lock()  # Python 3.9 needs a running loop for this.

    async def check(self) -> None:
        """Raise ``Stale`` unless the host still accepts this leader's token."""
        await self._load_obeyed()

    async def _load_obeyed(self) -> _Stored:
        """Return the stored token. Raise ``Stale`` if there is none, or this leader is outdated."""
        stored = await self._load()
        if stored is None:
            raise Stale("The host was released, or has lost its journal")
        self._admit(stored)
        return stored

    def _admit(self, stored: _Stored) -> None:
        """Raise ``Stale`` if the host's ``stored`` token rules this leader out.

        That is so if the leader belongs to another zone, has a history that a restore has replaced,
        or has an older term in the same history.
        """
        history = self.token["history"]
        term = self.token["term"]
        if _zone(history) != _zone(stored["history"]):
            raise Stale(
                "The host belongs to another zone. If that zone no longer uses it,"
                f" run on the host: rm {self._path}"
            )
        # A history that was restored from is over, even if this host has never seen it.
        seen = (stored["history"], *stored["retired"])
        if history in stored["retired"] or any(other.startswith(f"{history}.") for other in seen):
            successor = stored.get("endpoint", "an unknown address")
            message = f"{SUCCEEDED}, history {stored['history']} at {successor}"
            raise TakenOver(message, stored["history"], successor)
        if history == stored["history"] and term < stored["term"]:
            raise Stale(f"The host obeys the leader of term {stored['term']}, not of term {term}")

    async def _load(self) -> _Stored | None:
        """Return the stored token, or None if there is none. Raise ``Stale`` if it is damaged."""
        content = await self._system.read(self._path)
        if content is None:
            return None
        try:
            stored: _Stored = json.loads(content)
        except ValueError:
            raise Stale(f"The host's token is damaged. Run on the host: rm {self._path}") from None
        return stored


def _zone(history: str) -> str:
    """Return the first part of a history, which identifies the zone across restores."""
    return history.partition(".")[0]

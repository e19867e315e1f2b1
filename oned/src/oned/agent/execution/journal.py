"""The journal: a file for each subject (VM or image), with its latest orders and their results.

An order with a higher sequence number supersedes the earlier ones. The numbers are counted per
history, the zone's ID that changes with each restore. A ``Journal`` object acts for one order.

All agents on a host share the files, those of other versions too: add optional keys, and keep the
keys that you do not know. The arguments of orders are left out, because they may be secret.
"""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any, Literal, TypedDict
from urllib.parse import quote

from oned.agent import files
from oned.agent.errors import AgentError, Failed
from oned.agent.execution.closed_orders import ClosedOrders, covers
from oned.agent.execution.leader_token import LeaderToken
from oned.agent.protocol import Order, Result
from oned.agent.system import Lock, System

KEPT_ORDERS = 16
_KEPT_EVENTS = 12

State = Literal["received", "working", "finished"]


class Event(TypedDict):
    state: State
    term: int
    time: float


class Entry(TypedDict):
    """An order in the journal.

    Attributes:
        first: the journal had nothing about the subject when the order came.
        attempts: how many agents have begun to work on it.
        notes: what one attempt leaves for the next.
    """

    id: str
    action: str
    history: str
    sequence: int
    state: State
    first: bool
    attempts: int
    events: list[Event]
    notes: dict[str, Any]
    result: Result | None


def directory(system: System) -> str:
    """Return the directory that holds the host's journal files, locks and leader token."""
    return f"{system.home}/journal"


def lock_path(system: System, name: str) -> str:
    return f"{directory(system)}/locks/{quote(name, safe='')}"


def orders_path(system: System, name: str) -> str:
    """Return the path of the journal file with this name, which is usually a subject."""
    return f"{directory(system)}/orders/{quote(name, safe='')}.json"


async def load(system: System, path: str) -> list[Entry]:
    """Return the orders in a journal file, oldest first; none if it is missing or damaged."""
    try:
        entries: list[Entry] = json.loads(await system.read(path) or b"[]")
    except ValueError:
        return []  # A damaged journal is treated like a missing one.
    return entries


def name_of(order: Order) -> str:
    """Return the name of an order's journal: its subject, with a suffix for a stored VM.

    The stored files of a stopped or undeployed VM have their own journal, because the VM may run on
    the same host again meanwhile.
    """
    machine = order["work"].get("machine", {})
    return order["subject"] + (f".stored-{machine['epoch']}" if machine.get("is_stored") else "")


def cancelled() -> Result:
    """Return the result of an order that a later one has superseded."""
    return {"outcome": "cancelled", "message": "The host has received a later request"}


class Journal:
    """One order's view of its subject's file. Only the last order in the file may act."""

    def __init__(self, system: System, leader: LeaderToken, order: Order) -> None:
        self._system = system
        self._leader = leader
        self._order = order
        self._path = orders_path(system, name_of(order))
        self._closed = ClosedOrders(system, leader, directory(system))
        self._locks = lock_path(system, name_of(order))

    async def try_lock(self) -> Lock | None:
        """Take the lock for working on the subject, or return None if it is held."""
        return await self._system.try_lock(f"{self._locks}.work")

    async def receive(self) -> None:
        """Append the order to the journal, unless it is a repetition, outdated or known to be over.

        Only the last ``KEPT_ORDERS`` are kept. Raises ``Stale`` if the host has accepted a newer
        leader.
        """
        async with self._edit() as entries:
            await self._leader.check()
            if self._is_sequence_used(entries):
                return
            if await self._is_forgotten(entries):
                return
            if entry := self._find(entries):
                # It was open in the backup from which the zone was restored.
                entries.remove(entry)
                entry["history"] = self._leader.token["history"]
                if entry["result"] and entry["result"]["outcome"] == "cancelled":
                    entry["result"] = None
            else:
                entry = self._new_entry(first=not entries)
            if entry["result"] is None:
                self._advance(entry, "received")
            entries.append(entry)
            del entries[:-KEPT_ORDERS]

    async def result(self) -> Result | None:
        """Return the order's result, or None while it is open. Call ``receive`` first.

        An order that came too late to be recorded counts as cancelled.
        """
        entries = await self._load()
        if not self._find(entries) and self._is_sequence_used(entries):
            return cancelled()
        if await self._is_forgotten(entries):
            return cancelled()
        result = self._own(entries)["result"]
        if result:
            # Its writer may have been killed between the rename and the sync.
            await self._system.sync(f"{directory(self._system)}/orders")
        return result

    async def is_superseded(self) -> bool:
        """Return True if another order is now the latest in the subject's journal."""
        entries = await self._load()
        return bool(entries) and entries[-1]["id"] != self._order["id"]

    async def begin(self) -> Entry:
        """Increment the order's count of attempts and mark it as working, unless it has a result.

        Return its entry.

        All unfinished orders but the latest are marked as cancelled first. The caller holds the
        subject's lock.
        """
        async with self._edit() as entries:
            # The lock proves that nobody works on the earlier orders any more.
            for earlier in entries[:-1]:
                if earlier["result"] is None:
                    earlier["result"] = cancelled()
                    self._advance(earlier, "finished")
            entry = self._own(entries)
            if entry["result"] is None:
                entry["attempts"] += 1
                self._advance(entry, "working")
        return entry

    async def note(self, notes: dict[str, Any]) -> None:
        """Store ``notes`` durably in the order's entry, for an agent that continues the order
        after a crash.
        """
        async with self._edit() as entries:
            self._own(entries)["notes"].update(notes)

    async def finish(self, result: Result) -> None:
        """Store the order's result durably, and mark it as finished."""
        async with self._edit() as entries:
            entry = self._own(entries)
            entry["result"] = result
            self._advance(entry, "finished")

    async def set_output(self, line: str) -> None:
        """Write a line of progress for agents that wait for this order. Failures are ignored."""
        with suppress(Failed):
            content = f"{self._order['id']} {line}\n".encode()
            await self._system.write(f"{self._locks}.output", content)

    async def output(self) -> str:
        """Return this order's last line of progress, or "" if there is none."""
        content = await self._system.read(f"{self._locks}.output") or b""
        order_id, _, line = content.decode(errors="replace").partition(" ")
        return line.strip() if order_id == self._order["id"] else ""

    def _new_entry(self, *, first: bool) -> Entry:
        """Return a new entry for the order. ``first`` means that the journal was empty."""
        return Entry(
            id=self._order["id"],
            action=self._order["work"]["action"],
            history=self._leader.token["history"],
            sequence=self._order["sequence"],
            state="received",
            first=first,
            attempts=0,
            events=[],
            notes={},
            result=None,
        )

    def _advance(self, entry: Entry, state: State) -> None:
        """Set an entry's state, and append the change to its events.

        Only the first event and the last ``_KEPT_EVENTS`` are kept.
        """
        entry["state"] = state
        now = round(self._system.now(), 3)
        entry["events"].append(Event(state=state, term=self._leader.token["term"], time=now))
        del entry["events"][1:-_KEPT_EVENTS]

    def _is_sequence_used(self, entries: list[Entry]) -> bool:
        """Return True if an entry of this history has the order's sequence number or a higher one.

        Other histories do not count, because a restored zone repeats sequence numbers.
        """
        history = self._leader.token["history"]
        sequence = self._order["sequence"]
        return any(
            entry["history"] == history and entry["sequence"] >= sequence for entry in entries
        )

    def _find(self, entries: list[Entry]) -> Entry | None:
        """Return this order's entry, or None."""
        return next((entry for entry in entries if entry["id"] == self._order["id"]), None)

    def _own(self, entries: list[Entry]) -> Entry:
        """Return this order's entry, or raise ``AgentError`` if it is missing."""
        entry = self._find(entries)
        if entry is None:
            raise AgentError(f"The order has disappeared from {self._path}")
        return entry

    async def _load(self) -> list[Entry]:
        """Read all entries of the subject's file, oldest first."""
        return await load(self._system, self._path)

    async def _is_forgotten(self, entries: list[Entry]) -> bool:
        """Return True if the journal's ``entries`` are empty and the leader has declared this order
        over.

        Such an order is a delayed duplicate whose journal was deleted, and must not run.
        """
        return not entries and covers(await self._closed.load(), self._order["sequence"])

    @asynccontextmanager
    async def _edit(self) -> AsyncIterator[list[Entry]]:
        """Lock the journal file, yield its entries, and write them back durably if they changed."""
        async with files.locked(self._system, f"{self._locks}.edit"):
            entries = await self._load()
            before = _encode(entries)
            yield entries
            if (after := _encode(entries)) != before:
                await files.replace(self._system, self._path, after)


def _encode(entries: list[Entry]) -> bytes:
    """Encode entries as a JSON array with one on each line, which suits both grep and jq."""
    return ("[\n" + ",\n".join(map(json.dumps, entries)) + "\n]\n").encode()

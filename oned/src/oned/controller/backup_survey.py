"""Compares the backups in each backup datastore with the zone's images, after a restore or rebuild.

That comparison is a survey. It is open until every directory of the datastore has been compared.
The next leader repeats an open survey.
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable
from functools import partial
from itertools import count
from typing import Literal

import msgspec

from oned.agent.backoff import Backoff
from oned.agent.protocol import Result
from oned.agent.protocol.repositories import BackupDetails, Listing, SurveyBackups
from oned.controller.drivers.interface import Unreachable
from oned.controller.links import Links
from oned.controller.tasks import Tasks
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, action_error
from oned.model.tables.orders import Target
from oned.resources import datastores
from oned.resources.backups.chains import comparison, stored
from oned.resources.backups.chains.comparison import Directory
from oned.resources.datastores import Datastore, repositories, unverified
from oned.transactions.changes import Changes

RETRY_SECONDS = (1.0, 30.0)
QUERY_SECONDS = 120
"""The timeout of a query. It is long because restic loads its index for each file that it reads."""
DIRECTORIES_AT_ONCE = 4
"""How many directories are compared concurrently.

Each may need a login to the backup server, and sshd drops more than ten concurrent ones.
"""
PAGES_MAX = 1000

Ask = Callable[[Target, SurveyBackups], Awaitable[Result]]


class BackupSurveys:
    """Runs a task for each open survey. ``attempted`` is called after each attempt."""

    def __init__(
        self, changes: Changes, links: Links, tasks: Tasks, attempted: Callable[[], None]
    ) -> None:
        """Set up the surveys. ``attempted`` is called after each attempt at one."""
        self._changes = changes
        self._links = links
        self._tasks = tasks
        self._attempted = attempted

    def follow_datastore(self, oid: int) -> None:
        """Start the survey of a datastore if it needs one."""
        key = "backup survey", oid
        if key not in self._tasks and self._is_open(oid):
            self._tasks.start(key, partial(self._run, oid))

    def _is_open(self, oid: int) -> bool:
        """Return True if the datastore ``oid`` has an unfinished survey."""
        return unverified.load(self._changes.services.database.reader, oid) is not None

    async def _run(self, oid: int) -> None:
        """Survey the datastore ``oid``, and retry with backoff until the survey is complete."""
        for turn, pause in zip(count(), Backoff(*RETRY_SECONDS), strict=False):
            await Survey(self._changes, self._ask, oid, turn).run()
            self._attempted()
            if not self._is_open(oid):
                return
            await asyncio.sleep(pause)

    async def _ask(self, target: Target, query: SurveyBackups) -> Result:
        """Send a query to a host and return its result. Raise ``Unreachable`` if none arrives."""
        try:
            async with asyncio.timeout(QUERY_SECONDS), self._links.to(target) as connection:
                return await connection.ask(query)
        except TimeoutError:
            raise Unreachable(f"no answer from {target.host}") from None


class Survey:
    """One attempt to compare a datastore. Each ``turn`` asks another host, if there are several."""

    def __init__(self, changes: Changes, ask: Ask, datastore: int, turn: int = 0) -> None:
        """Set up one attempt to survey a datastore.

        ``ask`` sends a query to a host. ``turn`` is the attempt's number, and selects the host.
        """
        self._changes = changes
        self._send = ask
        self._oid = datastore
        self._turn = turn
        self._errors: dict[Directory, str] = {}
        self._waiting: list[Directory] = []
        self._is_silent = False

    async def run(self) -> None:
        """Compare the datastore's remaining directories with the zone's images, and store the
        result.

        If all succeed, the survey ends. Otherwise it stays open, with an error and the directories
        to retry.
        """
        try:
            self._waiting = await self._directories()
        except (Failure, Unreachable) as error:
            await self._changes.decide(comparison.conclude, self._oid, _text(error), [])
            return
        async with asyncio.TaskGroup() as workers:
            for _ in range(DIRECTORIES_AT_ONCE):
                workers.create_task(self._work())
        left = sorted([*self._errors, *self._waiting])
        message = min(self._errors.values(), default="")
        await self._changes.decide(comparison.conclude, self._oid, message, left)

    async def _directories(self) -> list[Directory]:
        """Return the directories to compare, each with the IDs of the images that refer to it.

        These are the ones that an earlier attempt has left, or else all that exist in the datastore
        or that an image refers to. Raises ``Failure`` if the datastore is empty although the zone
        lists backups in it.
        """
        present = set(filter(comparison.DIRECTORY.fullmatch, await self._list("directories", "")))
        images = defaultdict[str, list[int]](list)
        for oid in self._changes.read(lambda call: sorted(call.view(Datastore, self._oid).images)):
            if name := self._changes.read(comparison.directory_of, oid):
                images[name].append(oid)
            await asyncio.sleep(0)
        if images and not present:  # Deleting backups leaves their directories.
            raise action_error("It is empty, although the zone lists backups. Is it mounted?")
        survey = self._changes.read(lambda call: unverified.load(call.reader, self._oid))
        names = (survey and survey.directories) or present | images.keys()
        return [Directory(self._oid, name, tuple(images[name])) for name in sorted(names)]

    async def _work(self) -> None:
        """Take directories from the queue and compare them, collecting errors in ``_errors``.

        All workers stop early if the host is unreachable or too many directories have failed.
        """
        while self._waiting and not self._is_silent:
            directory = self._waiting.pop()
            try:
                await self._compare(directory)
            except (Failure, Unreachable) as error:
                self._errors[directory] = f"Directory {directory.name}: {_text(error)}"
                self._is_silent |= isinstance(error, Unreachable)
                self._is_silent |= len(self._errors) > comparison.LEFT_MAX

    async def _compare(self, directory: Directory) -> None:
        """List a directory's backups, and store how they differ from the zone's images."""
        known = self._changes.read(comparison.known_sources, directory)
        labels = await self._list("labels", directory.name)
        later = []
        for source, label in labels.items():
            if source not in known and stored.LABEL.fullmatch(label):
                details = await self._ask("backup", directory.name, source, BackupDetails)
                if backup := self._changes.read(stored.parse, source, label, details):
                    later.append(backup)
        await self._changes.decide(comparison.record, directory, known, labels, later)

    async def _list(
        self, about: Literal["directories", "labels"], directory: str
    ) -> dict[str, str]:
        """Fetch all pages of a listing, and return their merged entries.

        For ``directories``, the keys are the datastore's directories. For ``labels``, the result
        maps the source of each backup in ``directory`` to its label.
        """
        entries: dict[str, str] = {}
        after = ""
        for _ in range(PAGES_MAX):
            page = await self._ask(about, directory, after, Listing)
            entries |= page["entries"]
            after = max(page["entries"], default=after)
            if not page["has_more"]:
                return entries
        raise action_error(f"Its listing has more than {PAGES_MAX} pages")

    async def _ask[T](
        self,
        about: Literal["directories", "labels", "backup"],
        directory: str,
        name: str,
        answer: type[T],
    ) -> T:
        """Send a survey query to a host of the datastore, and return its details as type
        ``answer``.

        ``name`` is the backup's source, or for a listing the last key of the previous page. Raises
        ``Failure`` if the result has no valid details, as after an error on the host, and
        ``Unreachable`` if none arrives.
        """

        def build_query(call: Call) -> tuple[Target, SurveyBackups]:
            """Return the host to ask and the query, which includes the repository's credentials."""
            datastore = call.view(Datastore, self._oid)
            target = datastores.target(call, datastore, self._turn)
            place = repositories.with_password(call, repositories.repository(datastore, directory))
            query = SurveyBackups(query="backups", repository=place, about=about, name=name)
            return target or datastores.required_target(call, datastore), query

        result = await self._send(*self._changes.read(build_query))
        try:
            return msgspec.convert(result.get("details"), answer)
        except msgspec.ValidationError as error:
            raise action_error(result.get("message") or f"Invalid answer: {error}") from None


def _text(error: Failure | Unreachable) -> str:
    """Return an error's message, or "no answer" for an ``Unreachable`` without one."""
    return error.text if isinstance(error, Failure) else str(error) or "no answer"

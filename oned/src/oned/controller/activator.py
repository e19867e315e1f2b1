"""The leader's part in activating a zone.

See ``resources.zone.activation`` for an import, and ``resources.zone.restores.copies`` for a copy.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, TypeAlias, cast

import structlog

from oned.agent.protocol import SUCCEEDED, Query, Result, Token
from oned.controller.drivers.interface import Connection, Driver, TokenRejected, Unreachable
from oned.errors import OnedError, describe
from oned.model import activation, takeover
from oned.model.activation import Phase
from oned.resources.zone.activation import batches
from oned.resources.zone.restores import copies, original, takeovers
from oned.transactions.changes import Changes

Shell: TypeAlias = Callable[[str, str], Awaitable[str]]
"""Runs a script on a machine, and returns its output or raises ``Unreachable``."""

Probe: TypeAlias = Callable[[str], Awaitable[original.Answer | None]]
"""Asks the server at an XML-RPC URL for its history. Returns None if no server answers."""

SURVEY_SECONDS = 25
"""Shorter than the timeout of the command line. It grows with TIMEOUTS/SSH."""

CONFIRM_SECONDS = 5.0
"""Between two requests to the zone that a host says has taken over."""

_log = structlog.get_logger()


async def no_shell(host: str, _script: str) -> str:
    raise Unreachable(f"this server has no SSH driver to reach {host}")


async def no_probe(_endpoint: str) -> None:
    return None


async def survey(shell: Shell, query: Query, probe: Probe = no_probe, factor: float = 1) -> Result:
    """Run a survey's ``scripts`` on all machines at once, and probe its ``endpoints``."""
    asked = cast("dict[str, Any]", query)
    endpoints = asked.get("endpoints", ())
    outputs: dict[str, str] = {}
    errors: dict[str, str] = {}

    async def ask(host: str, script: str) -> None:
        try:
            async with asyncio.timeout(SURVEY_SECONDS * factor):
                outputs[host] = await shell(host, script)
        except (Unreachable, TimeoutError) as error:
            errors[host] = str(error) or f"{host} does not answer, or one of its mounts hangs."

    answers, _ = await asyncio.gather(
        asyncio.gather(*map(probe, endpoints)),
        asyncio.gather(*(ask(*each) for each in asked["scripts"].items())),
    )
    servers = {url: it for url, it in zip(endpoints, answers, strict=True) if it}
    return Result(
        outcome="done", details={"outputs": outputs, "errors": errors, "servers": servers}
    )


async def settle_copy(changes: Changes) -> None:
    """Decide whether a copy becomes active, and log why it does not."""
    if changes.services.phase is Phase.ASKING:
        await changes.decide(copies.settle)
    if advice := activation.advice(changes.services.database.reader):
        _log.warning("the zone is inactive", advice=advice)


async def confirm_takeover(changes: Changes) -> None:
    """Ask the successor that a host has named, for as long as its word stands."""
    database = changes.services.database
    if advice := takeover.advice(database.reader):
        _log.error("a host says that another zone has taken over", advice=advice)
    while takeover.is_reported(database.reader):
        await changes.decide(takeovers.ask_successor)
        await asyncio.sleep(CONFIRM_SECONDS)


class AskingFirst:
    """A ``Driver`` for a copied zone, which first asks each host whether the original controls it.

    Otherwise the copy would take over a host that merely answered the survey late. In any zone, it
    also notes a host's word that a restored zone or a standby has taken its place.
    """

    def __init__(self, driver: Driver, shell: Shell, changes: Changes) -> None:
        self._driver = driver
        self._shell = shell
        self._changes = changes

    async def prepare(self) -> None:
        await self._driver.prepare()

    async def connect(self, host: str, token: Token) -> Connection:
        if self._changes.read(copies.is_unasked, host):
            await self._ask(host)
        try:
            connection = await self._driver.connect(host, token)
        except TokenRejected as error:
            _, found, successor = str(error).partition(SUCCEEDED)
            if found:
                await self._changes.decide(takeovers.note_refusal, host, successor)
            raise
        try:
            if self._changes.read(takeovers.has_refused, host):
                await self._changes.decide(takeovers.withdraw, host)
        except BaseException:
            connection.close()
            raise
        return connection

    async def _ask(self, host: str) -> None:
        factor = self._changes.services.config.timeouts.factor("ssh")
        try:
            async with asyncio.timeout(SURVEY_SECONDS * factor):
                signs = original.signs_of_host(host, await self._shell(host, original.SCRIPT))
        except TimeoutError:
            signs = None
        if signs is None:
            raise Unreachable(f"{host} does not say whether another leader is connected to it")
        await self._changes.decide(copies.note_answer, host, signs)
        if signs:
            raise Unreachable(signs[0])


async def run(changes: Changes) -> None:
    """Commit batches until the zone is active. The next leader continues after the last one."""
    limit = batches.OBJECTS
    while changes.services.phase is Phase.ACTIVATING:
        try:
            await changes.decide(batches.advance, limit)
        except OnedError:
            raise
        except Exception as error:  # noqa: BLE001  # one odd object must not keep the zone down
            if limit == 1:
                _log.exception("an object cannot be adopted")
                await changes.decide(batches.skip, describe(error))
            limit = max(limit // 2, 1)
        else:
            limit = min(2 * limit, batches.OBJECTS)
    _log.info("the zone is activated")

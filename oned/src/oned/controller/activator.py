"""The leader's part in activating an imported zone: see ``oned.resources.activation``."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TypeAlias, cast

import structlog

from oned.agent.protocol import Query, Result
from oned.controller.drivers.interface import Unreachable
from oned.errors import OnedError
from oned.model.activation import Phase
from oned.resources.activation import batches
from oned.resources.activation.survey import Survey
from oned.transactions.changes import Changes

Shell: TypeAlias = Callable[[str, str], Awaitable[str]]
"""Runs a script on a machine, and returns its output or raises ``Unreachable``."""

SURVEY_SECONDS = 25
"""Shorter than the timeout of the command line."""

_log = structlog.get_logger()


async def no_shell(host: str, _script: str) -> str:
    raise Unreachable(f"this server has no SSH driver to reach {host}")


async def survey(shell: Shell, query: Query) -> Result:
    """Run the scripts of a ``Survey`` on all machines at once."""
    outputs: dict[str, str] = {}
    errors: dict[str, str] = {}

    async def ask(host: str, script: str) -> None:
        try:
            async with asyncio.timeout(SURVEY_SECONDS):
                outputs[host] = await shell(host, script)
        except (Unreachable, TimeoutError) as error:
            errors[host] = str(error) or f"{host} does not answer, or one of its mounts hangs."

    await asyncio.gather(*(ask(*each) for each in cast("Survey", query)["scripts"].items()))
    return Result(outcome="done", details={"outputs": outputs, "errors": errors})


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
                await changes.decide(batches.skip, str(error))
            limit = max(limit // 2, 1)
        else:
            limit = min(2 * limit, batches.OBJECTS)
    _log.info("the zone is activated")

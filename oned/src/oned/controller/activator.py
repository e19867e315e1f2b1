"""Activates an imported or copied zone, and detects that another zone has taken over its hosts.

An inactive zone sends no orders to hosts. A copy was started from the data of another zone, its
original, and must stay inactive while that one is alive. A survey inspects machines with shell
scripts, without installing the agent.

The decisions are in ``resources.zone.activation`` for an import, and in
``resources.zone.restores.copies`` for a copy.
"""

import asyncio
from collections.abc import Awaitable, Callable
from shlex import quote
from typing import Any, cast

import structlog

from oned.agent.errors import Failed
from oned.agent.formats import nftables
from oned.agent.protocol import Query, Result
from oned.agent.protocol.rulesets import Ruleset
from oned.base.errors import OnedError, describe
from oned.controller.drivers.interface import Unreachable
from oned.controller.witnesses import SURVEY_SECONDS, Shell, run_scripts
from oned.model import activation, takeover
from oned.model.activation import Phase
from oned.resources.zone.activation import batches
from oned.resources.zone.restores import copies, original, takeovers
from oned.transactions.changes import Changes

type Probe = Callable[[str], Awaitable[original.Answer | None]]
"""Asks the server at an XML-RPC URL for its history. Returns None if no server answers."""

CONFIRM_SECONDS = 5.0
"""The pause between two requests to a zone that, according to a host, has taken over."""

_log = structlog.get_logger()


async def no_shell(host: str, _script: str) -> str:
    """Raise ``Unreachable`` instead of running the script.

    Used on a server without an SSH driver.
    """
    raise Unreachable(f"this server has no SSH driver to reach {host}")


async def no_probe(_endpoint: str) -> None:
    """Return None, as if no server had answered at the URL.

    This is the default for the function that queries the servers of a copy's original.
    """
    return


async def survey(shell: Shell, query: Query, probe: Probe = no_probe, factor: float = 1) -> Result:
    """Run the query's ``scripts`` on their machines and probe its ``endpoints``, concurrently.

    The result's details have three mappings: ``outputs`` and ``errors`` by machine name, and
    ``servers``, with the answer of each endpoint URL that answered. ``factor`` multiplies the
    scripts' timeout. A machine with an entry in ``rulesets`` gets the shell function ``rules``.
    """
    arguments = cast("dict[str, Any]", query)
    endpoints = arguments.get("endpoints", ())
    scripts = dict(arguments["scripts"])
    for host, ruleset in arguments.get("rulesets", {}).items():
        if ruleset and host in scripts:
            scripts[host] = _rules(ruleset) + scripts[host]
    answers, (outputs, failures) = await asyncio.gather(
        asyncio.gather(*map(probe, endpoints)),
        run_scripts(shell, scripts, SURVEY_SECONDS * factor),
    )
    errors = {host: str(error) for host, error in failures.items()}
    servers = {url: answer for url, answer in zip(endpoints, answers, strict=True) if answer}
    return Result(
        outcome="done", details={"outputs": outputs, "errors": errors, "servers": servers}
    )


def _rules(ruleset: Ruleset) -> str:
    """Return the shell function ``rules``, which prints the nft script of a rule set.

    If that cannot be rendered, the lines report the reason as the survey reports nft's errors.
    """
    try:
        return f"rules() {{ cat <<'END'\n{nftables.trial(ruleset)}END\n}}\n"
    except Failed as error:
        return f"rules() {{ :; }}\nprintf 'nft %s\\n' {quote(str(error))}\n"


async def settle_copy(changes: Changes) -> None:
    """If this zone is a copy that is still looking for its original, decide whether it may be
    active.

    The verdict is stored. For any inactive zone, a warning with the reason is logged.
    """
    if changes.services.phase is Phase.ASKING:
        await changes.decide(copies.settle)
    if advice := activation.advice(changes.services.database.reader):
        _log.warning("the zone is inactive", advice=advice)


async def confirm_takeover(changes: Changes) -> None:
    """Poll the zone that a host reports as our successor, for as long as the report is stored.

    If that zone turns out to be active, this one is made inactive.
    """
    database = changes.services.database
    if advice := takeover.advice(database.reader):
        _log.error("a host says that another zone has taken over", advice=advice)
    while takeover.is_reported(database.reader):
        await changes.decide(takeovers.ask_successor)
        await asyncio.sleep(CONFIRM_SECONDS)


async def run(changes: Changes) -> None:
    """Adopt an imported zone's images and VMs in batches, until the zone is active.

    An unexpected error halves the batch, and an object that fails alone is skipped. The next leader
    continues after the last committed batch.
    """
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

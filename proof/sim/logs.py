"""The logs of simulated servers."""

import asyncio
import logging
import sys
from typing import Any

import structlog

from proof.sim.loop import Loop


class _Silent(structlog.BoundLoggerBase):
    """A logger that discards everything, as cheaply as possible."""

    def _nothing(self, *_args: Any, **_kwargs: Any) -> None:
        pass

    debug = info = warning = error = critical = _nothing

    def exception(self, *_args: Any, **_kwargs: Any) -> None:
        _report_exception()


def _report_exception() -> None:
    """An unexpected exception breaks a rule, even if the server logs it and tries again."""
    asyncio.get_running_loop().call_exception_handler({"exception": sys.exception()})


def configure_logs(*, verbose: bool) -> None:
    """Print the servers' logs with simulated time and the server's name, or discard them."""
    told = structlog.make_filtering_bound_logger(logging.DEBUG)
    structlog.configure(wrapper_class=told if verbose else _Silent, processors=[_tell])
    logging.getLogger("asyncio").setLevel(logging.CRITICAL + 1)


def _tell(_logger: Any, _method: str, event: Any) -> str:
    loop = asyncio._get_running_loop()
    facts = " ".join(f"{key}={value}" for key, value in event.items() if key != "event")
    if not isinstance(loop, Loop):
        return f"{'':10} outside: {event['event']} {facts}"
    if event.get("exc_info"):
        _report_exception()
    who = getattr(loop.owner, "name", "outside")
    return f"{loop.agenda.now:10.4f} {who}: {event['event']} {facts}"

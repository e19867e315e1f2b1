"""Runs ``oned`` of any release, with dummy hosts that wait while the file in FROZEN_HOLD exists.

If FROZEN_STAND_IN names the home directory of a frozen host, a dummy host with its leader token
takes the place of SSH, so that nothing leaves the machine.
"""

import asyncio
import importlib
import os
import runpy
from pathlib import Path
from typing import Any

_POLL_SECONDS = 0.1


def _hold_orders(dummy: Any, hold: Path) -> None:
    """Hold all orders, and the query that changes a host's gateways."""
    run, ask = dummy.DummyConnection.run, dummy.DummyConnection.ask

    async def wait() -> None:
        while hold.exists():  # noqa: ASYNC110, ASYNC240 - another process removes it
            await asyncio.sleep(_POLL_SECONDS)

    async def held_run(*arguments: Any) -> Any:
        await wait()
        return await run(*arguments)

    async def held_ask(connection: Any, query: Any) -> Any:
        if query["query"] == "gateways":
            await wait()
        return await ask(connection, query)

    dummy.DummyConnection.run, dummy.DummyConnection.ask = held_run, held_ask


def _stand_in(dummy: Any, home: Path) -> None:
    from oned.controller.drivers.ssh.driver import SshDriver  # noqa: PLC0415

    testimony = f"{(home / 'journal' / 'token.json').read_text()}\nend\n"

    class StandIn(dummy.DummyConnection):  # type: ignore[misc]
        async def wait_closed(self) -> None:
            await asyncio.Future()

    class Launcher:
        async def connect(self, host: str, *_: object) -> StandIn:
            return StandIn(host)

        log_in = connect

        async def run_script(self, *_: object) -> str:
            return testimony

    SshDriver._load = lambda _: Launcher()  # type: ignore[assignment, method-assign, return-value]  # noqa: SLF001


def main() -> None:
    (source,) = os.environ["PYTHONPATH"].split(os.pathsep)
    for path in Path(source).glob("oned/**/drivers/dummy.py"):  # 0.1 has none, and 0.3 moved it.
        dummy = importlib.import_module(".".join(path.relative_to(source).with_suffix("").parts))
        _hold_orders(dummy, Path(os.environ["FROZEN_HOLD"]))
        if home := os.environ.get("FROZEN_STAND_IN"):
            _stand_in(dummy, Path(home))
    runpy.run_module("oned", run_name="__main__")


if __name__ == "__main__":
    main()

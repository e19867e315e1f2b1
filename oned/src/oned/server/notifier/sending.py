"""Sends a message or a heartbeat from a short-lived process, which the server can always kill."""

import asyncio
import json
import sys
from asyncio.subprocess import DEVNULL, PIPE
from contextlib import suppress

from oned.base.errors import describe
from oned.resources.notifications.messages import Message

SECONDS = 30.0


async def send(url: str, message: Message | None, seconds: float = SECONDS) -> str:
    """Send ``message`` to ``url``, or a heartbeat if it is None. Return why that failed, or "".

    The reason quotes no part of the URL. The process reads that from a pipe, so ``ps`` shows none.
    """
    job = json.dumps({"url": url, "message": message and message._asdict()}).encode()
    try:
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "oned.server.notifier.sender"),
            stdin=PIPE,
            stdout=PIPE,
            stderr=DEVNULL,  # A library's traceback may have the URL.
        )
    except OSError as error:
        return f"the sending process cannot be started: {describe(error)}"
    try:
        async with asyncio.timeout(seconds):
            output, _ = await process.communicate(job)
    except TimeoutError:
        return f"it did not answer within {seconds:g} seconds"
    finally:
        if process.returncode is None:
            with suppress(ProcessLookupError):
                process.kill()
            await process.wait()
    if process.returncode:
        return f"the sending process ended with {process.returncode}"
    return output.decode(errors="replace").strip()

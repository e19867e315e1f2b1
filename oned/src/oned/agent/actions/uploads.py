"""Creates, awaits and deletes the *staging file*, which receives an image that a client uploads.

``oned.agent.streams.upload`` fills that file but never creates it, so a late client leaves nothing.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from posixpath import dirname

from oned.agent import actions
from oned.agent.errors import Failed, Uncertain
from oned.agent.execution import progress
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import POLL_SECONDS, Attempt, clock
from oned.agent.facets.transfers import TRANSFERS
from oned.agent.protocol import Result, Work
from oned.agent.protocol.disks import MB
from oned.agent.protocol.uploads import AwaitUpload, EndUpload
from oned.agent.storage.files import images

_VERIFY_SECONDS = 3600


async def await_upload(attempt: Attempt, work: AwaitUpload) -> Result:
    """Create the staging file, wait until it is complete, and validate the image in it.

    The result has the image's ``size_mb``. Raises ``Failed`` if the upload times out or the image
    is refused.
    """
    system = attempt.system
    path = work["staged"]
    if not await system.exists(path):
        await attempt.check()
        await system.make_directory(dirname(path))
        await system.write(path, b"")
    await _wait_until_complete(attempt, work)
    await attempt.say("Verifying the upload")
    await attempt.interruptible(system.sync(path))
    await system.sync(dirname(path))
    reading = work["reading"].copy()
    reading["progress"] = _progress_file(path)
    async with progress.from_file(attempt, reading["progress"]):
        # Far less than the upload may take, since a small file can decompress without end.
        seconds = _VERIFY_SECONDS + work["length"] // MB
        examine = system.examine(await system.real_path(path), (), reading)
        order = attempt.order.copy()
        order["timeout_seconds"] = seconds
        info = await replace(attempt, order=order, began=clock()).interruptible(examine)
    images.check(info)
    return {"outcome": "done", "size_mb": info.size_mb}


async def _wait_until_complete(attempt: Attempt, work: AwaitUpload) -> None:
    """Report progress until the staging file has its full length.

    Raises ``Failed`` at the order's timeout, or if the file does not grow for ``idle_seconds``.
    """
    size = attempt.system.facet(TRANSFERS).size
    last = -1
    grown = clock()
    while (received := await size(work["staged"])) < work["length"]:
        if received != last:
            last = received
            grown = clock()
            await attempt.say(progress.line("Uploading", received, work["length"]))
        if attempt.is_overdue or clock() - grown >= work["idle_seconds"]:
            state = "too slow" if attempt.is_overdue else "abandoned"
            raise Failed(f"The upload was {state}: {received} of {work['length']} bytes arrived")
        # An idle upload is polled less and less often.
        await attempt.pause(min(POLL_SECONDS + (clock() - grown) / 10, 2))


async def end_upload(attempt: Attempt, work: EndUpload) -> Result:
    """Run the action in ``work["work"]``, such as the import of the image, and then delete the
    staging file.

    Return that action's result, or success if there is no action. The file is deleted even if the
    outcome is ``failed`` or ``unknown``, but stays if an error such as ``Unavailable`` is raised.
    """
    # Noted, because the work cannot be repeated once the staged file is gone.
    result: Result | None = attempt.noted("upload result")
    if result is None:
        result = await _outcome(attempt, work["work"])
        await attempt.note("upload result", result)
    system = attempt.system
    path = work["staged"]
    if await system.exists(dirname(path)):
        await attempt.check()
        await system.remove(_progress_file(path))
        await system.remove(path)
        await system.sync(dirname(path))
    return result


async def _outcome(attempt: Attempt, work: Work | None) -> Result:
    """Run the action that ``work`` names, and return its result; success if ``work`` is None.

    ``Failed`` and ``Uncertain`` become the outcomes ``failed`` and ``unknown``.
    """
    if work is None:
        return {"outcome": "done"}
    try:
        return await actions.declared()[work["action"]].run(attempt, work)
    except Failed as error:
        return {"outcome": "failed", "message": str(error)}
    except Uncertain as error:
        return {"outcome": "unknown", "message": str(error)}


def _progress_file(staged: str) -> str:
    """Return the path of the file that shows the progress of validating the staging file
    ``staged``.
    """
    return f"{staged}.progress"


def _mounts(work: AwaitUpload | EndUpload) -> Iterable[str]:
    """Return the staging file's directory, which must be reachable before the action begins."""
    return [dirname(work["staged"])]


ACTIONS = {"await-upload": Action(await_upload, _mounts), "end-upload": Action(end_upload, _mounts)}

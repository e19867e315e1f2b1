"""Runs a remote hook and prints its outcome. The command is killed if the server hangs up."""

from __future__ import annotations

import json
import os
import select
import sys
import tempfile
from base64 import b64decode
from collections.abc import Callable
from typing import Any, TypedDict

from oned.agent import hook_commands
from oned.agent.protocol.hooks import Invocation


class Request(TypedDict):
    """A hook to run. ``script`` is the program's content in base64, if its path is relative."""

    invocation: list[Any]
    script: str


def serve(request: Request, ready: Callable[[], None]) -> None:
    """Call ``ready``, run the hook's command, and print its outcome as JSON.

    A program with a relative path is first written from the request to a temporary directory.
    """
    invocation = Invocation(*request["invocation"])
    with tempfile.TemporaryDirectory(prefix="one-hook-") as directory:
        if not os.path.isabs(invocation.program):
            path = os.path.join(directory, invocation.program)
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "wb") as file:
                file.write(b64decode(request["script"]))
            os.chmod(path, 0o700)
        ready()
        outcome = hook_commands.run(invocation, directory, _has_hung_up)
    json.dump(outcome, sys.stdout)


def _has_hung_up() -> bool:
    """Return True if stdin is readable, which means that the server has closed it."""
    return bool(select.select([sys.stdin], [], [], 0)[0])

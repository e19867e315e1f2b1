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
    """``script`` is the content of a relative program, in base64."""

    invocation: list[Any]
    script: str


def serve(request: Request, ready: Callable[[], None]) -> None:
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
    return bool(select.select([sys.stdin], [], [], 0)[0])

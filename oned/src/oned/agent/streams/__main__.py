"""Runs the program that the argument names. The first line of input is its request, as JSON."""

import importlib
import json
import os
import sys

from oned.agent.errors import AgentError
from oned.agent.streams import READY


def _ready() -> None:
    """Write the ``READY`` marker to stdout, which tells the server that it may send data."""
    os.write(sys.stdout.fileno(), READY)


def main() -> None:
    """Read the request and run the program. Exit with a one-line message on an expected error."""
    program = importlib.import_module(f"oned.agent.streams.{sys.argv[1]}")
    # The server sends no data before READY, so none stays in the buffer.
    request = json.loads(sys.stdin.buffer.readline())
    try:
        program.serve(request, _ready)
    except (AgentError, OSError) as error:
        sys.exit(" ".join(str(error).split()))


if __name__ == "__main__":
    main()

"""A program for a pod: it runs ``onetemplate instantiate`` again and again, until its input ends.

The first line of input is JSON with the endpoint, its CA, the session, a template's ID, and a
prefix for the VMs' names. The program prints one line once a long command is under way. At the end
it prints a JSON list with each command's name, number of VMs, exit code, seconds and output.
"""

import itertools
import json
import os
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

SHORT, LONG = 1, 60
"""VMs for each command. A fault meets a short one as it starts, and a long one in a call."""

SECONDS_MAX = 120
"""No command starts after this time, even if the input stays open."""

PAUSE_SECONDS = 0.5
"""After a command has failed."""

is_under_way, is_over = threading.Event(), threading.Event()


def instantiate(template: int, name: str, count: int) -> dict[str, Any]:
    """Run one command, which names its VMs ``name``-0 and so on, and return its record."""
    line = ["onetemplate", "instantiate", str(template), "--hold"]
    line += ["--name", f"{name}-%i", "--multiple", str(count)]
    began, rows = time.monotonic(), []
    with subprocess.Popen(
        line, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        assert process.stdout is not None
        for row in process.stdout:
            rows.append(row.strip())
            if count == LONG:
                is_under_way.set()
    seconds = time.monotonic() - began
    return dict(name=name, count=count, code=process.returncode, seconds=seconds, rows=rows)  # noqa: C408


def repeat(template: int, prefix: str, count: int) -> list[dict[str, Any]]:
    """Run one command after the other, and return their records."""
    records, numbers = [], itertools.count()
    deadline = time.monotonic() + SECONDS_MAX
    try:
        while not is_over.is_set() and time.monotonic() < deadline:
            records.append(instantiate(template, f"{prefix}-{count}x{next(numbers)}", count))
            if records[-1]["code"]:
                is_over.wait(PAUSE_SECONDS)
    finally:
        is_under_way.set()
    return records


def main() -> None:
    given = json.loads(sys.stdin.readline())
    with tempfile.TemporaryDirectory() as home, ThreadPoolExecutor(2) as pool:
        (trusted := Path(home, "trusted")).mkdir()
        (trusted / "ca.crt").write_text(given["authority"])
        (credentials := Path(home, "one_auth")).write_text(given["session"])
        os.environ.update(
            HOME=home,
            ONE_AUTH=str(credentials),
            ONE_CERT_DIR=str(trusted),
            ONE_XMLRPC=given["endpoint"],
            PYTHONUNBUFFERED="1",
        )
        loops = [pool.submit(repeat, given["template"], given["prefix"], n) for n in (SHORT, LONG)]
        is_under_way.wait()
        print("under way", flush=True)
        sys.stdin.read()
        is_over.set()
        print(json.dumps([record for loop in loops for record in loop.result()]), flush=True)


if __name__ == "__main__":
    main()

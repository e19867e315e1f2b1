"""Runs a command in a process that dies just before it puts a given file in place."""

import itertools
import multiprocessing
import os
import sys

from lab.zonelab.installation import SECONDS, Machine
from oned.cli.command import exit_code
from oned.cli.server import bootstrapping, enrolment, joining, main
from oned.cli.server.onedb import onedb, restore

KILLED = 99

# Forking spares hundreds of runs their imports.
_CONTEXT = multiprocessing.get_context("forkserver")
_CONTEXT.set_forkserver_preload(
    [it.__name__ for it in (bootstrapping, enrolment, joining, restore)]
)


def run(machine: Machine, *words: object, given: str = "", dies_at: int = -1) -> tuple[int, str]:
    """Return a command's exit code and output. It dies after ``dies_at`` renames of files."""
    source, output = (machine.home.with_suffix(suffix) for suffix in (".in", ".out"))
    source.write_text(given)
    arguments = (machine.variables(), list(map(str, words)), source, output, dies_at)
    process = _CONTEXT.Process(target=_main, args=arguments)
    process.start()
    process.join(SECONDS)
    process.kill()
    return process.exitcode, output.read_text()


def _main(variables, words, source, output, dies_at):
    os.environ.clear()
    os.environ.update(variables)
    renames = itertools.count()
    sys.addaudithook(
        lambda event, _: event == "os.rename" and next(renames) == dies_at and os._exit(KILLED)
    )
    with source.open() as sys.stdin, output.open("w") as sys.stdout:
        sys.stderr = sys.stdout
        code = exit_code(
            {"oned": main.oned, "onedb": onedb}[words[0]], words[0], words[1:], failure=1
        )
    os._exit(code)

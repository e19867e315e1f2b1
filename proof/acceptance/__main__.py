"""Takes one VM of a template through its life cycle in your own zone, and removes it.

The zone is found as by the commands, such as onevm. Its leader changes twice.
"""

import argparse
import os
import signal
import sys
import time
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple, NoReturn

from oned.base.errors import OnedError
from oned.cli.credentials import find_session
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import usual_client
from oned.cli.toolkit.session import Session
from proof.acceptance import Failed, NotTested
from proof.acceptance.machines import NEEDS, Ssh
from proof.acceptance.steps import Acceptance, Step
from proof.acceptance.vm import Vm

PASSED, FAILED, NOT_TESTED = "passed", "FAILED", "not tested"
_ENDING_SIGNALS = (signal.SIGALRM, signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Row(NamedTuple):
    step: str
    result: str
    seconds: float = 0
    reason: str = ""


class Stopped(BaseException):
    """A signal has ended the run."""


def _stop(number: int, _frame: object) -> NoReturn:
    """Raise ``Stopped``, and ignore further signals, so that the VM is still removed."""
    _ignore_signals()
    raise Stopped("the time limit has passed" if number == signal.SIGALRM else "interrupted")


def _ignore_signals() -> None:
    for number in _ENDING_SIGNALS:
        signal.signal(number, signal.SIG_IGN)


def _take(step: Step, rows: list[Row]) -> bool:
    """Run a step, append its row, and return False if it has failed. ``Stopped`` is re-raised."""
    name, action = step
    with suppress(OSError):  # The VM must be removed even if the terminal is gone.
        echo(f"\n== {name}")
    started = time.monotonic()
    result, reason = FAILED, ""
    try:
        action()
        result = PASSED
    except NotTested as error:
        result, reason = NOT_TESTED, str(error)
    except (Failed, OnedError) as error:
        reason = str(error)
    except Stopped as error:
        reason = str(error)
        raise
    finally:
        rows.append(Row(name, result, time.monotonic() - started, reason))
    return result != FAILED


def run(acceptance: Acceptance, minutes: int) -> list[Row]:
    """Run the steps until an operation fails, remove the VM in any case, and return the results."""
    rows: list[Row] = []
    for number in _ENDING_SIGNALS:
        signal.signal(number, _stop)
    signal.alarm(60 * minutes)
    try:
        if _take(("create the VM", acceptance.prepare), rows):
            for check in acceptance.checks():
                _take(check, rows)
            operations = acceptance.operations()
            if not all(_take(operation, rows) for operation in operations):
                rows += [
                    Row(name, NOT_TESTED, reason="a step has failed") for name, _ in operations
                ]
    except (Stopped, OnedError) as error:
        rows.append(Row("the remaining steps", FAILED, reason=str(error)))
    finally:
        _ignore_signals()
        _take((f"remove {acceptance.vm.name}", acceptance.vm.remove), rows)
    return rows


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m proof.acceptance", description=__doc__)
    add = parser.add_argument
    add("--template", required=True, help="the name or ID of a VM template")
    add("--port", type=int, default=22, help="a guest's TCP port that its security groups open")
    add("--ssh", default="ssh -l root", help="logs in to the hosts, to read them")
    add("--needs", nargs="*", choices=NEEDS, default=[], help="fail unless the zone has these")
    add("--fence", default="", metavar="HOST", help="rehearse its failure, which powers it off")
    add("--minutes", type=int, default=60, help="the limit of the whole run")
    add("--step-seconds", type=int, default=900, help="the limit of each operation and wait")
    return parser.parse_args()


def main() -> None:
    given = _parse_arguments()
    try:
        client = replace(usual_client(None, find_session(os.environ)), linearizable=True)
        session = Session(lambda: client)
        templates = session.document("one.templatepool.info", -2, -1, -1)
    except OnedError as error:
        sys.exit(str(error))
    ids = [
        int(template.findtext("ID", ""))
        for template in templates
        if given.template in (template.findtext("ID"), template.findtext("NAME"))
    ]
    if len(ids) != 1:
        sys.exit(f"{len(ids)} templates match {given.template!r}. See: onetemplate list")
    vm = Vm(session, Ssh(given.ssh), given.port, given.step_seconds)
    rows = run(Acceptance(vm, ids[0], frozenset(given.needs), given.fence), given.minutes)
    width = max(len(row.step) for row in rows)
    echo("")
    for step, result, seconds, reason in rows:
        echo(f"{step:<{width}}  {result:<10}  {seconds:4.0f} s  {reason}".rstrip())
    results = [row.result for row in rows]
    echo(
        ", ".join(
            f"{results.count(result)} {result.lower()}" for result in (PASSED, FAILED, NOT_TESTED)
        )
    )
    sys.exit(FAILED in results)


if __name__ == "__main__":
    main()

"""Commands that run a program in guests, through the QEMU guest agent."""

import os
import time
lazy from base64 import b64decode, b64encode

import click

from oned.cli.command import EXIT_ERROR, ResourceCommand, argument
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError, Resource
lazy from oned.cli.toolkit.outages import through_outages
lazy from oned.cli.toolkit.session import Session

_VM = Resource("vm")
_POLL_SECONDS = 0.5

_vms = argument("vmids", metavar="range|vmid_list")
_wait = click.option("--wait", is_flag=True, help="Print the output, and exit with its status")


@click.command("exec", ResourceCommand)
@_vms
@argument("cmd")
@click.option("--stdin", default="", metavar="text", help="The command's input")
@_wait
@connected
def execute(session: Session, vmids: str, cmd: str, *, stdin: str, wait: bool) -> None:
    """Run a command in guests. For pipes and variables, use sh -c."""
    _start(session, vmids, "one.vm.exec", cmd, b64encode(os.fsencode(stdin)).decode(), wait=wait)


@click.command("exec-retry", ResourceCommand)
@_vms
@_wait
@connected
def retry(session: Session, vmids: str, *, wait: bool) -> None:
    """Run the last command in guests again."""
    _start(session, vmids, "one.vm.retryexec", wait=wait)


@click.command("exec-cancel", ResourceCommand)
@_vms
@connected
def cancel(session: Session, vmids: str) -> None:
    """Kill the command that runs in guests."""
    ids = session.identify_all(_VM, vmids)
    session.act(_VM, ids, "cancelling", lambda vm: session.call("one.vm.cancelexec", vm))


def _start(session: Session, vmids: str, method: str, *parameters: str, wait: bool) -> None:
    """Run a guest command in each VM through the API ``method``, and then exit this program.

    With ``wait``, wait for each command in turn and print its output. The exit code is then the
    highest of the commands' exit codes.
    """
    statuses = [0]

    def run(vm: int) -> None:
        """Start the command in one guest. With ``wait``, print its output and record its code."""
        session.call(method, vm, *parameters)
        if wait:
            statuses.append(_report(vm, _result(session, vm)))

    session.act(_VM, session.identify_all(_VM, vmids), "executing", run)
    raise click.exceptions.Exit(max(statuses))


def _result(session: Session, vm: int) -> dict[str, str]:
    """Poll the VM until its guest command has ended, and return the QEMU_GA_EXEC attributes."""
    while True:
        document = through_outages(lambda: session.document("one.vm.info", vm))
        items = document.iterfind("TEMPLATE/QEMU_GA_EXEC/*")
        result = {str(item.tag): item.text or "" for item in items}
        if not result:
            raise CommandError(f"VM {vm} has a new owner, so the command's result is lost.")
        if result.get("STATUS", "EXECUTING") != "EXECUTING":
            return result
        time.sleep(_POLL_SECONDS)


def _report(vm: int, result: dict[str, str]) -> int:
    """Print a guest command's output, and return its exit code, capped at 255.

    If the command did not complete, print only the reason, and return 255.
    """
    stdout, stderr = (
        b64decode(result.get(name, "")).decode(errors="replace") for name in ("STDOUT", "STDERR")
    )
    if result["STATUS"] != "DONE":
        echo(f"VM {vm}: {stderr or 'The command was cancelled'}", err=True)
        return EXIT_ERROR
    echo(stdout, nl=False)
    echo(stderr, nl=False, err=True)
    if "TRUNCATED" in result:
        echo(f"VM {vm}: The output is truncated", err=True)
    return min(int(result["RETURN_CODE"]), EXIT_ERROR)


CLICK_COMMANDS = (execute, retry, cancel)

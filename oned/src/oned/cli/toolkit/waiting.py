"""Waits for the operations that a command starts on VMs, and reports on standard error.

Before each call that may start one, the session notes the position of the VM's log. With that
position, ``one.vm.outcome`` later says what became of this very call.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from typing import Any, NamedTuple

import click
from lxml.etree import _Element

from oned.cli.client import ClientError
from oned.cli.command import EXIT_ERROR
from oned.cli.declare import vm_methods
from oned.cli.declare.values import number
from oned.cli.terminal import echo
from oned.cli.toolkit import job_runs
from oned.cli.toolkit.outages import POLL_SECONDS
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.retry import Servers
from oned.cli.toolkit.session import Session
from oned.cli.toolkit.status_line import StatusLine
from oned.model.work_phrases import readable

_FIRST_PAUSE_SECONDS = 0.1
_ANSWER_SECONDS = 10
_CLEANUP_SECONDS = 30
"""How long to wait after a move for the former host to clean up. Until then, the VM cannot
return there. That host may be down, which does not make the move a failure."""


@dataclass
class _Request:
    """A call of ``method`` on the VM or backup job ``oid``.

    ``position`` is where the VM's log then was, or -1 for a new VM. ``queued`` has the job's VMs.
    ``progress`` is the last text shown, ``output`` the hosts' last part of it, and ``done_at`` the
    time when success was first seen.
    """

    oid: int
    method: str
    position: int = -1
    progress: str = ""
    output: str = ""
    done_at: float | None = None
    queued: frozenset[int] = frozenset()

    @property
    def is_on_job(self) -> bool:
        return self.method in vm_methods.ON_JOB

    @property
    def subject(self) -> str:
        """The VM or job as messages name it, such as "VM 7"."""
        return f"{'Backup job' if self.is_on_job else 'VM'} {self.oid}"


class _Poll(NamedTuple):
    """A request's status, as in ``one.vm.outcome``, and a text that describes it.

    ``is_cleaning`` is True while the VM's former host cleans up.
    """

    status: str
    text: str
    is_cleaning: bool = False


def run(
    session: Session, command: Callable[[Session], object], seconds: int, *, is_fixed: bool
) -> None:
    """Run ``command``, and wait for its operations until ``seconds`` have passed.

    Unless ``is_fixed``, the time starts again whenever a host reports new progress.

    Exit with an error unless all succeed. If the command fails for some VMs, the operations of the
    others are still awaited.
    """
    waiting = _WaitingSession(session, seconds, is_fixed=is_fixed)
    try:
        command(waiting)
    except click.exceptions.Exit, ClientError, CommandError:
        waiting.wait()
        raise
    if not waiting.wait():
        raise click.exceptions.Exit(EXIT_ERROR)


class _WaitingSession(Session):
    """A session that remembers its calls on VMs, and can wait for their outcomes."""

    def __init__(self, session: Session, seconds: int, *, is_fixed: bool) -> None:
        super().__init__(lambda: session.client, verbose=session.verbose)
        self._plain = session
        self._seconds = seconds
        self._is_fixed = is_fixed
        self._requests: list[_Request] = []
        self._line = StatusLine()
        self._has_failed = False

    @cached_property
    def _deadline(self) -> float:
        """When to give up. The time counts from the first use, so not while an editor is open."""
        return time.monotonic() + self._seconds

    @cached_property
    def _servers(self) -> Servers:
        """The zone's servers, fetched on first use."""
        return Servers(self._plain.within(_ANSWER_SECONDS), self._line.show)

    def call(self, method: str, *parameters: str | int | bool) -> Any:
        """Call an API method, return its result, and remember the VMs or job that it acts on."""
        if method not in vm_methods.METHODS:
            return self._plain.call(method, *parameters)
        _ = self._servers  # Fetch them now: a failover may follow the call.
        oid = parameters[1 if method == "one.vm.action" else 0]
        if method in vm_methods.ON_JOB:
            queued = job_runs.queued_by(method, self._read("one.backupjob.info", oid))
            answer = self._plain.call(method, *parameters)
            self._requests.append(_Request(int(oid), method, queued=queued))
            return answer
        vms = [int(oid)] if method in vm_methods.ON_VM else []
        if method in vm_methods.ON_ROUTER:
            vms = self._router_vms(int(oid))
        former = self._router_vms(int(oid)) if method == vm_methods.FILLING_ROUTER else None
        requests = [_Request(vm, method, self._position(vm)) for vm in vms]
        answer = self._plain.call(method, *parameters)
        self._requests += requests
        created = [answer] if method in vm_methods.CREATING else []
        if former is not None:
            created = [vm for vm in self._router_vms(int(oid)) if vm not in former]
        self._requests += [_Request(vm, method) for vm in created]
        return answer

    def wait(self) -> bool:
        """Poll until all operations have ended or the time is up. Return True if all succeeded."""
        pause = _FIRST_PAUSE_SECONDS
        pending = self._requests
        try:
            while pending := [request for request in pending if self._is_pending(request)]:
                self._line.show("; ".join(f"{left.subject}: {left.progress}" for left in pending))
                time.sleep(pause)
                pause = min(2 * pause, POLL_SECONDS)
        except KeyboardInterrupt:
            self._line.close()
            echo("Stopped waiting. The operations continue.", err=True, nl=False)
            raise
        return not self._has_failed

    def _is_pending(self, request: _Request) -> bool:
        """Poll one operation. Return True to keep waiting; otherwise print how it ended."""
        try:
            poll = self._poll_job if request.is_on_job else self._poll_vm
            status, text, is_cleaning = poll(request)
        except ClientError as error:
            self._fail(request, f"outcome unknown: {error}")
            return False
        now = time.monotonic()
        if status == "open":
            if now < self._deadline:
                return True
            idle = "" if self._is_fixed else " without progress"
            late = f"not finished after {self._seconds} s{idle}, and continues"
            self._fail(request, f"{late}: {request.progress}")
        elif status == "failed":
            self._fail(request, f"failed, {text}")
        elif status == "none" and request.progress:
            self._fail(request, "outcome unknown: the log no longer has the operation")
        else:
            request.done_at = request.done_at or now
            if is_cleaning and now < min(request.done_at + _CLEANUP_SECONDS, self._deadline):
                request.progress = "its former host is cleaning up"
                return True
            self._say(request, f"done, {text}")
        return False

    def _poll_vm(self, request: _Request) -> _Poll:
        """Fetch the status of a request on a VM, and update its progress while it is open."""
        outcome = self._outcome(request)
        status, state, message = (
            outcome.findtext(tag, "") for tag in ("STATUS", "STATE", "MESSAGE")
        )
        message = readable(message)
        if status == "open":
            outputs = self._read("one.vm.operations", request.oid).iterfind(
                "OPERATION/ORDER/OUTPUT"
            )
            output = ", ".join(element.text for element in outputs if element.text)
            self._update_progress(request, output, state, message)
        text = f"now {state}: {message}" if status == "failed" else f"now {state}"
        return _Poll(status, text, status == "done" and bool(number(outcome, "CLEANING")))

    def _poll_job(self, request: _Request) -> _Poll:
        """Fetch the status of a backup job's run, and update its progress while it is open."""
        job = self._read("one.backupjob.info", request.oid)
        status, text = job_runs.outcome(job, request.queued)
        if status == "open":
            self._update_progress(request, text)
        return _Poll(status, text)

    def _update_progress(self, request: _Request, output: str, *facts: str) -> None:
        """Set the progress to ``facts`` and the hosts' or job's ``output``. Print the first one.

        New output postpones the deadline, unless that is fixed.
        """
        if output and output != request.output and not self._is_fixed:
            self._deadline = time.monotonic() + self._seconds
        request.output = output or request.output
        text = ", ".join(filter(None, (*facts, output)))
        if not request.progress:
            limit = f" up to {self._seconds} s" if self._is_fixed else ""
            self._say(request, f"waiting{limit}: {text}")
        request.progress = " ".join(text.split())

    def _fail(self, request: _Request, text: str) -> None:
        """Print why an operation has not succeeded, and make ``wait`` return False."""
        self._has_failed = True
        command = "onebackupjob show" if request.is_on_job else "onevm log"
        self._say(request, f"{text.rstrip('. ')}. See: {command} {request.oid}")

    def _say(self, request: _Request, text: str) -> None:
        """Print a line about the request's VM or job, in place of the progress line."""
        self._line.close()
        echo(f"{request.subject}: {text}", err=True)

    def _position(self, vm: int) -> int:
        """Fetch the current position of a VM's log."""
        return number(self._read("one.vm.outcome", vm), "POSITION")

    def _outcome(self, request: _Request) -> _Element:
        """Fetch the answer of ``one.vm.outcome`` for a request."""
        return self._read("one.vm.outcome", request.oid, request.method, request.position)

    def _router_vms(self, router: int) -> list[int]:
        """Fetch the IDs of a virtual router's VMs."""
        return [number(vm, ".") for vm in self._read("one.vrouter.info", router).iterfind("VMS/ID")]

    def _read(self, method: str, *parameters: str | int) -> _Element:
        """Fetch XML from any server of the zone, retrying through outages until the deadline."""
        return self._servers.retry(
            lambda server: server.document(method, *parameters), deadline=self._deadline
        )

"""Operates the test's VM, and verifies its guest. No other VM is ever changed."""

import socket
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

import click
from lxml.etree import _Element

from oned.cli.client import ApiError
from oned.cli.toolkit import waiting
from oned.cli.toolkit.outages import through_outages
from oned.cli.toolkit.session import Session
from oned.model.calls.failures import Code, FailureKind
from oned.model.vm_states import State
from proof.acceptance import Failed, NotTested
from proof.acceptance.machines import Ssh

_POLL_SECONDS = 0.2
_CONNECT_SECONDS = 1.0
_CLEANUP_SECONDS = 120
_RECOVER_DELETE = 3
_OWN, _ANY_STATE_BUT_DONE = -3, -1


@dataclass
class Vm:
    """The test's VM.

    Attributes:
        port: the TCP port on which its guest answers.
        seconds: the limit of each operation, and of each wait.
        name: unique, so that the VM is found even if the answer to its creation was lost.
        hosts: the IDs of the hosts on which it may run, by name.
    """

    session: Session
    ssh: Ssh
    port: int
    seconds: int
    name: str = field(default_factory=lambda: f"acceptance-{uuid.uuid4().hex[:12]}")
    oid: int = -1
    hosts: dict[str, int] = field(default_factory=dict)

    @property
    def domain(self) -> str:
        return f"one-{self.oid}"

    def read(self, method: str, *parameters: str | int) -> _Element:
        """Fetch the XML of ``one.<method>``, waiting out a change of the leader."""
        return through_outages(lambda: self.session.document(f"one.{method}", *parameters))

    def info(self) -> _Element:
        return self.read("vm.info", self.oid)

    def state(self) -> State:
        info = self.info()
        return State((int(info.findtext("STATE", "")), int(info.findtext("LCM_STATE", ""))))

    def host(self) -> str:
        return self.info().findtext("HISTORY_RECORDS/HISTORY[last()]/HOSTNAME", "")

    def answers(self) -> bool:
        """Return True if the address of the VM's first NIC accepts a TCP connection."""
        nic = "TEMPLATE/NIC[1]"
        addresses = map(self.info().findtext, (f"{nic}/IP", f"{nic}/IP6", f"{nic}/IP6_GLOBAL"))
        if not (address := next(filter(None, addresses), None)):
            raise Failed("the zone has given the VM's first NIC no IP address")
        with suppress(OSError), socket.create_connection((address, self.port), _CONNECT_SECONDS):
            return True
        return False

    def wait_until(self, condition: Callable[[], object], complaint: str) -> None:
        """Poll ``condition``, and raise ``Failed`` with ``complaint`` once the time is up."""
        deadline = time.monotonic() + self.seconds
        while not condition():
            if time.monotonic() > deadline:
                raise Failed(f"{complaint} after {self.seconds} s")
            time.sleep(_POLL_SECONDS)

    def operate(
        self, method: str, *arguments: str | int, meanwhile: Callable[[], None] | None = None
    ) -> Any:
        """Call ``one.vm.<method>`` on the VM, wait as ``--wait`` does, and return its result.

        ``meanwhile`` runs as soon as the operation has begun. Raises ``Failed`` if it fails.
        """
        parameters = (*arguments, self.oid) if method == "action" else (self.oid, *arguments)
        results = []

        def begin(session: Session) -> None:
            results.append(session.call(f"one.vm.{method}", *parameters))
            if meanwhile:
                meanwhile()

        try:
            waiting.run(self.session, begin, self.seconds, is_fixed=True)
        except click.exceptions.Exit:
            log = self.info().findtext(".//ERROR") or f"the VM is {self.state().name}"
            raise Failed(f"the operation has not succeeded: {log}") from None
        return results[0]

    def operate_if_supported(
        self, method: str, *arguments: str | int, meanwhile: Callable[[], None] | None = None
    ) -> Any:
        """Do as ``operate``, but raise ``NotTested`` if the zone refuses it for this VM."""
        try:
            return self.operate(method, *arguments, meanwhile=meanwhile)
        except ApiError as error:
            if error.kind is FailureKind.REFUSED and error.code == Code.ACTION:
                raise NotTested(error.message) from error
            raise

    def verify(self, state: State = State.RUNNING, *, on: str = "", without: str = "") -> None:
        """Raise ``Failed`` unless the zone, libvirt and the guest agree on the VM's state.

        A running VM must answer, and have exactly one copy: on the host ``on``, if that is given.
        Any other VM must be silent, and have none. The host ``without`` is not asked.
        """
        if (observed := self.state()) is not state:
            raise Failed(f"the VM is {observed.name}, not {state.name}")
        expected = [on or self.host()] if state is State.RUNNING else []
        if expected:
            self.wait_until(self.answers, f"the guest does not answer on port {self.port}")
        elif self.answers():
            raise Failed(f"the VM is {state.name}, but something answers at its address")
        reachable = (host for host in self.hosts if host != without)
        copies = [host for host in reachable if self.domain in self.ssh.guests(host)]
        if copies != expected:
            raise Failed(f"the guest runs on {copies}, instead of {expected}")

    def remove(self) -> None:
        """Terminate the VM if it was created, or else delete it from whatever state it is in."""
        self.seconds = _CLEANUP_SECONDS
        pool = self.read("vmpool.info", _OWN, -1, -1, _ANY_STATE_BUT_DONE)
        for vm in pool.iterfind(f"VM[NAME='{self.name}']"):
            self.oid = int(vm.findtext("ID", ""))
            try:
                self.operate("action", "terminate-hard")
            except ApiError, Failed:
                self.operate("recover", _RECOVER_DELETE)

"""Drives one VM on the lab's hosts through the API, and kills the leader during its operations."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Self

from lab.cloudlab import gates
from lab.cloudlab.cloud import Cloud, settle
from lab.cloudlab.gates import Moment
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import guests
from oned.model.vm_states import State


@dataclass
class Guest:
    """A VM that is expected in ``state`` after each call, with no ERROR other than ``error``."""

    cloud: Cloud
    zone: Servers
    vm: int
    state: State = State.RUNNING
    error: str = ""

    @classmethod
    def boot(cls, cloud: Cloud, zone: Servers, template: str, datastore: int = 0) -> Self:
        """Deploy a VM on the second host, which is not the storage host."""
        return cls(cloud, zone, cloud.deploy(template, cloud.lab.hosts[1], datastore))

    def call(self, method: str, *arguments: str | int) -> Any:
        """Call ``one.vm.<method>`` without waiting."""
        return self.cloud.call(f"vm.{method}", self.vm, *arguments)

    def change(self, method: str, *arguments: str | int) -> Any:
        answer = self.call(method, *arguments)
        self.wait()
        return answer

    def begin(self, action: str, state: State) -> None:
        """Call ``one.vm.action`` without waiting for the new state."""
        self.cloud.call("vm.action", action, self.vm)
        self.state = state

    def act(self, action: str, state: State) -> None:
        self.begin(action, state)
        self.wait()

    @contextmanager
    def leader_killed(self, action: str, moment: Moment) -> Iterator[None]:
        """Kill the leader at a moment of a host action that the block's call leads to, and wait."""
        leader, term = self.zone.leader()
        self.cloud.client = self.zone.client(avoiding=leader)
        with gates.hold(self.cloud.lab, term, f"vm-{self.vm}", action, moment) as gate:
            yield
            settle(lambda: not gate.is_reached() and self.call("log"))
            self.zone.inject(Fault.KILL, leader)
            settle(lambda: gates.lowest_term(self.cloud.lab) == term)
        self.wait()
        self.zone.heal()

    def wait(self) -> None:
        self.cloud.wait_for_vm(self.vm, self.state)
        error = self.cloud.info("vm", self.vm).findtext(".//ERROR", "")
        assert self.error in error if self.error else not error, error

    def page(self) -> dict[str, Any]:
        """Wait for the Linux guest's main page."""
        return guests.wait_for_page(self.cloud.address(self.vm))

    def shows(self, condition: Callable[[dict[str, Any]], object]) -> dict[str, Any]:
        """Wait until the Linux guest's ``details`` meet a condition, and return them."""
        found: dict[str, Any] = {}

        def problem() -> object:
            found.update(guests.details(self.cloud.address(self.vm)))
            return (not condition(found) and found) if found else "the guest does not answer"

        settle(problem)
        return found

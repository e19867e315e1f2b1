"""OpenNebula's "Front-end HA" on three machines, and every way in which they may fail.

A client writes to the floating IP all the time.
"""

import time
from collections.abc import Callable
from typing import NamedTuple

import pytest

from tests.hosts.front_end import PAUSE_SECONDS, FrontEnd
from tests.hosts.installed import Computer
from tests.hosts.lab import CARD, wait_until
from tests.hosts.writers import FLOATING, Writer, longest_shared

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(600)]

ALONE_SECONDS = 5.0
"""That long after a fault exactly one machine has the floating IP."""

SHARED_SECONDS = 3.0
"""Two machines have it at most so long: its lifetime, and half a second until the kernel looks. The
rest is for a busy machine."""


class Fault(NamedTuple):
    """What befalls the leader's machine, and what ends it."""

    begin: Callable[[FrontEnd, str], object]
    end: Callable[[FrontEnd, str], object] = lambda *_: None


def shell(command: str) -> Callable[[FrontEnd, str], object]:
    """Type it on the machine."""
    return lambda front_end, name: front_end.lab.computers[name].shell(command)


def plug(*, connected: bool) -> Callable[[FrontEnd, str], object]:
    """Put the machine's cable in, or pull it out."""
    return lambda front_end, name: front_end.lab.plug(name, connected=connected)


def cut_power(front_end: FrontEnd, name: str) -> None:
    """The cable goes first: a machine without power closes no connection."""
    front_end.lab.plug(name, connected=False)
    front_end.lab.computers[name].cut_power()


def boot(front_end: FrontEnd, name: str) -> None:
    front_end.lab.boot_computers(name)


def pause(front_end: FrontEnd, name: str) -> None:
    """As a hypervisor does."""
    front_end.lab.plug(name, connected=False)
    front_end.lab.computers[name].freeze(frozen=True)


def resume(front_end: FrontEnd, name: str) -> None:
    """The clock of a paused machine stands still: it has the address for what was left."""
    left = ("valid_lft", 2, "preferred_lft", 2)
    computer: Computer = front_end.lab.computers[name]
    computer.run("ip", "address", "add", f"{FLOATING}/24", "dev", CARD, *left)
    front_end.lab.plug(name, connected=True)
    computer.freeze(frozen=False)


FAULTS = {
    "SIGTERM": Fault(shell("systemctl restart opennebula")),
    "SIGKILL": Fault(shell("systemctl kill -s KILL opennebula")),
    "SIGSTOP": Fault(
        shell("systemctl kill -s STOP opennebula"), shell("systemctl kill -s CONT opennebula")
    ),
    "cable pulled": Fault(plug(connected=False), plug(connected=True)),
    "power cut": Fault(cut_power, boot),
    "machine paused": Fault(pause, resume),
}


def test_floating_ip_is_on_one_machine_whatever_happens_to_the_leader(
    front_end: FrontEnd, writer: Writer
) -> None:
    lab = front_end.lab
    alone: dict[str, float] = {}
    for name, fault in FAULTS.items():
        front_end.wait_until_whole()
        leader = front_end.leader()
        begun = time.monotonic()
        fault.begin(front_end, leader)
        wait_until(lambda: lab.holders(FLOATING) - {leader}, "another one has the address")  # noqa: B023
        wait_until(lambda: len(lab.holders(FLOATING)) == 1, "one alone has the address")
        alone[name] = max(moment for moment, _, ip, _ in lab.moves if ip == FLOATING) - begun
        moved = time.monotonic()
        wait_until(lambda: writer.writes_since(moved), "writes go on")  # noqa: B023
        print(f"{name}: one machine alone had the floating IP after {alone[name]:.1f} s")
        fault.end(front_end, leader)
    front_end.wait_until_whole()

    print(f"two had it for {longest_shared(lab.moves):.1f} s at most")
    print(f"longest pause between {len(writer.done)} writes: {writer.longest_pause():.1f} s")
    assert max(alone.values()) < ALONE_SECONDS
    assert longest_shared(lab.moves) < SHARED_SECONDS
    assert writer.longest_pause() < PAUSE_SECONDS

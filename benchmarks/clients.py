"""Which calls fail or hang when the leader fails, and is a write lost or doubled? Beside etcd.

Each server has a network namespace. Programs without a timeout, and oned's own commands, write
uniquely named objects while the leader is killed, dies with its machine, or freezes. It fails if
oned loses or doubles a write, if a call hangs, or if a call fails that need not. Only a program
whose own connection ends at the failed server may see an error.
"""

import argparse
import base64
import http.client
import json
import sys
import tempfile
import time
import xml.etree.ElementTree as ET
import xmlrpc.client
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from benchmarks import machine
from benchmarks.callers import CONNECTION_LOST, CONNECTION_REFUSED, Caller, Command, Program
from benchmarks.outages import CPUS, FAULTS, GIVE_UP_SECONDS, Fault
from benchmarks.systems.on_machines import EtcdOnMachines, OnedOnMachines, running
from benchmarks.systems.oned import DOCUMENT_TYPE
from benchmarks.tables import Table
from lab.processes import BenchmarkError, wait_until
from lab.zonelab.machines import FLOATING, become_root

MEASURED = tuple(FAULTS[name] for name in ("kill", "machine", "freeze"))
PROGRAMS = 6
"""Of each kind."""

AFTERMATH_SECONDS = 1.0
"""Clients begin new calls for this long after another server leads."""

HANG_SECONDS = 10.0
"""A call hangs if it is silent for this long under the new leader. etcd gives up after 7 s."""

_READ_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of client.

    Attributes:
        excused: the errors that it may see. None for etcd's clients, which are not judged.
    """

    title: str
    excused: frozenset[str] | None


COMMANDS = Kind("OneZone's commands", frozenset())
AT_FOLLOWER = Kind("a program at a follower", frozenset())
AT_FLOATING_IP = Kind(
    "a program at the floating IP", frozenset({CONNECTION_LOST, CONNECTION_REFUSED})
)
AT_ETCD_FOLLOWER = Kind("etcd: a program at a follower", None)
AT_ETCD_LEADER = Kind("etcd: a program at the leader", None)
KINDS = (COMMANDS, AT_FOLLOWER, AT_FLOATING_IP, AT_ETCD_FOLLOWER, AT_ETCD_LEADER)


@dataclass(slots=True)
class Seen:
    """What the clients of one kind saw of one fault, in all rounds.

    Attributes:
        hung: clients whose last call did not end.
        failed: the other clients that got an error.
        errors: calls, by their error.
    """

    clients: int = 0
    hung: int = 0
    failed: int = 0
    acknowledged: int = 0
    lost: int = 0
    doubled: int = 0
    longest_wait: float = 0.0
    errors: Counter[str] = field(default_factory=Counter)

    def add(self, caller: Caller, stored: Counter[str], *, hung: bool) -> None:
        """Count a closed client. ``stored`` says how often each name was written."""
        self.clients += 1
        self.hung += hung
        self.failed += bool(caller.errors) and not hung
        self.acknowledged += len(caller.acknowledged)
        self.lost += sum(not stored[name] for name in caller.acknowledged)
        self.doubled += sum(count > 1 for name, count in stored.items() if caller.has_named(name))
        self.longest_wait = max(self.longest_wait, caller.longest_wait)
        self.errors += caller.errors

    def summary(self) -> str:
        """Say how many clients hung, and how many got an error."""
        counts = ((self.hung, "hang"), (self.failed, "get an error"))
        parts = [f"{count} of {self.clients} {verb}" for count, verb in counts if count]
        return ", ".join(parts) or "no error"

    def violations(self, kind: Kind) -> Iterator[str]:
        """Describe what must not happen to this kind of client, but did."""
        if kind.excused is None:
            return
        counts = {"hung": self.hung, "lost": self.lost, "doubled": self.doubled}
        counts |= {repr(error): n for error, n in self.errors.items() if error not in kind.excused}
        yield from (f"{count} {what}" for what, count in counts.items() if count)


type Results = Mapping[tuple[Fault, Kind], Seen]


def _post(connection: http.client.HTTPConnection, path: str, body: str) -> tuple[str, bytes]:
    """Return the error that a reply's status and headers state, if any, and its body."""
    kind = "text/xml" if path == "/RPC2" else "application/json"
    connection.request("POST", path, body.encode(), {"Content-Type": kind})
    reply = connection.getresponse()
    status = "" if reply.status == http.HTTPStatus.OK else f"HTTP {reply.status}"
    return reply.getheader("X-One-Failure", status), reply.read()


class OnedScene:
    """A zone, its clients, and what it has stored."""

    def __init__(self) -> None:
        self.system = OnedOnMachines(0)
        self._session = ""

    def callers(self, leader: str, followers: Sequence[str]) -> list[tuple[Kind, Caller]]:
        """Return the clients. The command is last, so that it is still running at the fault."""
        zone, self._session = self.system, self.system.session
        wait_until(lambda: zone.holders() == [leader], "at the floating IP")
        template = self._ask(leader, "one.template.allocate", "NAME=small CPU=0.1 MEMORY=32")
        environment = {
            "HOME": str(zone.directory),
            "ONE_AUTH": str(zone.directory / "one_auth"),
            "ONE_XMLRPC": f"http://{FLOATING}:{zone.port(leader)}/RPC2",
        }
        callers: list[tuple[Kind, Caller]] = []
        for number in range(PROGRAMS):
            follower = followers[number % len(followers)]
            callers += [
                (AT_FOLLOWER, Program(zone.host(follower), zone.port(follower), self._write)),
                (AT_FLOATING_IP, Program(FLOATING, zone.port(leader), self._write)),
            ]
        return [*callers, (COMMANDS, Command(template, environment))]

    def stored(self, server: str) -> Counter[str]:
        """Count the documents and VMs of each name."""
        pools = (
            self._ask(server, "one.documentpool.info", -2, -1, -1, DOCUMENT_TYPE),
            self._ask(server, "one.vmpool.info", -2, -1, -1, -1),
        )
        return Counter(each.findtext("NAME", "") for pool in pools for each in ET.fromstring(pool))

    def _write(self, connection: http.client.HTTPConnection, name: str) -> str:
        return self._call(connection, "one.document.allocate", f"NAME={name}", DOCUMENT_TYPE)[0]

    def _call(
        self, connection: http.client.HTTPConnection, method: str, *arguments: str | int
    ) -> tuple[str, Any]:
        """Return a call's error and result. ``xmlrpc.client`` would repeat it after a reset."""
        body = xmlrpc.client.dumps((self._session, *arguments), method)
        error, reply = _post(connection, "/RPC2", body)
        if error:
            return error, reply
        answer: Any = xmlrpc.client.loads(reply)[0][0]
        return "" if answer[0] else answer[1], answer[1]

    def _ask(self, server: str, method: str, *arguments: str | int) -> Any:
        """Return the result of a call that must succeed."""
        with closing(_connect(self.system, server)) as connection:
            error, result = self._call(connection, method, *arguments)
        if error:
            raise BenchmarkError(f"{method} failed ({error}): {result}")
        return result


class EtcdScene:
    """A cluster of etcd, the clients of its JSON gateway, and what it has stored."""

    def __init__(self) -> None:
        self.system = EtcdOnMachines()

    def callers(self, leader: str, followers: Sequence[str]) -> list[tuple[Kind, Caller]]:
        servers = [(AT_ETCD_FOLLOWER, followers[n % len(followers)]) for n in range(PROGRAMS)]
        servers += [(AT_ETCD_LEADER, leader)] * PROGRAMS
        self.system.restart()  # It waits until every member knows the leader.
        return [
            (kind, Program(self.system.host(server), self.system.port(server), self._write))
            for kind, server in servers
        ]

    def stored(self, server: str) -> Counter[str]:
        """Return each key's version, which counts its writes."""
        everything = {"key": _encode("\0"), "range_end": _encode("\0"), "keys_only": True}
        with closing(_connect(self.system, server)) as connection:
            error, reply = _post(connection, "/v3/kv/range", json.dumps(everything))
        if error:
            raise BenchmarkError(f"etcd did not list its keys: {reply.decode()}")
        keys = json.loads(reply)["kvs"]
        return Counter({base64.b64decode(it["key"]).decode(): int(it["version"]) for it in keys})

    @staticmethod
    def _write(connection: http.client.HTTPConnection, name: str) -> str:
        body = json.dumps({"key": _encode(name), "value": _encode(name)})
        return _post(connection, "/v3/kv/put", body)[0]


def _encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _connect(system: OnedOnMachines | EtcdOnMachines, server: str) -> http.client.HTTPConnection:
    return http.client.HTTPConnection(system.host(server), system.port(server), _READ_SECONDS)


def _start(caller: Caller) -> None:
    """Start a client, and wait for its first acknowledged write."""
    caller.start()
    wait_until(lambda: bool(caller.acknowledged or caller.errors), "answered")
    if caller.errors:
        raise BenchmarkError(f"a call failed before the fault: {', '.join(caller.errors)}")


def trial(
    scene: OnedScene | EtcdScene, fault: Fault, results: dict[tuple[Fault, Kind], Seen]
) -> None:
    """Start new servers, let their leader suffer a fault, and add to ``results``."""
    system = scene.system
    with running(system), ExitStack() as stack:
        leader = system.leader()
        followers = [name for name in system.pids() if name != leader]
        callers = scene.callers(leader, followers)
        for _, caller in callers:
            _start(stack.enter_context(closing(caller)))
        if not system.leads(leader):
            raise BenchmarkError(f"{leader} lost its leadership without a fault")
        with fault.during(system, leader):
            wait_until(lambda: any(map(system.leads, followers)), "led again", GIVE_UP_SECONDS)
            led = time.monotonic()
            time.sleep(AFTERMATH_SECONDS)
            for _, caller in callers:
                caller.finish()
            hanging = {caller for _, caller in callers if caller.hangs(led, HANG_SECONDS)}
            stack.close()
            stored = scene.stored(next(filter(system.leads, followers), followers[0]))
    for kind, caller in callers:
        results.setdefault((fault, kind), Seen()).add(caller, stored, hung=caller in hanging)


def summary(results: Results) -> Table:
    """Return the table that the README quotes."""
    table = Table(
        "What clients see when the leader fails",
        ("Client", *(f"The leader {fault.title}" for fault in MEASURED)),
        "A program has no timeout, and repeats no call. It hangs if its call is silent for"
        f" {HANG_SECONDS:g} s under the new leader.",
    )
    for kind in KINDS:
        if all((fault, kind) in results for fault in MEASURED):
            table.add(kind.title, *(results[fault, kind].summary() for fault in MEASURED))
    return table


def details(results: Results, note: str) -> Table:
    columns = ("the leader", "client", "clients", "acknowledged", "lost", "doubled", "hung")
    table = Table("Calls", (*columns, "longest wait that ended, s", "errors"), note)
    for fault in MEASURED:
        for kind in KINDS:
            if seen := results.get((fault, kind)):
                counts = (seen.clients, seen.acknowledged, seen.lost, seen.doubled, seen.hung)
                errors = ", ".join(f"{error}: {n}" for error, n in sorted(seen.errors.items()))
                wait = f"{seen.longest_wait:.2f}"
                table.add(fault.title, kind.title, *map(str, counts), wait, errors or "-")
    return table


def violations(results: Results) -> list[str]:
    return [
        f"the leader {fault.title}, {kind.title}: {violation}"
        for (fault, kind), seen in results.items()
        for violation in seen.violations(kind)
    ]


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.clients", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5, help="of each fault: %(default)s")
    parser.add_argument("--no-etcd", action="store_true", help="measure only oned")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    asked = parser.parse_args()
    if asked.rounds < 1:
        parser.error("--rounds must be positive")
    etcd = EtcdOnMachines()
    scenes: list[type[OnedScene | EtcdScene]] = [OnedScene]
    if asked.no_etcd:
        note = "etcd was left out."
    elif command := etcd.missing():
        note = f"etcd is not installed: {command}"
    else:
        note = f"etcd {etcd.version()} was called at its JSON gateway."
        scenes.append(EtcdScene)
    if asked.write_table and EtcdScene not in scenes:
        parser.error(f"--write-table needs etcd. {note}")
    become_root()
    cpus = machine.pin(CPUS)
    with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as name:
        found = machine.describe(Path(name), cpus)
    results: dict[tuple[Fault, Kind], Seen] = {}
    for number in range(1, asked.rounds + 1):
        for fault in MEASURED:
            for create in scenes:
                scene = create()
                progress = f"round {number}, {scene.system.name}: the leader {fault.title}"
                print(time.strftime("%H:%M:%S"), progress, file=sys.stderr, flush=True)
                trial(scene, fault, results)
    wrong = violations(results)
    tables = summary(results), details(results, f"Rounds: {asked.rounds}. {note}")
    found.report("clients", *tables, write=asked.write_table)
    if wrong:
        raise BenchmarkError("\n  ".join(["oned has failed its clients:", *wrong]))


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")

"""Runs on a lab host, between sshd and the unchanged agent: see ``lab.cloudlab.gates``."""

from __future__ import annotations

import fcntl
import json
import os
import runpy
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

GATES = Path("/shared/gates")


def wait_at(gate: Path) -> None:
    with suppress(FileNotFoundError), gate.open() as file:
        Path(f"{gate}.reached").touch()
        while True:  # The shared folder of full hosts has no blocking locks.
            with suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
                return
            time.sleep(0.02)


def effect_of(work: dict[str, Any]) -> str:
    """The path that an order renames or deletes, or the UUID that it gives to virsh."""
    action = work["action"]
    if action in ("import", "remove"):
        return str(work["path"])
    if action in ("publish", "unpublish"):
        return str(work["file"]["path"])
    if action == "create":
        return f"{work['directory']}/{work['disk']['name']}"
    if action == "save":
        return str(work["disks"]["disk.0"]["path"])
    if action in ("prepare", "receive"):
        return f"{work['machine']['directory']}/disk.0"
    return str(work["machine"]["directory" if action in ("cleanup", "delete") else "uuid"])


class Output:
    """Writes whole lines for many threads, even if its reader is gone."""

    def __init__(self, descriptor: int) -> None:
        self.file = os.fdopen(descriptor, "wb")

    def send(self, line: bytes) -> None:
        with suppress(BrokenPipeError):
            self.file.write(line)
            self.file.flush()


class Proxy:
    """Each order and result has a thread, so that pings and other orders pass one that is held."""

    def __init__(self, agent: Output, leader: Output) -> None:
        self._agent, self._leader = agent, leader
        self._term = 0
        self._names: dict[int, str] = {}
        self._effects: dict[str, Path] = {}

    def pass_requests(self, descriptor: int) -> None:
        orders = []
        for line in os.fdopen(descriptor, "rb"):
            request = json.loads(line) if line.endswith(b"\n") else {}
            if "token" in request:
                self._term = request["token"]["term"]
            if "order" in request:
                orders.append(threading.Thread(target=self._pass_order, args=(request, line)))
                orders[-1].start()
            else:
                self._agent.send(line)
        for order in orders:  # those of a dead leader arrive too, late
            order.join()
        self._agent.file.close()

    def pass_replies(self, descriptor: int) -> None:
        for line in os.fdopen(descriptor, "rb"):
            reply = json.loads(line) if line.startswith(b"{") else {}
            if "result" in reply and (name := self._names.get(reply["id"])):
                threading.Thread(target=self._pass_result, args=(name, line)).start()
            else:
                self._leader.send(line)

    def audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        """Python calls this before a file is renamed or deleted: the disk seems to hang."""
        if event in ("os.rename", "os.remove"):
            for path in self._effects.keys() & arguments:
                wait_at(self._effects[path])

    def _pass_order(self, request: dict[str, Any], line: bytes) -> None:
        work = request["order"]["work"]
        subject = request["order"]["subject"].rpartition("-")[0]
        name = self._names[request["id"]] = f"{self._term}.{subject}.{work['action']}"
        wait_at(GATES / "all")
        wait_at(GATES / f"{name}.before")
        if (gate := GATES / f"{name}.during").exists():
            self._effects[effect_of(work)] = gate
            gate.write_text(f"{effect_of(work)}\n")
        self._agent.send(line)

    def _pass_result(self, name: str, line: bytes) -> None:
        wait_at(GATES / f"{name}.after")
        self._leader.send(line)


def main() -> None:
    (agent_input, to_agent), (from_agent, agent_output) = os.pipe(), os.pipe()
    from_leader, to_leader = os.dup(0), os.dup(1)
    os.dup2(agent_input, 0)
    os.dup2(agent_output, 1)
    proxy = Proxy(Output(to_agent), Output(to_leader))
    threading.Thread(target=proxy.pass_requests, args=(from_leader,), daemon=True).start()
    threading.Thread(target=proxy.pass_replies, args=(from_agent,), daemon=True).start()
    sys.addaudithook(proxy.audit)
    sys.path[0] = str(Path.cwd())
    runpy.run_module("oned.agent.serve", run_name="__main__")


if __name__ == "__main__":
    main()

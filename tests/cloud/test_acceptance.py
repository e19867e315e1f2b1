"""`make acceptance` on the lab's hosts, as a user runs it. Use -s to see its output."""

import os
import re
import shlex
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import pytest

from lab import history
from lab.cloudlab.cloud import MIGRATABLE, Cloud, state_of, vm_template
from lab.cloudlab.servers import Servers
from lab.hostlab import bmc, guests, records
from lab.hostlab.lab import Lab
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

ROW = re.compile(r"^(.+?)  +(passed|FAILED|not tested)  +\d+ s *(.*)$", re.MULTILINE)


@dataclass
class Site:
    """A zone with shared storage and templates. Another user's VM runs on its first host."""

    cloud: Cloud
    environment: dict[str, str]
    bystander: int

    def accept(
        self, *options: str, on: dict[str, Callable[[subprocess.Popen], object]] | None = None
    ) -> tuple[int, dict[str, str]]:
        """Run the program, and return its exit code and each step's result with its reason.

        ``on`` has reactions to lines of output, by words in them. Only the bystander may be
        left afterwards, and it must never have stopped.
        """
        ssh = shlex.join([*self.cloud.lab.hosts[0].ssh()[:-1], "-l", "oneadmin"])
        command = [sys.executable, "-m", "proof.acceptance", f"--ssh={ssh}", *options]
        output = ""
        with subprocess.Popen(
            command, cwd=history.ROOT, env=self.environment, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        ) as program:  # fmt: skip
            try:
                for line in program.stdout:
                    print(line, end="")
                    output += line
                    for words, react in (on or {}).items():
                        if words in line:
                            react(program)
                program.wait()
            finally:
                program.kill()
        assert [state_of(vm) for vm in self.cloud.pool("vm")] == [State.RUNNING]
        runs = self.cloud.lab.runs()
        assert [run.domain for run in runs if run.is_running] == [f"one-{self.bystander}"]
        assert len(self.cloud.lab.runs(f"one-{self.bystander}")) == 1
        assert not records.overlaps(runs)
        rows = ROW.findall(output)
        return program.returncode, {step: f"{result} {why}".strip() for step, result, why in rows}


@pytest.fixture(scope="module")
def site(zone: Servers, lab: Lab) -> Iterator[Site]:
    cloud = Cloud(zone.client(), lab)
    shared = cloud.system_datastore("shared", "shared")
    for host in lab.hosts:
        cloud.call("host.update", cloud.host_id(host), bmc.start(lab, host), 1)
    linux = vm_template(cloud.import_image("linux", guests.linux()), guests.LINUX_MEMORY_MB)
    cloud.ensure("template", "linux", linux + MIGRATABLE)
    tiny = vm_template(cloud.import_image("tiny", guests.tiny()))
    cloud.ensure("template", "silent", tiny)
    persistent = cloud.import_image("persistent", guests.tiny(), "PERSISTENT = YES")
    cloud.ensure("template", "persistent", vm_template(persistent))
    variables = {"ONE_XMLRPC": cloud.client.endpoint, "ONE_AUTH": str(zone.local.auth_file)}
    yield Site(cloud, os.environ | variables, cloud.deploy(tiny, lab.hosts[0], shared))
    cloud.clear()


def failures(rows: dict[str, str]) -> dict[str, str]:
    """Return the failed steps, except the checks: those also find a busy machine's slow disk."""
    return {step: row for step, row in rows.items() if "FAILED" in row and " check" not in step}


def test_a_guest_passes_every_step_and_survives_its_fenced_host(site, zone, lab):
    host = lab.hosts[1]
    _, term = zone.leader()

    def heal(_):
        assert not host.has_power()
        host.heal()

    _, rows = site.accept(
        *("--template=linux", "--port=80", f"--fence={host.address}", "--step-seconds=180"),
        on={
            "To agree": lambda program: print(host.address, file=program.stdin, flush=True),
            "Now pull": lambda _: host.cut(),
            "Now plug": heal,
        },
    )
    assert failures(rows) == {}
    assert [step for step, row in rows.items() if "not tested" in row] == []
    assert rows[f"failure of {host.address}"] == rows["cold migration"] == "passed"
    assert zone.leader()[1] >= term + 2


def test_a_silent_guest_fails(site):
    code, rows = site.accept("--template=silent", "--step-seconds=20")
    assert failures(rows) == {"boot": "FAILED the guest does not answer on port 22 after 20 s"}
    assert (code, rows["reboot"]) == (1, "not tested a step has failed")


def test_ctrl_c_removes_the_running_vm(site):
    interrupt = {"now RUNNING": lambda program: program.send_signal(signal.SIGINT)}
    code, rows = site.accept("--template=silent", on=interrupt)
    assert (code, rows["boot"]) == (1, "FAILED interrupted")


def test_it_refuses_what_would_harm_others(site, lab):
    code, rows = site.accept("--template=linux", f"--fence={lab.hosts[0].address}")
    assert code == 1
    assert rows["create the VM"].endswith(f"has other VMs: one-{site.bystander}")
    assert "persistent image" in site.accept("--template=persistent")[1]["create the VM"]

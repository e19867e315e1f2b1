"""Commands that call the leader Service survive twenty kills of the leader and five lost nodes.

They run in a pod on a node that no test breaks, and know only the Service. A lost node stays away
until they have ended.
"""

import json
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from oned.cli.server.local_zone import follows
from tests.e2e import cleaners, kube, leader_faults, onezones, policing, timeouts, trust

pytestmark = [timeouts.limit(1500), pytest.mark.alone]

type Fault = Callable[[onezones.Zone, str], AbstractContextManager[float]]

FAULTS: list[Fault] = [*[leader_faults.killed] * 4, leader_faults.unplugged] * 5
SERVERS = 3
LOOPS = Path(__file__).with_name("command_loops.py")

_CONNECT = f"""
import json, xml.etree.ElementTree as tree, xmlrpc.client
session = open("/etc/one/auth/one_auth").read().strip()
one = xmlrpc.client.ServerProxy("http://localhost:{onezones.API_PORT}/RPC2").one
"""
CREATE_TEMPLATE = f"""{_CONNECT}
ok, template, *_ = one.template.allocate(session, "NAME=small CPU=0.1 MEMORY=32")
assert ok, template
print(template)
"""
READ_VMS = f"""{_CONNECT}
ok, pool, *_ = one.vmpool.info(session, -2, -1, -1, -2)
assert ok, pool
print(json.dumps([[int(vm.findtext("ID")), vm.findtext("NAME")] for vm in tree.fromstring(pool)]))
"""


@dataclass(frozen=True)
class Command:
    """A command that has ended, as ``command_loops.py`` reports it."""

    name: str
    count: int
    code: int
    seconds: float
    rows: list[str]

    @property
    def vms(self) -> list[tuple[int, str]]:
        """The IDs that it printed, each with the name that it gave that VM."""
        ids = (int(row.split()[-1]) for row in self.rows if row.startswith("VM ID:"))
        return [(vm, f"{self.name}-{index}") for index, vm in enumerate(ids)]

    @property
    def failure(self) -> str:
        """What went wrong, or an empty string."""
        if self.code == 0 and len(self.vms) == self.count:
            return ""
        text = " ".join(row for row in self.rows if not row.startswith("VM ID:"))
        return (
            f"{self.name}: exit code {self.code} after {self.seconds:.1f} s and"
            f" {len(self.vms)} of {self.count} VMs: {text}"
        )


@contextmanager
def commands_running(python: list[str], **given: object) -> Iterator[list[Command]]:
    """Run ``command_loops.py`` during the block. Yield a list that gets its commands afterwards."""
    commands: list[Command] = []
    line = [*python, "-c", LOOPS.read_text()]
    with subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as loops:
        try:
            print(json.dumps(given), file=loops.stdin, flush=True)
            assert loops.stdout is not None
            assert loops.stdout.readline() == "under way\n"
            yield commands
            output, _ = loops.communicate(timeout=timeouts.STEP)
        finally:
            loops.kill()
    commands += (Command(**record) for record in json.loads(output))


def wait_until_whole(zone: onezones.Zone) -> None:
    """Wait until the zone can lose its leader again."""

    def agree() -> bool:
        statuses = [zone.server_status(pod) for pod in zone.pods()]
        terms = {status["term"] for status in statuses if follows(status)}
        return len(statuses) == SERVERS and all(map(follows, statuses)) and len(terms) == 1

    # The OneZone's status may be from before a killed server's pod was replaced.
    kube.wait_until("all servers follow one leader", agree, timeouts.SERVER_BACK)
    zone.wait_until_ready(SERVERS, timeouts.SERVER_BACK)


def run_through(
    fault: Fault, zone: onezones.Zone, loops: AbstractContextManager[list[Command]]
) -> list[Command]:
    """Let the leader suffer a fault while commands run, and return those when they have ended."""
    leader = zone.leader()
    zone.wait_until_routed_to(leader)
    term = zone.route().term
    # The fault begins after the commands, and also ends after them.
    with ExitStack() as until_repaired, loops as commands:
        until_repaired.enter_context(fault(zone, leader))
        kube.wait_until("a newer term is routed", lambda: zone.route().term > term, timeouts.ROUTE)
    return commands


@pytest.fixture(scope="module")
def cleaner(nodes: None) -> Iterator[None]:
    with cleaners.running():
        yield


def test_no_command_fails_and_each_vm_exists_once(cleaner: None, namespace: str) -> None:
    # The zone is not a shared one, because it ends up with thousands of VMs.
    zone = onezones.make(namespace, onezones.example("three-servers"), SERVERS)
    leader = zone.leader()
    server = kube.kubectl_json("-n", namespace, "get", "pod", leader)
    image = server["spec"]["containers"][0]["image"]
    visitor = policing.Visitor.make(namespace, "client", image, {}, node=kube.entry_node())
    python = ["kubectl", "-n", namespace, "exec", "-i", visitor.name, "--", "python3"]
    given = {
        "endpoint": f"https://{zone.name}:{onezones.API_PORT}/RPC2",
        "authority": Path(trust.file(zone.url())).read_text(),
        "session": zone.session(),
        "template": int(zone.python(leader, CREATE_TEMPLATE)),
    }
    kube.wait_until(
        "the commands' node has a cleaner",
        lambda: (
            kube.entry_node()
            in {pod["spec"].get("nodeName") for pod in cleaners.pods() if kube.is_ready(pod)}
        ),
        timeouts.STEP,
    )

    commands: list[Command] = []
    for number, fault in enumerate(FAULTS, 1):
        began = time.monotonic()
        ended = run_through(fault, zone, commands_running(python, prefix=f"f{number}", **given))
        commands += ended
        failures = [each.failure for each in ended if each.failure]
        kube.step(
            f"{number} of {len(FAULTS)}, {fault.__name__}: {len(ended)} commands created"
            f" {sum(len(each.vms) for each in ended)} VMs, the slowest in"
            f" {max(each.seconds for each in ended):.1f} s; failed: {failures or 'none'}"
        )
        wait_until_whole(zone)
        kube.step(f"  whole again; this fault took {time.monotonic() - began:.0f} s")

    assert [each.failure for each in commands if each.failure] == []
    printed = sorted(vm for each in commands for vm in each.vms)
    for pod in zone.pods():
        stored = sorted(map(tuple, json.loads(zone.python(pod, READ_VMS))))
        differences = set(stored) ^ set(printed)
        assert not differences, f"{pod} has other VMs than the commands printed"
        assert len(stored) == len(printed)
    kube.step(f"{len(commands)} commands succeeded, and each of {len(printed)} VMs exists once")

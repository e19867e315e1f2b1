"""VMs on real hypervisors: each runs exactly once although the leader's pod is deleted, and uploads
and tunnels pass through the pods.
"""

import os
import random
import shutil
import socket
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import cycle, product
from pathlib import Path

import pytest

from lab.cloudlab import gates
from lab.cloudlab.cloud import NAME, Cloud, settle, vm_template
from lab.hostlab import guests
from lab.processes import free_ports
from tests.e2e import kube, onezones, timeouts, trust
from tests.e2e.hypervisors import BIN, with_hosts

pytestmark = [timeouts.limit(600), pytest.mark.alone]

VMS = 20
KILLS = 2


@pytest.fixture
def cloud(nodes: None, zone: onezones.Zone, tmp_path: Path) -> Iterator[Cloud]:
    with with_hosts(zone, tmp_path) as found:
        yield found


def create_and_kill(zone: onezones.Zone, cloud: Cloud, folder: Path) -> list[int]:
    """Gates make sure that every VM has an open order when the pod goes, at all of its moments."""
    leader = zone.leader()
    zone.wait_until_routed_to(leader)
    term = zone.route().term
    command = [BIN / "onevm", "create", folder / "vm", "--multiple", str(VMS // KILLS)]
    environment = client_environment(cloud, folder)
    with ExitStack() as closed:
        with gates.hold_all(cloud.lab):
            output = subprocess.check_output(command, env=environment, text=True)
            vms = [int(line.split()[-1]) for line in output.splitlines()]
            places = cycle(product(("boot", "prepare"), gates.Moment))
            held = [
                closed.enter_context(gates.hold(cloud.lab, term, f"vm-{vm}", *next(places)))
                for vm in vms
            ]
        settle(lambda: not all(gate.is_reached() for gate in held) and "not every order is held")
        kube.step(f"deleting the leader {leader} with {len(vms)} open orders")
        force = ("--force", "--grace-period=0", "--wait=false")
        kube.kubectl("-n", zone.namespace, "delete", "pod", leader, *force)
        kube.wait_until("a newer term is routed", lambda: zone.route().term > term, timeouts.ROUTE)
    for vm in vms:
        cloud.wait_for_boot(vm)
    zone.wait_until_ready(3, timeouts.SERVER_BACK)
    return vms


def test_each_vm_runs_exactly_once(zone: onezones.Zone, cloud: Cloud, tmp_path: Path) -> None:
    (tmp_path / "vm").write_text(vm_template(cloud.import_image("tiny", guests.tiny())))
    vms = [vm for _ in range(KILLS) for vm in create_and_kill(zone, cloud, tmp_path)]
    runs = cloud.lab.runs()
    assert Counter(run.domain for run in runs) == {f"one-{vm}": 1 for vm in vms}
    assert sum(run.is_running for run in runs) == VMS
    assert len({cloud.address(vm) for vm in vms}) == VMS


def client_environment(cloud: Cloud, folder: Path) -> dict[str, str]:
    (folder / "one_auth").write_text(cloud.client.session)
    (trusted := folder / "trusted").mkdir(exist_ok=True)
    shutil.copy(trust.file(cloud.client.endpoint), trusted / "ca.crt")
    return os.environ | {
        "ONE_XMLRPC": cloud.client.endpoint,
        "ONE_AUTH": str(folder / "one_auth"),
        "ONE_CERT_DIR": str(trusted),
    }


def test_an_upload_is_larger_than_a_pods_scratch_space(cloud: Cloud, tmp_path: Path) -> None:
    data = b"boot" + random.Random(0).randbytes((80 << 20) - 4)
    (tmp_path / "disk").write_bytes(data)
    command = [BIN / "oneimage", "create", "--name=disk", "--path", tmp_path / "disk", "-d", NAME]
    output = subprocess.check_output(command, env=client_environment(cloud, tmp_path), text=True)
    image = int(output.split("ID: ")[1])
    settle(lambda: cloud.info("image", image).findtext("STATE") != "1")
    assert cloud.image_file(image).read_bytes() == data


def test_a_tunnel_reaches_the_screen(cloud: Cloud, tmp_path: Path) -> None:
    template = vm_template(cloud.import_image("tiny", guests.tiny()))
    vm = cloud.deploy(f"{template}\nGRAPHICS = [TYPE = VNC]", cloud.lab.hosts[0])
    cloud.wait_for_boot(vm)
    (port,) = free_ports(1)
    command = [BIN / "onevm", "vnc", str(vm), "--local-port", str(port)]
    environment = client_environment(cloud, tmp_path)
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout is not None
            assert b"Listening" in process.stdout.readline()
            with socket.create_connection(("127.0.0.1", port), 60) as viewer:
                viewer.sendall(viewer.recv(12, socket.MSG_WAITALL))
                assert viewer.recv(2) == b"\1\1"  # one security type: none
        finally:
            process.kill()

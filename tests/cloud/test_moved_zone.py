"""A solo server's state directory is copied. Real hosts tell whether that was only a move."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.cloudlab.cloud import Cloud, settle, vm_template
from lab.hostlab import guests
from lab.hostlab.lab import Lab
from oned.cli.client import Client
from oned.model.vm_states import State
from oned.net.pki.ssh import KNOWN_HOSTS, PUBLIC_KEY
from tests.cloud.restored_zones import obeyed
from tests.oned.processes.machines import Machine

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(580)]

EMPTY = "CPU=1 MEMORY=16"


def cloud_of(machine: Machine, lab: Lab) -> Cloud:
    return Cloud(Client(machine.endpoint, "oneadmin:secret"), lab)


@pytest.fixture(scope="module")
def production(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    """A stopped server with the lab's hosts. It has no archive, so only they are witnesses."""
    machine = Machine(tmp_path_factory.mktemp("production"))
    settings = machine.config.read_text().splitlines(keepends=True)
    machine.config.write_text("".join(line for line in settings if "ARCHIVE" not in line))
    with machine.serving():
        (machine.var / ".ssh" / KNOWN_HOSTS).write_text(lab.known_hosts)
        lab.authorize((machine.var / ".ssh" / PUBLIC_KEY).read_text())
        cloud = cloud_of(machine, lab)
        cloud.register()
        cloud.import_image("tiny", guests.tiny())
    yield machine
    assert "Traceback" not in machine.log.read_text()


def start_guest(cloud: Cloud) -> int:
    vm = cloud.deploy(vm_template(cloud.find("image", "tiny")), cloud.lab.hosts[0])
    cloud.wait_for_vm(vm, State.RUNNING)
    return vm


def test_a_move_needs_nothing_typed_and_locks_the_old_directory_out(
    production: Machine, lab: Lab, tmp_path: Path
) -> None:
    cloud = cloud_of(production, lab)
    with production.serving():
        first = start_guest(cloud)
    before = obeyed(cloud)
    old = production.var.rename(tmp_path / "old")
    shutil.copytree(old, production.var)
    lab.hosts[1].cut()
    with production.serving():
        assert start_guest(cloud) == first + 1
        lab.hosts[1].heal()
        settle(lambda: obeyed(cloud) & before)
        cloud.call("vm.action", "poweroff-hard", first)
        cloud.wait_for_vm(first, State.POWEROFF)
    assert "went back in time" not in production.log.read_text()  # nor at the plain restart

    after = obeyed(cloud)
    moved = production.var.rename(tmp_path / "moved")
    old.rename(production.var)
    with production.serving():
        settle(lambda: production.phase() != "inactive")
    assert obeyed(cloud) == after
    shutil.rmtree(production.var)
    moved.rename(production.var)


def test_an_outdated_directory_finds_the_later_guest(
    production: Machine, lab: Lab, tmp_path: Path
) -> None:
    cloud = cloud_of(production, lab)
    old = shutil.copytree(production.var, tmp_path / "old")
    with production.serving():
        later = start_guest(cloud)
    production.put_directory(old)
    with production.serving():
        settle(lambda: "<KIND>later</KIND>" not in cloud.call("zone.differences", 0))
        assert cloud.call("vm.allocate", EMPTY, True) >= later + 1000
        production.run("onezone", "reclaim", "--confirm")
        cloud.wait_for_vm(later, State.RUNNING)


def test_a_copy_that_sees_only_the_hosts_leaves_them_to_production(
    production: Machine, lab: Lab, tmp_path: Path
) -> None:
    cloud, copy = cloud_of(production, lab), Machine(tmp_path / "copy")
    with production.serving():
        cloud.call("zone.update", 0, 'ENDPOINT="http://127.0.0.1:1/RPC2"', 1)
    copy.put_directory(production.var)
    with production.serving():
        start_guest(cloud)
        before = obeyed(cloud)
        with copy.serving():
            assert copy.phase() == "inactive"
            assert "connected to a leader" in copy.run("onezone", "activate", 0, code=255)
        assert obeyed(cloud) == before
        start_guest(cloud)

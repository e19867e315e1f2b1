"""A lone server whose state directory has moved goes on by itself, unless that is a real copy."""

import shutil

import pytest

from tests.oned.processes.local_zone import LocalZone
from tests.oned.processes.machines import Machine, until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240)]

NETWORK = "NAME=net VN_MAD=dummy BRIDGE=b AR=[TYPE=IP4,IP=10.0.0.1,SIZE=20]"
VM = "CPU=1 MEMORY=64 NIC=[NETWORK=net]"


@pytest.fixture
def machine(tmp_path):
    """A stopped solo server with a dummy host, a network and VM 0."""
    machine = Machine(tmp_path / "machine")
    (tmp_path / "network").write_text(NETWORK)
    with machine.serving():
        machine.run("onehost", "create", "node", "-i", "dummy", "-v", "dummy")
        machine.run("onevnet", "create", tmp_path / "network")
        assert create_vm(machine) == 0
    return machine


def create_vm(machine: Machine) -> int:
    (template := machine.config.with_name("vm")).write_text(VM)
    return int(machine.run("onevm", "create", "--hold", template).split()[-1])


def test_an_offline_host_does_not_keep_a_moved_member_from_creating_vms(tmp_path):
    zone = LocalZone(tmp_path / "zone", servers=1)
    try:
        zone.up()
        one = zone.client(zone.listed()[0])
        one.host.status(one.host.allocate("127.0.0.9", "kvm", "kvm", -1), 2)
        one.vn.allocate(NETWORK, -1)
        assert one.vm.allocate(VM, True) == 0
        zone.down()
        state = zone.directory / "server-0/var"
        new = shutil.copytree(state, tmp_path / "new")
        shutil.rmtree(state)
        new.rename(state)
        zone.up()
        assert zone.client(zone.listed()[0]).vm.allocate(VM, True) == 1
        assert "has moved" in (zone.directory / "server-0/oned.log").read_text()
    finally:
        zone.down()


def test_a_solo_server_moves_twice_and_skips_nothing(machine):
    with machine.serving():
        machine.run("onehost", "create", "127.0.0.9", "-i", "kvm", "-v", "kvm")
        machine.run("onehost", "offline", 1)
    for expected in (1, 2):
        machine.put_directory(machine.var)
        with machine.serving():
            assert (machine.phase(), create_vm(machine)) == ("active", expected)
    assert machine.log.read_text().count("has moved") == 2
    assert "went back in time" not in machine.log.read_text()


def test_a_directory_that_is_older_than_the_archive_counts_as_restored(machine, tmp_path):
    old = shutil.copytree(machine.var, tmp_path / "old")
    with machine.serving():
        later = create_vm(machine)
        until(machine.is_archived, "the VM is archived")
    machine.put_directory(old)
    with machine.serving():
        assert create_vm(machine) > later + 1000


def test_a_directory_that_finds_its_original_counts_as_restored(machine, tmp_path):
    copy = Machine(tmp_path / "copy")
    copy.put_directory(machine.var)
    with machine.serving():
        later = create_vm(machine)
        with copy.serving():
            assert copy.phase() == "inactive"
            assert create_vm(copy) > later + 999
    with copy.serving():
        assert copy.phase() == "inactive"
        copy.run("onezone", "activate", 0)
        copy.wait_until_at_work()
    assert copy.log.read_text().count("went back in time") == 1

"""Local and linked datastores work on hosts whose AppArmor enforces Debian's profiles.

test_nfs.py runs every operation under the same profiles.
The zone is an import, so that it also has a guest to adopt.
"""

import socket
from collections.abc import Iterator
from types import SimpleNamespace
from xml.etree import ElementTree as ET

import pytest

from lab.cloudlab.cloud import NAME, settle
from lab.cloudlab.servers import Fault
from lab.hostlab import full_hosts, guests
from lab.hostlab.lab import Lab
from lab.processes import free_ports
from oned.model.vm_states import State
from tests.cloud import every_operation
from tests.cloud.confined_cloud import LOCAL_RULES, Importer, SmallCloud, SmallVm, take_denials
from tests.cloud.every_operation import OPERATIONS, Marked, Site
from tests.cloud.started_guests import started

pytestmark = [pytest.mark.integration, pytest.mark.timeout(5400)]

FULL_HOSTS = 2
OPENNEBULAS_RULE = "/shared/datastore-*/** rwk,\n"
"""For the real paths of the datastores, as its manual has it for /var/lib/one/datastores."""
NEW_PATHS = ("datastore_move", "backup", "uefi")
"""The operations in which a guest opens other files than its disks, here through symbolic links."""
SLOW_HOSTS = """
TIMEOUTS = [ SSH = 180, LIBVIRT = 180, MOUNT = 60, COMMAND = 1800, UNPLUG = 600 ]
MONITORING_INTERVAL_HOST = 900
"""


@pytest.fixture(scope="module")
def imported(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[SimpleNamespace]:
    """An inactive zone. Its guest was started with OpenNebula's rule, which is now removed."""
    old = SmallCloud(lab)
    nas, system = old.shared_datastores()
    old.db.objects["DATASTORE"][nas]["TEMPLATE"]["SAFE_DIRS"] = "/shared"
    images = [old.image(it, guests.tiny(), nas, persistent=it == "own") for it in ("thin", "own")]
    vm = SmallVm(old, "old", 0, images, datastore=system, machine="pc")
    vm.host.write(LOCAL_RULES, OPENNEBULAS_RULE)
    vm.start()
    for disk in (0, 1):
        vm.disk_snapshot(disk)
    vm.host.write(LOCAL_RULES, "")
    take_denials(lab)  # virt-aa-helper may not inspect OpenNebula's layers.
    administrator = Importer(old, tmp_path_factory.mktemp("administrator"))
    with administrator.inactive_zone() as (zone, cloud):
        zone.configure(lambda _: SLOW_HOSTS)
        yield SimpleNamespace(**locals())


@pytest.fixture(autouse=True)
def _no_denial(lab: Lab) -> Iterator[None]:
    yield
    assert not (found := take_denials(lab)), "\n".join(found)


@pytest.fixture(scope="module")
def shared(imported: SimpleNamespace) -> Site:
    cloud = imported.cloud
    old = Marked(cloud, imported.zone, imported.vm.oid)
    old.mark()
    # The survey of a full host may take longer than a follower waits.
    leader = imported.zone.local.servers[imported.zone.leader()[0]].endpoint
    imported.administrator.environment |= {"ONE_XMLRPC": leader, "ONE_XMLRPC_TIMEOUT": "600"}
    imported.administrator.type("onezone activate 0 --front-end old")
    other = cloud.system_datastore("other", "shared")
    site = Site(cloud, imported.zone, imported.nas, imported.system, other)
    site.wait_for_datastore(site.images)
    return site


def profile_of(guest: Marked) -> str:
    return f"libvirt-{guest.host.virsh('domuuid', f'one-{guest.vm}').strip()}"


def test_hosts_share_a_disk(lab: Lab) -> None:
    first, second = lab.hosts
    first.run("dd", f"of={full_hosts.SAN}", "conv=fsync", user="root", stdin="marker")
    assert second.run("head", "-c6", full_hosts.SAN, user="root") == "marker"


def test_a_guest_of_opennebula_is_adopted(shared: Site, imported: SimpleNamespace) -> None:
    guest = Marked(shared.cloud, shared.zone, imported.vm.oid)
    guest.wait()
    guest.check(1)
    (rules,) = guest.host.read(f"/etc/apparmor.d/libvirt/{profile_of(guest)}.files")
    assert f'/{guest.vm}/disk.0" rwk' in rules
    guest.migrate(live=True)
    guest.act("terminate-hard", State.DONE)


@pytest.fixture(scope="module")
def local(shared: Site) -> Marked:
    """A guest with nothing but a raw disk on its host."""
    cloud, host = shared.cloud, shared.cloud.lab.hosts[0]
    storage = f"BRIDGE_LIST = {host.address} SAFE_DIRS = /shared"
    images = cloud.ensure("datastore", "local", f"DS_MAD = fs TM_MAD = ssh {storage}", -1)
    site = Site(cloud, shared.zone, images, 0, 0, "raw")
    site.wait_for_datastore(images)
    template = f"CPU = 0.05 MEMORY = {guests.TINY_MEMORY_MB} DISK = [IMAGE_ID = {site.tiny()}]"
    guest = Marked(cloud, site.zone, cloud.call("vm.allocate", template, True))
    guest.change("deploy", cloud.host_id(host), False, 0)
    guest.mark()
    return guest


def test_a_kvm_guest_gets_its_first_nic(local: Marked) -> None:
    local.change("attachnic", f"NIC = [NETWORK = {NAME}]")
    domain = ET.fromstring(local.host.virsh("dumpxml", f"one-{local.vm}"))
    assert (domain.get("type"), len(domain.findall("devices/interface"))) == ("kvm", 1)


def test_a_disk_that_has_moved_can_grow(local: Marked) -> None:
    """QEMU truncates a raw file by its path."""
    local.migrate(live=True, datastore=local.cloud.system_datastore("fast", "ssh"))
    local.change("diskresize", 0, "4")


def test_a_live_migration_copies_the_disk_and_outlives_the_leader(local: Marked) -> None:
    cloud, zone, (leader, _) = local.cloud, local.zone, local.zone.leader()
    cloud.client = zone.client(avoiding=leader)
    local.call("migrate", cloud.host_id(cloud.lab.hosts[1]), True, False, -1, 0)
    zone.inject(Fault.KILL, leader)
    local.wait()
    zone.heal()
    assert local.host.name == "node2"
    local.check()
    local.act("poweroff", State.POWEROFF)
    boots = local.host.run("od", "-An", "-j512", "-N2", "-d", f"{local.directory}/disk.0")
    assert int(boots) == 1


def test_a_guest_is_confined_to_its_own_files(shared: Site, lab: Lab) -> None:
    guest = shared.guest()
    host, profile = guest.host, profile_of(guest)
    label = f"cat /proc/$(cat /run/libvirt/qemu/one-{guest.vm}.pid)/attr/current"
    assert host.run("sh", "-c", label, user="root").strip() == f"{profile} (enforce)"
    other = f"{guest.directory}/../other-disk"
    script = 'echo secret >"$1"; aa-exec -p "$0" -- cat "$1" 2>&1; rm "$1"'
    assert "Permission denied" in host.run("sh", "-c", script, profile, other)
    settle(lambda: not host.denials())
    assert [it for it in take_denials(lab) if "other-disk" not in it] == []


def test_vnc(shared: Site) -> None:
    with started(shared.guest(), "vnc", "--local-port", str(port := free_ports(1)[0])) as process:
        assert b"Listening" in process.stdout.readline(), process.stderr.read()
        with socket.create_connection(("127.0.0.1", port), every_operation.SECONDS) as viewer:
            assert viewer.recv(4) == b"RFB "


@pytest.mark.parametrize("name", NEW_PATHS)
def test_on_shared_storage(shared: Site, name: str) -> None:
    OPERATIONS[name](shared)

"""Datastores on NFSv4 with root_squash, on hosts whose AppArmor enforces Debian's profiles.

The zone is an import, so that it also has a guest to adopt. The last two tests each kill a host.
"""

import re
import shlex
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from lab.cloudlab.cloud import DATASTORES, HOST_MONITORED, Cloud, settle, state_of
from lab.hostlab import bmc, guests
from lab.hostlab.lab import VIRSH, Host, Lab
from lab.hostlab.nfs import Nfs
from lab.hostlab.processes import LabError, succeeds
from oned.model.vm_states import State
from tests.cloud.confined_cloud import (
    LOCAL_RULES,
    Importer,
    SmallCloud,
    SmallVm,
    take_denials,
)
from tests.cloud.every_operation import OPERATIONS, Marked, Site

pytestmark = [pytest.mark.integration, pytest.mark.timeout(3600)]

FULL_HOSTS = 2
SLOW_HOSTS = """
TIMEOUTS = [ SSH = 30, LIBVIRT = 120, MOUNT = 10, COMMAND = 1800, UNPLUG = 600 ]
MONITORING_INTERVAL_HOST = 60
"""
"""Short enough to notice a hanging mount, and to fence a host before its lease ends."""
SECOND_GUEST = """<domain type="kvm"><name>second</name><memory>16384</memory>
<os><type>hvm</type></os><devices><disk><driver type="raw"/><source file="{}"/><backingStore/>
<target dev="vda"/></disk></devices></domain>"""
# Runs the agent's own code on one host, while the other one changes a directory.
CACHES = """
import asyncio, glob, os, subprocess, sys, threading
os.chdir(max(glob.glob(".oned/agents/*"), key=os.path.getmtime))
from oned.agent.linux import files
peer, top = sys.argv[1:]
os.makedirs(f"{top}/old")
for change, name in (("touch {0}/new", "new"), ("mv {0}/old {0}/aside", "old")):
    os.listdir(top)
    before = os.path.exists(path := f"{top}/{name}")
    subprocess.run(["ssh", peer, change.format(top)], check=True)
    print(before, os.path.exists(path), asyncio.run(files.exists(path)))
threading.Timer(2, open(f"{top}/new").close).start()
asyncio.run(files.remove(top))
print(os.path.exists(top))
"""


@pytest.fixture(scope="module")
def nfs(lab: Lab) -> Iterator[Nfs]:
    server = Nfs(lab)
    server.start()
    yield server
    server.remove()


@pytest.fixture(scope="module")
def imported(
    lab: Lab, nfs: Nfs, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[SimpleNamespace]:
    """A zone that was just activated, with a guest that OpenNebula has started."""
    old = SmallCloud(lab)
    stores = [
        old.db.datastore(name, tm_mad="qcow2", type=kind)
        for name, kind in (("images", "IMAGE_DS"), ("vms", "SYSTEM_DS"), ("other", "SYSTEM_DS"))
    ]
    for oid in stores:
        nfs.mount(oid)
    old.db.objects["DATASTORE"][stores[0]]["TEMPLATE"]["SAFE_DIRS"] = "/shared"
    images = [
        old.image(it, guests.tiny(), stores[0], persistent=it == "own") for it in ("thin", "own")
    ]
    vm = SmallVm(old, "old", 0, images, datastore=stores[1], machine="pc")
    vm.host.write(LOCAL_RULES, f"{DATASTORES}/** rwk,\n")  # from OpenNebula's manual
    vm.start()
    for disk in (0, 1):
        vm.disk_snapshot(disk)
    vm.host.write(LOCAL_RULES, "")
    take_denials(lab)
    administrator = Importer(old, tmp_path_factory.mktemp("administrator"))
    with administrator.inactive_zone() as (zone, cloud):
        zone.configure(lambda _: SLOW_HOSTS)
        (guest := Marked(cloud, zone, vm.oid)).mark()
        administrator.type("onezone activate 0 --front-end old")
        yield SimpleNamespace(**locals())


@pytest.fixture(scope="module")
def site(imported: SimpleNamespace) -> Site:
    made = Site(imported.cloud, imported.zone, *imported.stores)
    for oid in imported.stores:
        made.wait_for_datastore(oid)
    settle(lambda: made.tiny() < 0)  # A host that has just connected can be too slow to examine it.
    return made


@pytest.fixture(autouse=True)
def _no_denial(lab: Lab) -> Iterator[None]:
    yield
    assert not (found := lab.denials()), "\n".join(found)


def shown(cloud: Cloud, host: Host, path: str) -> str:
    return cloud.info("host", cloud.host_id(host)).findtext(path, "")


def other_than(host: Host, lab: Lab) -> Host:
    return next(it for it in lab.hosts if it.name != host.name)


def test_a_guest_of_opennebula_is_adopted(imported: SimpleNamespace) -> None:
    guest = imported.guest
    guest.wait()
    guest.check()
    guest.change("disksnapshotcreate", 0, "new")
    guest.migrate(live=True)
    guest.act("terminate-hard", State.DONE)


def test_root_is_squashed(site: Site) -> None:
    guest = site.guest()
    for command in ("cat {}/disk.0", "touch {}/file"):
        with pytest.raises(LabError, match="Permission denied"):
            guest.host.run(*command.format(guest.directory).split(), user="root")


def test_the_lock_refuses_a_second_guest_on_the_other_host(site: Site, lab: Lab) -> None:
    guest = site.guest()
    xml = SECOND_GUEST.format(f"{guest.directory}/disk.0")
    with pytest.raises(LabError, match=r'Failed to get (shared )?"\w+" lock'):
        other_than(guest.host, lab).run(*VIRSH, "create", "/dev/stdin", stdin=xml)
    guest.mark()


def test_a_thick_disk_is_allocated(site: Site, nfs: Nfs) -> None:
    guest = site.guest()
    disk = guest.attach("TYPE = fs, SIZE = 4, FORMAT = raw, SPARSE = NO")
    guest.change("diskresize", disk, "8")
    assert (nfs.directory(site.system) / f"{guest.vm}/disk.{disk}").stat().st_blocks >= 16384
    guest.change("detach", disk)


@pytest.mark.parametrize("name", OPERATIONS)
def test_an_operation_works(site: Site, name: str) -> None:
    OPERATIONS[name](site)


def test_the_agent_is_not_misled_by_cached_names_or_open_files(site: Site, lab: Lab) -> None:
    first, second = lab.hosts
    output = first.run("python3", "-", second.name, f"{DATASTORES}/{site.other}/t", stdin=CACHES)
    assert output.splitlines() == ["False False True", "True True False", "False"]


def test_a_soft_mount_is_named(site: Site, imported: SimpleNamespace, nfs: Nfs, lab: Lab) -> None:
    cloud, host, point = site.cloud, lab.hosts[0], f"{DATASTORES}/999"
    assert [it for it in lab.hosts if "unsafely" in shown(cloud, it, ".//WARNING")] == []
    host.run("mkdir", point)
    host.run("mount", "-osoft", f"{nfs.address}:/srv/one", point, user="root")
    settle(lambda: "unsafely" not in shown(cloud, host, ".//WARNING"))
    output = imported.administrator.type("onehost show node1; onecluster show default")
    host.run("umount", point, user="root")
    assert f"{point} is mounted unsafely: with soft," in output
    assert re.findall(r"UNSAFE NFS MOUNTS *: (.*\S)", output) == [host.address]


@pytest.fixture(scope="module")
def guarded(site: Site, lab: Lab) -> Marked:
    """A guest on the second host, in a cluster whose hosts can fence each other."""
    cloud = site.cloud
    cloud.call("cluster.update", 0, "HA_POLICY = RESTART", 1)
    for host in lab.hosts:
        cloud.call("host.update", cloud.host_id(host), bmc.start(lab, host), 1)
    if (guest := site.guest()).host.name != lab.hosts[1].name:
        guest.migrate(live=True)
    return guest


def test_a_hanging_server_affects_only_its_datastores(
    site: Site, guarded: Marked, nfs: Nfs, lab: Lab
) -> None:
    cloud, (other, host), store = site.cloud, lab.hosts, f"{DATASTORES}/{site.system}"
    storage = f"DS_MAD = fs TM_MAD = ssh BRIDGE_LIST = {host.address} SAFE_DIRS = /shared"
    local = Site(cloud, site.zone, cloud.ensure("datastore", "local", storage, -1), 0, 0)
    local.wait_for_datastore(local.images)
    victim, stopped = Marked.boot(site, host=0), Marked.boot(site)

    nfs.hang()
    try:
        # libvirt looks for this file with the domain locked.
        attach = f"attach-disk one-{guarded.vm} {store}/none vdz --sourcetype=file"
        host.run("sh", "-c", f"{shlex.join(VIRSH)} {attach} >/dev/null 2>&1 &")
        settle(lambda: succeeds(*host.ssh(), "timeout", "20", *VIRSH, "list"))
        settle(lambda: f"{store} does not answer" not in shown(cloud, host, ".//WARNING"))
        snapshot = guarded.call("disksnapshotcreate", 0, "waits")
        stopped.act("poweroff-hard", State.POWEROFF)

        guest = Marked.boot(local)
        guest.change("disksnapshotcreate", 0, "works")
        settle(lambda: not cloud.info("vm", guest.vm).findtext("MONITORING/DISKWRBYTES"))
        guest.act("terminate-hard", State.DONE)

        other.cut()
        settle(other.has_power)
        assert f"/{site.system} does not answer" in guarded.call("orders")
        assert shown(cloud, host, "STATE") == HOST_MONITORED
        assert state_of(cloud.info("vm", guarded.vm)) is State.DISK_SNAPSHOT
    finally:
        nfs.restart()
    guarded.wait()
    assert cloud.info("vm", guarded.vm).findtext(f"SNAPSHOTS/SNAPSHOT[ID='{snapshot}']/NAME")
    guarded.check()
    guarded.mark()
    victim.wait()
    assert victim.host.name == host.name
    victim.check()
    settle(lambda: "does not answer" in shown(cloud, host, ".//WARNING"))
    assert "UNKNOWN" not in guarded.call("log") + guest.call("log")
    for each in (victim, stopped):
        each.act("terminate-hard", State.DONE)


def test_a_guest_restarts_when_its_fenced_host_has_lost_its_lease(
    site: Site, guarded: Marked, lab: Lab
) -> None:
    cloud, (other, host) = site.cloud, lab.hosts
    other.heal()
    settle(lambda: shown(cloud, other, "STATE") != HOST_MONITORED)
    guarded.mark()
    assert not host.denials()
    host.cut()
    settle(lambda: "Waiting for the fenced host" not in guarded.call("orders"))
    guarded.wait()
    guarded.check()
    assert not host.has_power()
    assert guarded.host.name == other.name
    assert "Failed to get" not in guarded.call("log")

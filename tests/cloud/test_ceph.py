"""A real guest on a real Ceph cluster with cephx, while leaders are killed."""

import shlex
from subprocess import PIPE, Popen

import pytest

from lab.cloudlab.cloud import MIGRATABLE, Cloud, settle, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from lab.hostlab.ceph import CAPABILITIES, USER, Ceph
from oned.model.vm_states import State
from tests.cloud import installed_guests, markets
from tests.cloud.ceph_cloud import Pool

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]


def test_a_guest_with_ceph_and_file_disks(
    cloud: Cloud, zone: Servers, ceph: Ceph, linux_image: str
) -> None:
    pool = Pool(cloud, ceph)
    base = pool.image("os", f"PATH={linux_image}")
    data = pool.image("data", "TYPE=DATABLOCK SIZE=8 FS=ext4 PERSISTENT=YES")
    assert ceph.read_byte(f"one/one-{data}", 1080) == 0x53, "the magic number of ext4"
    file = cloud.import_image("file", guests.tiny(), "TYPE=DATABLOCK")
    more = f"DISK=[IMAGE_ID={file}] DISK=[TYPE=swap, SIZE=4, DEV_PREFIX=vd] {MIGRATABLE}"
    guest = Guest.boot(cloud, zone, vm_template(base, guests.LINUX_MEMORY_MB) + more, pool.system)
    clone, first = f"one-{base}-{guest.vm}-0", guest.page()
    assert ceph.images() == [f"one-{base}", clone, f"one-{data}", f"one-sys-{guest.vm}-2"]
    assert f"parent: one/one-{base}@snap" in ceph.run("rbd", "info", f"one/{clone}")

    guest.change("attach", f"DISK=[IMAGE_ID={data}]")
    guest.change("diskresize", 0, "300")
    guest.shows(lambda it: (len(it["disks"]), it["disks"]["vda"]["size_mb"]) == (4, 300))
    with guest.leader_killed("send", Moment.AFTER):
        guest.call("migrate", cloud.host_id(cloud.lab.hosts[0]), True, False, -1, 0)
    guest.change("detach", 4)
    snapshot, later = guest.change("disksnapshotcreate", 0, "before"), guest.page()
    assert (later["booted"], len(later["disks"])) == (first["booted"], 3)

    guest.act("poweroff-hard", State.POWEROFF)
    guest.change("disksnapshotrevert", 0, snapshot)
    guest.act("resume", State.RUNNING)
    assert guest.page()["counter"] == later["counter"]
    assert "ORPHANS" not in cloud.call("datastorepool.info")
    guest.act("terminate-hard", State.DONE)
    assert ceph.images() == [f"one-{base}", f"one-{data}"]
    pool.delete(base, data)


def test_a_saved_thin_disk_has_the_data_that_its_guest_never_wrote(
    cloud: Cloud, zone: Servers, ceph: Ceph
) -> None:
    pool = Pool(cloud, ceph)
    base = pool.image("base", "TYPE=DATABLOCK SIZE=16")
    ceph.qemu_io(f"one/one-{base}", "write -P 7 12M 1M")
    guest = Guest.boot(cloud, zone, vm_template(base), pool.system)
    saved = pool.wait_until_ready(guest.change("disksaveas", 0, "saved", "", -1))
    copy = pool.wait_until_ready(cloud.call("image.clone", saved, "copy", -1))
    assert ceph.read_byte(f"one/one-{copy}", 12 << 20) == 7
    guest.act("terminate-hard", State.DONE)
    pool.delete(base, saved, copy)


def test_the_clone_of_a_running_guest_has_disks_of_one_instant(
    cloud: Cloud, zone: Servers, ceph: Ceph
) -> None:
    pool = Pool(cloud, ceph)
    system = pool.image("uefi", f"PATH={cloud.lab.share(guests.uefi())}")
    data = cloud.create_image("file", "TYPE=DATABLOCK SIZE=8")
    guest = installed_guests.boot(cloud, zone, system, data, pool.system)
    clone = Guest(cloud, zone, guest.change("clone", "copy", False))
    assert guest.page()["at_boot"] == [0, 0]
    assert not ceph.run("rbd", "snap", "ls", f"one/one-{system}-{guest.vm}-0").strip()
    guest.act("terminate-hard", State.DONE)
    installed_guests.check_copy(cloud, clone.vm)
    clone.act("terminate-hard", State.DONE)
    pool.delete(system, cloud.find("image", "copy-disk-0"))


def test_a_disk_outlasts_its_placements(
    cloud: Cloud, zone: Servers, ceph: Ceph, tiny_image: str
) -> None:
    pool = Pool(cloud, ceph)
    base = pool.image("tiny", f"PATH={tiny_image}")
    cdrom = pool.image("cd", f"PATH={tiny_image} TYPE=CDROM DEV_PREFIX=hd")
    template = f"{vm_template(base)} DISK=[IMAGE_ID={cdrom}]"
    guest = Guest(cloud, zone, cloud.call("vm.allocate", template, True))
    with guest.leader_killed("prepare", Moment.AFTER):
        guest.begin("release", State.RUNNING)
    assert cloud.info("vm", guest.vm).findtext(".//HISTORY/DS_ID") == str(pool.system)
    pool.wait_for_boots(guest.vm, 1)
    other = next(it for it in cloud.lab.hosts if not it.domains())
    guest.change("migrate", cloud.host_id(other), False, False, -1, 0)
    assert other.domains() == [f"one-{guest.vm}"]
    guest.act("undeploy", State.UNDEPLOYED)
    guest.act("resume", State.RUNNING)
    pool.wait_for_boots(guest.vm, 2)

    saved = pool.wait_until_ready(guest.change("disksaveas", 0, "saved", "", -1))
    copy = pool.wait_until_ready(cloud.call("image.clone", saved, "copy", -1))
    guest.act("undeploy-hard", State.UNDEPLOYED)
    guest.act("terminate", State.DONE)
    assert ceph.read_byte(f"one/one-{copy}", 512) == 2
    pool.delete(base, cdrom, saved, copy)


MIRROR_DAEMON = """
import sys, rados, rbd
with rados.Rados(conffile="", rados_id=sys.argv[1]) as cluster, cluster.open_ioctx("one") as pool:
    pool.write_full("rbd_mirroring", b"")
    with pool.watch("rbd_mirroring", print), rbd.Image(pool, sys.argv[2]):
        print("watching", flush=True)
        sys.stdin.read()
"""
"""One client that watches what rbd-mirror does on the primary side."""


def test_a_mirror_daemon_is_not_taken_for_a_guest(
    cloud: Cloud, ceph: Ceph, tiny_image: str
) -> None:
    pool, (first, second) = Pool(cloud, ceph), cloud.lab.hosts
    image = pool.image("mirrored", f"PATH={tiny_image} PERSISTENT=YES")
    command = shlex.join(("/usr/bin/python3", "-c", MIRROR_DAEMON, USER, f"one-{image}"))
    with Popen([*first.ssh("oneadmin"), command], stdin=PIPE, stdout=PIPE) as daemon:
        assert daemon.stdout.readline() == b"watching\n"
        assert first.address in ceph.run("rbd", "status", f"one/one-{image}")
        vm = cloud.deploy(vm_template(image), second, pool.system)
        cloud.call("vm.action", "terminate-hard", vm)
        cloud.wait_for_vm(vm, State.DONE)
    pool.delete(image)


def test_a_wrong_setting_is_named(cloud: Cloud, ceph: Ceph) -> None:
    oid = cloud.ensure("datastore", "wrong", f"DS_MAD=ceph {ceph.attributes}", -1)
    for setting, error in (("POOL_NAME=two", "has no pool two"), ("CEPH_USER=nobody", "keyring")):
        cloud.call("datastore.update", oid, setting, 1)
        settle(lambda error=error: error not in (it := cloud.call("datastore.info", oid)) and it)


def test_the_key_may_be_anywhere(cloud: Cloud, ceph: Ceph, tiny_image: str) -> None:
    """With a key file and a ceph.conf of its own, and with an administrator's libvirt secret."""
    pool, secret = Pool(cloud, ceph), "0e0e0e0e-0000-4000-8000-000000000002"
    key = ceph.run("ceph", "auth", "get-or-create-key", "client.other", *CAPABILITIES).strip()
    for host in cloud.lab.hosts:
        host.path("/srv/key").write_text(key)
        host.path("/srv/other.conf").write_text(host.path("/etc/ceph/ceph.conf").read_text())
    xml = f"<secret><uuid>{secret}</uuid><usage type='ceph'><name>mine</name></usage></secret>"
    host.path("/srv/secret.xml").write_text(xml)
    host.virsh("secret-define", "/srv/secret.xml")
    host.virsh("secret-set-value", secret, "--file=/srv/key")
    settings = f"CEPH_USER=other CEPH_KEY=/srv/key CEPH_CONF=/srv/other.conf CEPH_SECRET={secret}"
    pool.images = cloud.ensure(
        "datastore", "other", f"DS_MAD=ceph TM_MAD=ceph SAFE_DIRS=/shared {settings}", -1
    )
    image = pool.image("other", f"PATH={tiny_image}")
    for each in cloud.lab.hosts:
        pool.wait_for_boots(cloud.deploy(vm_template(image), each), 1)
    assert "mine" in host.virsh("secret-list")
    cloud.clear()
    pool.delete(image)


def test_an_rbd_image_is_published_and_exported(cloud: Cloud, zone: Servers, ceph: Ceph) -> None:
    pool, web = Pool(cloud, ceph), cloud.lab.hosts[1]
    market = cloud.ensure("market", "web", markets.serve(web, web.address))
    image = pool.image("data", "TYPE=DATABLOCK SIZE=8 FS=ext4")
    with markets.leader_killed(cloud, zone, "marketplaceapp", "publish", Moment.DURING) as created:
        created.append(app := cloud.ensure("marketapp", "data", f"ORIGIN_ID={image}", market))
    markets.wait(cloud, "marketapp", app)
    markets.allow_lan(cloud, pool.images)
    copy = pool.image("copy", f"FROM_APP={app}")
    assert ceph.read_byte(f"one/one-{copy}", 1080) == 0x53, "the magic number of ext4"
    pool.delete(image, copy)

"""Guests that OpenNebula started on Ceph are adopted, and then used."""

import pytest

from lab.cloudlab import writers
from lab.cloudlab.cloud import settle
from lab.cloudlab.guest import Guest
from lab.hostlab import guests
from lab.hostlab.ceph import POOL, USER, Ceph
from oned.model.vm_states import State
from tests.cloud.moving import Administrator, watched
from tests.cloud.old_cloud import SECRET, OldCloud, OldVm, wait_for_write

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1500)]

SECRET_XML = f"""<secret ephemeral='no' private='no'><uuid>{SECRET}</uuid>
    <usage type='ceph'><name>client.{USER} secret</name></usage></secret>"""


def set_up(old: OldCloud, ceph: Ceph) -> tuple[int, list[int]]:
    """Return a system datastore, and the images of the Linux and the tiny guest."""
    key = ceph.run("ceph", "auth", "get-key", f"client.{USER}").strip()
    for host in old.hosts:
        host.path("/srv/secret.xml").write_text(SECRET_XML)
        host.path("/srv/key").write_text(key)
        host.virsh("secret-define", "/srv/secret.xml")
        host.virsh("secret-set-value", SECRET, "--file=/srv/key")
    settings = {"POOL_NAME": POOL, "CEPH_HOST": ceph.address, "CEPH_USER": USER}
    store, system = (
        old.db.datastore(it, tm_mad="ceph", type=it, CEPH_SECRET=SECRET, **settings)
        for it in ("IMAGE_DS", "SYSTEM_DS")
    )
    for oid, (file, size) in enumerate(((guests.linux(), 64), (guests.tiny(), 1))):
        name = f"{POOL}/one-{oid}"
        old.db.image(file.name, datastore=store, source=name, format="raw", size=size)
        old.hosts[0].run("qemu-img", "convert", old.lab.share(file), f"rbd:{name}:id={USER}")
        protected_snapshot(ceph, f"{name}@snap")
    return system, [0, 1]


def protected_snapshot(ceph: Ceph, name: str) -> None:
    for verb in ("create", "protect"):
        ceph.run("rbd", "snap", verb, name)


def with_a_revert(vm: OldVm, ceph: Ceph) -> str:
    """Leave snapshots 0 and 1 in a renamed image, and the disk as a clone of snapshot 0."""
    name = f"{POOL}/one-1-{vm.oid}-0"
    for _ in range(2):
        protected_snapshot(ceph, f"{name}@{vm.record_snapshot()}")
        vm.reset()
    vm.host.virsh("destroy", vm.domain)
    ceph.run("rbd", "rename", name, f"{name}-0:1")
    ceph.run("rbd", "clone", f"{name}-0:1@0", name)
    return name


def test_guests_on_ceph_are_adopted(lab, tmp_path):
    old, ceph = OldCloud(lab), Ceph(lab)
    ceph.start()
    system, (linux, tiny) = set_up(old, ceph)
    web = old.boot("web", 0, [linux], datastore=system, script=writers.SCRIPT)
    off, undeployed = (
        old.boot(state.lower(), 1, [tiny], datastore=system, state=state)
        for state in ("POWEROFF", "UNDEPLOYED")
    )
    saved = [
        old.boot(state.lower(), 1, [tiny], datastore=system, state=state).finish()
        for state in ("SUSPENDED", "STOPPED")
    ]
    disk = with_a_revert(off, ceph)
    with_a_revert(undeployed, ceph)
    undeployed.sh("rm -r $PWD")  # The front-end has nothing of it that is needed.
    booted = guests.wait_for_page(web.ip, 300)["booted"]
    protected_snapshot(ceph, f"{POOL}/one-0-0-0@{web.record_snapshot()}")
    old.write_database()

    administrator = Administrator(old, tmp_path)
    with administrator.inactive_zone() as (zone, cloud):
        with watched(web.ip):
            assert "Zone 0 is active" in administrator.step("6. Activate")
        guest = Guest(cloud, zone, web.oid)
        guest.change("migrate", 1, True, False, -1, 0)
        assert guest.change("disksnapshotcreate", 0, "new") == 1
        guest.change("disksnapshotdelete", 0, 0)
        guest.change("diskresize", 0, "100")
        assert guest.page()["booted"] == booted
        writers.check_linux(web.ip)
        guest.act("terminate", State.DONE)

        guest = Guest(cloud, zone, off.oid, State.POWEROFF)
        guest.change("diskresize", 0, "2")
        copy = guest.change("disksaveas", 0, "copy", "", 1)
        assert [ceph.read_byte(it, 512) for it in (disk, f"{POOL}/one-{copy}")] == [1, 2]
        guest.change("disksnapshotrevert", 0, 1)
        for number in (0, 1):
            guest.change("disksnapshotdelete", 0, number)
        assert not [it for it in ceph.images() if it.startswith(f"one-1-{off.oid}-0-")]
        guest.act("resume", State.RUNNING)
        settle(lambda: ceph.read_byte(disk, 512) != 3)
        guest.act("terminate-hard", State.DONE)

        guest = Guest(cloud, zone, undeployed.oid, State.UNDEPLOYED)
        guest.act("resume", State.RUNNING)
        host = cloud.info("vm", guest.vm).findall(".//HOSTNAME")[-1].text
        wait_for_write(lab.host(host), undeployed.domain)
        guest.act("terminate-hard", State.DONE)

        for vm in saved:
            guest = Guest(cloud, zone, vm.oid, State[vm.state])
            guest.act("resume", State.RUNNING)
            assert ceph.read_byte(f"{POOL}/one-1-{vm.oid}-0", 512) == 1
            guest.act("terminate-hard", State.DONE)

        for image in (linux, tiny, copy):
            cloud.call("image.delete", image)
        settle(lambda: cloud.pool("image"))
        assert not ceph.images()

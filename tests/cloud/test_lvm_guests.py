"""Real guests on the datastores of docs/how-to/lvm.md, on hosts whose AppArmor enforces."""

from collections.abc import Iterator

import pytest

from lab.cloudlab import gates
from lab.cloudlab.cloud import HOST_MONITORED, settle
from lab.cloudlab.gates import Moment
from lab.cloudlab.servers import Fault
from lab.hostlab import bmc, full_hosts
from lab.hostlab.lab import Host, Lab
from lab.hostlab.lvm import EARLIER, San
from oned.model.vm_states import State
from tests.cloud import every_operation, lvm_cloud
from tests.cloud.backup_cloud import Vault
from tests.cloud.every_operation import SECONDS, Marked, Site
from tests.cloud.lvm_cloud import (
    DISTINCT_KINDS,
    KINDS,
    MARKER_OFFSET,
    check_placement,
    terminate,
    volumes_of,
)

pytestmark = [pytest.mark.integration, pytest.mark.timeout(3600)]

MB = 1 << 20
STALL = "INPUT -i lo -p tcp --dport 61000:65535 -m length --length 300:65535 -j DROP"
"""Lets a migration connect, but holds its memory back."""


@pytest.fixture(scope="module")
def lab(san: San) -> Iterator[Lab]:
    with lvm_cloud.cleared(san) as lab:
        yield lab


@pytest.fixture(scope="module")
def sites(
    lab: Lab, san: San, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[dict[str, Site]]:
    for name in ("former-1", "former-2"):  # They leave a tenant's data on the disk.
        san.add_group(name)
    lab.hosts[0].run("vgremove", "former-1", "former-2", user="root")
    partitions = [f"{full_hosts.SAN}-part{it}" for it in (1, 2)]
    lvm_cloud.create_groups(lab, partitions, metadata="4m")  # The manual's would take most room.
    with lvm_cloud.sites(lab, tmp_path_factory.mktemp("guests")) as found:
        yield found


@pytest.fixture
def site(sites: dict[str, Site], san: San, kind: str) -> Iterator[Site]:
    yield sites[kind]
    sites[kind].zone.heal()
    check_placement(san, sites[kind].guest())


@pytest.mark.parametrize("kind", KINDS)
def test_clone_hotplug_and_resize(site: Site, san: San, kind: str) -> None:
    guest = site.guest()
    own = site.tiny("own", "PERSISTENT = YES")
    disks = guest.attach(f"IMAGE_ID = {own}"), guest.attach("TYPE = fs, SIZE = 4, FORMAT = raw")
    marker = guest.mark()
    guest.change("diskresize", 0, "12")
    assert "12582912" in guest.host.virsh("domblkinfo", f"one-{guest.vm}", "vda")
    check_placement(san, guest)

    found, (clone, _, volatile) = san.volumes(), volumes_of(guest)
    assert (bool(found[clone]["pool_lv"]), bool(found[clone]["origin"])) == (
        kind != "thick",
        kind == "lvm",
    )
    for name, size_mb in ((clone, 12), (volatile, 4)):
        assert EARLIER * 8 not in san.read(name, 0, size_mb * MB, guest.host)

    for disk in disks:
        guest.change("detach", disk)
    assert volatile not in san.volumes()
    disk = guest.attach(f"IMAGE_ID = {own}")
    guest.check(marker)
    guest.change("detach", disk)


@pytest.mark.parametrize("kind", KINDS[1:])
def test_snapshots(site: Site) -> None:
    every_operation.disk_snapshots(site)


@pytest.mark.parametrize("kind", DISTINCT_KINDS)
def test_a_running_guest_with_two_disks_is_cloned(site: Site, san: San, kind: str) -> None:
    guest = site.guest()
    disk = guest.attach(f"IMAGE_ID = {site.tiny()}")
    marker = guest.mark()
    clone = Marked(site.cloud, site.zone, guest.change("clone", f"copy-{kind}", False))
    guest.mark()
    clone.wait()
    assert len(volumes_of(clone)) == 2
    clone.check(marker)
    terminate(san, clone)
    guest.change("detach", disk)


def is_stalled(guest: Marked, target: Host) -> bool:
    assert not guest.cloud.info("vm", guest.vm).findtext(".//ERROR"), guest.call("log")
    return target.run("iptables", "-nvxL", "INPUT", "1", user="root").split()[0] != "0"


@pytest.mark.parametrize("kind", DISTINCT_KINDS)
def test_a_live_migration_outlasts_the_leader(site: Site, san: San, kind: str) -> None:
    """The marker is written once the target is prepared, and on thin disks to a new block."""
    guest, zone, cloud = site.guest(), site.zone, site.cloud
    source, domain = guest.host, f"one-{guest.vm}"
    target = next(it for it in cloud.lab.hosts if it.name != source.name)
    if kind != "thick":
        snapshot = guest.change("disksnapshotcreate", 0, "shares the marker's block")
    leader, term = zone.leader()
    cloud.client, runs = zone.client(avoiding=leader), len(cloud.lab.runs(domain))
    target.run("iptables", "-A", *STALL.split(), user="root")
    try:
        with gates.hold(cloud.lab, term, f"vm-{guest.vm}", "send", Moment.BEFORE) as gate:
            guest.call("migrate", cloud.host_id(target), True, False, -1, 0)
            settle(lambda: not gate.is_reached() and guest.call("log"), SECONDS)
            guest.mark()
        settle(lambda: not is_stalled(guest, target), SECONDS)
        zone.inject(Fault.KILL, leader)
    finally:
        target.run("iptables", "-D", *STALL.split(), user="root")
    guest.wait()
    assert zone.leader()[1] > term
    assert (guest.host.name, len(cloud.lab.runs(domain))) == (target.name, runs + 1)
    guest.check()
    marker = guest.mark()
    assert san.read(volumes_of(guest)[0], MARKER_OFFSET, 512, target)[0] == marker
    if kind != "thick":
        guest.change("disksnapshotdelete", 0, snapshot)


@pytest.mark.parametrize("kind", DISTINCT_KINDS)
def test_backup_and_restore(site: Site) -> None:
    guest, vault = site.guest(), Vault(site.cloud, "rsync")
    saved = guest.mark()
    (image,) = vault.back_up(guest)
    guest.mark()
    guest.act("poweroff-hard", State.POWEROFF)
    guest.change("restore", image, -1, -1)
    guest.act("resume", State.RUNNING)
    guest.check(saved)


def test_guests_restart_when_their_host_is_fenced(sites: dict[str, Site], san: San) -> None:
    guests = [sites[kind].guest() for kind in DISTINCT_KINDS]
    cloud, lost = guests[0].cloud, guests[0].host
    (survivor,) = (it for it in cloud.lab.hosts if it.name != lost.name)
    for guest in guests:
        if guest.host.name != lost.name:
            guest.migrate(live=False)
        guest.mark()
    cloud.call("cluster.update", 0, "HA_POLICY = RESTART", 1)
    cloud.call("host.update", cloud.host_id(lost), bmc.start(cloud.lab, lost), 1)
    lost.cut()
    settle(lambda: [it.vm for it in guests if it.host.name != survivor.name], SECONDS)
    assert not lost.has_power()
    for guest in guests:
        guest.wait()
        guest.check()

    lost.heal()
    assert not san.active(lost), "a boot activates nothing"
    settle(lambda: cloud.info("host", cloud.host_id(lost)).findtext("STATE") != HOST_MONITORED)
    for guest in guests:
        guest.mark()
        check_placement(san, guest)
        terminate(san, guest)

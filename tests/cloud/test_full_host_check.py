"""``onehost check`` on what only full hosts have: KVM, AppArmor, a clock, NFS and LVM."""

from collections.abc import Iterator

import pytest

from lab.cloudlab import servers
from lab.cloudlab.cloud import DATASTORES, HOST_MONITORED, Cloud, settle, vm_template
from lab.cloudlab.servers import Servers
from lab.hostlab import full_hosts, guests
from lab.hostlab.hosts import Host
from lab.hostlab.lab import Lab
from lab.hostlab.lvm import San
from lab.hostlab.nfs import Nfs
from oned.agent.protocol import tpm_setup
from tests.cloud.confined_cloud import take_denials
from tests.cloud.host_checks import Fault, as_root, assert_named, broken, findings, onehost_check

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1500)]

FULL_HOSTS = 2
TIMEOUTS = "TIMEOUTS = [ SSH = 120, LIBVIRT = 120, MOUNT = 30 ]"
QEMU_CONF = "/etc/libvirt/qemu.conf"
RULES = "/etc/apparmor.d/local/abstractions/libvirt-qemu"
SWTPM_PROFILE = """
include <tunables/global>
profile swtpm /usr/bin/swtpm {
  include <abstractions/base>
  include <abstractions/openssl>
  include if exists <local/usr.bin.swtpm>
  /usr/bin/swtpm rm,
  unix (send, receive) type=stream addr=none peer=(label=libvirt-*),
}
"""
"""Debian has none. Ubuntu's allows this, and paths that OneZone does not use."""


@pytest.fixture(scope="module")
def zone(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Servers]:
    with servers.running(tmp_path_factory.mktemp("zone"), lab) as zone:
        zone.configure(lambda _: TIMEOUTS)
        Cloud(zone.client(), lab).register()
        yield zone
        assert not zone.exceptions()


@pytest.fixture
def cloud(zone: Servers, lab: Lab, monkeypatch: pytest.MonkeyPatch) -> Cloud:
    """Calls go to the leader, since a check may take longer than a follower waits."""
    monkeypatch.setenv("ONE_XMLRPC_TIMEOUT", "900")
    name, _ = zone.leader()
    client = zone.client()
    return Cloud(client.at(zone.local.servers[name].endpoint, timeout_seconds=60), lab)


@pytest.fixture
def host(cloud: Cloud) -> Host:
    return cloud.lab.hosts[1]


@pytest.fixture
def created(cloud: Cloud) -> Iterator[list[int]]:
    """Datastores to delete."""
    ids: list[int] = []
    yield ids
    for oid in ids:
        cloud.call("datastore.delete", oid)


def test_hosts_that_follow_the_manual_have_no_finding(cloud: Cloud) -> None:
    for host in cloud.lab.hosts:
        assert onehost_check(cloud, host.address) == (0, f"{host.address}: no problems found\n", "")


def test_clock_groups_ownership_and_rules(cloud: Cloud, host: Host) -> None:
    assert_named(
        cloud,
        host,
        Fault("date -s '10 minutes'", r"is about [56]\d\d seconds ahead", "date -s '-10 minutes'"),
        Fault("gpasswd -d oneadmin kvm", "no longer in the group kvm"),
        Fault(f"sed -i '/^dynamic_ownership/d' {QEMU_CONF}", "needs dynamic_ownership = 0"),
        Fault(f"echo '{DATASTORES}/** rwk,' >> {RULES}", "opens all disks to each guest"),
    )


def test_virtualization_and_confinement(cloud: Cloud, host: Host) -> None:
    unconfined = f"echo 'security_driver = \"none\"' >> {QEMU_CONF}; systemctl restart libvirtd"
    module = as_root(host, "ls /sys/module/kvm/holders").strip()
    assert_named(
        cloud,
        host,
        Fault(f"modprobe -r {module}", f"^ERROR: KVM is not available.*modprobe {module}"),
        Fault(unconfined, "AppArmor does not confine guests"),
        Fault("true", "cannot migrate to it from .* confines them with apparmor"),
    )


def test_the_rules_for_a_confined_swtpm_let_a_guest_start(cloud: Cloud, host: Host) -> None:
    profile = tpm_setup.PROFILE
    host.write(profile, SWTPM_PROFILE)
    unload = f"apparmor_parser -R {profile}; rm -f {profile} {tpm_setup.LOCAL_RULES}"
    with broken(host, f"apparmor_parser -r {profile}", unload):
        assert_named(cloud, host, Fault("true", "no VMs with a TPM: .* has an AppArmor profile"))
        assert {'profile="swtpm"' in it for it in take_denials(cloud.lab)} == {True}
        cloud.call("host.status", cloud.host_id(host), 0)  # as `onehost forceupdate` does
        settle(lambda: cloud.info("host", cloud.host_id(host)).findtext("*/SWTPM") != "YES")
        template = vm_template(cloud.import_image("tiny", guests.tiny()))
        cloud.deploy(f"{template} TPM = [MODEL = tpm-tis]", host)
        assert as_root(host, "cat /proc/$(pgrep -x swtpm)/attr/current") == "swtpm (enforce)\n"
        cloud.clear()
    assert not cloud.lab.denials()


def test_nfs(cloud: Cloud, host: Host, created: list[int]) -> None:
    (nfs := Nfs(cloud.lab)).start()
    try:
        created.append(oid := cloud.ensure("datastore", "nfs", "TYPE=SYSTEM_DS TM_MAD=shared", -1))
        nfs.mount(oid)
        path = f"{DATASTORES}/{oid}"
        cloud.lab.hosts[0].run("mkdir", f"{path}/.changed")  # Other hosts have cached its time.
        assert findings(cloud, host) == []
        assert_named(
            cloud,
            host,
            Fault(
                f"umount {path}; mount -o soft {path}",
                f"{path} .* with soft",
                f"umount {path}; mount {path}",
            ),
            Fault(
                f"su oneadmin -c 'chmod 750 {path}'",
                "With root_squash",
                f"su oneadmin -c 'chmod 755 {path}'",
            ),
        )
    finally:
        nfs.remove()


def wait_for_new_reports(cloud: Cloud, *hosts: Host) -> None:
    """After oneadmin was logged out, a check would name only the lost connection."""
    for oid in map(cloud.host_id, hosts):
        cloud.call("host.status", oid, 0)  # as `onehost forceupdate` does
        settle(lambda oid=oid: cloud.info("host", oid).findtext("STATE") != HOST_MONITORED, 600)


def test_lvm(cloud: Cloud, host: Host, created: list[int]) -> None:
    created.append(oid := cloud.ensure("datastore", "san", "DS_MAD=lvm TM_MAD=lvm", -1))
    created.append(cloud.ensure("datastore", "san-system", "TYPE=SYSTEM_DS TM_MAD=lvm", -1))
    as_root(host, "rm -f /etc/sudoers.d/oneadmin-lvm")
    assert all("oneadmin-lvm" in it for it in findings(cloud, host) or [""])
    (san := San(cloud.lab, group_mb=16)).start()
    wait_for_new_reports(cloud, *cloud.lab.hosts)
    group = f"vg-one-{oid}"
    assert [f"{group} is not visible" in it for it in findings(cloud, host)] == [True]
    san.add_group(group)
    as_root(host, "gpasswd -d oneadmin disk; pkill --uid oneadmin sshd")
    wait_for_new_reports(cloud, host)
    assert_named(
        cloud,
        host,
        Fault(f"lvcreate -an -Zn -L4m -n old {group}", f"Each boot activates old of {group}"),
        Fault("true", "may not open volumes"),
    )
    hidden = f"dmsetup remove_all; udevadm settle; delpart {full_hosts.SAN} 1"
    local = f"truncate -s 16M /tmp/pv; vgcreate {group} $(losetup -f --show /tmp/pv)"
    restored = f"losetup -D; rm /tmp/pv; blockdev --rereadpt {full_hosts.SAN}; udevadm settle"
    assert_named(
        cloud,
        host,
        Fault(f"{hidden}; {local}", f"{group} is not shared", restored),
    )
    thin_check = "/usr/sbin/thin_check"
    assert_named(
        cloud,
        host,
        Fault(f"mv {thin_check}{{,.off}}", "thin-provisioning-tools", f"mv {thin_check}{{.off,}}"),
    )

"""``onehost check`` on three real hosts, with networks, a shared datastore and fence devices."""

import json
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from lab.cloudlab import servers
from lab.cloudlab.cloud import DATASTORES, Cloud, settle, vm_template
from lab.cloudlab.servers import Servers
from lab.hostlab import bmc, guests, openvswitch
from lab.hostlab.lab import Host, Lab, temporary
from oned.cli.client import ApiError
from oned.controller import checker
from tests.cloud.host_checks import (
    FAILED,
    Fault,
    as_root,
    assert_named,
    broken,
    command,
    findings,
    limits,
    onehost_check,
    shadow,
    stored,
)
from tests.cloud.host_trouble import HANGING_MOUNT, running_on

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

SHARED = f"{DATASTORES}/101"
QEMU_CONF, SUDOERS = "/etc/libvirt/qemu.conf", "/etc/sudoers.d/oneadmin"
RESTART_LIBVIRT = "kill $(cat /run/libvirtd.pid); sleep 2; until virsh list; do sleep 0.2; done"
SSHD_CONFIG, RELOAD_SSHD = "/etc/ssh/sshd_config", "kill -HUP $(cat /run/sshd.pid); sleep 1"
OWN_MOUNT = (
    f"rm {SHARED}; mkdir {SHARED}; mount -t tmpfs -o {{}},size=2g,uid=oneadmin tmpfs {SHARED}"
)
LINK_AGAIN = f"umount {SHARED} || true; rm -r {SHARED}; ln -s /shared/datastore-101 {SHARED}"


def _version(old: str, new: str) -> str:
    return shadow("virsh", f'set -o pipefail; /usr/bin/virsh "$@" | sed -E "s/{old}/{new}/"')


def _without_sudo(program: str) -> str:
    return f"sed -i '\\,/{program}\\b,d' {SUDOERS}"


FAULTS = {
    "no emulator": Fault(
        _version("<domain type='qemu'.>", ""),
        "^ERROR: libvirt finds no QEMU.*apt install qemu-system",
        "rm /usr/local/bin/virsh",
    ),
    "old libvirt": Fault(
        _version("daemon: .*", "daemon: 6.10.0"),
        "libvirt 6.10 is too old",
        "rm /usr/local/bin/virsh",
    ),
    "older QEMU": Fault(
        _version("hypervisor: QEMU .*", "hypervisor: QEMU 5.2.0"),
        "Its QEMU 5.2 may not take running VMs from 10",
        "rm /usr/local/bin/virsh",
    ),
    "another tar": Fault(
        shadow("tar", "echo bsdtar 3.6"), "tar is not from GNU tar", "rm /usr/local/bin/tar"
    ),
    "group": Fault("gpasswd -d oneadmin libvirt", "no longer in the group libvirt"),
    "read-only mount": Fault(
        f"mkdir -p {DATASTORES}/0; mount -t tmpfs -o ro,size=2g,uid=oneadmin none {DATASTORES}/0",
        "Datastore 0: .* is mounted read-only",
    ),
    "owner": Fault(f"install -d -o root {DATASTORES}/0", "Datastore 0: oneadmin cannot write"),
    "not mounted": Fault(
        f"rm {SHARED}; install -d -o oneadmin {SHARED}", f"{SHARED} is not mounted", LINK_AGAIN
    ),
    "not shared": Fault(OWN_MOUNT.format("rw"), f"{SHARED} is not shared", LINK_AGAIN),
    "no bridge": Fault(
        "ip link set br0 down; ip link set br0 name br1",
        "Network 0: bridge br0 is missing",
        "ip link set br1 name br0; ip link set br0 up",
    ),
    "no PHYDEV": Fault(
        "ip link set trunk name other",
        "Networks 1, 2: PHYDEV trunk is missing",
        "ip link set other name trunk",
    ),
    "address on PHYDEV": Fault(
        "ip address add 192.0.2.1/32 dev plain",
        "Network 3: plain has an address of the host",
        "ip address flush dev plain",
    ),
    "MTU for VXLAN": Fault("ip link set trunk mtu 1500", "Network 2: trunk has an MTU of 1500"),
    "MTU of a port": Fault("ip link set eth1 mtu 1400", "Network 0: eth1 has an MTU of 1400"),
    "sudo for ip": Fault(_without_sudo("ip"), "Networks 1, 2, 3: sudo ip link.*oneadmin-ip"),
    "sudo for nft": Fault(_without_sudo("nft"), "Networks 1, 2, 3: .*firewall.*oneadmin-nft"),
    "br_netfilter": Fault(
        "sysctl net.bridge.bridge-nf-call-iptables=0",
        "Security groups need br_netfilter",
        "sysctl net.bridge.bridge-nf-call-iptables=1",
    ),
    "no key for peers": Fault(
        "mv ~oneadmin/.ssh/id_ed25519{,.off}",
        "VMs cannot migrate: node2 cannot log in|Datastore 100: node2 cannot log in",
        "mv ~oneadmin/.ssh/id_ed25519{.off,}",
    ),
    "the zone's key": Fault(
        "mv ~oneadmin/.ssh/authorized_keys{,.off}",
        "A new connection fails.*refuses the login",
        "mv ~oneadmin/.ssh/authorized_keys{.off,}",
    ),
    "no forwarding": Fault(
        f"echo AllowTcpForwarding no >> {SSHD_CONFIG}; {RELOAD_SSHD}",
        "VMs cannot migrate live: sshd on .* forbids TCP forwarding",
        f"sed -i '$d' {SSHD_CONFIG}; {RELOAD_SSHD}",
    ),
    "host name": Fault("hostname node1", "same host name as 10", "hostname node2"),
}


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with temporary(tmp_path_factory.mktemp("lab"), 3, kvm=False) as lab:
        for host in lab.hosts:
            as_root(host, "ip link add trunk mtu 1550 type veth peer name plain")
        yield lab


@pytest.fixture(scope="module")
def zone(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Servers]:
    with servers.running(tmp_path_factory.mktemp("zone"), lab) as zone:
        cloud = Cloud(zone.client(), lab)
        cloud.register()
        cloud.system_datastore("shared", "shared")
        for name, driver in (
            ("vlan", "802.1Q VLAN_ID=7"),
            ("vxlan", "vxlan VLAN_ID=8 GUEST_MTU=1500"),
        ):
            cloud.ensure("vn", name, f"VN_MAD={driver} PHYDEV=trunk", -1)
        cloud.ensure("vn", "plain", "VN_MAD=bridge PHYDEV=plain BRIDGE=br9", -1)
        for host in lab.hosts:
            cloud.call("host.update", cloud.host_id(host), bmc.start(lab, host), 1)
        yield zone
        assert not zone.exceptions()


@pytest.fixture
def cloud(zone: Servers, lab: Lab) -> Iterator[Cloud]:
    yield Cloud(zone.client(), lab)
    zone.heal()
    assert all(host.has_power() for host in lab.hosts)


@pytest.fixture
def host(lab: Lab) -> Host:
    """Host 1 of the zone. Host 0 is the storage host."""
    return lab.hosts[1]


@contextmanager
def updated(cloud: Cloud, host: Host, attributes: str) -> Iterator[None]:
    cloud.call("host.update", cloud.host_id(host), attributes, 1)
    try:
        yield
    finally:
        cloud.call("host.update", cloud.host_id(host), bmc.start(cloud.lab, host), 1)


def test_good_hosts_have_no_finding_and_stay_as_they_are(cloud: Cloud, host: Host) -> None:
    state = f"ip -o link; nft list ruleset; ss -ltn; find -L {DATASTORES} -printf '%p %C@\\n'"
    assert [findings(cloud, it) for it in cloud.lab.hosts] == [[]] * 3
    before = as_root(host, state)
    assert onehost_check(cloud, "1") == (0, f"{host.address}: no problems found\n", "")
    assert as_root(host, state) == before


@pytest.mark.parametrize("name", FAULTS)
def test_a_fault_is_named_until_it_is_repaired(cloud: Cloud, host: Host, name: str) -> None:
    assert_named(cloud, host, FAULTS[name])


def test_only_a_migration_address_that_fails_is_named(cloud: Cloud, host: Host) -> None:
    def found_with(address: str) -> list[str]:
        cloud.call("host.update", cloud.host_id(host), f'MIGRATION_ADDRESS = "{address}"', 1)
        return findings(cloud, host)

    try:
        assert found_with(host.address) == []
        (finding,) = found_with(cloud.lab.address(99))
    finally:
        assert found_with("") == []
    assert "cannot migrate live: Check the MIGRATION_ADDRESS" in finding


def test_a_domain_that_libvirt_refuses_is_named(cloud: Cloud, host: Host) -> None:
    for attribute, finding in (
        ("RAW=\"<devices><sound model='none'/></devices>\"", "the default settings would not"),
        ("SPICE_OPTIONS=\"<sound model='ich6' x='y'/>\"", "SPICE would not start: .*validate"),
    ):
        cloud.call("host.update", cloud.host_id(host), attribute, 1)
        try:
            (line,) = findings(cloud, host)
        finally:
            cloud.call("host.update", cloud.host_id(host), 'RAW="" SPICE_OPTIONS=""', 1)
        assert re.match(f"WARNING: VMs with {finding}", line)
    assert findings(cloud, host) == []


def test_what_the_emulator_lacks_is_a_note_and_a_reason_to_refuse(cloud: Cloud, host: Host) -> None:
    vm = cloud.call("vm.allocate", "CPU=1 MEMORY=16 GRAPHICS=[TYPE=SPICE]", True)
    with broken(host, _version("<value>(spice|qxl)<.value>", ""), "rm /usr/local/bin/virsh"):
        assert findings(cloud, host) == []
        assert {
            "It gets no VMs with SPICE: No graphics type spice",
            "It gets no VMs with QXL: No video model qxl",
        } <= set(limits(cloud, host))
        with pytest.raises(ApiError, match="No graphics type spice"):
            cloud.call("vm.deploy", vm, cloud.host_id(host), False, -1)
    assert not [it for it in limits(cloud, host) if "SPICE" in it]
    cloud.call("vm.action", "terminate-hard", vm)


def test_a_sudo_rule_of_an_earlier_release_is_no_problem(cloud: Cloud, host: Host) -> None:
    edit = f"sed -i 's/nft {{}} -f/nft {{}} -f/' {SUDOERS}*"
    with broken(host, edit.format("-c", "-x"), edit.format("-x", "-c")):
        code, _, skipped = onehost_check(cloud, host.address)
    assert code == 0
    assert skipped.startswith("Not checked: the firewall rules, because sudo refuses nft -c. Run")


def test_qemu_conf_is_read_as_libvirt_reads_it(cloud: Cloud, host: Host) -> None:
    """The first of two settings counts, so the fix has to remove it."""
    prepended = f"sed -i '1i user = \"root\"\\ndynamic_ownership = 1' {QEMU_CONF}"
    as_root(host, f"{prepended}; {RESTART_LIBVIRT}")
    assert "+0:+9869" in host.virsh("capabilities")
    (finding,) = findings(cloud, host)
    assert 'needs user = "oneadmin", dynamic_ownership = 0.' in finding
    as_root(host, finding.partition("host: ")[2].rpartition(" && ")[0])
    (finding,) = findings(cloud, host)
    assert "libvirt has not read the user and group" in finding
    as_root(host, RESTART_LIBVIRT)
    with broken(host, f"chmod 600 {QEMU_CONF}", f"chmod 640 {QEMU_CONF}"):
        code, _, errors = onehost_check(cloud, "1")
        assert (code, errors.split(",")[0]) == (0, "Not checked: dynamic_ownership")


def test_a_new_group_counts_at_once(cloud: Cloud, host: Host) -> None:
    agents = host.run("pgrep", "-f", "oned.agent.serv[e]").split()
    as_root(host, f"gpasswd -d oneadmin libvirt; kill {' '.join(agents)}")
    settle(lambda: not any("usermod" in it for it in stored(cloud, host)))
    refused = "^ERROR: libvirt does not answer.*usermod -aG libvirt"
    assert_named(cloud, host, Fault("true", refused, "usermod -aG libvirt oneadmin"))


def test_a_host_without_kvm_is_in_error(cloud: Cloud, host: Host) -> None:
    cloud.call("host.update", 1, "VM_MAD = kvm", 1)
    try:
        (finding,) = findings(cloud, host)
    finally:
        cloud.call("host.update", 1, "VM_MAD = qemu", 1)
    assert finding.startswith("ERROR: KVM is not available")
    assert findings(cloud, host) == []


def test_only_the_odd_host_is_blamed(cloud: Cloud, host: Host) -> None:
    with broken(host, OWN_MOUNT.format("rw"), LINK_AGAIN):
        assert [len(findings(cloud, it)) for it in cloud.lab.hosts] == [0, 1, 0]


def test_a_busy_datastore_counts_as_shared(cloud: Cloud, host: Host) -> None:
    busy = f"echo; until read -t 0.02 _ || [ $? = 1 ]; do mkdir {SHARED}/x; rmdir {SHARED}/x; done"
    with running_on(host, "bash", "-c", busy):
        assert findings(cloud, host) == []


def test_a_hanging_mount_hides_no_other_finding(cloud: Cloud, host: Host) -> None:
    with (
        broken(
            host,
            f"rm {SHARED}; ip link set trunk mtu 1500",
            f"{LINK_AGAIN}; ip link set trunk mtu 1550",
        ),
        running_on(host, "sh", "-c", HANGING_MOUNT, SHARED),
    ):
        hanging, mtu = findings(cloud, host)
        assert hanging.startswith(f"WARNING: {SHARED} does not answer")
        assert "MTU" in mtu
        assert findings(cloud, cloud.lab.hosts[0]) == []
    assert findings(cloud, host) == []


def test_open_vswitch_counts_only_in_the_cluster_that_uses_it(cloud: Cloud, host: Host) -> None:
    cluster = cloud.call("cluster.allocate", "other")
    template = f"NAME=switch VN_MAD=ovswitch {openvswitch.ATTRIBUTES}"
    network = cloud.call("vn.allocate", template, cluster)
    try:
        assert findings(cloud, host) == []
        cloud.call("cluster.addvnet", 0, network)
        (finding,) = findings(cloud, host)
        assert f"Network {network}: Open vSwitch does not run" in finding
        openvswitch.start(host)
        assert_named(cloud, host, Fault(_without_sudo("ovs-vsctl"), "oneadmin-ovs"))
        assert_named(cloud, host, Fault(_without_sudo("ovs-ofctl"), "oneadmin-ofctl"))
    finally:
        cloud.call("vn.delete", network)


def test_the_fence_device_is_asked_for_its_status(cloud: Cloud, host: Host) -> None:
    password = "wrong  'pass"
    with updated(cloud, host, f'FENCE_PASSWORD = "{password}"'):
        (finding,) = findings(cloud, host)
        assert "cannot fence it: fence_ipmilan" in finding
    with updated(cloud, host, bmc.start(cloud.lab, cloud.lab.hosts[2])):
        assert "same fence device as 10" in "".join(findings(cloud, host))
    with updated(cloud, host, "FENCE_AGENT = fence_missing"):
        assert "fence_missing is not installed" in "".join(findings(cloud, host))
        assert "It cannot fence other hosts" in "".join(findings(cloud, cloud.lab.hosts[0]))
    assert [findings(cloud, it) for it in cloud.lab.hosts] == [[]] * 3


def test_a_fence_agent_runs_only_on_request_and_leaks_nothing(cloud: Cloud, host: Host) -> None:
    calls = cloud.lab.shared / "fence-calls"
    script = f"tee -a /shared/{calls.name} >&2; exit $(cat /shared/status)"
    for each in cloud.lab.hosts:
        as_root(each, f"{shadow('fence_echo', script)}; echo 1 > /shared/status")
    with updated(cloud, host, 'FENCE_AGENT = fence_echo\nFENCE_PASSWORD = "top  secret"'):
        with broken(host, "ip link set trunk mtu 1500", "ip link set trunk mtu 1550"):
            settle(lambda: not stored(cloud, host))
        assert not calls.exists()
        (finding,) = findings(cloud, host)
        assert 'password="***"' in finding
        assert "secret" not in finding
        as_root(host, "echo 2 > /shared/status")
        assert "says that it is off" in "".join(findings(cloud, host))
    assert [it for it in calls.read_text().split() if "action" in it] == ["action=status"] * 2
    settle(lambda: stored(cloud, host))  # The finding was about another device.


def test_findings_follow_the_zone_and_nothing_happens_at_rest(
    cloud: Cloud, zone: Servers, host: Host
) -> None:
    network = cloud.call("vn.allocate", "NAME=new VN_MAD=dummy BRIDGE=br7", -1)
    name, _ = zone.leader()
    zone.inject(servers.Fault.KILL, name)  # before it has checked anything
    zone.heal()
    for each in cloud.lab.hosts:
        settle(lambda it=each: "bridge br7 is missing" not in "".join(stored(cloud, it)))
    as_root(host, "ip link add br7 up type bridge")
    settle(lambda: stored(cloud, host))
    cloud.call("vn.delete", network)
    settle(lambda: [it for it in cloud.lab.hosts if stored(cloud, it)])
    time.sleep(2 * checker.SETTLE_SECONDS)
    logins = "grep -c Accepted /var/log/sshd.log"
    before = int(as_root(host, logins))
    time.sleep(checker.RECHECK_SECONDS[0] + checker.SETTLE_SECONDS)
    assert int(as_root(host, logins)) == before + 1  # that of this test


def test_the_command_outlasts_the_leader(cloud: Cloud, zone: Servers, host: Host) -> None:
    name, _ = zone.leader()
    follower = Cloud(zone.client(avoiding=name), cloud.lab)
    held = shadow(
        "tar", "touch /shared/held; while [ -e /shared/hold ]; do sleep 0.1; done; echo x"
    )
    (hold := cloud.lab.shared / "hold").touch()
    with (
        broken(host, held, "rm /usr/local/bin/tar"),
        subprocess.Popen(command(follower, "1"), stdout=subprocess.PIPE, text=True) as running,
    ):
        settle(lambda: not (cloud.lab.shared / "held").exists())
        zone.inject(servers.Fault.KILL, name)
        hold.unlink()
        assert running.communicate()[0].startswith("WARNING: tar is not from GNU tar")
        assert running.returncode == FAILED
    assert findings(follower, host) == []


def test_states_formats_and_rights(cloud: Cloud, host: Host) -> None:
    cloud.call("host.status", 1, 1)
    with broken(host, "ip link set trunk mtu 1500", "ip link set trunk mtu 1550"):
        code, output, _ = onehost_check(cloud, "1", "--json")
    (finding,) = json.loads(output)["HOST_CHECK"]["FINDINGS"]["FINDING"]
    assert (code, finding["SEVERITY"], "MTU" in finding["TEXT"]) == (FAILED, "WARNING", True)
    assert cloud.info("host", 1).findtext("STATE") == "4"
    assert "<FINDINGS/>" in onehost_check(cloud, "1", "-x")[1]
    cloud.call("host.status", 1, 2)
    assert "is offline" in onehost_check(cloud, "1")[2]
    cloud.call("host.status", 1, 0)
    assert findings(cloud, host) == []
    cloud.call("user.allocate", "alice", "a-secret", "core")
    for name in ("1", host.address, "unknown"):
        code, output, errors = onehost_check(cloud, name, session="alice:a-secret")
        assert (code, output, "Not authorized" in errors) == (FAILED, "", True)
    assert "HOST named unknown not found" in onehost_check(cloud, "unknown")[2]


def test_an_unreachable_host_is_an_error_and_no_finding_of_others(cloud: Cloud, host: Host) -> None:
    host.cut()
    try:
        (finding,) = findings(cloud, host)
        assert finding.startswith("ERROR: ")
        code, _, errors = onehost_check(cloud, "0")
        assert (code, f"Not checked: the way to {host.address}" in errors) == (0, True)
    finally:
        host.heal()
    assert findings(cloud, host) == []


def test_scheduler_forecast_and_maintenance_know_what_a_host_lacks(
    cloud: Cloud, host: Host
) -> None:
    def text(path: str) -> str:
        return cloud.info("vm", vm).findtext(path, "")

    oid = cloud.host_id(host)
    template = vm_template(cloud.import_image("tiny", guests.tiny()))
    wishes = f'SCHED_REQUIREMENTS="ID={oid}" SCHED_DS_REQUIREMENTS="ID=101" HA_POLICY=RESTART'
    with broken(host, f"rm {SHARED}; install -d -o oneadmin {SHARED}", LINK_AGAIN):
        assert findings(cloud, host)
        vm = cloud.call("vm.allocate", f"{template} {wishes}", False)
        settle(lambda: "Datastore 101 is not mounted" not in text(".//SCHED_MESSAGE"))
    settle(lambda: text("LCM_STATE") != "3", 3 * checker.STORAGE_SECONDS)

    cloud.call("vm.update", vm, "HA_POLICY=RESTART", 0)
    with broken(host, OWN_MOUNT.format("rw"), LINK_AGAIN):
        assert findings(cloud, host)
        assert "is other storage" in cloud.call("vm.ha", vm)
    assert findings(cloud, host) == []

    cloud.call("host.flush", oid)
    settle(lambda: "EMPTIED" not in cloud.call("host.maintenance", oid), 120)
    host.cut()
    try:
        settle(lambda: not cloud.info("host", oid).findtext("TEMPLATE/ERROR"))
        cloud.call("host.status", oid, 0, True)
        time.sleep(12)  # Longer than HA_FENCE_DELAY.
        assert "waiting for the host" in cloud.call("host.maintenance", oid)
        assert host.has_power()
    finally:
        host.heal()
    settle(lambda: cloud.call("host.maintenance", oid) != "<MAINTENANCE/>", 120)
    assert f"one-{vm}" in host.domains()
    cloud.call("vm.action", "terminate-hard", vm)
    settle(lambda: text("STATE") != "6")


def test_a_storage_host_needs_no_registration(cloud: Cloud, host: Host) -> None:
    """It comes last, because it deletes the host."""
    cloud.call("host.delete", cloud.host_id(host))
    store = cloud.ensure("datastore", "far", f"DS_MAD=fs TM_MAD=ssh BRIDGE_LIST={host.address}", -1)
    as_root(host, f"install -d -o root {DATASTORES}/{store}")
    code, output, _ = onehost_check(cloud, host.address)
    assert code == FAILED
    assert output.startswith(f"WARNING: Datastore {store}: oneadmin cannot write")
    as_root(host, f"chown oneadmin {DATASTORES}/{store}; gpasswd -d oneadmin libvirt")
    assert onehost_check(cloud, host.address)[:2] == (0, f"{host.address}: no problems found\n")

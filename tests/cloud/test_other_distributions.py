"""What sets RHEL and Ubuntu apart, on Debian hosts whose agents run on Python 3.9."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from lab.cloudlab import servers
from lab.cloudlab.cloud import DATASTORES, Cloud, settle, vm_template
from lab.cloudlab.servers import Servers
from lab.hostlab import full_hosts, guests, stand_ins
from lab.hostlab.lab import Host, Lab, temporary
from lab.hostlab.processes import succeeds
from oned.agent.protocol import tpm_setup
from oned.model.vm_states import State
from oned.resources.zone.activation import tpms
from tests.cloud.host_checks import Fault, as_root, assert_named, broken, findings, onehost_check
from tests.cloud.host_checks import shadow as shadowed
from tests.cloud.tenants import Tenant, check_filters, reaches

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

BR_NETFILTER = (
    "sysctl net.bridge.bridge-nf-call-iptables={0} net.bridge.bridge-nf-call-ip6tables={0}"
)
NEIGHBOURS = """
ip link add br5 up type bridge
for n in 1 2; do
    ip netns add n$n
    ip link add v$n up master br5 type veth peer name eth0 netns n$n
    ip -n n$n address add 192.0.2.$n/24 dev eth0
    ip -n n$n address add 2001:db8::$n/64 dev eth0 nodad
    ip -n n$n link set eth0 up
done
ip netns exec n2 setsid python3 -m http.server --bind :: --directory /mnt 80 >/dev/null 2>&1 &
"""
NO_NEIGHBOURS = "kill $(ip netns pids n2); ip netns delete n1; ip netns delete n2; ip link del br5"


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with temporary(tmp_path_factory.mktemp("lab")) as lab:
        for host in lab.hosts:
            stand_ins.use_oldest_python(host)
        yield lab


@pytest.fixture(scope="module")
def zone(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Servers]:
    """One server, and no gates: their wrapper would replace python3."""
    with servers.running(tmp_path_factory.mktemp("zone"), lab, size=1) as zone:
        Cloud(zone.client(), lab).register()
        yield zone
        assert not zone.exceptions()


@pytest.fixture
def host(lab: Lab) -> Host:
    return lab.hosts[1]


@contextmanager
def firewalld(*hosts: Host) -> Iterator[None]:
    for host in hosts:
        stand_ins.start_firewalld(host)
    try:
        yield
    finally:
        for host in hosts:
            stand_ins.stop_firewalld(host)


def neighbours_connect(host: Host) -> list[bool]:
    """Over IPv4 and IPv6, on a bridge that the zone does not know."""
    curl = "ip netns exec n1 curl -sm 3 -o /dev/null"
    return [succeeds(*host.ssh("root"), f"{curl} {it}") for it in ("192.0.2.2", "[2001:db8::2]")]


def follow(host: Host, finding: str) -> None:
    """The lab's kernel has the module already, and root needs no sudo."""
    as_root(host, 'sudo() { "$@"; }; modprobe() { :; }; ' + finding.rpartition("the host: ")[2])


def reported(cloud: Cloud, host: Host, name: str, value: str) -> None:
    def differs() -> str:
        found = cloud.info("host", oid).findtext(f"TEMPLATE/{name}", "")
        return "" if value in found else f"{name} is {found}"

    oid = cloud.host_id(host)
    cloud.call("host.status", oid, 0)  # as `onehost forceupdate` does
    settle(differs)


def test_the_agents_run_on_python_3_9(cloud: Cloud, host: Host) -> None:
    assert findings(cloud, host) == []
    agent = host.run("pgrep", "-nf", "oned.agent.serv[e]").strip()
    assert host.run("readlink", f"/proc/{agent}/exe").strip().endswith("python3.9")


def test_no_advice_cuts_off_a_guest(cloud: Cloud, host: Host) -> None:
    network = cloud.call(
        "vn.allocate", "NAME=tunnel VN_MAD=vxlan VLAN_ID=9 PHYDEV=eth0 MTU=1450", -1
    )
    try:
        with (
            broken(host, BR_NETFILTER.format(0), BR_NETFILTER.format(1)),
            broken(host, NEIGHBOURS, NO_NEIGHBOURS),
            firewalld(host),
        ):
            settle(lambda: not all(neighbours_connect(host)))
            found = findings(cloud, host)
            texts = ("firewalld would cut off guests", "drops VXLAN")
            assert [sum(it in line for line in found) for it in texts] == [1, 1]
            assert len(found) == len(texts)

            as_root(host, BR_NETFILTER.format(1))
            assert neighbours_connect(host) == [False, False]
            assert "firewalld drops the packets of guests" in "".join(findings(cloud, host))
            as_root(host, BR_NETFILTER.format(0))

            for line in (*found, found[0]):  # Each may be repeated.
                follow(host, line)
                assert neighbours_connect(host) == [True, True]
            assert findings(cloud, host) == []
    finally:
        cloud.call("vn.delete", network)


def test_a_forward_policy_of_iptables_is_named(cloud: Cloud, host: Host) -> None:
    rule = "-I FORWARD -m physdev --physdev-is-bridged -j ACCEPT"
    with broken(host, "iptables -P FORWARD DROP", "iptables -P FORWARD ACCEPT; iptables -F"):
        (finding,) = findings(cloud, host)
        assert "(table ip filter) drops the packets of guests" in finding
        assert rule in finding
        as_root(host, f"iptables {rule}")
        assert findings(cloud, host) == []


def test_guests_work_behind_firewalld_as_the_guide_opens_it(cloud: Cloud, zone: Servers) -> None:
    here, there = cloud.lab.hosts
    with firewalld(here, there):
        for host in (here, there):
            names = {"192.168.150.0": cloud.lab.address(0)}
            full_hosts.follow(host, "open-host-ports.md#Open firewalld", names)
        tenant = Tenant.create(cloud, zone, "alice", "192.0.2.10")
        settle(lambda: not reaches(tenant.first, tenant.second, 1))
        check_filters(tenant.first, tenant.second)
        tenant.first.change("migrate", cloud.host_id(there), True)
        assert there.domains().count(f"one-{tenant.first.vm}") == 1
        settle(lambda: not reaches(tenant.first, tenant.second, 1))
        assert not [it for it in findings(cloud, here) if "firewall" in it]
        cloud.clear()
        cloud.call("vn.delete", tenant.network)


def test_the_advice_opens_a_closed_etc_libvirt(cloud: Cloud, host: Host) -> None:
    with broken(host, "chmod 700 /etc/libvirt", "chmod 755 /etc/libvirt"):
        _, _, skipped = onehost_check(cloud, host.address)
        assert skipped.startswith("Not checked: dynamic_ownership")
        follow(host, skipped)
        assert onehost_check(cloud, host.address)[::2] == (0, "")


def test_with_firmware_for_q35_only(cloud: Cloud, host: Host) -> None:
    other, folder = cloud.lab.hosts[0], host.path("/etc/qemu/firmware")
    folder.mkdir(parents=True)
    for path in Path("/usr/share/qemu/firmware").glob("*x86_64*.json"):
        content = json.loads(path.read_text())
        content["targets"] = [{"architecture": "x86_64", "machines": ["pc-q35-*"]}]
        (folder / path.name).write_text(json.dumps(content))
    template = vm_template(cloud.import_image("tiny", guests.tiny()), 128)
    with broken(host, "true", "rm -r /etc/qemu/firmware"):
        reported(cloud, host, "UEFI_MACHINES", "x86_64:q35")
        settle(lambda: "x86_64:pc" in cloud.info("host", 1).findtext("*/UEFI_MACHINES", ""))
        (finding,) = findings(cloud, host)
        assert "no UEFI firmware for the machine type pc" in finding

        vm = cloud.deploy(f"{template} OS=[FIRMWARE=UEFI]", host)
        cloud.wait_for_vm(vm, State.RUNNING)
        assert "pc-q35" in host.virsh("dumpxml", f"one-{vm}")

        preferring = f'SCHED_RANK="ID" {template} OS=[FIRMWARE=UEFI, MACHINE=pc]'
        cloud.wait_for_vm(vm := cloud.call("vm.allocate", preferring, False), State.RUNNING)
        assert other.domains() == [f"one-{vm}"]


def test_without_the_firmware_of_the_other_host(cloud: Cloud, host: Host) -> None:
    hide = "mkdir -p /etc/qemu/firmware; cd /usr/share/qemu/firmware"
    hide += "; for it in *x86_64*; do : > /etc/qemu/firmware/$it; done"
    with broken(host, hide, "rm -r /etc/qemu/firmware"):
        (finding,) = findings(cloud, host)
        assert "no UEFI firmware for x86_64, x86_64-secure, so" in finding
        assert findings(cloud, cloud.lab.hosts[0]) == []


def _swtpm(change: str) -> str:
    """A denial of AppArmor, as swtpm meets it. This kernel confines nothing."""
    return shadowed("swtpm", f'{change}\nexec /usr/bin/swtpm "$@"')


CLOSE_INHERITED = 'for n in $(seq 3 99); do eval "exec $n>&-"; done'
TPM_FAULTS = {
    "socket": (_swtpm('set -- "${@/path=/path=/denied}"'), "does not start"),
    "state": (_swtpm('set -- "${@/dir=*,/dir=/usr,}"'), "cannot write its state"),
    "lock": (_swtpm(CLOSE_INHERITED), "does not keep its lock"),
    "tools": ("mount --bind /dev/null /usr/bin/swtpm_setup", "install.* swtpm-tools"),
    "libvirt": (
        shadowed(
            "virsh", 'set -o pipefail; /usr/bin/virsh "$@" | sed "s/daemon: .*/daemon: 8.0.0/"'
        ),
        "libvirt 8.0 is too old",
    ),
}


@pytest.mark.parametrize("name", TPM_FAULTS)
def test_a_tpm_that_would_not_start_is_named(cloud: Cloud, host: Host, name: str) -> None:
    cause, text = TPM_FAULTS[name]
    repair = "rm -f /usr/local/bin/{swtpm,virsh}; umount -q /usr/bin/swtpm_setup || true"
    with broken(host, cause, repair):
        reported(cloud, host, "SWTPM", "NO")
    assert_named(cloud, host, Fault(cause, f"It gets no VMs with a TPM: .*{text}", repair))
    reported(cloud, host, "SWTPM", "YES")
    left = f"find {DATASTORES} {tpm_setup.SOCKETS} /var/lib/libvirt/qemu -name '*trial*'"
    settle(lambda: as_root(host, f"{left}; pgrep -a swtpm || true"))


def test_the_check_and_the_survey_print_the_rules_for_a_profile(cloud: Cloud, host: Host) -> None:
    def surveyed() -> str:
        output = subprocess.check_output([*host.ssh(), "sh"], input=tpms.SCRIPT, text=True)
        return tpms.fault([it.removeprefix("tpm ") for it in output.splitlines()])

    assert surveyed() == ""
    confined = _swtpm(f"grep -qs /.tpm/ {tpm_setup.LOCAL_RULES} || {{ {CLOSE_INHERITED}; }}")
    profile = f"mkdir -p /etc/apparmor.d/local; touch {tpm_setup.PROFILE}"
    with broken(host, f"{confined}\n{profile}", "rm -r /usr/local/bin/swtpm /etc/apparmor.d"):
        (finding,) = findings(cloud, host)
        assert finding.endswith(tpm_setup.ALLOW)
        assert surveyed().endswith(tpm_setup.ALLOW)
        follow(host, finding.partition(" && ")[0])
        assert host.read(tpm_setup.LOCAL_RULES)[0].splitlines() == [*tpm_setup.RULES]
        assert (findings(cloud, host), surveyed()) == ([], "")
        template = vm_template(cloud.import_image("tiny", guests.tiny()))
        cloud.wait_for_boot(cloud.deploy(f"{template} TPM=[MODEL=tpm-tis]", host))

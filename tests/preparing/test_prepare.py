"""``onehost prepare`` turns plain Debian machines into hosts that run a guest.

The tests share one zone of three servers, and build on each other.
"""

import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from oned.agent.protocol import requirements
from oned.cli.programs.onehost.script import build_script
from tests.hosts.hypervisors import BARE, IMAGE, Hypervisors
from tests.hosts.installed import InstalledLab
from tests.hosts.lab import unavailable, wait_until

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(unavailable() is not None, reason="needs root and namespaces"),
]

STATE = """
ip -o address | cut -d' ' -f2-7
stat -c '%n %y' /var/lib/dpkg/status /etc/passwd /etc/group /etc/sudoers.d/* \
    /etc/libvirt/qemu.conf /var/lib/one/.ssh/* 2>&1 || true
systemctl show -p InvocationID libvirtd
"""

AS_SERVER = """
groupadd --system --gid 9869 oneadmin
useradd --system --uid 9869 --gid oneadmin --home-dir /var/lib/one --shell /bin/bash oneadmin
install -d -m 750 -o oneadmin -g oneadmin /var/lib/one
runuser -u oneadmin -- sh -ec 'umask 077; mkdir ~/.ssh; printf %s "$0" > ~/.ssh/id_ed25519' "$0"
"""
"""Gives a machine the account of a server, and the zone's private key ``$0``."""

AS_RHEL = r"""
DEBIAN_FRONTEND=noninteractive apt-get install -qqy --no-install-recommends dnf rpm createrepo-c
cd "$(mktemp -d)"
for name; do
    printf '%s\n' "Name: $name" 'Version: 1' 'Release: 1' 'Summary: empty' 'License: MIT' \
        'BuildArch: noarch' %description %files > spec
    rpmbuild --quiet -bb --define '_rpmdir /srv/rpms' spec
done
createrepo_c --quiet /srv/rpms
mkdir -p /etc/yum.repos.d /etc/selinux
printf '%s\n' '[lab]' name=lab baseurl=file:///srv/rpms gpgcheck=0 > /etc/yum.repos.d/lab.repo
echo SELINUX=enforcing > /etc/selinux/config
chmod 700 /etc/libvirt
rm /etc/debian_version
"""
"""Gives a Debian host RHEL's dnf, and a repository with empty packages of the given names."""


class Site:
    """A zone on one machine, whose root may log in to the hypervisors."""

    def __init__(self, lab: InstalledLab, folder: Path) -> None:
        self.zone = folder / "zone"
        self.client = lab.boot("client")
        self.hypervisors = Hypervisors(lab, "node1", "node2")
        self.hypervisors.admit(self.client)
        self.nodes = self.hypervisors.computers

    def attempt(self, script: str) -> tuple[int, str]:
        """Return the exit code and the output of commands that root types on the client."""
        variables = {
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "ONE_XMLRPC": "http://127.0.0.1:12634/RPC2",
            "ONE_AUTH": str(self.zone / "one_auth"),
        }
        process = self.client.start("sh", "-ec", f"exec 2>&1; {script}", **variables)
        output = process.communicate()[0]
        return process.returncode, output

    def type(self, script: str) -> str:
        code, output = self.attempt(script)
        assert code == 0, output
        return output

    def refused(self, script: str) -> str:
        code, output = self.attempt(script)
        assert code != 0, output
        return output

    def until(self, script: str, text: str) -> None:
        wait_until(lambda: text in self.attempt(script)[1], f"{text} in: {script}", 300)

    def states(self) -> dict[str, str]:
        """Return what a run of the script could change on each machine."""
        return {name: node.shell(STATE) for name, node in self.nodes.items()}

    def script(self) -> str:
        return self.type("onehost prepare --script 2> /dev/null")

    def can_log_in(self, source: str, target: str) -> bool:
        login = f"runuser -u oneadmin -- ssh -oBatchMode=yes {target} echo yes 2>&1 || true"
        return self.nodes[source].shell(login).endswith("yes\n")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("prepare")
    lab = InstalledLab(folder, tmp_path_factory.mktemp("shared"))
    try:
        site = Site(lab, folder)
        try:
            site.type(f"oned zone up --dir {site.zone} --base-port 12630 > {folder}/up.log 2>&1")
            yield site
        finally:
            site.type(f"oned zone down --dir {site.zone}")
    finally:
        lab.end()


def test_it_shows_the_changes_and_makes_none_unconfirmed(site: Site) -> None:
    before = site.states()
    output = site.refused("onehost prepare node1 node2")
    for text in (
        "node2:",
        "qemu-system-x86",
        "create the user oneadmin",
        "nft -f -",
        "add --confirm",
    ):
        assert text in output
    key = site.nodes["node1"].shell("ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub").split()[1]
    assert f"trust the host key {key}" in output
    assert "Cannot resolve the name absent" in site.refused("onehost prepare --yes node1 absent")
    assert "Permission denied" in site.refused("onehost prepare --yes node1 nobody@node2")
    assert site.states() == before


def test_prepared_hosts_pass_the_check_and_run_a_guest(site: Site) -> None:
    zone_key = (site.zone / "ssh/id_ed25519").read_text()
    site.nodes["node2"].run("sh", "-ec", AS_SERVER, zone_key)
    addresses = site.nodes["node1"].shell("ip -o address")
    output = site.type("onehost prepare --yes node1 node2")
    assert site.nodes["node1"].shell("ip -o address") == addresses
    assert site.nodes["node2"].shell("cat /var/lib/one/.ssh/id_ed25519") == zone_key
    commands = re.findall(r"onehost create .*", output)
    assert len(commands) == 2
    site.type("\n".join(commands))
    site.type(
        f"""
        echo 'TM_MAD = shared' | onedatastore update system --append
        echo 'TM_MAD = shared' | onedatastore update default --append
        echo 'NAME = lan VN_MAD = fw AR = [TYPE = IP4, IP = 10.0.0.2, SIZE = 9]' | onevnet create
        oneimage create --datastore default --name tiny --path {IMAGE}
        """
    )
    for name in site.nodes:
        site.until(f"onehost check {name}", f"{name}: no problems found")
    site.until("oneimage list", "rdy")
    site.type("onevm create --name web --cpu 0.1 --memory 16 --disk tiny --nic lan")
    site.until("onevm list", "runn")
    wait_until(lambda: site.hypervisors.boots(0) == 1, "the guest has booted")


def test_a_second_run_changes_nothing(site: Site) -> None:
    before = site.states(), site.hypervisors.guests()
    output = site.type("onehost prepare --yes node1 node2")
    assert output.count("\n  - ") == 4, output  # only the two steps of the zone for each
    assert "onehost check node2" in output
    assert (site.states(), site.hypervisors.guests()) == before


def test_a_repair_leaves_the_guest_running(site: Site) -> None:
    (name,) = [name for name, running in site.hypervisors.guests().items() if running]
    node = site.nodes[name]
    qemu = node.shell("cat /run/libvirt/qemu/one-0.pid")
    node.shell("sed -i '1i dynamic_ownership = 1' /etc/libvirt/qemu.conf")
    node.shell("rm /etc/sudoers.d/oneadmin-nft")
    findings = site.refused(f"onehost check {name}")
    assert "dynamic_ownership = 0" in findings
    assert "oneadmin-nft" in findings
    assert "restart libvirt" in site.type(f"onehost prepare --yes {name}")
    site.type(f"onehost check {name}")
    assert node.shell("cat /run/libvirt/qemu/one-0.pid") == qemu


def test_the_next_leader_knows_the_hosts(site: Site) -> None:
    status = site.type(f"oned zone status --dir {site.zone}")
    (leader,) = [line.split()[-2] for line in status.splitlines() if "leader" in line]
    os.kill(int(leader), signal.SIGKILL)
    assert not list(site.zone.rglob("known_hosts"))
    site.until("onehost check node1", "no problems found")
    (source,) = [name for name, running in site.hypervisors.guests().items() if running]
    (target,) = {*site.nodes} - {source}
    site.type(f"onevm migrate --live web {target}")
    wait_until(lambda: site.hypervisors.guests() == {source: [], target: ["one-0"]}, "it has moved")


def test_the_printed_script_needs_no_root_login_anywhere(site: Site) -> None:
    site.hypervisors.add("node3", system=BARE)
    site.hypervisors.publish_names(site.client)
    for node in site.nodes.values():
        node.shell("rm -rf /root/.ssh")
    output = site.nodes["node3"].run("sh", "-c", site.script())
    command = output.rpartition("next: ")[2].replace("NAME", "node3")
    assert "not SHA256:x" in site.refused("onehost trust node3 --fingerprint SHA256:x")
    site.type(command)
    # Its QEMU is newer, so it gets a cluster of its own.
    site.type("onecluster create new; onehost create node3 -i qemu -v qemu --cluster new")
    for old in ("node1", "node2"):
        assert site.can_log_in(old, "node3")
        assert site.can_log_in("node3", old)
    site.type("onecluster adddatastore new system; onecluster adddatastore new default")
    site.type("onevm create --name new --cpu 0.1 --memory 16 --disk tiny --hold")
    site.type("onevm deploy new node3")
    site.until("onevm show new", "RUNNING")
    wait_until(lambda: site.hypervisors.boots(1) == 1, "the guest has booted")
    site.type("onevm terminate --hard new")
    site.until("onevm show 1", "DONE")
    for name in site.nodes:
        site.until(f"onehost check {name}", f"{name}: no problems found")


def test_a_changed_host_key_needs_replace(site: Site) -> None:
    node = site.nodes["node3"]
    node.shell(
        """
        rm /etc/ssh/ssh_host_* /var/lib/one/.ssh/id_ed25519*
        ssh-keygen -A
        systemctl restart ssh
        useradd --create-home --password '*' admin
        echo 'admin ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/admin
        """
    )
    site.hypervisors.admit(site.client)
    node.shell("mv /root/.ssh /home/admin; chown -R admin /home/admin")
    assert "onehost trust --replace node3" in site.refused("onehost check node3")
    assert "add --replace" in site.refused("onehost prepare --yes admin@node3")
    assert not site.can_log_in("node1", "node3")
    assert "CHANGED" in site.type("onehost prepare --yes --replace admin@node3")
    site.until("onehost check node3", "no problems found")
    assert site.can_log_in("node1", "node3")
    accepted = site.nodes["node1"].shell("cat /var/lib/one/.ssh/authorized_keys")
    assert accepted.count("onezone:node3") == 1


def test_a_host_that_is_down_is_left_out_and_a_forgotten_one_locked_out(site: Site) -> None:
    site.nodes["node2"].shell("systemctl stop ssh")
    assert "When it is back: onehost trust node2" in site.type("onehost trust --yes node3")
    site.nodes["node2"].shell("systemctl start ssh")
    assert "still uses node3" in site.refused("onehost forget node3")
    assert site.can_log_in("node3", "node1")
    site.type("onehost delete node3; onehost forget node3")
    assert not site.can_log_in("node3", "node1")
    assert site.can_log_in("node2", "node1")


def test_a_storage_host_gets_no_libvirt(site: Site) -> None:
    site.hypervisors.add("nas")
    site.hypervisors.admit(site.client)
    site.type("onehost prepare --yes --storage nas")
    site.type("echo 'NAME = nas DS_MAD = fs TM_MAD = ssh BRIDGE_LIST = nas' | onedatastore create")
    assert site.nodes["nas"].shell("command -v libvirtd sudo || true") == ""
    for name in ("nas", "node1"):
        site.until(f"onehost check {name}", f"{name}: no problems found")


def test_a_storage_host_cannot_log_in_and_a_check_removes_its_former_key(site: Site) -> None:
    assert site.can_log_in("node1", "nas")
    assert not site.can_log_in("nas", "node1")
    key = site.nodes["nas"].shell("cut -d' ' -f1,2 /var/lib/one/.ssh/id_ed25519.pub").strip()
    site.nodes["node1"].shell(f"echo '{key} onezone:nas' >> /var/lib/one/.ssh/authorized_keys")
    site.until("onehost check node1", "node1: no problems found")
    assert "onezone:nas" not in site.nodes["node1"].shell("cat /var/lib/one/.ssh/authorized_keys")
    assert site.can_log_in("node2", "node1")


def test_br_netfilter_stays_out_behind_a_firewall(site: Site) -> None:
    node = site.nodes["node2"]
    unloaded = 'mount -t tmpfs none /proc/sys/net; sh -c "$0" sh --plan'
    plan = ("unshare", "--mount", "sh", "-ec", unloaded, site.script())
    node.shell("nft flush ruleset")
    assert "change: load br_netfilter" in node.run(*plan)
    node.shell("iptables -P FORWARD DROP")
    output = node.run(*plan)
    assert "might cut off guests" in output
    assert "change:" not in output


def test_guests_of_another_user_are_left_alone(site: Site) -> None:
    node = site.nodes["node2"]
    node.shell(
        """
        sed -i '1i user = "libvirt-qemu"' /etc/libvirt/qemu.conf
        systemctl restart libvirtd
        echo '<domain type="qemu"><name>own</name><memory>9999</memory><os><type>hvm</type></os>
            </domain>' | virsh define /dev/stdin
        """
    )
    before = node.shell(STATE)
    assert "would lose access to their disks" in site.refused("onehost prepare --yes node2")
    assert node.shell(STATE) == before
    node.shell("virsh undefine own; sed -i 1d /etc/libvirt/qemu.conf; systemctl restart libvirtd")


def test_with_dnf_it_installs_the_packages_of_rhel_and_asks_about_selinux(site: Site) -> None:
    node = site.nodes["node2"]
    names = {it.dnf for it in requirements.PACKAGES if it.machine in ("", "x86_64")}
    node.run("sh", "-ec", AS_RHEL, "sh", *names)
    assert "With --selinux-permissive" in site.refused("onehost prepare --yes node2")
    assert node.shell("cat /etc/selinux/config") == "SELINUX=enforcing\n"
    command = "onehost prepare --selinux-permissive node2"
    assert "WEAKEN THE HOST: make SELinux permissive" in site.refused(command)
    site.type(f"{command} --yes")
    assert set(node.shell("rpm --query --all --queryformat '%{NAME} '").split()) == names
    assert node.shell("cat /etc/selinux/config") == "SELINUX=permissive\n"
    node.shell("runuser -u oneadmin cat /etc/libvirt/qemu.conf")
    assert "change:" not in node.run("sh", "-c", site.script())


@pytest.mark.parametrize("options", [{}, {"is_storage": True}, {"weakens_selinux": True}])
def test_shellcheck_accepts_the_script(options) -> None:
    script = build_script("ssh-ed25519 AAAA", **options)
    subprocess.run(["shellcheck", "-"], input=script, text=True, check=True)

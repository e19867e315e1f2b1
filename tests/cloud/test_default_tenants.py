"""Two tenants who set nothing try each other's networks, addresses, screens, disks and records.

Each has a group, and a real guest on each host. The tests log in to the guests with SSH.
"""

import socket
import subprocess
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from lab.cloudlab.cloud import Cloud, id_of, settle
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests, openvswitch
from lab.hostlab.lab import Lab
from lab.processes import free_ports
from oned.cli.client import ClientError
from oned.model.vm_states import State
from tests.cloud.started_guests import started
from tests.cloud.tenants import address

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

SHARED, OWN = {"bridge": 0, "switch": 1}, {"bridge": 2, "switch": 3}
"""The ID of each guest's NIC on the networks that all may use, and on those of its tenant."""
SWITCH = f"""{openvswitch.ATTRIBUTES}
    VN_MAD = ovswitch_vxlan BRIDGE = switch PHYDEV = eth0 OUTER_VLAN_ID = 6000"""
NO_OFFLOAD = (
    "<commandline xmlns='http://libvirt.org/schemas/domain/qemu/1.0'>"
    "<arg value='-global'/><arg value='virtio-net-pci.csum=off'/></commandline>"
)
"""The userspace datapath of Open vSwitch would leave the checksums of a guest's TCP unfinished."""
NO_PASSWORD, PASSWORD = b"\1\1", b"\1\2"
"""What a VNC server offers: one type of security, and its number."""

on_both = pytest.mark.parametrize("kind", SHARED)


@dataclass
class Tenant:
    """``first`` has a console without settings. That of ``second`` listens on the network."""

    cloud: Cloud
    key: Path
    networks: list[int]
    first: Guest
    second: Guest

    def run(self, script: str) -> str:
        """Run a script in the first guest, and return its output."""
        options = f"-F none -i {self.key} -oUserKnownHostsFile={self.key}.hosts -oBatchMode=yes"
        command = ["ssh", *options.split(), "-oStrictHostKeyChecking=accept-new"]
        command += [f"root@{address(self.first, 0)}", script]
        return subprocess.run(
            command, capture_output=True, text=True, timeout=200, check=True
        ).stdout

    def succeeding(self, **commands: str) -> set[str]:
        """Run commands side by side in the first guest, and return the names of the successful."""
        jobs = (f"(({it}) >/dev/null 2>&1 && echo {name}) &" for name, it in commands.items())
        return set(self.run("\n".join((*jobs, "wait"))).split())


def ping(target: str) -> str:
    return f"ping -c 1 -W 5 {target} || ping -c 1 -W 5 {target}"


def fetch(target: str, port: int = 80) -> str:
    """Return a command that succeeds if a TCP port accepts a connection."""
    return f"nc -w 10 {target} {port} -e true"


def offer(cloud: Cloud, kind: str, text: str) -> int:
    """Create a template that every user may use."""
    oid = int(cloud.call(f"{kind}.allocate", text))
    cloud.call(f"{kind}.chmod", oid, -1, -1, -1, -1, -1, -1, 1, -1, -1)
    return oid


@pytest.fixture(scope="module")
def tenants(zone: Servers, lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> list[Tenant]:
    admin = Cloud(zone.client(), lab)
    for host in lab.hosts:
        openvswitch.start(host)
    addresses = "AR = [TYPE = IP4, IP = {}, SIZE = 9]".format
    shared = [
        admin.ensure("vn", "lan", f"VN_MAD=bridge BRIDGE=br0 {addresses(lab.address(60))}", -1),
        admin.ensure("vn", "untagged", f"{SWITCH} {addresses('203.0.113.10')}", -1),
    ]
    offers = {
        subnet: offer(admin, "vntemplate", f"NAME = {subnet} {link} AUTOMATIC_VLAN_ID = YES")
        for subnet, link in (("192.0.2", "VN_MAD=vxlan PHYDEV=eth0"), ("198.51.100", SWITCH))
    }
    image = admin.import_image("linux", guests.linux())
    admin.call("image.chmod", image, -1, -1, -1, -1, -1, -1, 1, -1, -1)
    text = f"""NAME = linux CPU = 0.05 MEMORY = {guests.LINUX_MEMORY_MB} DISK = [IMAGE_ID = {image}]
        CONTEXT = [NETWORK = YES, SSH_PUBLIC_KEY = "$USER[SSH_PUBLIC_KEY]"]
        GRAPHICS = [TYPE = VNC] RAW = [DATA = "{NO_OFFLOAD}"]"""
    template = offer(admin, "template", text)

    def create(number: int, name: str) -> Tenant:
        group = admin.call("group.allocate", name, True)
        user = admin.client.call("one.user.allocate", name, "a-long-secret", "core", [group])
        cloud = Cloud(replace(admin.client, session=f"{name}:a-long-secret"), lab)
        key = tmp_path_factory.mktemp(name) / "key"
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
        public = key.with_suffix(".pub").read_text().strip()
        cloud.call("user.update", user, f'SSH_PUBLIC_KEY = "{public}"', 1)
        own = [
            cloud.call("vntemplate.instantiate", oid, "", addresses(f"{subnet}.{number}0"))
            for subnet, oid in offers.items()
        ]
        nics = " ".join(f"NIC = [NETWORK_ID = {oid}, MODEL = virtio]" for oid in (*shared, *own))
        vms = []
        for host, more in zip(lab.hosts, ("", "GRAPHICS=[TYPE=VNC, LISTEN=0.0.0.0]"), strict=True):
            vms.append(cloud.call("template.instantiate", template, "", True, f"{nics} {more}"))
            admin.call("vm.deploy", vms[-1], admin.host_id(host), False, 0)
            cloud.wait_for_vm(vms[-1], State.RUNNING)
        return Tenant(cloud, key, own, *(Guest(cloud, zone, vm) for vm in vms))

    def is_silent(guest: Guest) -> str:
        try:
            with socket.create_connection((address(guest, 0), 22), 5) as connection:
                return "" if connection.recv(4) == b"SSH-" else "no greeting"
        except OSError as error:
            return f"SSH of VM {guest.vm}: {error}"

    made = [create(1, "alice"), create(2, "bob")]
    everyone = [guest for tenant in made for guest in (tenant.first, tenant.second)]
    settle(lambda: next(filter(None, map(is_silent, everyone)), ""), 400)
    return made


@pytest.fixture(params=[0, 1], ids=["alice", "bob"])
def pair(request: pytest.FixtureRequest, tenants: list[Tenant]) -> tuple[Tenant, Tenant]:
    """The tenant who tries, and the other one."""
    return tenants[request.param], tenants[1 - request.param]


def test_only_ssh_and_ping_come_in_from_outside(tenants: list[Tenant], lab: Lab) -> None:
    for tenant in tenants:
        assert tenant.run("echo $USER") == "root\n"
        for guest in (tenant.first, tenant.second):
            lab.hosts[0].run("busybox", "ping", "-c1", "-w20", address(guest, 0), user="root")
            with pytest.raises(TimeoutError):
                socket.create_connection((address(guest, 0), 80), 2)


@on_both
def test_a_tenants_network_has_only_its_own_guests(pair: tuple[Tenant, Tenant], kind: str) -> None:
    own, other = pair
    mine, near, far = (address(it, OWN[kind]) for it in (own.second, other.first, other.second))
    found = own.succeeding(ping=ping(mine), web=fetch(mine), near=ping(near), far=ping(far))
    assert found == {"ping", "web"}
    # No security group stops ARP, so this shows that the segments are apart.
    resolved = {line.split()[0] for line in own.run("grep 0x2 /proc/net/arp").splitlines()}
    assert resolved & {mine, near, far} == {mine}


@on_both
def test_a_shared_network_opens_only_ssh_and_ping(pair: tuple[Tenant, Tenant], kind: str) -> None:
    own, other = pair
    mine, near, far = (address(it, SHARED[kind]) for it in (own.second, other.first, other.second))
    found = own.succeeding(
        own=fetch(mine), ssh=fetch(far, 22), ping=ping(near), near=fetch(near), far=fetch(far)
    )
    assert found == {"own", "ssh", "ping"}


@on_both
def test_a_guest_cannot_take_another_address(tenants: list[Tenant], kind: str) -> None:
    own, other = tenants
    nic = SHARED[kind]
    device, target, stolen = f"eth{nic}", address(own.second, nic), address(other.first, nic)
    mac = other.cloud.info("vm", other.first.vm).findtext(f"TEMPLATE/NIC[NIC_ID='{nic}']/MAC")
    asks = f"arping -c 3 -f -w 6 -I {device}"
    output = own.run(f"""
        {asks} {target} >/dev/null && echo honest
        ip address add {stolen}/32 dev {device}
        {asks} -s {stolen} {target} >/dev/null && echo arp
        ping -c 1 -W 4 -I {stolen} {target} >/dev/null && echo ip
        ip address del {stolen}/32 dev {device}
        read former </sys/class/net/{device}/address
        ip link set {device} address {mac} && echo changed
        {asks} {target} >/dev/null && echo mac
        ip link set {device} address $former""")
    assert output.split() == ["honest", "changed"]
    assert other.succeeding(kept=ping(target)) == {"kept"}


def security_types(host: str, port: int) -> bytes:
    """Return what a VNC server asks of a new viewer."""
    with socket.create_connection((host, port), 60) as viewer, viewer.makefile("rb") as replies:
        viewer.sendall(replies.read(12))
        return replies.read(2)


def vnc_port(guest: Guest) -> int:
    return int(guest.cloud.info("vm", guest.vm).findtext("TEMPLATE/GRAPHICS/PORT", ""))


def test_a_screen_opens_only_for_its_owner(tenants: list[Tenant], lab: Lab) -> None:
    own, other = tenants
    here, there = (host.address for host in lab.hosts)
    with pytest.raises(ConnectionRefusedError):
        security_types(here, vnc_port(own.first))
    assert security_types(there, vnc_port(own.second)) == PASSWORD
    for guest in (own.first, own.second):
        listening = ("vnc", "--local-port", str(port := free_ports(1)[0]))
        with started(guest, *listening, session=own.cloud.client.session) as process:
            assert b"Listening" in process.stdout.readline(), process.stderr.read()
            assert security_types("127.0.0.1", port) == NO_PASSWORD
        with started(guest, *listening, session=other.cloud.client.session) as process:
            assert b"Not authorized" in process.communicate(timeout=60)[1]
    assert security_types(there, vnc_port(own.second)) == PASSWORD


def test_disks_networks_and_records_are_refused(pair: tuple[Tenant, Tenant]) -> None:
    own, other = pair
    vm, mine = other.first.vm, own.first.vm
    image = other.cloud.create_image(f"data-{vm}", "TYPE = DATABLOCK SIZE = 1 PERSISTENT = YES")
    settle(lambda: other.cloud.info("image", image).findtext("STATE") != "1")
    calls = [
        *((f"vm.{verb}", vm) for verb in ("info", "log", "monitoring")),
        ("vm.exec", vm, "true", ""),
        ("vm.disksaveas", vm, 0, "copy", "", -1),
        ("image.info", image),
        ("image.clone", image, "copy"),
        ("vm.attach", mine, f"DISK = [IMAGE_ID = {image}]"),
    ]
    for network in other.networks:
        calls += [
            ("vn.info", network),
            ("vn.reserve", network, "NAME = mine SIZE = 1"),
            ("vm.attachnic", mine, f"NIC = [NETWORK_ID = {network}]"),
        ]
    for call in calls:
        with pytest.raises(ClientError, match="Not authorized"):
            own.cloud.call(*call)
    assert {id_of(it) for it in own.cloud.pool("vm")} == {mine, own.second.vm}
    assert image not in map(id_of, own.cloud.pool("image"))
    assert set(other.networks).isdisjoint(map(id_of, own.cloud.pool("vn")))
    records = own.cloud.call("vmpool.accounting", -2, -1, -1)
    assert (f"<OID>{mine}<" in records, f"<OID>{vm}<" in records) == (True, False)
    leases = own.cloud.info("vn", own.cloud.find("vn", "lan")).iterfind(".//LEASE/VM")
    assert {int(it.text) for it in leases} == {mine, own.second.vm}


def test_an_unfiltered_port_on_the_switch_is_no_trunk(
    tenants: list[Tenant], zone: Servers, lab: Lab
) -> None:
    admin = Cloud(zone.client(), lab)
    text = f"{SWITCH} OVS_FILTERING = NO AR = [TYPE = IP4, IP = 203.0.113.50, SIZE = 9]"
    network = admin.ensure("vn", "unfiltered", text, -1)
    guest = replace(tenants[0].second, cloud=admin)
    guest.change("attachnic", f"NIC = [NETWORK_ID = {network}, MODEL = virtio]")
    host, tap = lab.hosts[1], f"one-{guest.vm}-4"
    assert "<tag id='0'/>" in host.virsh("dumpxml", f"one-{guest.vm}")
    settings = host.run("ovs-vsctl", "get", "Port", tap, "trunks", "tag", user="root")
    assert settings.split() == ["[0]", "[]"]

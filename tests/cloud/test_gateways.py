"""Two tenants with one subnet and guests that use only DHCP, while their gateways' hosts fail.

The first two hosts have the guests, and the other three the gateways. The commands are those
of docs/how-to/tenant-networks.md.
"""

import hashlib
import os
import socket
import subprocess
import sys
import time
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import NamedTemporaryFile
from xml.etree import ElementTree as ET

import pytest

from lab.cloudlab.cloud import MIGRATABLE, Cloud, settle
from lab.hostlab import full_hosts, guests
from lab.hostlab.echoes import Pauses
from lab.hostlab.lab import temporary
from lab.hostlab.stations import Station
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(900)]

_MAIN = "import sys; from oned.cli.programs import main; del sys.argv[0]; main()"
INTERNET = "203.0.113.9"
CONTENT = os.urandom(8 << 20)
WEB, CLOSED = 8080, 8081
"""The public ports that lead to a guest's web server, and to a port where nothing listens."""


def run(cloud, line):
    """Run a command as the cloud's user, and return its output."""
    user, _, password = cloud.client.session.partition(":")
    login = ("--endpoint", cloud.client.endpoint, "--user", user, f"--password={password}")
    return subprocess.check_output([sys.executable, "-c", _MAIN, *line.split(), *login], text=True)


def follow(cloud, heading, names):
    """Type a section of the guide as the cloud's user, with ``names`` in place of its examples."""
    script = full_hosts.commands(f"tenant-networks.md#{heading}")
    for example, name in names.items():
        assert example in script
        script = script.replace(example, name)
    with NamedTemporaryFile("w") as login:
        login.write(cloud.client.session)
        login.flush()
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        own = {"PATH": path, "ONE_XMLRPC": cloud.client.endpoint, "ONE_AUTH": login.name}
        return subprocess.check_output(
            ["bash", "-euo", "pipefail", "-c", script], env=os.environ | own, text=True
        )


@dataclass
class Tenant:
    cloud: Cloud
    router: int
    public: str
    vms: dict[str, int]

    def ask(self, question):
        return guests.ask(f"{self.public}:{WEB}", question)

    def roles(self):
        """Return the lab's host for each role that the gateway has."""
        hosts = self.cloud.info("vrouter", self.router).iterfind("GATEWAY/HOSTS/HOST")
        return {it.findtext("ROLE"): self.cloud.lab.hosts[int(it.findtext("ID"))] for it in hosts}

    def wait_for_standby(self, *, without=None):
        def problem():
            roles = {role: host.name for role, host in self.roles().items()}
            working = [roles.get(it) for it in ("ACTIVE", "STANDBY")]
            return not (all(working) and (without and without.name) not in working) and [roles]

        settle(problem)

    def client(self):
        """Return a client on a forwarded port. Only the guest refuses: a gateway stays silent."""

        def knock():
            with suppress(ConnectionRefusedError):
                socket.create_connection((self.public, CLOSED), 0.1).close()

        return Pauses(knock)

    def is_held_by(self, host):
        """Return True if a host has the public address. This works while it is cut off."""
        namespace = f"/proc/{host.pid}/root/run/netns/onegw{self.router}"
        command = "nsenter", f"--net={namespace}", "ip", "address"
        shown = subprocess.run(command, capture_output=True, text=True, check=False)
        return f" {self.public}/" in shown.stdout


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with temporary(tmp_path_factory.mktemp("lab"), 5) as lab, ExitStack() as stack:
        files = tmp_path_factory.mktemp("www")
        (files / "large").write_bytes(CONTENT)
        router = Station(stack)
        lab.switch.connect("router", router.pid, "eth0", "02:11:00:00:00:01")
        router.ip(
            *("link set eth0 up", "link set lo up", f"address add {INTERNET}/32 dev lo"),
            f"address add {lab.address(50)}/24 dev eth0",
        )
        router.start("busybox", "httpd", "-f", "-h", str(files))
        yield lab


@pytest.fixture(scope="module")
def admin(zone, lab):
    return Cloud(zone.client(), lab)


@pytest.fixture(scope="module")
def tenants(admin, lab):
    def offer(kind, oid):
        admin.call(f"{kind}.chmod", oid, -1, -1, -1, -1, -1, -1, 1, -1, -1)
        return oid

    addresses = {
        "198.51.100.100": lab.address(60),
        "198.51.100.53": INTERNET,
        "198.51.100.1\n": f"{lab.address(50)}\n",
    }
    follow(admin, "Offer private networks", addresses | {"eth1": "eth0"})
    image = offer("image", admin.import_image("dhcp", guests.dhcp()))
    machine = f"CPU = 0.05 MEMORY = {guests.LINUX_MEMORY_MB} DISK = [IMAGE_ID = {image}]"
    machine += f" NIC_DEFAULT = [MODEL = virtio] {MIGRATABLE}"
    offer("template", admin.call("template.allocate", f"NAME = dhcp {machine}"))

    def create(name, *others):
        group = admin.call("group.allocate", name, True)
        admin.client.call("one.user.allocate", name, "a-long-secret", "core", [group])
        cloud = Cloud(replace(admin.client, session=f"{name}:a-long-secret"), lab)
        follow(cloud, "Create a network", {"debian": "dhcp --hold"})
        shown = follow(cloud, "Forward a port", {"22,80": "80:81", "8080": f"{WEB}:{CLOSED}"})
        for other in others:
            run(cloud, f"onetemplate instantiate dhcp --hold --name {other} --nic backend")
        pool = ET.fromstring(cloud.client.call("one.vmpool.info", -3, -1, -1, -1))
        ids = {it.findtext("NAME"): int(it.findtext("ID")) for it in pool}
        vms = {it: ids[it] for it in ("web", *others)}
        router = cloud.find("vrouter", "backend")
        address = cloud.info("vrouter", router).findtext("TEMPLATE/NIC[NIC_ID='1']/VROUTER_IP")
        assert address in shown
        return Tenant(cloud, router, address, vms)

    run(admin, "onehost disable 0,1")
    made = [create("alice", "db"), create("bob")]
    for tenant in made:
        tenant.wait_for_standby()
        for host, vm in enumerate(tenant.vms.values()):
            admin.call("vm.deploy", vm, host, False, 0)
    for tenant in made:
        settle(lambda tenant=tenant: not tenant.ask("lease") and "a guest does not answer", 300)
    return made


def test_guests_get_addresses_names_and_a_way_out_and_in(tenants, admin, lab):
    alice, bob = tenants
    for tenant in tenants:
        assert tenant.ask("lease") == "10.0.0.2 1450 10.0.0.1 10.0.0.1 backend.internal"
        assert tenant.ask("sender") == lab.address(1)
        assert tenant.ask("resolve=web") == "10.0.0.2"
        digest = hashlib.md5(CONTENT).hexdigest()
        assert tenant.ask(f"fetch=http://{INTERNET}/large") == digest
    assert alice.ask("resolve=db") == admin.address(alice.vms["db"]) == "10.0.0.3"
    settle(lambda: not alice.ask("fetch=http://db.backend.internal/") and "db does not answer")
    assert not bob.ask("resolve=db")
    assert not bob.ask("fetch=http://10.0.0.3/")


def test_a_guest_cannot_reach_a_host_on_the_public_network(tenants, lab):
    host, alice = lab.hosts[0], tenants[0]
    counter = "iptables", "-w", "-v", "-S", "INPUT"
    host.run("iptables", "-A", "INPUT", "-s", alice.public, user="root")
    for target in host.address, INTERNET:
        assert alice.ask(f"resolve={target}") == target  # This pings it.
    assert f"-s {alice.public}/32 -c 0 0" in host.run(*counter, user="root")


def test_a_forward_follows_a_migration(tenants, admin):
    bob = tenants[1]
    with bob.client() as client:
        admin.call("vm.migrate", bob.vms["web"], 1, True, False, 0)
        admin.wait_for_vm(bob.vms["web"], State.RUNNING)
        client.wait_for_answers()
    print(f"\na live migration: a pause of {client.longest:.2f} s")
    assert f"one-{bob.vms['web']}" in admin.lab.hosts[1].domains()


def test_a_flush_moves_a_gateway_and_loses_under_a_second(tenants, admin):
    alice = tenants[0]
    host = alice.roles()["ACTIVE"]
    with alice.client() as client:
        run(admin, f"onehost flush {host.address}")
        for tenant in tenants:
            tenant.wait_for_standby(without=host)
    print(f"\na flush: a pause of {client.longest:.2f} s")
    assert client.longest < 1
    settle(lambda: host.run("ip", "netns"))
    run(admin, f"onehost enable {host.address}")


@pytest.mark.parametrize("has_zone", [True, False], ids=["zone-runs", "zone-stopped"])
def test_the_standby_takes_over_from_a_dead_host(tenants, zone, has_zone):
    alice = tenants[0]
    host = alice.roles()["ACTIVE"]
    if not has_zone:
        zone.kill_all()
        time.sleep(10)
    with alice.client() as client:
        host.kill()
        client.wait_for_answers()
        assert alice.ask("resolve=db") == "10.0.0.3"
        time.sleep(10)  # The guard has had its time to misjudge.
    print(f"\na dead host, {'with' if has_zone else 'without'} zone: {client.longest:.2f} s")
    assert client.longest < 5
    zone.heal()
    for tenant in tenants:
        tenant.wait_for_standby(without=host)
    with alice.client() as client:
        host.heal()
        settle(lambda: "LEAVING" in alice.roles() and "the host has not confirmed")
    assert client.longest < 1
    assert not alice.is_held_by(host)


def test_a_host_that_was_cut_off_returns_without_its_gateway(tenants):
    alice = tenants[0]
    host = alice.roles()["ACTIVE"]
    assert alice.is_held_by(host)
    host.cut()
    alice.wait_for_standby(without=host)
    with alice.client() as client:
        host.heal()
        while "LEAVING" in alice.roles():
            assert not alice.is_held_by(host)
    assert client.longest < 1
    assert f"onegw{alice.router}" not in host.run("ip", "netns")
    assert tenants[1].ask("resolve=web") == "10.0.0.2"

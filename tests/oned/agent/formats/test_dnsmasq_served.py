"""The real dnsmasq serves real DHCP clients from the rendered files, in network namespaces."""

import os
import shutil
import signal
import subprocess
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from lab.processes import wait_until
from oned.agent.formats import dnsmasq
from tests.namespaces import network_of
from tests.oned.agent.formats.gateway_samples import GUEST, OTHER, gateway, lease

PROGRAMS = ("dnsmasq", "dhclient", "busybox", "ip", "nsenter")
pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(
        os.geteuid() != 0 or not all(map(shutil.which, PROGRAMS)),
        reason=f"needs root, and {', '.join(PROGRAMS)}",
    ),
]

SLAAC = "fd00:1::aff:fe00:5"


class Machine:
    """A network namespace, which ends with ``stack``."""

    def __init__(self, stack):
        self.pid = stack.enter_context(running("unshare", "--net", "sleep", "170")).pid
        own = Path("/proc/thread-self/ns/net").readlink()
        wait_until(lambda: network_of(self.pid).readlink() != own, "in its namespace", 20)
        self.enter = ("nsenter", f"--net={network_of(self.pid)}")
        self.run("ip link set lo up; echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad")

    def run(self, script, *, check=True):
        command = [*self.enter, "sh", "-ec", script]
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
        assert not (check and done.returncode), done.stderr
        return done.stdout


@contextmanager
def running(*command):
    with subprocess.Popen(command) as process:
        try:
            yield process
        finally:
            process.kill()


class Site:
    """A guest, a gateway, and the outside, whose name server 192.0.2.53 knows example.com."""

    def __init__(self, stack):
        self.stack, self.files, self.server = stack, {}, None
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp")))
        self.folder.chmod(0o755)
        self.guest, self.gateway, self.world = (Machine(stack) for _ in range(3))
        self.gateway.run(
            f"ip link add inside type veth peer name eth0 address {GUEST} netns {self.guest.pid};"
            f"ip link add outside type veth peer name eth0 netns {self.world.pid};"
            "ip link set inside up; ip link set outside up; ip addr add 192.0.2.7/24 dev outside"
        )
        self.guest.run("ip link set eth0 up")
        self.world.run("ip link set eth0 up; ip addr add 192.0.2.53/24 dev eth0")
        options = "--conf-file=/dev/null --no-resolv --host-record=www.example.com,192.0.2.80"
        self.start(self.world, *options.split())
        (self.folder / "script").write_text("#!/bin/sh\nenv > $(dirname $0)/answer-$1$reason\n")
        (self.folder / "script").chmod(0o755)

    def start(self, machine, *options):
        log = self.folder / "log"
        log.unlink(missing_ok=True)
        command = ("dnsmasq", "-k", "--pid-file=", f"--log-facility={log}", *options)
        process = self.stack.enter_context(running(*machine.enter, *command))
        wait_until(lambda: log.exists() and "read /" in log.read_text(), "started", 20)
        return process

    def activate(self):
        self.gateway.run("ip addr add 10.0.0.1/24 dev inside; ip addr add fd00:1::1/64 dev inside")

    def serve(self, wanted, *, afresh=False):
        """Do what a host does for a changed gateway."""
        old, self.files = self.files, dnsmasq.render(wanted, str(self.folder))
        for name, text in self.files.items():
            (self.folder / name).write_text(text)
            (self.folder / name).chmod(0o644)
        log = self.folder / "log"
        if afresh or dnsmasq.needs_restart(old, self.files):
            if self.server:
                self.server.kill()
                self.server.wait()
            self.server = self.start(self.gateway, f"--conf-file={self.folder / dnsmasq.CONFIG}")
        else:
            count = log.read_text().count(f"/{dnsmasq.OPTIONS}")
            self.server.send_signal(signal.SIGHUP)
            wait_until(lambda: log.read_text().count(f"/{dnsmasq.OPTIONS}") > count, "reloaded", 20)
        assert "bad " not in log.read_text()

    def answer(self, event):
        """Return and forget what a DHCP client gave its script; {} if it was not called."""
        path = self.folder / f"answer-{event}"
        lines = path.read_text().splitlines() if path.exists() else []
        path.unlink(missing_ok=True)
        return dict(line.split("=", 1) for line in lines if "=" in line)

    def udhcpc(self, options=""):
        script = self.folder / "script"
        return f"busybox udhcpc -f -n -i eth0 -t 3 -T 1 -O search -s {script} {options}"

    def discover(self, options=""):
        self.guest.run(self.udhcpc(f"-q {options}"), check=False)
        return self.answer("bound")

    def solicit(self, duid):
        for machine, name in ((self.guest, "eth0"), (self.gateway, "inside")):
            machine.run(f"until ip -6 addr show dev {name} | grep -q fe80; do sleep 0.1; done")
        leases = self.folder / "client-leases"
        leases.write_text(f'default-duid "\\000\\003\\000\\001{duid}";\n')
        command = (
            f"dhclient -6 -d -cf /dev/null --no-pid -lf {leases} -sf {self.folder}/script eth0"
        )
        with running(*self.guest.enter, *command.split()):
            path = self.folder / "answer-BOUND6"
            wait_until(lambda: path.exists() and "new_ip6" in path.read_text(), "bound", 20)
        return self.answer("BOUND6")

    def resolve(self, name, kind="a", *, asker=None, server="10.0.0.1"):
        command = f"timeout 3 busybox nslookup -type={kind} {name} {server}"
        return (asker or self.guest).run(command, check=False).partition("\n\n")[2]


@pytest.fixture
def site():
    with ExitStack() as stack:
        yield Site(stack)


def test_a_guest_gets_its_own_address_and_the_settings(site):
    site.serve(gateway(lease(name="ignore"), lease(OTHER, "10.0.0.6"), domain="a.test b.test"))
    site.activate()  # as on a standby that takes over
    got = site.discover("-r 10.0.0.6")
    expected = {
        "ip": "10.0.0.5",
        "subnet": "255.255.255.0",
        "router": "10.0.0.1",
        "dns": "10.0.0.1",
        "mtu": "1450",
        "hostname": "ignore",
        "domain": "a.test",
        "search": "a.test b.test",
    }
    assert {key: got.get(key) for key in expected} == expected
    site.serve(gateway(lease(name="123"), outside=None))
    got = site.discover()
    assert (got["hostname"], got["search"], got.get("router")) == ("123", "internal", None)


def test_a_stranger_gets_nothing_until_it_has_a_lease_and_then_a_used_address_at_once(site):
    site.activate()
    site.serve(gateway(lease()))
    assert site.discover()["ip"] == "10.0.0.5"
    site.guest.run(f"ip link set eth0 address {OTHER}")
    assert not site.discover()
    site.serve(gateway(lease(OTHER)))
    assert site.discover()["ip"] == "10.0.0.5"


def test_another_server_renews_a_lease_with_the_new_settings(site):
    site.activate()
    site.serve(gateway(lease()))
    with running(*site.guest.enter, *site.udhcpc().split()) as client:
        wait_until(lambda: site.answer("bound"), "bound", 20)
        site.guest.run("ip addr add 10.0.0.5/24 dev eth0")
        site.serve(gateway(lease(), mtu=1400), afresh=True)
        client.send_signal(signal.SIGUSR1)
        path = site.folder / "answer-renew"
        wait_until(lambda: path.exists() and "mtu=1400" in path.read_text(), "renewed", 20)
    assert site.answer("renew")["ip"] == "10.0.0.5"


def test_names_are_served_only_to_the_inside(site):
    site.activate()
    site.guest.run("ip addr add 10.0.0.5/24 dev eth0")
    site.serve(gateway(lease()))
    twins = lease(OTHER, "10.0.0.6", name="db"), lease("02:00:0a:00:00:07", "10.0.0.7", name="db")
    first = site.server
    site.serve(gateway(lease(), *twins))
    assert site.server is first
    assert "10.0.0.5" in site.resolve("web")
    assert all(it in site.resolve("db.internal") for it in ("10.0.0.6", "10.0.0.7"))
    assert "web.internal" in site.resolve("5.0.0.10.in-addr.arpa", "ptr")
    assert "NXDOMAIN" in site.resolve("gone.internal")
    assert "192.0.2.80" in site.resolve("www.example.com")
    site.world.run("ip route add 10.0.0.0/24 via 192.0.2.7")
    for server in ("192.0.2.7", "10.0.0.1"):
        assert "10.0.0.5" not in site.resolve("web.internal", asker=site.world, server=server)
    site.serve(gateway(lease(), domain="example.com"))
    assert "10.0.0.5" in site.resolve("web.example.com")
    assert "192.0.2.80" in site.resolve("www.example.com")


def test_a_static_ipv6_address_comes_by_dhcp_also_to_its_next_holder(site):
    site.serve(gateway(lease(GUEST, "10.0.0.5", "fd00:1::5")))
    site.activate()
    got = site.solicit("first1")
    assert (got["new_ip6_address"], got["new_dhcp6_name_servers"]) == ("fd00:1::5", "fd00:1::1")
    wait_until(lambda: "default via fe80" in site.guest.run("ip -6 route"), "advertised", 30)
    assert site.guest.run("cat /proc/sys/net/ipv6/conf/eth0/mtu") == "1450\n"
    assert SLAAC not in site.guest.run("ip -6 addr")
    site.serve(gateway(lease(GUEST, "10.0.0.5", "fd00:1::5", name="next")))
    assert site.solicit("second")["new_ip6_address"] == "fd00:1::5"


def test_a_derived_ipv6_address_comes_by_slaac_and_by_dhcp(site):
    site.serve(gateway(lease(GUEST, SLAAC), outside=None))
    site.activate()
    wait_until(lambda: SLAAC in site.guest.run("ip -6 addr"), "configured", 30)
    assert "default" not in site.guest.run("ip -6 route")
    assert SLAAC in site.resolve("web.internal", "aaaa", server="fd00:1::1")
    assert site.solicit("first1")["new_ip6_address"] == SLAAC

"""A floating address on real network cards: who has it, who learns it, and what else stays."""

import json
import os
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.hosts.lab import CARD, Lab, wait_until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

ONED = Path(sys.executable).with_name("oned")

EXPIRED_SECONDS = 3.0
"""After the last renewal: two, half a one for the kernel, and the rest for this machine."""

HOLD = """
import asyncio, pathlib, signal, sys
from oned.leader_hooks.floating import FloatingAddresses
from oned.leader_hooks.resident import Occasion, Side
from oned.leader_hooks.vip import Vip

async def main(leads, side, *arguments):
    vip = Vip(FloatingAddresses(pathlib.Path(leads).exists))
    await vip.run([side, *arguments], Occasion(Side(side), 1, 0, "zone-0"))

asyncio.run(main(*sys.argv[1:]))
"""
"""The hook of a server that leads while a file is there."""


OBSTACLE = """
import asyncio, sys
from oned.leader_hooks.floating import FloatingAddresses
from oned.leader_hooks.vip import Vip

print(asyncio.run(Vip(FloatingAddresses()).rehearse(["leader", *sys.argv[1:]], afresh=True)))
"""

DOUBTS = """
import urllib.request, xmlrpc.client
print(urllib.request.urlopen("http://127.0.0.1:2636/metrics").read().decode())
server = xmlrpc.client.ServerProxy("http://127.0.0.1:2633/RPC2")
print(server.one.zone.raftstatus("oneadmin:secret"))
"""
"""What a server says of its addresses, to Prometheus and to ``onezone show``."""

HOOK = 'RAFT_LEADER_HOOK = [ COMMAND = "vip", ARGUMENTS = "leader eth0 {}" ]'


class Hosts:
    """Two servers' machines, a and b, and their client's."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        for name in ("a", "b", "client"):
            lab.boot(name)
        for number, name in enumerate(("a", "b", "client"), 1):
            self.ip(name, "address", "add", f"fd77::{number}/64", "dev", CARD, "nodad")

    def ip(self, host: str, *words: object) -> str:
        return self.lab.hosts[host].run("ip", *words)

    def addresses(self, host: str) -> dict[str, bool]:
        """The addresses of a host, and whether they are permanent."""
        (card,) = json.loads(self.ip(host, "-j", "address", "show", "dev", CARD))
        return {each["local"]: "dynamic" not in each for each in card["addr_info"]}

    def hardware(self, host: str) -> str:
        (card,) = json.loads(self.ip(host, "-j", "link", "show", "dev", CARD))
        return str(card["address"])

    def learnt(self, address: str) -> str | None:
        """Where the client believes an address to be."""
        ip = address.split("/", maxsplit=1)[0]
        found = json.loads(self.ip("client", "-j", "neigh", "show", "to", ip) or "[]")
        return found[0].get("lladdr") if found else None

    def believe(self, address: str, host: str) -> None:
        """Let the client remember an old place, as after it has talked to the old leader."""
        place = ("lladdr", self.hardware(host), "nud", "stale", "dev", CARD)
        self.ip("client", "neigh", "replace", "to", address.split("/", maxsplit=1)[0], *place)

    def arguments(self, host: str, side: str, *addresses: str) -> list[str]:
        self.lead(host)
        pairs = [part for address in addresses for part in (CARD, address)]
        return [sys.executable, "-c", HOLD, "/var/lib/one/leads", side, *pairs]

    def lead(self, host: str, *, confirmed: bool = True) -> None:
        """Let a majority confirm the host's server, or not any more."""
        file = self.lab.folder(host) / "one/var/lib/leads"
        file.touch() if confirmed else file.unlink()

    @contextmanager
    def leader(self, host: str, *addresses: str, before: Sequence[str] = ()) -> Iterator[None]:
        """A leader's hook, killed at the end."""
        arguments = self.arguments(host, "leader", *addresses)
        process = self.lab.hosts[host].start(*before, *arguments)
        try:
            wait_until(
                lambda: all(self.lab.has(host, each) for each in addresses),
                "the addresses are there",
            )
            yield
        finally:
            process.kill()
            process.wait()

    @contextmanager
    def serve(self, host: str, settings: str) -> Iterator[Callable[[], str]]:
        """A server of these settings, killed at the end; yields what reads its log."""
        files = self.lab.folder(host) / "one"
        (files / "etc/oned.conf").write_text(settings)
        (files / "var/lib/.one").mkdir(mode=0o700, exist_ok=True)
        (files / "var/lib/.one/one_auth").write_text("oneadmin:secret\n")
        log = files / "var/log/oned.log"
        log.write_text("")
        process = self.lab.hosts[host].start(
            "sh", "-c", f"exec {ONED} serve 2>/var/log/one/oned.log"
        )
        try:
            yield log.read_text
        finally:
            process.kill()
            process.wait()

    def follow(self, host: str, *addresses: str) -> None:
        """Run a follower's hook."""
        self.lab.hosts[host].run(*self.arguments(host, "follower", *addresses))


@pytest.fixture(scope="module")
def hosts(lab: Lab) -> Hosts:
    return Hosts(lab)


def test_network_learns_the_new_leader_while_the_old_one_has_the_address(hosts):
    floating = ("192.168.150.100/24", "fd77::100/64")
    for each in floating:
        hosts.ip("a", "address", "add", each, "dev", CARD, *(["nodad"] if ":" in each else []))
        hosts.believe(each, "a")
    with hosts.leader("b", *floating):
        for each in floating:
            wait_until(lambda: hosts.learnt(each) == hosts.hardware("b"), "it is announced")  # noqa: B023
    for name in ("a", "b"):
        hosts.follow(name, *floating)
        assert not any(hosts.lab.has(name, each) for each in floating)


def test_address_goes_when_the_majority_does_and_comes_back_with_it(hosts):
    with hosts.leader("a", "192.168.150.101/24"):
        hosts.lead("a", confirmed=False)
        wait_until(lambda: not hosts.lab.has("a", "192.168.150.101"), "the address expires", 4)
        hosts.believe("192.168.150.101", "b")
        hosts.lead("a")
        wait_until(lambda: hosts.lab.has("a", "192.168.150.101"), "the address is back", 1)
        wait_until(
            lambda: hosts.learnt("192.168.150.101") == hosts.hardware("a"), "it is announced"
        )


def test_other_addresses_and_their_routes_stay(hosts):
    """In both orders: the kernel removes secondary addresses with the first one of a subnet."""
    lab, floating = (
        hosts.lab,
        ("10.1.0.9/24", "10.2.0.9/24", "10.3.0.9/32", "fd01::9/64", "fd02::9/64"),
    )
    own = ("10.1.0.1/24", "10.2.0.1/24", "10.3.0.1/24", "fd01::1/64", "fd02::1/64")
    lab.hosts["a"].run("sysctl", "-w", f"net.ipv4.conf.{CARD}.promote_secondaries=0")
    for each in (own[0], own[2], own[3]):
        hosts.ip("a", "address", "add", each, "dev", CARD)
    with hosts.leader("a", *floating):
        for each in (own[1], own[4]):
            hosts.ip("a", "address", "add", each, "dev", CARD)
        time.sleep(1)  # two renewals
    gone = lambda: not any(lab.has("a", each) for each in floating)  # noqa: E731
    wait_until(gone, "all expire", EXPIRED_SECONDS)
    assert {each.split("/")[0] for each in own} <= set(hosts.addresses("a"))
    routes = hosts.ip("a", "route") + hosts.ip("a", "-6", "route")
    for subnet in ("10.1.0.0/24", "10.2.0.0/24", "10.3.0.0/24", "fd01::/64", "fd02::/64"):
        (route,) = (line for line in routes.splitlines() if line.startswith(subnet))
        assert "expires" not in route


def test_address_has_no_lifetime_where_others_would_go_with_it(hosts):
    """As in a container that may not change the kernel's settings."""
    read_only = "mount --bind /proc/sys /proc/sys; mount -o remount,bind,ro /proc/sys"
    hosts.lab.hosts["b"].run("sh", "-c", read_only)
    with hosts.serve("b", HOOK.format("10.4.0.9/24")):
        wait_until(lambda: hosts.lab.has("b", "10.4.0.9"), "the server leads")
        hosts.ip("b", "address", "add", "10.4.0.1/24", "dev", CARD)
        wait_until(lambda: hosts.addresses("b")["10.4.0.9"], "the address is permanent", 5)
        said = hosts.lab.hosts["b"].run(sys.executable, "-c", DOUBTS)
        assert 'in_doubt{address="10.4.0.9/24",reason="permanent"} 1.0' in said
        assert "<TROUBLE>would keep the floating IP after a crash: 10.4.0.9</TROUBLE>" in said
    with pytest.raises(AssertionError, match=r"10\.4\.0\.1/24 would go with"):
        hosts.follow("b", "10.4.0.9/24")
    hosts.lab.hosts["b"].run("umount", "/proc/sys")
    hosts.follow("b", "10.4.0.9/24")
    assert not hosts.lab.has("b", "10.4.0.9")
    assert hosts.lab.has("b", "10.4.0.1")


def test_daemon_that_is_not_root_uses_sudo(hosts):
    """OpenNebula's rules for sudo allow both programs; here the files of these give the rights."""
    sudo = """
        cd /var/lib/one && mkdir bin && cp "$(command -v ip)" "$(command -v arping)" bin
        chmod u+s bin/* && printf '#!/bin/sh\nshift\nexec "$@"\n' >bin/sudo && chmod +x bin/sudo
    """
    hosts.lab.hosts["a"].run("sh", "-c", sudo)
    path = f"PATH=/var/lib/one/bin:{os.environ['PATH']}"
    nobody = ("env", path, "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
    obstacle = (*nobody, sys.executable, "-c", OBSTACLE, CARD, "192.168.150.104/24")
    before = hosts.addresses("a")
    assert (hosts.lab.hosts["a"].run(*obstacle).strip(), hosts.addresses("a")) == ("", before)
    refused = hosts.lab.hosts["a"].run(obstacle[0], "PATH=/usr/bin", *obstacle[2:])
    assert "it lacks CAP_NET_ADMIN, and sudo fails" in refused
    hosts.believe("192.168.150.104", "b")
    with hosts.leader("a", "192.168.150.104/24", "fd77::104/64", before=nobody):
        wait_until(lambda: hosts.learnt("192.168.150.104") == hosts.hardware("a"), "announced")
        assert not hosts.addresses("a")["192.168.150.104"]
        assert not hosts.addresses("a")["fd77::104"]


VIP_SH = """#!/bin/sh
test "$1" = leader && ip address add "$3" dev "$2"
"""


def test_address_expires_when_the_server_is_killed(hosts):
    with hosts.serve("a", HOOK.format("10.4.1.9/24")):
        wait_until(lambda: hosts.lab.has("a", "10.4.1.9"), "the hook has run")
    wait_until(lambda: not hosts.lab.has("a", "10.4.1.9"), "the address expires", EXPIRED_SECONDS)


def test_address_that_vip_sh_added_expires_with_the_server(hosts):
    """OpenNebula's own script is one that adds the address and ends."""
    script = hosts.lab.folder("a") / "one/var/lib/remotes/hooks/raft/vip.sh"
    script.parent.mkdir(parents=True)
    script.write_text(VIP_SH)
    script.chmod(0o755)
    hook = 'RAFT_LEADER_HOOK = [ COMMAND = "raft/vip.sh", ARGUMENTS = "leader eth0 10.5.0.9/24" ]'
    with hosts.serve("a", hook):
        wait_until(lambda: hosts.lab.has("a", "10.5.0.9"), "the script has run")
        time.sleep(3)  # longer than a lifetime: it is renewed
        assert hosts.addresses("a")["10.5.0.9"] is False
    wait_until(lambda: not hosts.lab.has("a", "10.5.0.9"), "the address expires", EXPIRED_SECONDS)


def test_address_that_a_former_release_left_expires_even_if_the_server_does_not_start(hosts):
    hosts.ip("b", "address", "add", "10.6.0.9/24", "dev", CARD)
    settings = """
        FEDERATION = [ MODE = "STANDALONE", ZONE_ID = 0, SERVER_ID = 0, MASTER_ONED = "" ]
        RAFT_LEADER_HOOK = [ COMMAND = "vip", ARGUMENTS = "leader eth0 10.6.0.9/24" ]
    """
    with hosts.serve("b", settings) as log:
        wait_until(lambda: "oned pki" in log(), "it has no certificate")
    wait_until(lambda: not hosts.lab.has("b", "10.6.0.9"), "the address expires", EXPIRED_SECONDS)


def test_solo_server_takes_no_address_that_a_zone_uses(hosts):
    floating = ("192.168.150.105/24", "fd77::105/64")
    for each in floating:
        hosts.ip("b", "address", "add", each, "dev", CARD, *(["nodad"] if ":" in each else []))
    with hosts.serve("a", HOOK.format(f" {CARD} ".join(floating))) as log:
        for each in floating:
            ip = each.split("/")[0]
            refusal = f"{ip} is in use by {hosts.hardware('b')}"
            wait_until(lambda ip=ip, text=refusal: text in log() or hosts.lab.has("a", ip), refusal)
            assert not hosts.lab.has("a", ip)
            hosts.ip("b", "address", "del", each, "dev", CARD)
        wait_until(lambda: all(hosts.lab.has("a", each) for each in floating), "nobody has them")
        hosts.ip("b", "address", "add", floating[0], "dev", CARD)
        wait_until(lambda: not hosts.lab.has("a", floating[0]), "a zone's leader has taken it")
        assert "elsewhere" in log()

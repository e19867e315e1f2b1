"""A host with a filtered guest and an unfiltered peer, for each kind of filter.

All three are network namespaces. The host's filter is the agent's own.
"""

import asyncio
import os
import socket
import struct
from contextlib import ExitStack, suppress
from copy import deepcopy
from pathlib import Path

from lab.hostlab import hosts
from lab.hostlab.stations import Station, arrives
from oned.agent.facets.packet_filter import PacketFilter
from oned.agent.linux import packet_filter, switch_filter
from oned.agent.protocol.rulesets import Port, Ruleset
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.secgroups import rules

GUEST, PEER, HOST, ALIAS, STOLEN = 1, 2, 3, 4, 5
TAP, TWIN = "one-1-0", "one-2-0"
IN, OUT = "RULE_TYPE=INBOUND, PROTOCOL=", "RULE_TYPE=OUTBOUND, PROTOCOL="
PATIENCE = {True: 10, False: 1 if "ONEZONE_SLOW_HOST" in os.environ else 0.15}
"""Seconds to wait for a packet, by whether it is expected."""
EVERYONE = "ff:ff:ff:ff:ff:ff"


def mac(number: int) -> str:
    return f"02:00:00:00:00:{number:02x}"


def check(source: socket.socket, target: socket.socket, *, passes: bool, size: int = 1) -> None:
    assert arrives(source, target, PATIENCE[passes], size) == passes


def receives(target: socket.socket, text: bytes, *, is_expected: bool) -> bool:
    target.settimeout(PATIENCE[is_expected])
    with suppress(TimeoutError):
        while text not in target.recv(65536):
            pass
        return True
    return False


def octets(address: str) -> bytes:
    return bytes.fromhex(address.replace(":", ""))


def frame(target: str, source: str, kind: int, payload: bytes, *vlans: int) -> bytes:
    tags = b"".join(struct.pack("!HH", 0x8100, vlan) for vlan in vlans)
    return octets(target) + octets(source) + tags + struct.pack("!H", kind) + payload


def datagram(source: str, target: str, port: int, text: bytes) -> bytes:
    """Return an IPv4 packet."""
    addresses = socket.inet_aton(source) + socket.inet_aton(target)
    header = struct.pack("!BxH4xBB2x8s", 0x45, 28 + len(text), 64, 17, addresses)
    checksum = struct.pack("!H", -int.from_bytes(header) % 0xFFFF)
    return (
        header[:10] + checksum + header[12:] + struct.pack("!3H2x", 9, port, 8 + len(text)) + text
    )


class Lan:
    """Linux bridges, in one IP version. Segment 0 has all three stations, and 1 another tenant."""

    def __init__(self, stack: ExitStack, prefix: str) -> None:
        self.stack, self.prefix, self.is_v6 = stack, prefix, ":" in prefix
        self.host = Station(stack)
        self.host.own_files()
        self.host.run("sysctl", "-q", "net.ipv6.conf.default.accept_dad=0")
        self.ports = {TAP: self.port(0), TWIN: self.port(1)}
        self.create()
        self.host.ip(f"address add {self.ip(HOST)}/24 dev br0")
        self.load()  # before the taps exist
        self.guest = self.add(TAP, 0, GUEST, ALIAS, STOLEN)
        self.peer = self.add("peer", 0, PEER)

    def create(self) -> None:
        self.host.ip(*(f"link add br{it} up type bridge mcast_snooping 0" for it in "01"))

    def port(self, segment: int) -> Port:
        return Port(bridge=f"br{segment}", groups=[], macs=[], ips=[])

    def filter(self) -> PacketFilter:
        return packet_filter.facet()

    def attach(self, tap: str, segment: int) -> None:
        self.host.ip(f"link set {tap} master br{segment} up", f"link show {tap}")

    def add(self, tap: str, segment: int, *numbers: int) -> Station:
        station = Station(self.stack)
        station.plug(self.host.pid, tap, mac(numbers[0]), *(f"{self.ip(it)}/24" for it in numbers))
        station.compute_checksums()
        # By default, the kernel drops a first packet if its neighbour is silent for three seconds.
        probes = f"dev eth0 mcast_probes {PATIENCE[True]}"
        station.ip(*(f"ntable change name {it}_cache {probes}" for it in ("arp", "ndisc")))
        self.attach(tap, segment)
        station.ip("link show eth0")  # The kernel then notices the carrier at once.
        return station

    def ip(self, number: int) -> str:
        return f"{self.prefix}{number}"

    def bind(self, number: int, port: int = 0, kind: int = socket.SOCK_DGRAM) -> socket.socket:
        station = {PEER: self.peer, HOST: self.host}.get(number, self.guest)
        return station.bind(self.ip(number), port, kind)

    def wire(self, station: Station) -> socket.socket:
        """Return a socket that sends and receives whole frames."""
        found = station.open(socket.AF_PACKET, socket.SOCK_RAW, 0)
        found.bind(("eth0", 3))  # ETH_P_ALL
        return found

    def load(self, *items: str, checks_sources: bool = True) -> None:
        """Give the guest these rules, each in a group of its own."""
        groups = {
            str(oid): rules.read_all(TemplateArgument.parse(f"RULE=[{text}]").accept())
            for oid, text in enumerate(items)
        }
        if port := self.ports.get(TAP):
            port["groups"] = list(groups)
            port["macs"] = [mac(GUEST)] * checks_sources
            port["ips"] = [self.ip(GUEST), self.ip(ALIAS)] * checks_sources
        networks = {"7": [[self.ip(PEER)] * 2, [self.ip(0), self.ip(PEER)]], "8": []}
        ruleset = Ruleset(ports=self.ports, groups=groups, networks=networks)
        ruleset["peers"] = {"0_1": [mac(PEER), mac(HOST)], "0_2": [mac(STOLEN)], "0_3": []}
        zones = {"br0": 1, "br1": 2}
        self.host.call(lambda: asyncio.run(self.filter().load(deepcopy(ruleset), zones, None)))


class OldLan(Lan):
    """The host has Debian 11's nftables, the oldest that is supported."""

    def create(self) -> None:
        super().create()
        self.host.run("tee", "/run/nft", stdin=f'#!/bin/sh\nexec chroot {hosts.tree(11)} nft "$@"')
        self.host.run("chmod", "+x", "/run/nft")
        self.host.run("mount", "--bind", "/run/nft", "/usr/sbin/nft")
        self.host.run("mount", "--rbind", "/proc", f"{hosts.tree(11)}/proc")
        assert "v0.9.8" in self.host.run("nft", "--version")


class Vlan(Lan):
    """The peer is beyond an 802.1Q device, as the guest of another host is."""

    def add(self, tap: str, segment: int, *numbers: int) -> Station:
        if tap != "peer":
            return super().add(tap, segment, *numbers)
        station = Station(self.stack)
        station.ip(
            f"link add wire up type veth peer name phydev netns {self.host.pid}",
            f"link add link wire name eth0 address {mac(PEER)} up type vlan id 5",
            f"address add {self.ip(PEER)}/24 dev eth0 {'nodad' * self.is_v6}",
        )
        self.host.ip("link set phydev up", "link add link phydev name phydev.5 type vlan id 5")
        self.attach("phydev.5", segment)
        station.ip("link show wire", "link show eth0")
        return station


class Switch(Lan):
    """One bridge of Open vSwitch, with the kernel's datapath if that is loaded."""

    VLANS = (10, 11)

    def create(self) -> None:
        self.has_kernel_datapath = Path("/sys/module/openvswitch").exists()
        # With the userspace datapath, the host's own stack also sees each frame of a tap.
        self.host.run("sysctl", "-q", "net.ipv4.conf.all.arp_ignore=1")
        self.host.run("mkdir", "/run/openvswitch")
        self.host.run("ovsdb-tool", "create", "/run/conf.db")
        socket_path = "--remote=punix:/run/openvswitch/db.sock"
        self.host.start("ovsdb-server", "/run/conf.db", socket_path, "-vconsole:err")
        self.vsctl("--retry --no-wait init")
        self.start()
        kind = "system" if self.has_kernel_datapath else "netdev"
        self.vsctl(f"add-br br0 -- set Bridge br0 datapath_type={kind} -- set Port br0 tag=10")
        self.host.ip("link set br0 up")
        self.vsctl(f"add-port br0 {TAP} tag=10 -- add-port br0 {TWIN} tag=11")

    def start(self) -> None:
        self.daemon = self.host.start("ovs-vswitchd", "-vconsole:off")
        self.vsctl(f"set Open_vSwitch . external_ids:daemon={self.daemon.pid}")  # waits for it

    def restart(self) -> None:
        self.daemon.kill()
        self.daemon.wait()
        self.start()
        self.settle()

    def vsctl(self, line: str) -> str:
        return self.host.run("ovs-vsctl", "--timeout=120", "-vconsole:off", *line.split()).strip()

    def ofctl(self, verb: str, *arguments: str) -> str:
        return self.host.run("ovs-ofctl", "--no-names", "--no-stats", verb, "br0", *arguments)

    def settle(self) -> None:
        """The datapath's cache follows a change a moment later."""
        control = f"/run/openvswitch/ovs-vswitchd.{self.daemon.pid}.ctl"
        self.host.run("ovs-appctl", "-t", control, "revalidator/purge")

    def port(self, _segment: int) -> Port:
        return super().port(0) | {"is_on_switch": True}

    def filter(self) -> PacketFilter:
        return switch_filter.facet().of("br0")

    def attach(self, tap: str, segment: int) -> None:
        """As libvirt does it."""
        self.host.ip(f"link set {tap} up", f"link show {tap}")
        added = f"--may-exist add-port br0 {tap} tag={self.VLANS[segment]}"
        self.vsctl(f"{added} -- set Interface {tap} external_ids:iface-status=active")

    def load(self, *items: str, checks_sources: bool = True) -> None:
        super().load(*items, checks_sources=checks_sources)
        self.settle()

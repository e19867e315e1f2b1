"""Hosts that run only the agent and its gateways, with networks and guests made of namespaces.

There is no zone: the caller is the leader. Nothing here is connected to the machine's network.

    router 198.51.100.1 ── public LAN ── br0 of each host (.11 and up)
                                         eth1 of each host ── fabric, with a VXLAN for each tenant
"""

import json
import os
import signal
import subprocess
from contextlib import ExitStack, suppress
from itertools import count
from pathlib import Path
from queue import Queue
from threading import Event, Lock, Thread
from typing import Any

from lab.hostlab.stations import Station
from oned.agent.install import install
from oned.agent.protocol import wire
from oned.agent.protocol.gateways import Forward, Gateway, Lease, Side, Status
from oned.agent.protocol.links import Link, Uplink
from oned.controller.drivers.ssh.launch import agent_sources

ROUTER, SERVER, INTERNET = "198.51.100.1", "198.51.100.2", "203.0.113.9"
"""The next hop, a server of the zone, and a machine far away. One station has all three."""
ROUTER6 = "2001:db8::1"
INSIDE_MTU = 1450

_PYTHON = "/usr/bin/python3"
_BOOT = """
mount -t sysfs none /sys && mount -t tmpfs -o mode=755 none /run && echo up
while :; do sleep 1000 & wait; done
"""


def public(number: int) -> str:
    """Return the public address of a gateway."""
    return f"198.51.{101 + number // 250}.{1 + number % 250}"


def guest_mac(number: int, guest: int) -> str:
    return f"02:01:{number >> 8:02x}:{number & 255:02x}:00:{guest:02x}"


def forward(number: int, protocol: Any, ports: tuple[int, int], guest: int, to: int) -> Forward:
    """Return a forward from a gateway's public address to 10.0.0.<guest>."""
    return Forward(
        protocol=protocol,
        address=public(number),
        first=ports[0],
        last=ports[1],
        target=f"10.0.0.{guest}",
        target_port=to,
    )


def gateway(number: int) -> Gateway:
    """Return a gateway of 10.0.0.0/24 on the VXLAN ``number``, with leases for .2 and .3."""
    uplink = Uplink(
        name=f"eth1.{number}", kind="vxlan", phydev="eth1", options=_vxlan(number), is_routed=False
    )
    link = Link(
        network=str(number),
        version=0,
        uplink=uplink,
        mtu=INSIDE_MTU,
        keeps_bridge=False,
        bridge_options=[],
    )
    return Gateway(
        id=number,
        generation="",
        host=0,
        peer=None,
        rank=0,
        inside=Side(
            backend="vxlan",
            bridge=f"onebr{number}",
            phydev="eth1",
            link=link,
            mac=guest_mac(number, 1),
            mtu=INSIDE_MTU,
            addresses=["10.0.0.1/24", "fd00::1/64"],
            next_hops=[],
        ),
        outside=Side(
            backend="bridge",
            bridge="br0",
            phydev="",
            mac=guest_mac(number, 255),
            mtu=1500,
            addresses=[f"{public(number)}/21", f"2001:db8::1:{number:x}/64"],
            next_hops=[ROUTER, ROUTER6],
        ),
        leases=[
            Lease(mac=guest_mac(number, it), addresses=[f"10.0.0.{it}"], name=f"vm{it}")
            for it in (2, 3)
        ],
        name_servers=[INTERNET],
        domain="",
        forwards=[],
    )


def _vxlan(number: int) -> list[str]:
    return ["id", str(number), "group", f"239.0.{number >> 8}.{number & 255}", "dstport", "4789"]


class Leader:
    """A connection to a new agent on a host. Like a real leader, it keeps pinging."""

    def __init__(self, agent: subprocess.Popen[bytes], term: int) -> None:
        self._agent = agent
        self._serials = count(1)
        self._replies = Queue[dict[str, Any]]()
        self._sending, self._closed = Lock(), Event()
        self._threads = [Thread(target=it, daemon=True) for it in (self._read, self._ping)]
        for thread in self._threads:
            thread.start()
        self.call("accept", token={"history": "lab", "term": term})

    def call(self, name: str, **arguments: object) -> dict[str, Any]:
        """Send a request, and return its reply."""
        self._send({"id": 1, "call": name, **arguments})
        return self._replies.get(timeout=500)

    def keep(self, gateways: list[Gateway], sent: list[Gateway] | None = None) -> dict[str, Status]:
        """Make these the host's gateways, sending all or only ``sent``, and return their state."""
        query = {
            "query": "gateways",
            "serial": next(self._serials),
            "wanted": {str(it["id"]): it["generation"] for it in gateways},
            "gateways": gateways if sent is None else sent,
            "protected": [SERVER, "198.51.100.8/29"],
        }
        reply = self.call("ask", query=query)
        assert reply.get("result", {}).get("outcome") == "done", reply
        return dict(reply["result"]["details"]["gateways"])

    def close(self) -> None:
        """Disconnect, so that the agent ends."""
        self._closed.set()
        with self._sending, suppress(OSError):
            assert self._agent.stdin
            self._agent.stdin.close()
        for thread in self._threads:
            thread.join()

    def _send(self, request: dict[str, object]) -> None:
        with self._sending, suppress(OSError, ValueError):
            assert self._agent.stdin
            self._agent.stdin.write(wire.encode(request))
            self._agent.stdin.flush()

    def _read(self) -> None:
        assert self._agent.stdout
        for line in self._agent.stdout:
            if line != wire.GREETING and (reply := json.loads(line))["id"]:
                self._replies.put(reply)
        self._replies.put({"error": "the agent has ended"})

    def _ping(self) -> None:
        while not self._closed.wait(3):
            self._send({"id": 0, "call": "ping"})


class Host:
    """A host with its own processes, /run and network. Its home directory survives a reboot."""

    def __init__(self, site: Site, number: int) -> None:
        self.number = number
        self.address = f"198.51.100.{10 + number}"
        self._site = site
        self._home = site.directory / f"node{number}"
        self._home.mkdir()
        self._leaders: list[Leader] = []
        self._boots = count()
        self.boot()

    def boot(self) -> None:
        """Power it on, and plug it in."""
        namespaces = "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"
        command = "setpriv", "--pdeathsig", "KILL", "unshare", *namespaces, "sh", "-c", _BOOT
        self._power = self._site.stack.enter_context(
            subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        )
        self._site.stack.callback(self.kill)
        assert self._power.stdout
        assert self._power.stdout.readline() == b"up\n"
        pid = self._power.pid
        self.pid = int(Path(f"/proc/{pid}/task/{pid}/children").read_text())
        boot = next(self._boots)
        self.cables = {it: f"{it}{self.number}-{boot}" for it in ("lan", "fabric")}
        self._site.switch.ip(
            *(
                f"link add {cable} master {net} up type veth peer name eth{index} netns {self.pid}"
                for index, (net, cable) in enumerate(self.cables.items())
            )
        )
        links = (
            *("link set lo up", "link add br0 up type bridge", "link set eth0 master br0 up"),
            *(f"address add {self.address}/21 dev br0", "link set eth1 up"),
            f"address add 192.0.2.{self.number}/24 dev eth1",
        )
        self.run("ip", "-batch", "-", text="\n".join(links))

    def kill(self) -> None:
        """Cut its power."""
        if self._power.poll() is None:
            self.cut()
            os.kill(self.pid, signal.SIGKILL)
            self._power.wait()

    def cut(self, *networks: str) -> None:
        """Detach it from ``lan``, ``fabric`` or by default both. Its links keep their carrier."""
        if not networks:
            self.lose_leader()
        self._site.switch.ip(
            *(f"link set {self.cables[it]} nomaster" for it in networks or self.cables)
        )

    def heal(self) -> None:
        self._site.switch.ip(*(f"link set {it} master {net}" for net, it in self.cables.items()))

    def lose_leader(self) -> None:
        while self._leaders:
            self._leaders.pop().close()

    def connect(self, term: int = 1, version: str = "first") -> Leader:
        """Start an agent from the directory of ``version``, and return the connection to it."""
        if not (directory := self._home / version).exists():
            install(directory, agent_sources())
        command = "env", "-C", str(directory), f"HOME={self._home}", _PYTHON, "-ES", "-m"
        agent = subprocess.Popen(
            self._inside(*command, "oned.agent.serve"),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        self._site.stack.enter_context(agent)
        self._site.stack.callback(self.lose_leader)
        self._leaders.append(Leader(agent, term))
        return self._leaders[-1]

    def run(self, *command: str, text: str = "") -> str:
        return subprocess.check_output(self._inside(*command), input=text, text=True)

    def file(self, name: str) -> Path:
        """Return the path of one of the keeper's files."""
        return Path(f"/proc/{self.pid}/root/run/onezone-gateways", name)

    def statuses(self) -> dict[str, Status]:
        return dict(json.loads(self.file("state.json").read_text())["gateways"])

    def roles(self) -> list[str]:
        return [it["role"] for _, it in sorted(self.statuses().items())]

    def _inside(self, *command: str) -> list[str]:
        return ["nsenter", f"--target={self.pid}", "--net", "--mount", "--pid", *command]


class Site:
    """The networks, the router and the hosts. ``stack`` ends them all."""

    def __init__(self, stack: ExitStack, directory: Path, hosts: int) -> None:
        self.stack = stack
        self.directory = directory
        self._stations = count(100)
        self.switch = Station(stack)
        self.switch.ip(
            *(f"link add {it} up type bridge mcast_snooping 0" for it in ("lan", "fabric"))
        )
        self.router = self.station("lan", f"{ROUTER}/21", f"{SERVER}/21", f"{ROUTER6}/64")
        self.router.ip(f"address add {INTERNET}/32 dev lo")
        self.hosts = [Host(self, number) for number in range(1, hosts + 1)]

    def station(self, network: str, *addresses: str) -> Station:
        """Return a new machine on ``lan`` or ``fabric``."""
        station, number = Station(self.stack), next(self._stations)
        station.plug(self.switch.pid, f"port{number}", f"02:02:00:00:00:{number:02x}", *addresses)
        station.ip("link set lo up")
        self.switch.ip(f"link set port{number} master {network} up")
        return station

    def guest(self, number: int, guest: int) -> Station:
        """Return a machine with the address 10.0.0.<guest> behind the gateway ``number``."""
        station = self.station("fabric", f"192.0.2.{next(self._stations)}/24")
        vxlan = f"type vxlan {' '.join(_vxlan(number))} dev eth0"
        station.ip(
            f"link add nic address {guest_mac(number, guest)} up {vxlan}",
            f"address add 10.0.0.{guest}/24 dev nic",
            f"address add fd00::{guest}/64 dev nic nodad",
            "route add default via 10.0.0.1",
            "route add default via fd00::1",
        )
        return station


def placed(wanted: Gateway, host: Host, peer: Host | None, rank: int) -> Gateway:
    """Return a gateway as one host is to have it, with a generation that follows its content."""
    other = peer.number if peer else None
    result: Gateway = {**wanted, "host": host.number, "peer": other, "rank": rank}
    return {**result, "generation": f"{hash(json.dumps(result)):x}"}

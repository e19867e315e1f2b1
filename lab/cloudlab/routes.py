"""Gives each server its own way to the lab's hosts, so that one alone can lose it.

The servers share an address. So each gets its own SSH files, which name its own port.
"""

import shutil
from dataclasses import dataclass, fields
from pathlib import Path

from lab.cloudlab.servers import Servers
from lab.hostlab.lab import Host, Lab
from lab.zonelab.zone import ProxiedServer
from oned.cli.server.local_server import ssh_directory
from oned.net.pki.ssh import CONFIG

FIRST_PORT = 2201


@dataclass(frozen=True, slots=True)
class _SeparateServer(ProxiedServer):
    def environment(self, *, auth_file: Path, zone_endpoint: str, bootstrap: str) -> dict[str, str]:
        own = ProxiedServer.environment(
            self, auth_file=auth_file, zone_endpoint=zone_endpoint, bootstrap=bootstrap
        )
        return own | {"ONED_SSH_DIR": str(self.directory / "ssh")}


class Routes:
    """Restarts the servers with their own files. A host that reboots loses the extra ports."""

    def __init__(self, zone: Servers, lab: Lab) -> None:
        self._servers, self._lab = zone.local.servers, lab
        self._ports = {name: FIRST_PORT + index for index, name in enumerate(self._servers)}
        for name, port in self._ports.items():
            shutil.copytree(ssh_directory(zone.local.directory), self.ssh_directory(name))
            (self.ssh_directory(name) / CONFIG).write_text(f"Port {port}\n")
            server = self._servers[name]
            self._servers[name] = _SeparateServer(
                **{it.name: getattr(server, it.name) for it in fields(server)}
            )
            for host in lab.hosts:
                _iptables(
                    host, f"-t nat -A PREROUTING -p tcp --dport {port} -j REDIRECT --to-ports 22"
                )
        zone.configure(lambda _: "")

    def ssh_directory(self, server: str) -> Path:
        return self._servers[server].directory / "ssh"

    def cut(self, server: str, host: Host) -> None:
        """Drop all packets between a server and a host."""
        for chain in ("INPUT", "OUTPUT"):
            match = f"-p tcp -m conntrack --ctorigdstport {self._ports[server]}"
            _iptables(host, f"-A {chain} {match} -j DROP")

    def heal(self) -> None:
        for host in self._lab.hosts:
            for chain in ("INPUT", "OUTPUT") if host.has_power() else ():
                _iptables(host, f"-F {chain}")


def _iptables(host: Host, arguments: str) -> None:
    host.run("iptables", *arguments.split(), user="root")

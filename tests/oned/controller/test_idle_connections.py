"""The kernel watches an idle host that gets no pings. This uses real SSH on loopback."""

import asyncio
import sys

import asyncssh
import pytest

from benchmarks.fleet import sshd
from lab.processes import free_ports
from oned.controller.drivers.interface import Unreachable
from oned.controller.drivers.ssh import launch, ping_budget

pytestmark = pytest.mark.integration

TOKEN = {"history": "zone", "term": 1}
RELAY = """
import os, select, socket, sys
far = socket.create_connection((sys.argv[1], int(sys.argv[2]))).detach()
while data := os.read(source := select.select([0, far], [], [])[0][0], 65536):
    os.write(far if source == 0 else 1, data)
"""


async def seconds_until_lost(directory, address, fault, config=""):
    """Connect to a new host, let it idle and then fail, and return when that is noticed."""
    directory.mkdir()
    (port,), key = free_ports(1, address), asyncssh.generate_private_key("ssh-ed25519")
    key.write_private_key(directory / "id_ed25519")
    host = sshd.Host(address, port)
    await host.listen(asyncssh.import_authorized_keys(key.export_public_key().decode()))
    known = host.key.export_public_key().decode()
    (directory / "known_hosts").write_text(f"[{address}]:{port} {known}")
    (directory / "config").write_text(f"Port {port}\nTCPKeepAlive no\n{config}")
    leader = await launch.Launcher(directory, launch.agent_sources()).connect(address, TOKEN)
    reports = leader.reports(hypervisor="kvm", datastores="/d", interval_seconds=600)
    now = asyncio.get_running_loop().time
    await anext(reports)
    await asyncio.sleep(7)
    getattr(host, fault)()
    began = now()
    try:
        async with asyncio.timeout(15):
            await anext(reports)
    except Unreachable, TimeoutError:
        return now() - began
    finally:
        leader.close()
        host.close()


async def test_a_dead_machine_is_noticed_as_soon_as_with_pings(tmp_path, monkeypatch):
    monkeypatch.setattr(ping_budget, "PER_SECOND", 0.001)
    (tmp_path / "relay.py").write_text(RELAY)
    proxy = f"ProxyCommand {sys.executable} {tmp_path}/relay.py %h %p"
    dead, hung, proxied = await asyncio.gather(
        seconds_until_lost(tmp_path / "dead", "127.53.0.1", "die"),
        seconds_until_lost(tmp_path / "hung", "127.53.0.2", "hang"),
        seconds_until_lost(tmp_path / "proxied", "127.53.0.3", "die", proxy),
    )
    assert max(dead, proxied) < 12 < hung

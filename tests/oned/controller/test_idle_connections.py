"""What the kernel does for an idle host that gets no pings, over real SSH on loopback."""

import asyncio
import os
import socket
import subprocess
import sys
from contextlib import ExitStack

import asyncssh
import pytest

from benchmarks.fleet import sshd
from lab.processes import free_ports
from oned.controller.drivers.interface import Unreachable
from oned.controller.drivers.ssh import launch, ping_budget
from oned.net import tcp
from oned.resources.zone.restores import original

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
    except (Unreachable, TimeoutError):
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


def test_a_restored_zone_sees_a_leader_by_its_keepalives_alone(tmp_path):
    """The leaders at 127.0.0.2 and 127.0.0.3 send no data, and only the first has keepalives."""
    (version := tmp_path / ".oned/agents/version").mkdir(parents=True)
    with ExitStack() as stack:
        server = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        address = server.getsockname()
        for source in "127.0.0.2", "127.0.0.3":
            leader = stack.enter_context(socket.create_connection(address, 5, (source, 0)))
            stack.enter_context(server.accept()[0])
            assert source != "127.0.0.2" or tcp.keep_alive(leader, 8)
            variables = {"SSH_CONNECTION": " ".join(map(str, (*leader.getsockname(), *address)))}
            command = [sys.executable, "-ES", "-c", "input()"]
            stack.enter_context(
                subprocess.Popen(
                    command,
                    cwd=version,
                    env=variables,
                    stdin=subprocess.PIPE,
                    stderr=subprocess.DEVNULL,
                )
            )
        home = os.environ | {"HOME": str(tmp_path)}
        done = subprocess.run(
            ["sh", "-s"],
            input=original.SCRIPT,
            env=home,
            text=True,
            capture_output=True,
            check=True,
        )
    assert done.stdout == "leader 127.0.0.2\nend\n"

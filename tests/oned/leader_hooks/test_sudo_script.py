"""A script like OpenNebula's, with the real sudo and the privileges of the package's unit."""

import os
import subprocess
import sys
from contextlib import closing

import pytest

from lab.zonelab.machines import Namespace

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(os.geteuid() != 0, reason="a network namespace needs root"),
]

# The last capability only lets it read this checkout.
CAPABILITIES = "+net_admin,+net_raw,+dac_read_search"
UNIT = (
    *("setpriv", "--no-new-privs", "--reuid=65534", "--regid=65534", "--clear-groups"),
    *(f"--inh-caps={CAPABILITIES}", f"--ambient-caps={CAPABILITIES}"),
)

LEAD_AND_STOP = """
import asyncio, ipaddress, pathlib, sys
from oned.config import Environment, HookSettings
from oned.leader_hooks import netlink
from oned.leader_hooks.runner import HookRunner

async def main():
    ip = ipaddress.ip_address("192.0.2.9")
    hooks = [HookSettings("raft/vip.sh", f"{role} front {ip}") for role in ("leader", "follower")]
    environment = Environment("a", "http://a", "a:2635", "http://z", var=pathlib.Path(sys.argv[1]))
    runner = HookRunner(*hooks, environment, lambda: 0)
    runner.became_leader(1)
    while not netlink.is_assigned(ip):
        await asyncio.sleep(0.05)
    await runner.close()
    assert not netlink.is_assigned(ip)

asyncio.run(main())
"""


def test_the_address_comes_and_goes_although_sudo_is_forbidden(tmp_path):
    script = tmp_path / "remotes/hooks/raft/vip.sh"
    script.parent.mkdir(parents=True)
    script.write_text('#!/bin/sh -e\nsudo -n ip address add "$3" dev "$2"\n')
    script.chmod(0o755)
    with closing(Namespace()) as machine, machine.entered():
        machine.ip("link add front up type bridge")
        command = [*UNIT, sys.executable, "-c", LEAD_AND_STOP, tmp_path]
        output = subprocess.check_output(command, text=True, timeout=60)
    assert "the built-in hook moves the floating IP" in output

"""Runs in the guest of ``test_vlan_kernel``: prints where a frame arrives after each step.

A veth pair stands for the cable to a switch, and another for the tap and its guest.
"""

import asyncio
import json
import select
import socket
import subprocess
import sys
from types import SimpleNamespace

from oned.agent import network
from oned.agent.linux import Linux

EXPERIMENTAL = 0x88B5
FRAME = bytes.fromhex("ffffffffffff 020000000001") + EXPERIMENTAL.to_bytes(2, "big") + bytes(46)


def link(command):
    subprocess.run(["ip", "link", *command.split()], check=True)


def receivers():
    """The switch's interfaces on which the guest's broadcast arrives."""
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(EXPERIMENTAL)) as raw:
        found = set()
        for _ in range(3):
            raw.sendto(FRAME, ("guest", EXPERIMENTAL))
            while select.select([raw], [], [], 1)[0]:
                found.add(raw.recvfrom(100)[1][0])
        return sorted(name for name in found if name.startswith("switch"))


async def main(old, new):
    attempt = SimpleNamespace(system=Linux(), entry={"history": ""}, check=lambda: asyncio.sleep(0))
    link("add switch up type veth peer name eth9")
    for number in (5, 6):
        link(f"add switch.{number} up link switch type vlan id {number}")
    await network.before(attempt, [old])
    link(f"add guest up type veth peer name {old['tap']}")
    link(f"set {old['tap']} master {old['bridge']} up")
    await network.after(attempt, [old])
    print("booted:", *receivers())
    await network.update(attempt, [new], {})
    print("updated:", *receivers())
    link("delete guest")
    await network.clean(attempt, [new])
    print("left:", *sorted(name for _, name in socket.if_nameindex()))


if __name__ == "__main__":
    asyncio.run(main(*json.load(sys.stdin)))

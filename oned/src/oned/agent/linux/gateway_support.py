"""Tries whether the host can run gateways. Nothing is started or changed."""

from __future__ import annotations

import sys

from oned.agent.errors import Failed, Unavailable
from oned.agent.formats import dnsmasq
from oned.agent.linux import programs
from oned.agent.protocol import oldest
from oned.agent.protocol.gateways import Gateway, Lease, Side
from oned.agent.protocol.requirements import GATEWAY_PROGRAMS, KEEPER_ARGUMENTS, SUDO_GATEWAYS

_SECONDS = 20
_DECISIVE = ("/etc/sudoers", "/etc/sudoers.d", "/usr/sbin", "/usr/bin")
"""The verdict can change only when one of these does."""


class GatewaySupport:
    """Remembers the verdict, because sudo logs each refusal."""

    def __init__(self) -> None:
        self._stamps: object = None
        self._verdict = ""

    async def verdict(self, *, is_fresh: bool) -> str:
        """Return the value of the host attribute GATEWAYS, or "" if that is not known yet."""
        if (stamps := programs.stamps(*_DECISIVE)) != self._stamps or is_fresh:
            try:
                await _require()
            except Failed as error:
                self._verdict = f"NO: {error}"
            except Unavailable:  # A busy host keeps its gateways, and is tried again.
                stamps = None
            else:
                self._verdict = "YES"
            self._stamps = stamps
        return self._verdict


async def _require() -> None:
    """Raise ``Failed``, with the fix, unless the programs work and sudo allows the keeper."""
    for program in GATEWAY_PROGRAMS:
        programs.find(program)
    try:
        await programs.run("sudo", "-n", "-l", sys.executable, *KEEPER_ARGUMENTS, seconds=_SECONDS)
    except programs.ProgramFailed:
        raise Failed(f"sudo refuses their keeper. Run on the host: {SUDO_GATEWAYS.fix}") from None
    config = dnsmasq.render(_sample(), "/nonexistent")[dnsmasq.CONFIG]
    trials = {oldest.DNSMASQ: ("--test", "--conf-file=-"), oldest.KEEPALIVED: ("--version",)}
    for least, arguments in trials.items():
        try:
            await programs.run(least.name, *arguments, text=config, seconds=_SECONDS)
        except programs.ProgramFailed as error:
            raise Failed(f"{least.name} fails ({error}). They need {least} or later") from None


def _sample() -> Gateway:
    """Return a gateway with both IP versions."""
    mac, addresses = "02:00:c0:00:02:01", ["192.0.2.1/24", "2001:db8::1/64"]
    side = Side(
        backend="", bridge="", phydev="", mac=mac, mtu=1450, addresses=addresses, next_hops=[]
    )
    return Gateway(
        id=0,
        generation="",
        host=0,
        peer=None,
        rank=0,
        inside=side,
        outside=None,
        leases=[Lease(mac=mac, addresses=["2001:db8::c0ff:fe00:201"], name="trial")],
        name_servers=["192.0.2.53"],
        domain="",
        forwards=[],
    )

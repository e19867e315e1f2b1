"""The resident ``vip`` hook: a floating IP on bare metal, like OpenNebula's ``vip.sh``.

    RAFT_LEADER_HOOK   = [ COMMAND = "vip", ARGUMENTS = "leader eth0 10.3.3.2/24" ]
    RAFT_FOLLOWER_HOOK = [ COMMAND = "vip", ARGUMENTS = "follower eth0 10.3.3.2/24" ]

The leader adds the address immediately and renews it (see ``floating``), and a follower removes it.
The hook then starts or stops OpenNebula's services that run with the leader. If the daemon is not
root, it uses ``sudo -n``, as the script does.
"""

import os
import shutil
from typing import TYPE_CHECKING, Any

import structlog

from oned.base.background import Supervisor
from oned.base.errors import HookError
from oned.leader_hooks import addresses
from oned.leader_hooks.process import execute
from oned.leader_hooks.resident import Side

if TYPE_CHECKING:
    from collections.abc import Sequence

    from oned.leader_hooks.floating import FloatingAddresses
    from oned.leader_hooks.resident import Occasion

__all__ = ["Vip"]

COMMAND_SECONDS = 5.0
"""The timeout of ``systemctl show``."""

SERVICE_SECONDS = 60.0
"""The timeout of ``systemctl start`` and ``stop``."""

_log = structlog.get_logger()


class Vip:
    """Moves floating IPs, and the services that run with the leader."""

    def __init__(self, floating: FloatingAddresses) -> None:
        self._floating = floating
        privileged = os.geteuid() == 0 or shutil.which("sudo") is None
        self._sudo = () if privileged else ("sudo", "-n")

    def check(self, arguments: Sequence[str]) -> None:
        """Raise ``ConfigError`` unless the arguments are ``leader|follower [interface
        ip/cidr]...``.
        """
        addresses.parse_arguments(arguments)

    async def run(self, arguments: Sequence[str], occasion: Occasion) -> None:
        """As the leader, start the services and hold the addresses until cancelled.

        As a follower, remove the addresses and stop the services. Raises ``HookError`` if an
        address cannot be added or removed.
        """
        request = addresses.parse_arguments(arguments)
        log = _log.bind(hook="vip", role=request.side.value, term=occasion.term)
        if request.side is Side.FOLLOWER:
            await self._floating.release(request.addresses)
            await self._switch_services(request.side, log)
            return
        await self._floating.check_unused(request.addresses)
        # Start services concurrently, because a slow one must not delay the address.
        async with Supervisor() as tasks:
            tasks.spawn("leader's services", self._switch_services(request.side, log))
            await self._floating.hold(request.addresses)

    async def rehearse(self, arguments: Sequence[str], *, afresh: bool) -> str:  # noqa: ARG002
        """Return why this server could not hold the addresses in ``arguments``, or ""."""
        return await self._floating.obstacle(addresses.named_addresses(arguments))

    async def close(self) -> None:
        """Do nothing: this hook has no state between runs."""

    async def _switch_services(self, side: Side, log: Any) -> None:
        """Start or stop the services that run with the leader. A failure is only logged."""
        if shutil.which("systemctl") is None:
            return
        try:
            shown = await execute(
                *("systemctl", "show", "--no-pager", "-p", "Id,UnitFileState,ActiveState"),
                *addresses.SERVICES,
                seconds=COMMAND_SECONDS,
            )
            if shown.code:  # systemd is not running, as in a container
                log.debug("services left alone", output=shown.output)
                return
            for verb, unit in addresses.plan_services(side, addresses.parse_units(shown.output)):
                await self._switch_service(verb, unit, log)
        except HookError as error:
            log.warning("services not switched", error=str(error))

    async def _switch_service(self, verb: str, unit: str, log: Any) -> None:
        """Run ``systemctl start`` or ``stop`` (the ``verb``) on a unit, and log the outcome."""
        # OpenNebula's sudoers rules name services without their suffix.
        name = unit.removesuffix(".service")
        result = await execute(*self._sudo, "systemctl", verb, name, seconds=SERVICE_SECONDS)
        if result.code:
            log.warning("service not switched", verb=verb, unit=name, output=result.output)
        else:
            log.info("service switched", verb=verb, unit=name)

"""The procedures of the manual's pages for bare metal. Each raises BenchmarkError if it fails."""

import asyncio
import os
import shutil
import sys
import time
from contextlib import AbstractAsyncContextManager
from pathlib import Path

from lab import history
from lab.cloudlab.cloud import Cloud
from lab.hostlab.lab import Lab
from lab.processes import BenchmarkError
from oned.model.tables.levels import LATEST
from oned.net.pki.ssh import PUBLIC_KEY
from oned.storage.sealed.envelope import is_sealed
from proof.endurance.ledger import Restore
from proof.endurance.zone import FIRST, NAMES, SECOND, THIRD, InstalledZone, wait_until

_HTTPS, _CREDENTIALS, _SEALING = "HTTPS", "protected credentials", "sealed backups"
_PROTECTIONS = {_HTTPS, _CREDENTIALS, _SEALING}
_ASK_WITHOUT_TLS = """
import http.client, sys
connection = http.client.HTTPConnection(sys.argv[1], int(sys.argv[2]), timeout=30)
connection.request("POST", "/RPC2", "")
print(connection.getresponse().reason)
"""
"""For the hypervisor, since a server's own machine may always use plain HTTP."""

_NEED_A_PERSON = ("recovery_key", "no_backups")
"""The problems that the upgrade leaves until ``create_recovery_key``."""

_ROTATION_STAGES = 3
_OPERATION_SECONDS = 3.0
_RELOAD_SECONDS = 3.0
"""The manual promises that servers load new certificates within two seconds."""

_UNDONE_SECONDS = 10.0
"""How long tenants work between a backup and its restore."""


class Administrator:
    """Maintains a zone, and keeps its recovery key and latest backup in ``directory``.

    Attributes:
        restored: the times of the restore, once there was one.
        backups: how many were taken.
    """

    def __init__(self, zone: InstalledZone, lab: Lab, directory: Path) -> None:
        self._zone = zone
        self._lab = lab
        self._key = directory / "recovery.key"
        self._backup = directory / "zone.bck"
        self.restored: Restore | None = None
        self.backups = 0

    async def add_hypervisor(self) -> Cloud:
        """Let the zone and the lab's host trust each other, and register that host."""
        zone, lab = self._zone, self._lab
        lab.authorize((zone.installations[FIRST].var / ".ssh" / PUBLIC_KEY).read_text())
        await zone.command(FIRST, "onehost", "trust", lab.hosts[0].address, "--confirm")
        cloud = Cloud(zone.local.client(zone.endpoints()[FIRST]), lab)
        await asyncio.to_thread(cloud.register)
        return cloud

    async def upgrade(self, source: Path) -> None:
        """Hold the level of an unprotected zone, and restart each server from ``source``."""
        zone = self._zone
        await zone.command(FIRST, "onezone", "level", 0, "--hold")
        for name in NAMES:
            zone.install(name, source)
            await self._restart(name)
        if found := await self._protections():
            raise BenchmarkError(f"the former release's zone already has {sorted(found)}")

    async def release_level(self) -> None:
        """Release the level, and wait until the zone has migrated and protected itself."""
        zone = self._zone
        await zone.command(FIRST, "onezone", "level", 0, "--release")

        async def is_migrated() -> bool:
            status = await zone.status(FIRST)
            if status is None or status["level"]["zone"] != LATEST:
                return False
            return "No data migration" in await zone.command(FIRST, "onezone", "migrations", 0)

        await wait_until(is_migrated, "the level has risen and the data is migrated")
        await zone.wait_until_healthy(*_NEED_A_PERSON)
        if missing := _PROTECTIONS - await self._protections():
            raise BenchmarkError(f"the upgraded zone lacks {sorted(missing)}")

    async def _protections(self) -> set[str]:
        """Return those of ``_PROTECTIONS`` that are in force. This replaces the latest backup."""
        await self._take_backup()
        statuses = (await self._zone.statuses()).values()
        port = self._zone.local.servers[FIRST].config.port
        ask = ("python3", "-c", _ASK_WITHOUT_TLS, self._lab.address(1), str(port))
        answer = await asyncio.to_thread(self._lab.hosts[0].run, *ask)
        in_force = {
            _HTTPS: "only HTTPS" in answer,
            _CREDENTIALS: all(it and it["credentials"] == "protected" for it in statuses),
            _SEALING: is_sealed(self._backup),
        }
        return {name for name, holds in in_force.items() if holds}

    async def create_recovery_key(self) -> None:
        """Have all servers seal their backups for a new recovery key, and take a backup."""
        zone = self._zone
        await zone.command(FIRST, "onedb", "seal", "--new-key", self._key)
        for name in (SECOND, THIRD):
            await zone.command(name, "oned", "pki", "renew")
        first = zone.installations[FIRST]
        # What the package's timer does, and then the job that copies the backups elsewhere.
        first.environment |= {
            "ONE_BACKUPS": str(self._backup.with_name("nightly")),
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        }
        await zone.command(FIRST, str(history.ROOT / "packaging/nightly-backup"))
        (first.var / "nightly-backup.copied").touch()
        await zone.wait_until_healthy()
        await self.back_up()

    async def _restart(self, name: str) -> None:
        await self._zone.command(name, "oned", "drain")
        await self._zone.stop(name)
        await self._zone.start_service(name)
        await self._zone.wait_until_voter(name)

    async def back_up(self) -> None:
        """Take a backup from the server whose turn it is, and verify it with the recovery key."""
        await self._take_backup()
        verify = ("verify", self._backup, "--recovery-key", self._key)
        await self._zone.command(FIRST, "onedb", *verify)

    async def _take_backup(self) -> None:
        endpoint = self._zone.endpoints()[NAMES[self.backups % len(NAMES)]]
        self._backup.unlink(missing_ok=True)
        options = ("--server", endpoint, "--to", self._backup.as_uri(), "--require-current")
        await self._zone.command(FIRST, "onedb", "backup", *options)
        self.backups += 1

    async def replace_authority(self) -> None:
        """Rotate the CA, and check that no server trusts the former one afterwards."""
        former = await self._trusted_authorities()
        for _ in range(_ROTATION_STAGES):
            await self._zone.command(FIRST, "oned", "pki", "rotate")
            for name in NAMES:
                await self._zone.command(name, "oned", "pki", "renew")
            self._zone.distribute_authority()
            await asyncio.sleep(_RELOAD_SECONDS)
        await self._zone.wait_until_healthy()
        if former & await self._trusted_authorities():
            raise BenchmarkError("a server still trusts the former CA")

    async def _trusted_authorities(self) -> set[str]:
        return {
            str(authority)
            for status in filter(None, (await self._zone.statuses()).values())
            for port in ("peer", "api")
            for authority in status["certificates"][port]["authorities"]
        }

    async def replace_servers(self) -> None:
        """Replace two lost leaders with empty machines: one keeps its ID, one gets a new ID."""
        zone = self._zone
        await self._lose_as_leader(SECOND)
        await zone.join(SECOND, await zone.command(FIRST, "onezone", "server-invite", 0, SECOND))
        await zone.wait_until_healthy()
        await self._lose_as_leader(THIRD)
        await zone.command(FIRST, "onezone", "server-del", 0, THIRD)
        await zone.join(THIRD, await zone.add(THIRD))
        await zone.wait_until_healthy()

    async def _lose_as_leader(self, name: str) -> None:
        """Promote a server, kill it, erase all its files but the log, and wait for a successor."""
        await self.promote(name)
        await self._zone.kill(name)
        machine = self._zone.installations[name]
        for folder in (machine.etc, machine.var):
            shutil.rmtree(folder)
            folder.mkdir()

        async def has_leader() -> bool:
            return await self._zone.leader() is not None

        await wait_until(has_leader, f"a server has taken over from {name}")

    async def promote(self, name: str) -> None:
        """Make a server the leader, unless it is. Retry once, since an election may interfere."""
        try:
            await self._promote_once(name)
        except BenchmarkError:
            await self._zone.wait_until_healthy()
            await self._promote_once(name)

    async def _promote_once(self, name: str) -> None:
        if await self._zone.leader() != name:
            await self._zone.command(name, "onezone", "server-promote", 0, name)

    async def restore(self, pause: AbstractAsyncContextManager[None]) -> None:
        """Take a backup, let the tenants work on, and then take the whole zone back to it.

        ``pause`` holds the tenants back while the servers stop, because a VM that is reclaimed in
        the middle of an operation may need its owner's repair.
        """
        zone = self._zone
        began = time.monotonic()
        await self._take_backup()
        ended = time.monotonic()
        await asyncio.sleep(_UNDONE_SECONDS)
        async with pause:
            await asyncio.sleep(_OPERATION_SECONDS)
            await asyncio.gather(*map(zone.stop, NAMES))
        self.restored = Restore(began, ended, time.monotonic())
        options = ("--force", "--first-server", "--recovery-key", self._key)
        await zone.command(FIRST, "onedb", "restore", self._backup, *options)
        await zone.start_service(FIRST)
        for name in (SECOND, THIRD):
            for path in zone.installations[name].var.glob("one.db*"):
                path.unlink()
            await zone.start_service(name)
        await zone.wait_until_voter(FIRST)
        for name in (SECOND, THIRD):
            await zone.add(name)
            await zone.wait_until_voter(name)
        await zone.command(FIRST, "onezone", "reclaim", "--confirm")
        await zone.wait_until_healthy()

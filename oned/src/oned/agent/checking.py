"""Answers the query ``check``, which looks for problems in the host's configuration.

This module gathers facts concurrently, and ``findings`` evaluates them. All parts of a check add
their facts to one *check result*, a ``Checked``. Each part has a timeout, so a hanging mount or an
unreachable peer delays only its own finding.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Iterable
from contextlib import suppress
from typing import cast

from oned.agent import network, storage, timeout_factors
from oned.agent.errors import Failed, NotInstalled, NotMounted, Stalled, Unavailable
from oned.agent.execution.mounts import SPACE_SECONDS, Mounts
from oned.agent.facets.health import HEALTH
from oned.agent.facets.tpms import TPMS
from oned.agent.findings import setup
from oned.agent.findings.storage import directory as judge_directory
from oned.agent.protocol import Measure, Result, requirements
from oned.agent.protocol.checks import Check, Checked, DatastoreNeed, FenceDevice

PART_SECONDS = 35
"""The timeout of each part of a check.

It is shorter than the leader's timeout for a query, so that the other findings arrive. Both grow
with TIMEOUTS.
"""
FINDINGS_MAX = 100
_NO_FENCING = "It cannot fence other hosts: "
_STORAGE_PROGRAMS = tuple(
    it.programs[0] for it in requirements.PACKAGES if it.for_storage and it.programs
)
"""The programs that a storage host needs. On a hypervisor, each report checks them."""


async def check(mounts: Mounts, query: Check) -> Result:
    """Run the query's checks, and return their findings and facts as ``details``."""
    return {"outcome": "done", "details": dict(await _Checking(mounts, query).run())}


class _Checking:
    """One run of a check. Its parts add their facts to a common result."""

    def __init__(self, mounts: Mounts, query: Check) -> None:
        self._mounts = mounts
        self._query = query
        self._system = mounts.system
        self._health = mounts.system.facet(HEALTH)
        now = self._system.now()
        self._found = Checked(
            findings=[], skipped=[], began=now, ended=now, has_new_groups=False, stamps={}
        )

    async def run(self) -> Checked:
        """Run all requested parts concurrently, and return their findings and facts."""
        query = self._query
        checked = self._found
        health = self._health
        account = await health.account()
        checked["has_new_groups"] = bool(account.next_groups - account.groups)
        datastores = query.get("datastores", ())
        logins = query.get("logins", {})
        agents = query.get("fence_agents", ())
        networks = query.get("networks", ())
        parts = [
            _findings(self._setup(), name="its setup"),
            *(_findings(self._datastore(need), f"Datastore {need['id']}: ") for need in datastores),
            *(_findings(health.require_login(host), f"{why}: ") for host, why in logins.items()),
            *(_findings(health.require_fence_agent(agent), _NO_FENCING) for agent in agents),
            _findings(
                network.diagnose(self._system, networks, checked["skipped"]), name="its networks"
            ),
        ]
        if query.get("role", "storage") != "storage":
            parts.append(_findings(self._tpm(query["location"]), name="swtpm"))
        if "visit" in query:
            tunnel = health.require_tunnel(query["visit"]["host"], query["visit"]["address"])
            parts.append(_findings(tunnel, "VMs cannot migrate live: ", name="the tunnel"))
        if "fence" in query:
            parts.append(_findings(self._power(query["fence"]), name="the device"))
        *lists, _ = await asyncio.gather(*parts, self._stamp_all(query.get("stamps", ())))
        checked["findings"] = [line for findings in lists for line in findings or ()][:FINDINGS_MAX]
        checked["ended"] = self._system.now()
        return checked

    async def _setup(self) -> list[str]:
        """Return the findings about the host's programs and libvirt configuration.

        On a hypervisor, also try the query's domains, and add its
        identity, its firmware and the skipped checks to the result.
        """
        role = self._query.get("role")
        findings = list[str]()
        if role:
            versions = {it: await self._health.version(it) for it in setup.PROGRAMS}
            findings += setup.programs(versions)
        if role == "storage":
            for program in _STORAGE_PROGRAMS:
                findings += await _findings(self._health.require_program(program))
        if role == "storage" or not (role or "visit" in self._query):
            return findings
        facts = await self._health.setup()
        if facts.libvirt:
            self._found["identity"] = setup.identity(facts.hostname, facts.libvirt)
            self._found["firmware"] = dict(facts.firmware)
        if role:
            location = self._query["location"]
            linked = await self._linked(location) if facts.has_apparmor else []
            findings += setup.hypervisor(facts, role, location, linked)
            self._found["skipped"] += setup.skipped(facts)
            if setup.can_run(facts.libvirt, role):  # Otherwise, the report names the cause.
                findings += await self._domains()
        return findings

    async def _linked(self, location: str) -> list[str]:
        """Return where the datastores in ``location`` really are; nothing if that is unreadable."""
        with suppress(Failed, Stalled):  # The report names the cause.
            return await self._mounts.read(self._health.linked, location, SPACE_SECONDS)
        return []

    async def _domains(self) -> list[str]:
        """Give the query's domains to libvirt, and return a finding for each that it refuses."""
        findings = []
        for number, trial in enumerate(self._query.get("domains", ())):
            try:
                await self._health.require_domain(trial)
            except Failed as error:
                findings.append(f"VMs with {trial['name']} would not start: {error}")
                if not number:
                    break
        return findings

    async def _tpm(self, location: str) -> list[str]:
        """Try swtpm in the datastores' directory ``location``, and return a finding if it fails."""
        trial = self._system.facet(TPMS).fault
        with suppress(Stalled):  # The report names a mount that hangs.
            if fault := await self._mounts.read(trial, location, PART_SECONDS / 2):
                return [fault]
        return []

    async def _datastore(self, need: DatastoreNeed) -> list[str]:
        """Return the findings about a datastore's programs, directory and storage backend."""
        findings = []
        for program in need["programs"]:
            findings += await _findings(self._health.require_program(program))
        if "restic" in need["programs"]:
            findings += setup.restic(await self._health.version("restic", "version"))
        if path := need["directory"]:
            space = await self._mounts.space(path)
            facts = await self._mounts.read(self._health.directory, path, SPACE_SECONDS)
            findings += judge_directory(path, facts, space["free_mb"])
        if place := cast("Measure | None", need["place"]):
            try:
                findings += await storage.backend(place).diagnose(self._mounts, place)
            except Failed as error:
                findings.insert(0, str(error))
                if isinstance(error, NotMounted):
                    self._found.setdefault("unmounted", []).append(place["directory"])
        return findings

    async def _stamp_all(self, places: Iterable[object]) -> None:
        """Add a stamp for each datastore to the result, and skip those that fail.

        A stamp identifies the storage behind a datastore, so the leader can tell whether hosts
        share it.
        """

        async def stamp(place: Measure) -> None:
            """Add the identity of one datastore's storage to the result, if it has one."""
            if identity := await storage.backend(place).stamp(self._mounts, place):
                self._found["stamps"][place["directory"]] = identity

        # Errors are dropped: the check of the datastore names them.
        await asyncio.gather(*(_findings(stamp(cast("Measure", it))) for it in places))

    async def _power(self, device: FenceDevice) -> None:
        """Ask a fence device whether the power is on, and store the answer in the result."""
        try:
            self._found["is_on"] = await self._health.is_powered_on(device)
        except NotInstalled:
            self._found["lacks_fence_agent"] = True
            raise


async def _findings(
    part: Awaitable[Iterable[str] | None], prefix: str = "", *, name: str = "it"
) -> list[str]:
    """Await one part of a check, and return its findings with ``prefix`` before each.

    ``Failed``, ``Unavailable`` or a timeout becomes a finding too. ``name`` names the part in the
    message about a timeout.
    """
    task = asyncio.ensure_future(part)
    seconds = round(PART_SECONDS * timeout_factors.longest())
    try:
        await asyncio.wait([task], timeout=seconds)
        if not task.done():
            return [f"{prefix}The check of {name} did not finish within {seconds} seconds"]
        return [prefix + finding for finding in task.result() or ()]
    except Stalled as error:  # No prefix: the text must equal the report's, to be listed once.
        return [str(error)]
    except (Failed, Unavailable) as error:
        return [f"{prefix}{error}"]
    finally:
        task.cancel()

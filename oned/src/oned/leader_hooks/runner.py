"""Runs the leader and follower hooks one at a time, for the newest role, and retries failures.

The node reports each new role, and a separate task runs the hooks, so a hook can neither block Raft
nor make a server step down. OpenNebula starts each hook in a detached thread, so a slow hook of an
old role may finish last. Here, the older hook has exited or been killed before the newer one
starts.

A hook is an executable, or resident: it runs inside the daemon. An ``Occasion`` is the role and
term for which it runs.
"""

import asyncio
import contextlib
import math
import time
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

import structlog

from oned.agent.backoff import Backoff
from oned.base import background
from oned.base.background import Supervisor
from oned.base.errors import ConfigError, HookError
from oned.leader_hooks.addresses import Floating, named_addresses
from oned.leader_hooks.floating import FloatingAddresses
from oned.leader_hooks.health import HookHealth
from oned.leader_hooks.kubernetes import KubernetesHook
from oned.leader_hooks.process import execute, why_not_executable
from oned.leader_hooks.rehearsal import Rehearses
from oned.leader_hooks.resident import Occasion, Resident, Side
from oned.leader_hooks.sudo_script import SudoScript
from oned.leader_hooks.vip import Vip

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence

    from oned.config import Environment, HookSettings

__all__ = ["HookRunner"]

ARGUMENTS_MAX = 49
"""OpenNebula passes no more to a hook."""

RETRY = Backoff(first=0.5, most=30.0)
"""Seconds between attempts of a failing hook, while its role lasts."""

MAX_WAIT_SECONDS = 5.0
"""How long an executable may keep running after its role has ended, before it is killed."""

RESIDENT_SECONDS = 5.0
"""How long a resident hook may clean up after it was cancelled."""

CLOSE_SECONDS = 10.0
"""How long shutdown waits for the follower hook, which releases the floating IP."""

RERUN_SECONDS = 30.0
"""The pause before rerunning a leader hook that has succeeded without adding its address."""

ALIASES = {"raft/vip.sh": "vip"}
"""OpenNebula's scripts that a resident hook stands in for, if they are missing or lack sudo."""

_log = structlog.get_logger()


class _Runnable(Protocol):
    """A configured hook: resident or executable."""

    max_wait: float

    def addresses(self) -> tuple[Floating, ...]:
        """Return the floating IPs in the hook's arguments."""

    async def run(self, occasion: Occasion) -> None:
        """Run the hook once, and raise ``HookError`` if it fails."""

    async def rehearse(self, *, afresh: bool) -> str:
        """Return why the hook would fail as the leader hook, or "", without running it."""


@dataclass(slots=True)
class _ResidentHook:
    resident: Resident
    arguments: list[str]
    max_wait: float = 0.0  # a leader hook runs until it is cancelled, so do not wait for it

    async def run(self, occasion: Occasion) -> None:
        await self.resident.run(self.arguments, occasion)

    def addresses(self) -> tuple[Floating, ...]:
        """Return the floating IPs in the hook's arguments."""
        return named_addresses(self.arguments)

    async def rehearse(self, *, afresh: bool) -> str:
        """Return why this would fail as the leader hook; "" if it would not, or has no dry run."""
        if not isinstance(self.resident, Rehearses):
            return ""
        if self.arguments[0] == Side.FOLLOWER:
            return 'has a RAFT_LEADER_HOOK whose ARGUMENTS begin with "follower"'
        return await self.resident.rehearse(self.arguments, afresh=afresh)


@dataclass(slots=True)
class _Executable:
    path: Path
    arguments: list[str]
    max_wait: float
    floating: FloatingAddresses
    changed_ns: int | None = None
    stand_in: _StandIn | None = None

    async def rehearse(self, *, afresh: bool) -> str:  # noqa: ARG002
        """Return why the program could not start, or why its floating IPs could not be held.

        Returns "" if there is no such obstacle. This also records the file's ctime. If a ``vip.sh``
        has changed, it is checked again for whether it needs sudo.
        """
        before = self.changed_ns
        if trouble := await asyncio.to_thread(self._file_trouble):
            return f"cannot run its leader hook: {self.path} {trouble}"
        if self.stand_in is not None:
            await self.stand_in.script.is_refused(afresh=before != self.changed_ns)
        return await self.floating.obstacle(self.addresses())

    def _file_trouble(self) -> str:
        """Store the file's ctime in ``changed_ns``, and return why it cannot be run, or ""."""
        with contextlib.suppress(OSError):
            self.changed_ns = self.path.stat().st_ctime_ns
        return why_not_executable(self.path)

    def addresses(self) -> tuple[Floating, ...]:
        """Return the floating IPs in the arguments, or () unless they are like those of
        ``vip.sh``.
        """
        return named_addresses(self.arguments)

    async def run(self, occasion: Occasion) -> None:
        """Run the program. A solo leader first checks that no other machine has its addresses."""
        if occasion.side is Side.LEADER:
            await self.floating.check_unused(self.addresses())
        await self.run_program(occasion)

    async def run_program(self, occasion: Occasion) -> None:
        """Run the program and log its output. Raise ``HookError`` unless it exits with 0."""
        result = await execute(str(self.path), *self.arguments, environment=occasion.environment())
        log = _log.bind(
            hook=str(self.path), role=occasion.side.value, term=occasion.term, code=result.code
        )
        if result.code:
            log.warning("hook ended", output=result.output)
            raise HookError(f"{self.path} ended with code {result.code}")
        log.info("hook ended", output=result.output)


@dataclass(slots=True, kw_only=True)
class _StandIn(_ResidentHook):
    """The resident hook beside a script that cannot move the address.

    The script still runs, for whatever a user has added to it, but its outcome does not count.
    """

    script: SudoScript
    run_script: Callable[[Occasion], Awaitable[None]]

    async def run(self, occasion: Occasion) -> None:
        """Run the resident hook concurrently with the script that it replaces for lack of sudo.

        A failure of the resident hook is raised. The script's failure is only logged.
        """
        script = Supervisor().awaited("hook script", self._run_script(occasion))
        try:
            await self.resident.run(self.arguments, occasion)
            await script
        finally:
            await _cancel(script)

    async def _run_script(self, occasion: Occasion) -> None:
        """Run the script, and ignore its ``HookError``."""
        with contextlib.suppress(HookError):
            await self.run_script(occasion)


class HookRunner:
    """Runs the hooks of one server.

    Args:
        leader: RAFT_LEADER_HOOK, or None.
        follower: RAFT_FOLLOWER_HOOK, or None.
        environment: has the server's name, and the state directory for relative commands.
        server_id: called for each new role, because the zone may assign the ID later.
        residents: hooks inside the daemon by name; ``vip`` and ``kubernetes`` when None.
        floating: renews the addresses that an executable adds.
        report: called with the role and outcome (``success``, ``failed``, ``replaced``) of each
            run.
        max_wait_seconds: see ``MAX_WAIT_SECONDS``.
        retry: pauses between the attempts of a failing hook.

    Raises:
        ConfigError: a resident hook's arguments can never work.
    """

    def __init__(
        self,
        leader: HookSettings | None,
        follower: HookSettings | None,
        environment: Environment,
        server_id: Callable[[], int],
        *,
        residents: Mapping[str, Resident] | None = None,
        floating: FloatingAddresses | None = None,
        report: Callable[[str, str], None] = lambda _role, _outcome: None,
        max_wait_seconds: float = MAX_WAIT_SECONDS,
        retry: Backoff = RETRY,
    ) -> None:
        self._environment = environment
        self._server_id = server_id
        self._report = report
        self._max_wait = max_wait_seconds
        self._retry = retry
        self._floating = floating or FloatingAddresses()
        if residents is None:
            residents = {"vip": Vip(self._floating), "kubernetes": KubernetesHook(environment)}
        self._residents = residents
        self._scripts: dict[Path, SudoScript] = {}
        self._hooks: dict[Side, _Runnable] = {}
        for side, settings in ((Side.LEADER, leader), (Side.FOLLOWER, follower)):
            hook = self._configured(side, settings)
            if hook is not None:
                self._hooks[side] = hook
        self._latest: Occasion | None = None
        self._is_held = False
        self._newer = asyncio.Event()
        self._closing = asyncio.Event()
        self._worker = Supervisor()
        self._health = HookHealth()
        self._is_address_missing = False
        self._rerun_at = math.inf

    @property
    def addresses(self) -> tuple[Floating, ...] | None:
        """The floating IPs of the leader hook; None if there is no such hook."""
        hook = self._hooks.get(Side.LEADER)
        return None if hook is None else hook.addresses()

    @property
    def writes_route(self) -> bool:
        """Whether the leader hook is ``kubernetes``."""
        return _is_own_route(self._hooks.get(Side.LEADER))

    @property
    def is_suspended(self) -> bool:
        """Whether the leader hook would not run now, even if this server led."""
        return self._closing.is_set() or (self._is_held and not self.writes_route)

    @property
    def repairs(self) -> int:
        """A count that rises whenever the leader hook may have been repaired."""
        return self._health.repairs

    def note_result(self, *, is_missing: bool) -> None:
        """Record whether this leader lacks a floating IP that its hook should have added.

        If it does, and the hook finished at least ``RERUN_SECONDS`` ago, another run is scheduled.
        """
        self._is_address_missing = is_missing
        if is_missing and time.monotonic() >= self._rerun_at and not self._closing.is_set():
            self._newer.set()

    def prolong_failure(self) -> None:
        """Restart the period for which the leader hook's recent failure is still reported."""
        self._health.prolong()

    async def obstacle(self, *, afresh: bool = False) -> str:
        """Return why the leader hook fails or would fail, as a phrase about this server, or "".

        This makes a dry run and updates the hook's health. If the hook appears to be repaired, a
        leader retries it immediately. ``afresh`` asks the hook not to use a cached success.
        """
        hook = self._hooks.get(Side.LEADER)
        if hook is None or self.is_suspended:
            return ""
        cause = await hook.rehearse(afresh=afresh)
        leads = self._latest is not None and self._latest.side is Side.LEADER
        changed_ns = hook.changed_ns if isinstance(hook, _Executable) else None
        repairs = self.repairs
        is_worth_retrying = self._health.note_rehearsal(cause, changed_ns)
        is_worth_retrying |= self._is_address_missing and self.repairs > repairs
        if is_worth_retrying and leads and not self._closing.is_set():
            self._newer.set()
        if cause:
            return cause
        if leads:
            return self._health.judge_leader(self._floating.failure())
        return self._health.judge_follower()

    def became_leader(self, term: int) -> None:
        """Schedule the leader hook. Call this once the server leads and serves requests."""
        self._request(Side.LEADER, term)

    def became_follower(self, term: int) -> None:
        """Schedule the follower hook, unless this server already was a follower."""
        if self._latest is None or self._latest.side is Side.LEADER:
            self._request(Side.FOLLOWER, term)

    def hold(self, *, is_held: bool) -> None:
        """Suspend the hooks if ``is_held``, or resume them and run that of the current role.

        This is for an inactive zone. ``kubernetes`` is never suspended, because it only writes the
        route of this zone's own Service.
        """
        if is_held != self._is_held:
            self._is_held = is_held
            if self._latest is not None and not self._closing.is_set():
                self._newer.set()

    async def close(self) -> None:
        """Run the follower's hook if this server led, and leave nothing running.

        A hook that hangs is killed: this returns within about ``CLOSE_SECONDS``.
        """
        if self._closing.is_set():
            return
        if self._latest is not None:
            self.became_follower(self._latest.term)
        self._closing.set()
        if not await self._worker.wait(CLOSE_SECONDS):
            _log.error("hooks take too long to stop, killed", seconds=CLOSE_SECONDS)
            self._worker.cancel_all()
            await self._worker.wait(CLOSE_SECONDS)
        for resident in self._residents.values():
            await resident.close()

    def _configured(self, side: Side, settings: HookSettings | None) -> _Runnable | None:
        """Build the resident or executable hook that ``settings`` names; None without a command.

        Raises ``ConfigError`` if a resident hook rejects its arguments.
        """
        if settings is None:
            return None
        log = _log.bind(hook=f"RAFT_{side.name}_HOOK")
        command = settings.command.strip()
        if not command:
            log.warning("hook without COMMAND ignored")
            return None
        arguments = settings.arguments.split()
        if len(arguments) > ARGUMENTS_MAX:
            log.warning("too many ARGUMENTS, the last are ignored", most=ARGUMENTS_MAX)
            del arguments[ARGUMENTS_MAX:]
        path = self._environment.var / "remotes" / "hooks" / command  # an absolute path wins
        resident = self._residents.get(command)
        if resident is None and command in ALIASES and not path.exists():
            resident = self._residents.get(ALIASES[command])
        if resident is None:
            if not path.exists():
                log.warning("hook does not exist, tried again at each change", path=str(path))
            return self._executable(path, arguments)
        try:
            resident.check(arguments)
        except ConfigError as error:
            raise ConfigError(f"RAFT_{side.name}_HOOK: {error}") from error
        return _ResidentHook(resident, arguments)

    def _executable(self, path: Path, arguments: list[str]) -> _Executable:
        """Build an executable hook.

        ``raft/vip.sh`` gets a resident fallback for when sudo fails.
        """
        hook = _Executable(path, arguments, self._max_wait, self._floating)
        for script_name, name in ALIASES.items():
            if path.match(script_name) and name in self._residents and hook.addresses():
                script = self._scripts.setdefault(path, SudoScript(path))
                hook.stand_in = _StandIn(
                    self._residents[name], arguments, script=script, run_script=hook.run_program
                )
        return hook

    def _request(self, side: Side, term: int) -> None:
        """Schedule the hook for this role and term, starting the worker task if it is not running.

        Does nothing if that is already the latest request, or the runner is closing.
        """
        occasion = Occasion(side, term, self._server_id(), self._environment.server_name)
        if self._closing.is_set() or occasion == self._latest:
            return
        self._latest = occasion
        self._newer.set()
        if not self._worker.count:
            self._worker.keep("hooks", self._work)

    async def _work(self) -> None:
        """Run the hook of the latest role whenever one is scheduled, until the runner closes.

        Failures are retried, and the floating IPs that a leader's script adds are renewed. While
        hooks are suspended, only ``kubernetes`` runs.
        """
        self._newer.set()  # After a restart, run the hook of the current role again.
        while not (self._closing.is_set() and not self._newer.is_set()):
            await background.first(self._newer.wait(), self._closing.wait())
            if not self._newer.is_set():
                return
            self._newer.clear()
            self._rerun_at = math.inf
            assert self._latest is not None
            occasion = self._latest
            hook = self._hooks.get(self._latest.side)
            if self._is_held and not _is_own_route(hook):
                hook = None
            stand_in = hook.stand_in if isinstance(hook, _Executable) else None
            if stand_in is not None and await stand_in.script.is_refused():
                hook = stand_in
            async with self._renewing(occasion, hook):
                if hook is not None:
                    await self._retry_until_done(hook, occasion)
                if occasion.side is Side.LEADER:
                    self._rerun_at = time.monotonic() + RERUN_SECONDS
                    await background.first(self._newer.wait(), self._closing.wait())

    @contextlib.asynccontextmanager
    async def _renewing(self, occasion: Occasion, hook: _Runnable | None) -> AsyncIterator[None]:
        """Renew the floating IPs that an executable leader hook adds, during the block.

        Afterwards they are left to expire. For other hooks, this does nothing.
        """
        added = hook.addresses() if isinstance(hook, _Executable) else ()
        if occasion.side is Side.FOLLOWER or not added:
            yield
            return
        try:
            async with Supervisor() as tasks:
                tasks.keep("floating IP", lambda: self._renew(added))
                yield
        finally:
            await self._floating.expire(added)

    async def _renew(self, addresses: Sequence[Floating]) -> None:
        """Renew the floating IPs that a script adds, until cancelled.

        A ``HookError`` is logged, and ends the renewals.
        """
        try:
            await self._floating.hold(addresses, added=False)
        except HookError as error:
            _log.error("floating address is not renewed any more", error=str(error))

    async def _retry_until_done(self, hook: _Runnable, occasion: Occasion) -> None:
        """Retry a hook until it succeeds or its role is over."""
        self._health.begin_role()
        for pause in self._retry:
            self._health.begin_attempt(is_resident=isinstance(hook, _ResidentHook))
            outcome, error = await self._attempt(hook, occasion)
            self._health.end_attempt(error if occasion.side is Side.LEADER else None)
            self._report(occasion.side.value, outcome)
            if outcome != "failed" or self._closing.is_set():
                return
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(pause):
                    await background.first(self._newer.wait(), self._closing.wait())
                    return

    async def _attempt(self, hook: _Runnable, occasion: Occasion) -> tuple[str, str | None]:
        """Run a hook once. If a new role arrives, cancel it after ``hook.max_wait`` more seconds.

        Returns:
            The outcome, which is "success", "failed" or, if cancelled, "replaced"; and a failure's
            message, or None.
        """
        tasks = Supervisor()
        run = tasks.awaited(f"hook {occasion.side}", hook.run(occasion))
        newer = tasks.awaited("next role", self._newer.wait())
        try:
            await asyncio.wait({run, newer}, return_when=asyncio.FIRST_COMPLETED)
            if not run.done() and hook.max_wait:
                await asyncio.wait({run}, timeout=hook.max_wait)
        finally:
            newer.cancel()
            await _cancel(run)
        if not run.done() or run.cancelled():
            return "replaced", None
        error = run.exception()
        if error is None:
            return "success", None
        log = _log.bind(role=occasion.side.value, term=occasion.term)
        if isinstance(error, HookError):
            log.error("hook failed", error=str(error))
            return "failed", str(error)
        log.error("hook failed by a fault of its own", exc_info=error)
        return "failed", type(error).__name__


def _is_own_route(hook: _Runnable | None) -> bool:
    """Return True if this is the resident ``kubernetes`` hook."""
    return isinstance(hook, _ResidentHook) and isinstance(hook.resident, KubernetesHook)


async def _cancel(run: asyncio.Task[None]) -> None:
    """Cancel a running hook, and wait up to ``RESIDENT_SECONDS`` for it to finish."""
    if run.done():
        return
    run.cancel()
    _, pending = await asyncio.wait({run}, timeout=RESIDENT_SECONDS)
    if pending:
        _log.error("hook does not end, left behind", hook=run.get_name())

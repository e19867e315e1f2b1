"""Runs the server's process until a signal or a failure.

A fenced server stays out of its zone, and serves only the admin port. It is fenced by an
administrator's fence file, or while it may be a copy of a server that runs elsewhere.
"""

import asyncio
import contextlib
import gc
import os
import signal
import tempfile
import uuid
from collections.abc import AsyncIterator
from contextlib import suppress
from functools import partial
from pathlib import Path

import structlog

from oned.base import background, private
from oned.base.background import Supervisor
from oned.base.errors import (
    DatabaseDamaged,
    DatabaseFailed,
    OnedError,
    StartAgain,
)
from oned.config import Config, Environment
from oned.leader_hooks.addresses import Floating, named_addresses
from oned.leader_hooks.floating import FloatingAddresses
from oned.net import event_loop, pki
from oned.net.listener import raise_descriptor_limit
from oned.node import Metrics, Node
from oned.server import (
    allocator,
    assembly,
    copy_detection,
    database,
    identity,
    stopping,
    stored_settings,
)
from oned.server.fence_file import FenceFile, fenced_report
from oned.server.moves import displacement
from oned.server.stopping import StopEvents
from oned.storage import scratch
from oned.storage.store import Store
from oned.telemetry import destinations, logs, systemd
from oned.telemetry import metrics as telemetry
from oned.telemetry.admin import AdminServer
from oned.telemetry.log_queue import LogQueue

EXIT_FAILED = 1

GC_THRESHOLDS = (10_000, 5, 200)
"""Higher than Python's defaults: a call creates hundreds of objects, but hardly any cycles. The
middle one bounds the pauses of a new leader, whose connections to hosts are all young."""

WARNINGS_SHOWN = 5
"""Limits the log noise: OpenNebula's default oned.conf has sixty settings without effect here."""

OWN_ELECTION_SECONDS = 30.0
"""The longest that ``systemctl start`` waits for a zone's only voter to elect itself."""

_POLL_SECONDS = 0.05

_log = structlog.get_logger()
_open = partial(Store, reads_if_full=True)


def run(config: Config, environment: Environment) -> int:
    """Serve until a signal or a failure, and return the exit code.

    First it sets up logging, restricts the permissions of the state files, deletes abandoned
    scratch files, raises the limit of open files, and tunes the memory allocator.

    Raises:
        OnedError: the server cannot be started as configured.
    """
    private.begin()
    stream, lines = destinations.choose(
        config.log.system, config.federation.zone_id, environment.log_file, os.environ
    )
    with LogQueue(stream) as queue:
        logs.setup(config.log.debug_level, queue, lines)
        private.mend(environment.var)
        scratch.remove_abandoned(environment.var)
        with suppress(OSError):  # There may be no writable temporary directory.
            scratch.remove_abandoned(Path(tempfile.gettempdir()))
        raise_descriptor_limit()
        allocator.limit_retained_memory()
        try:
            return event_loop.run(_serve(config, environment))
        except OnedError as error:
            if config.log.system != "std":  # with "std", the caller prints it
                _log.error("this server does not start", error=str(error))
            raise


def release(config: Config) -> None:
    """Remove oned.conf's floating IPs from this machine, after a server failed to.

    Raises:
        HookError: an address could not be removed.
    """
    asyncio.run(FloatingAddresses().release(_floating(config)))


def _floating(config: Config) -> list[Floating]:
    """Return the distinct floating IPs in the arguments of the leader and follower hooks."""
    hooks = (config.leader_hook, config.follower_hook)
    addresses = [
        address for hook in hooks if hook for address in named_addresses(hook.arguments.split())
    ]
    return list(dict.fromkeys(addresses))


def init(config: Config, environment: Environment) -> int:
    """Create the database of a new zone, and return the exit code.

    Without any certificate, the zone gets a new UUID, for which ``oned setup`` then makes a CA.

    Raises:
        OnedError: a zone already exists, or credentials are missing.
    """
    stored_settings.check_zone_id(config)
    private.begin()
    private.mend(environment.var)
    store = Store(environment.var / "one.db")
    try:
        zone_uuid = ""
        if not config.federation.solo:
            certificate = config.peer.directory / f"{environment.server_name}.crt"
            has_zone = config.path.with_name("ca").joinpath(pki.AUTHORITY_KEY).exists() or any(
                config.peer.directory.glob("*.crt")
            )
            zone_uuid = pki.identity(certificate).zone_uuid if has_zone else str(uuid.uuid4())
        if not store.state.initialised:
            copy_detection.settle(store, solo=config.federation.solo)
        database.bootstrap(store, config, environment, zone_uuid=zone_uuid)
    finally:
        store.close()
    return 0


async def _serve(config: Config, environment: Environment) -> int:
    """Run the server, or stay fenced, as the fence file demands, and return the exit code.

    First log oned.conf's warnings, let left-over floating IPs expire, install the signal handlers,
    and wait while this server may be a copy.
    """
    shown = len(config.slips) + WARNINGS_SHOWN  # slips come first, and each one is logged
    for warning in config.warnings[:shown]:
        _log.warning("oned.conf", warning=warning)
    if len(config.warnings) > shown:
        more = len(config.warnings) - shown
        _log.warning("more settings have no effect: 'oned check' lists them", more=more)
    stop_events = StopEvents(FenceFile(environment.fence_file))
    # Do this before anything that can fail: a crash may have left an address that another server
    # needs.
    await FloatingAddresses().expire(_floating(config))
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop_events.ask)
    code: int | None = None
    async with systemd.watched():
        if not await _wait_until_placed(config, environment, stop_events):
            return 0
        while code is None:
            stay = _stay_fenced if stop_events.fence.is_up() else _run_server
            code = await stay(config, environment, stop_events)
    return code


async def _wait_until_placed(
    config: Config, environment: Environment, stop_events: StopEvents
) -> bool:
    """Stay fenced while this server may be a copy, and return True once it may start.

    Return False if a signal ends the wait.
    """

    async def open_store() -> Store:
        """Open the database without its MySQL mirror, retrying while the disk fails."""
        # The schema in MySQL may be the original's.
        return await database.wait_until_open(config, environment, lambda path, _: _open(path))

    read_members = partial(identity.members, environment)
    try:
        members = await asyncio.to_thread(read_members)
    except DatabaseDamaged:
        return True  # It will be empty, and an empty server dials nobody.
    except DatabaseFailed:
        with contextlib.closing(await open_store()) as store:
            members = identity.Owner.of(store).configuration
    if (suspicion := displacement.find_copy_suspicion(members, config, environment)) is None:
        return True
    async with Supervisor() as tasks:
        waits: list[asyncio.Task[object]] = [tasks.awaited("signal", stop_events.stopped.wait())]
        if not suspicion.is_certain:
            with suppress(DatabaseFailed):
                await asyncio.to_thread(identity.check, config, environment)
            reached = displacement.wait_until_reached(config, environment, read_members)
            waits.append(tasks.awaited("first contact", reached))
        wait = partial(asyncio.wait, waits, return_when=asyncio.FIRST_COMPLETED)
        done, _ = await wait(timeout=0 if suspicion.is_certain else displacement.PROBE_SECONDS)
        if not done:
            async with _serve_as_fenced(config, environment, await open_store()):
                _log.error("fenced: this server looks like a copy", reason=suspicion.reason)
                done, _ = await wait()
        await asyncio.gather(*done)
    return not stop_events.stopped.is_set()


async def _run_server(
    config: Config, environment: Environment, stop_events: StopEvents
) -> int | None:
    """Serve until a signal or a failure. Return the exit code, or None to start over."""
    with contextlib.suppress(DatabaseFailed):  # opening it retries
        loop = asyncio.get_running_loop()
        await loop.run_in_executor(None, identity.check, config, environment)
    for warning in await asyncio.to_thread(identity.warnings, config, environment):
        _log.warning("the settings do not fit the database", warning=warning)
    store = await database.wait_until_open(config, environment, _open)
    parts = assembly.build(config, environment, store)
    try:
        await parts.start()
        _freeze_gc()
        _log.info("serving", port=config.port)
        async with Supervisor() as tasks:
            tasks.spawn("readiness", _notify_ready(parts.node))
            tasks.repeat(
                "memory",
                lambda: allocator.release_unused_memory(is_leader=parts.node.leads()),
                allocator.RELEASE_SECONDS,
            )
            return await _until_stopped(parts, stop_events)
    finally:
        parts.archiver.note_leadership()
        await stopping.retire(parts.node, environment.route_seconds, stop_events.hurried)
        await parts.stop()


async def _notify_ready(node: Node) -> None:
    """Tell systemd that the server has started. A zone's only voter first waits until it leads.

    Otherwise the command after ``systemctl start`` would find no leader.
    """
    for _ in range(round(OWN_ELECTION_SECONDS / _POLL_SECONDS)):
        if node.leads() or node.core.voters != {node.core.server_id}:
            break
        await asyncio.sleep(_POLL_SECONDS)
    systemd.notify("READY=1")


async def _stay_fenced(
    config: Config, environment: Environment, stop_events: StopEvents
) -> int | None:
    """Serve only the admin port. Return 0 on a signal, or None when the fence is lifted.

    The database stays closed, so that an administrator can inspect it.
    """
    store = await database.wait_until_open(config, environment, _open)
    fence = stop_events.fence
    async with _serve_as_fenced(config, environment, store):
        _log.warning("fenced: this server does not join its zone", file=str(fence.path))
        await background.first(stop_events.stopped.wait(), fence.wait(up=False))
    return 0 if stop_events.stopped.is_set() else None


@contextlib.asynccontextmanager
async def _serve_as_fenced(
    config: Config, environment: Environment, store: Store
) -> AsyncIterator[None]:
    """Close ``store``, and serve its last status on the admin port while the block runs.

    This also tells systemd that the service is ready.
    """
    metrics = telemetry.Metrics(environment.server_name)
    node = Node(
        store,
        assembly.node_settings(config, environment),
        environment.var / "snapshots",
        metrics=Metrics(metrics.registry),
    )
    node.restart()
    report = fenced_report(node.report())
    await node.stop()
    node.store.close()
    admin = AdminServer(
        config.admin.listen_address,
        config.admin.port,
        lambda: report,
        metrics,
        lambda: True,
    )
    await admin.start()
    systemd.notify("READY=1")
    try:
        yield
    finally:
        await admin.stop()


def _freeze_gc() -> None:
    """Exclude the objects from startup from garbage collection, and raise its thresholds.

    This shortens its pauses.
    """
    gc.collect()
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLDS)


async def _until_stopped(parts: assembly.Parts, stop_events: StopEvents) -> int | None:
    """Wait until the server must stop, and return the exit code, or None to start over.

    The code is 0 after a signal, and ``EXIT_FAILED`` if the node has failed.
    """
    failed = asyncio.Event()
    parts.node.failed.add_done_callback(lambda _failed: failed.set())
    await background.first(
        stop_events.stopped.wait(), failed.wait(), stop_events.fence.wait(up=True)
    )
    if not parts.node.failed.done():
        _log.info("stopping")
        return 0 if stop_events.stopped.is_set() else None
    error = parts.node.failed.exception()
    if isinstance(error, StartAgain):
        _log.info("starting again", reason=str(error))
        return 0 if stop_events.stopped.is_set() else None
    _log.error("stopping, this server cannot go on", error=str(error))
    return EXIT_FAILED

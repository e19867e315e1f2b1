"""Composition root: opens, wires and starts the parts of one server, and stops them in order."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import os
import signal
import time
from dataclasses import dataclass

import structlog
import uvloop

from oned import controller, private
from oned.api.metrics import Metrics as ApiMetrics
from oned.api.publisher import Publisher
from oned.api.server import ApiServer
from oned.config import Config, Environment
from oned.console.routes import Console
from oned.controller import Controller
from oned.controller.drivers.builtin import drivers
from oned.controller.drivers.hook_executor import HookExecutor
from oned.controller.drivers.ssh.driver import SshDriver
from oned.controller.sample_relay import SampleRelay
from oned.errors import (
    DatabaseFailed,
    OnedError,
)
from oned.failover.addresses import Floating, named_addresses
from oned.failover.floating import FloatingAddresses
from oned.failover.kubernetes import KubernetesHook
from oned.failover.metrics import Metrics as HookMetrics
from oned.failover.runner import HookRunner
from oned.failover.vip import Vip
from oned.net import pki, tls
from oned.net.listener import raise_descriptor_limit
from oned.node import Metrics, Node, Observers, Settings
from oned.node.transport.peers import Peers
from oned.raft.timing import Options
from oned.raft.types import ServerId, Term
from oned.server import database, identity, service_files, stopping
from oned.server.archiver import Archiver
from oned.server.archiver import Metrics as ArchiveMetrics
from oned.server.fence_file import Fence, fenced_report
from oned.server.stopping import Ends
from oned.storage.sample_file import SampleFile
from oned.storage.store import Store
from oned.telemetry import destinations, logs, systemd
from oned.telemetry import metrics as telemetry
from oned.telemetry.admin import AdminServer
from oned.transactions.feed import Feed

EXIT_FAILED = 1

GC_THRESHOLDS = (10_000, 20, 50)
"""Rarer than Python's own: a call makes hundreds of objects and hardly any cycle."""

WARNINGS_SHOWN = 5
"""OpenNebula's own oned.conf has sixty settings for what is not here."""

_log = structlog.get_logger()


def run(config: Config, environment: Environment) -> int:
    """Serve until a signal; the exit code.

    Raises:
        OnedError: the server cannot be started as configured.
    """
    private.begin()
    stream, lines = destinations.choose(
        config.log.system, config.federation.zone_id, environment.log_file, os.environ
    )
    logs.setup(config.log.debug_level, stream, lines)
    private.mend(environment.var)
    raise_descriptor_limit()
    try:
        return uvloop.run(_serve(config, environment))
    except OnedError as error:
        if config.log.system != "std":  # where the caller prints it
            _log.error("this server does not start", error=str(error))
        raise


def release(config: Config) -> None:
    """Remove the floating IPs of oned.conf from this machine, after a server that did not.

    Raises:
        HookError: one is still there.
    """
    asyncio.run(FloatingAddresses().release(_floating(config)))


def _floating(config: Config) -> list[Floating]:
    hooks = (config.leader_hook, config.follower_hook)
    found = [each for hook in hooks if hook for each in named_addresses(hook.arguments.split())]
    return list(dict.fromkeys(found))


def init(config: Config, environment: Environment) -> int:
    """Make the database of a new zone; the exit code.

    Raises:
        OnedError: there is one already, or credentials are missing.
    """
    private.begin()
    private.mend(environment.var)
    store = Store(environment.var / "one.db")
    try:
        zone_uuid = ""
        if not config.federation.solo:
            certificate = config.peer.directory / f"{environment.server_name}.crt"
            zone_uuid = pki.identity(certificate).zone_uuid
        database.bootstrap(store, config, environment, zone_uuid=zone_uuid)
    finally:
        store.close()
    return 0


@dataclass(slots=True)
class _Parts:
    store: Store
    node: Node
    peers: Peers | None
    api: ApiServer
    admin: AdminServer
    hooks: HookRunner
    cloud: Controller
    samples: SampleRelay
    events: Publisher
    archiver: Archiver
    console: Console


def _settings(config: Config, environment: Environment) -> Settings:
    raft = config.raft
    wanted = config.federation.server_id
    return Settings(
        options=Options(
            election_timeout=raft.election_timeout_ms / 1000,
            heartbeat=raft.broadcast_timeout_ms / 1000,
        ),
        log_retention=raft.log_retention,
        limit_purge=raft.limit_purge,
        purge_interval=raft.log_purge_timeout_seconds,
        digest_pass_seconds=raft.corruption_check_seconds,
        solo=config.federation.solo,
        fixed_id=None if wanted == "AUTO" else ServerId(wanted),
        name=environment.server_name,
        config=config,
    )


def _build(config: Config, environment: Environment, store: Store) -> _Parts:
    metrics = telemetry.Metrics(environment.server_name)
    kubernetes = KubernetesHook(environment)
    metrics.route_seconds = kubernetes.unconfirmed_seconds
    floating = FloatingAddresses(lambda: _is_confirmed(node), solo=config.federation.solo)
    hooks = HookRunner(
        residents={"vip": Vip(floating), "kubernetes": kubernetes},
        floating=floating,
        leader=config.leader_hook,
        follower=config.follower_hook,
        environment=environment,
        server_id=lambda: int(node.core.server_id),
        report=HookMetrics(metrics.registry).run,
    )

    def leading(term: Term) -> None:
        hooks.became_leader(term)
        cloud.leading(term)

    def following(term: Term) -> None:
        hooks.became_follower(term)
        cloud.following(term)

    observers = Observers(
        leading=leading,
        following=following,
        troubles=floating.troubles,
        membership=lambda: node.spawn(api.follow_membership()),
        installed=lambda: node.spawn(
            asyncio.to_thread(service_files.provide, environment.var, node.store)
        ),
    )
    node = Node(
        store,
        _settings(config, environment),
        environment.var / "snapshots",
        observers=observers,
        metrics=Metrics(metrics.registry),
    )
    peers = None
    if not config.federation.solo:
        peers = Peers(
            directory=config.peer.directory,
            name=environment.server_name,
            host=config.peer.listen_address,
            port=config.peer.port,
            events=node.peer_events,
        )
    database.settle_identity(store, config, environment, peers.zone_uuid if peers else None)
    node.restart()
    logs.identify(
        lambda: {
            "zone": node.store.state.zone_uuid,
            "server": environment.server_name,
            "term": node.core.term,
        }
    )
    archiver = Archiver(node, config.archive)
    ArchiveMetrics(metrics.registry, archiver.report)
    certificates = [peers.certificates] if peers else []
    api_certificates = _api_certificates(config)
    if api_certificates is not None:
        certificates.append(api_certificates)

    def report() -> dict[str, object]:
        return {
            **node.report(),
            "certificates": {each.which: each.report() for each in certificates},
            "floating_addresses": floating.report(),
            "archive": archiver.report(),
        }

    admin = AdminServer(
        config.admin.listen_address,
        config.admin.port,
        report,
        metrics,
        lambda: not node.failed.done() and node.database == "ok",
    )
    api = ApiServer(
        node,
        config,
        metrics=ApiMetrics(metrics.registry),
        certificates=api_certificates,
        keys=(environment.key_file, config.peer.directory / environment.key_file.name),
    )
    own_files = (
        environment.var,
        environment.auth_file,
        environment.key_file,
        environment.log_file,
        config.path,
        config.peer.directory,
    )
    api.changes.services.streams = ssh = SshDriver(environment.ssh_directory)
    commands = HookExecutor(environment.var / "remotes" / "hooks", api.changes.services.streams)
    cloud = Controller(
        api.changes, drivers(environment.ssh_directory, own_files), commands.execute, ssh.run_script
    )
    controller.Metrics(
        metrics.registry, cloud.ages, cloud.fencing, api.changes.outbox.backlog.values
    )
    feed = Feed(lambda tables: setattr(store, "followed", tables))
    feed.subscribe(cloud.changed, controller.FOLLOWED)
    observers.changed = feed.applied
    sample_file = SampleFile(environment.var / "monitoring.db")
    samples = SampleRelay(api.changes.services, node.samples, sample_file)
    node.samples.deliver = samples.received
    return _Parts(
        store,
        node,
        peers,
        api,
        admin,
        hooks,
        cloud,
        samples,
        Publisher(api.changes, feed),
        archiver,
        Console(api, feed, lambda: report() | node.roles.elections.report(time.monotonic())),
    )


def _is_confirmed(node: Node) -> bool:
    """Whether a majority has confirmed within an election timeout that this server leads.

    Less than a lease: that is lost for good when a transfer was abandoned, though the server leads.
    """
    core = node.core
    staleness = core.staleness(time.monotonic()) if core.is_leading and core.serving else None
    return staleness is not None and staleness < core.options.election_timeout


def _api_certificates(config: Config) -> tls.Certificates | None:
    files = config.api_tls
    if files is None:
        return None
    watched = (files.certificate, files.key, *((files.authority,) if files.authority else ()))
    return tls.Certificates(
        "api", watched, lambda: tls.load_api(files.certificate, files.key, files.authority)
    )


async def _serve(config: Config, environment: Environment) -> int:
    shown = len(config.slips) + WARNINGS_SHOWN  # slips come first, and each one is logged
    for warning in config.warnings[:shown]:
        _log.warning("oned.conf", warning=warning)
    if len(config.warnings) > shown:
        more = len(config.warnings) - shown
        _log.warning("more settings have no effect: 'oned check' lists them", more=more)
    ends = Ends(Fence(environment.fence_file))
    # Before all that may fail: a crash may have left an address that another server needs.
    await FloatingAddresses().expire(_floating(config))
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, ends.ask)
    code: int | None = None
    async with systemd.watched():
        while code is None:
            stay = _stay_fenced if ends.fence.is_up() else _take_part
            code = await stay(config, environment, ends)
    return code


async def _take_part(config: Config, environment: Environment, ends: Ends) -> int | None:
    """Serve until a signal or a failure; the exit code, or None when the server was fenced."""
    with contextlib.suppress(DatabaseFailed):  # it is tried again when it is opened
        loop = asyncio.get_running_loop()
        await loop.run_in_executor(None, identity.check, config, environment)
    parts = _build(config, environment, await database.wait_until_open(config, environment))
    try:
        await parts.admin.start()
        await parts.api.start()
        await parts.node.start(parts.peers)
        parts.node.observers.installed()
        parts.samples.start()
        parts.events.start()
        parts.archiver.start()
        _settle_memory()
        systemd.notify("READY=1")
        _log.info("serving", port=config.port)
        return await _until_stopped(parts, ends)
    finally:
        parts.archiver.note_leadership()
        await stopping.retire(parts.node, environment.route_seconds, ends.hurried)
        await _stop(parts)


async def _stay_fenced(config: Config, environment: Environment, ends: Ends) -> int | None:
    """Answer at the admin port, and do nothing else; None when the fence is taken away.

    The database is closed meanwhile, so that others may look at it.
    """
    metrics = telemetry.Metrics(environment.server_name)
    node = Node(
        await database.wait_until_open(config, environment),
        _settings(config, environment),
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
    _log.warning("fenced: this server takes no part in its zone", file=str(ends.fence.path))
    try:
        await stopping.first(ends.stopped.wait(), ends.fence.wait(up=False))
    finally:
        await admin.stop()
    return 0 if ends.stopped.is_set() else None


def _settle_memory() -> None:
    """What is there from the start stays: looking through it again and again costs pauses."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLDS)


async def _until_stopped(parts: _Parts, ends: Ends) -> int | None:
    failed = asyncio.Event()
    parts.node.failed.add_done_callback(lambda _failed: failed.set())
    await stopping.first(ends.stopped.wait(), failed.wait(), ends.fence.wait(up=True))
    if not parts.node.failed.done():
        _log.info("stopping")
        return 0 if ends.stopped.is_set() else None
    error = parts.node.failed.exception()
    _log.error("stopping, this server cannot go on", error=str(error))
    return EXIT_FAILED


async def _stop(parts: _Parts) -> None:
    """Leadership first, so that callers find the successor while this server still answers."""
    await parts.node.hand_over()
    await parts.hooks.close()
    parts.console.stop()
    await parts.api.stop()
    await parts.events.stop()
    await parts.samples.close()
    await parts.archiver.close()
    await parts.node.stop()
    await parts.cloud.close()
    await parts.admin.stop()
    parts.store.close()

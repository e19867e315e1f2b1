"""Composition root: opens, wires and starts the parts of one server, and stops them in order."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import os
import secrets
import signal
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path

import structlog
import uvloop

from oned import controller, private
from oned.api.metrics import Metrics as ApiMetrics
from oned.api.publisher import Publisher
from oned.api.server import ApiServer
from oned.config import Config, Environment
from oned.controller import Controller
from oned.controller.drivers.builtin import drivers
from oned.controller.drivers.hook_executor import HookExecutor
from oned.controller.drivers.ssh.driver import SshDriver
from oned.controller.sample_relay import SampleRelay
from oned.errors import (
    DatabaseDamaged,
    DatabaseFailed,
    OnedError,
    PeerError,
)
from oned.failover.addresses import Floating, named_addresses
from oned.failover.floating import FloatingAddresses
from oned.failover.kubernetes import KubernetesHook
from oned.failover.metrics import Metrics as HookMetrics
from oned.failover.runner import HookRunner
from oned.failover.vip import Vip
from oned.net import pki, tls
from oned.net.listener import raise_descriptor_limit
from oned.net.pki import ssh
from oned.node import Metrics, Node, Observers, Settings
from oned.node.transport.peers import Peers
from oned.raft.timing import Options
from oned.raft.types import Configuration, ServerId, Term
from oned.server import forced_bootstrap, identity, service_files
from oned.server.archiver import Archiver
from oned.server.archiver import Metrics as ArchiveMetrics
from oned.server.fence_file import Fence, fenced_report
from oned.server.identity import Owner
from oned.storage.backends import open_store
from oned.storage.bootstrap import bootstrap_change
from oned.storage.engine import Engine, SQLiteEngine
from oned.storage.mirror import Mirror
from oned.storage.sample_file import SampleFile
from oned.storage.store import Store
from oned.telemetry import destinations, logs, systemd
from oned.telemetry import metrics as telemetry
from oned.telemetry.admin import AdminServer
from oned.transactions.feed import Feed

SEED = ServerId(0)
"""Id of the server that makes the zone."""

EXIT_FAILED = 1

VOTERS_TO_HAND_OVER = 2
"""With fewer nobody could take over, and waiting would serve nobody."""

FIRST_NEWS = 0.55
"""Part of the time to see a change after which the next one does not have to wait. With the two
seconds of Kubernetes another server leads before a pod that is deleted by force is killed."""

GC_THRESHOLDS = (10_000, 20, 50)
"""Rarer than Python's own: a call makes hundreds of objects and hardly any cycle."""

WARNINGS_SHOWN = 5
"""OpenNebula's own oned.conf has sixty settings for what is not here."""

OPEN_PAUSE_SECONDS = (0.2, 2.0)
"""First and longest pause before a database that a full or bad disk refuses is tried again."""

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
        _bootstrap(store, config, environment, zone_uuid=zone_uuid)
    finally:
        store.close()
    return 0


# --- database --------------------------------------------------------------------


async def _open(
    config: Config,
    environment: Environment,
    kind: Callable[[Path, Mirror | None], Store] = Store,
    engine: Callable[[Path], Engine] = SQLiteEngine,
) -> Store:
    """The database of this server, as soon as the disk gives it.

    One that is damaged is replaced by an empty one, which the zone fills, where the zone has
    other voters.

    Raises:
        StorageError: it cannot be used, and waiting does not help.
    """
    path = environment.var / "one.db"
    loop = asyncio.get_running_loop()
    pause, longest = OPEN_PAUSE_SECONDS

    def opened() -> Store:
        server, solo = environment.server_name, config.federation.solo
        return open_store(path, config.database, server, solo=solo, kind=kind)

    while True:
        try:
            return await loop.run_in_executor(None, opened)
        except DatabaseFailed as error:
            _log.error("the database cannot be opened, it is tried again", error=str(error))
            await asyncio.sleep(pause)
            pause = min(2 * pause, longest)
        except DatabaseDamaged as error:
            if config.federation.solo or not Store.others_vote(path):
                raise identity.damaged(path, error) from error
            aside = Store.put_aside(path, engine=engine)
            _log.error("the database is put aside", error=str(error), path=str(aside))


def _bootstrap(store: Store, config: Config, environment: Environment, *, zone_uuid: str) -> None:
    """Make a zone: with this server as its only voter, or solo with no server at all."""
    solo = config.federation.solo
    server = None
    if not solo:
        server = forced_bootstrap.member(store, environment, SEED)
    change = bootstrap_change(
        oneadmin=forced_bootstrap.read_credentials(environment.auth_file),
        serveradmin_password=secrets.token_hex(16),
        zone_endpoint=config.federation.master_oned or environment.zone_endpoint,
        server=server,
        now=int(time.time()),
        config=config,
    )
    store.bootstrap(
        change,
        zone_uuid=zone_uuid,
        server_id=ServerId(-1) if server is None else SEED,
        configuration=Configuration(() if server is None else (server,)),
    )
    service_files.provide(environment.var, store)
    _write_key(environment.key_file)
    try:
        ssh.create_key(environment.ssh_directory)
    except PeerError as error:
        _log.warning("the SSH key for hosts cannot be created", error=str(error))
    _log.info("zone created", server=environment.server_name, solo=solo)


def _write_key(path: Path) -> None:
    """Make the key of encrypted attributes, unless it is provided with the credentials."""
    try:
        _write_secret(path, f"{secrets.token_hex(32)}\n")
    except OSError as error:
        _log.info("no key is made", path=str(path), reason=error.strerror)


def _write_secret(path: Path, text: str) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with open(descriptor, "w") as file:  # noqa: PTH123 (a descriptor)
        file.write(text)


def _settle_identity(
    store: Store, config: Config, environment: Environment, zone_uuid: str | None
) -> None:
    """Make the database fit who this server is, or refuse to go on with it.

    ``zone_uuid`` is the zone in this server's certificate; None for a solo server.
    """
    state = store.state
    if not state.initialised and store.replaces:
        identity.refuse_to_lose(store.path, solo=config.federation.solo)
        _log.warning("the database is new in place of another one: the zone has to send its copy")
        return
    if not state.initialised:
        if config.federation.solo:
            _bootstrap(store, config, environment, zone_uuid="")
        elif environment.may_bootstrap and forced_bootstrap.has_run(environment):
            _log.warning("the zone was rebuilt on another server, which has to send its copy")
        elif environment.may_bootstrap and zone_uuid is not None:
            _bootstrap(store, config, environment, zone_uuid=zone_uuid)
        else:
            _log.warning(
                "no zone yet: the leader sends it once this server is added there with 'onezone"
                " server-add'",
                name=environment.server_name,
            )
        return
    server_id = identity.server_id(Owner.of(store), config.federation.server_id, zone_uuid)
    if zone_uuid is not None and (state.zone_uuid, state.server_id) != (zone_uuid, server_id):
        # Born solo, or a copy that no leader has adopted under its former id.
        store.adopt(zone_uuid=zone_uuid, server_id=server_id, hard_state=state.hard_state)


# --- life ------------------------------------------------------------------------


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
    _settle_identity(store, config, environment, peers.zone_uuid if peers else None)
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
    admin = AdminServer(
        config.admin.listen_address,
        config.admin.port,
        lambda: {
            **node.report(),
            "certificates": {each.which: each.report() for each in certificates},
            "floating_addresses": floating.report(),
            "archive": archiver.report(),
        },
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
    ends = _Ends(Fence(environment.fence_file))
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


@dataclass(slots=True)
class _Ends:
    """What ends a server's part in its zone: a signal, which a second one hurries, or a fence."""

    fence: Fence
    stopped: asyncio.Event = field(default_factory=asyncio.Event)
    hurried: asyncio.Event = field(default_factory=asyncio.Event)

    def ask(self) -> None:
        (self.hurried if self.stopped.is_set() else self.stopped).set()


async def _take_part(config: Config, environment: Environment, ends: _Ends) -> int | None:
    """Serve until a signal or a failure; the exit code, or None when the server was fenced."""
    with contextlib.suppress(DatabaseFailed):  # it is tried again when it is opened
        loop = asyncio.get_running_loop()
        await loop.run_in_executor(None, identity.check, config, environment)
    parts = _build(config, environment, await _open(config, environment))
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
        await _retire(parts.node, environment.route_seconds, ends.hurried)
        await _stop(parts)


async def _stay_fenced(config: Config, environment: Environment, ends: _Ends) -> int | None:
    """Answer at the admin port, and do nothing else; None when the fence is taken away.

    The database is closed meanwhile, so that others may look at it.
    """
    metrics = telemetry.Metrics(environment.server_name)
    node = Node(
        await _open(config, environment),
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
        await _first(ends.stopped.wait(), ends.fence.wait(up=False))
    finally:
        await admin.stop()
    return 0 if ends.stopped.is_set() else None


async def _first(*awaited: Awaitable[object]) -> None:
    """Until one of them has happened; the others are given up."""
    tasks = [asyncio.ensure_future(each) for each in awaited]
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def _settle_memory() -> None:
    """What is there from the start stays: looking through it again and again costs pauses."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLDS)


async def _until_stopped(parts: _Parts, ends: _Ends) -> int | None:
    failed = asyncio.Event()
    parts.node.failed.add_done_callback(lambda _failed: failed.set())
    await _first(ends.stopped.wait(), failed.wait(), ends.fence.wait(up=True))
    if not parts.node.failed.done():
        _log.info("stopping")
        return 0 if ends.stopped.is_set() else None
    error = parts.node.failed.exception()
    _log.error("stopping, this server cannot go on", error=str(error))
    return EXIT_FAILED


async def _retire(node: Node, route_seconds: float, hurried: asyncio.Event) -> None:
    """Hand over so that no caller finds nobody; a second signal ends the waiting.

    Those who route hear twice: that this server ends, which they may know already, and who leads
    now. kube-proxy takes in one change a second, so that the second news would come late if it
    came at once. Whoever is sent here in the meantime is forwarded.
    """
    if not route_seconds or node.failed.done() or len(node.core.voters) < VOTERS_TO_HAND_OVER:
        return
    if node.core.leadership is not None:
        await _pause(route_seconds * FIRST_NEWS, hurried)
        await node.hand_over()
    await _pause(route_seconds, hurried)


async def _pause(seconds: float, hurried: asyncio.Event) -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await hurried.wait()


async def _stop(parts: _Parts) -> None:
    """Leadership first, so that callers find the successor while this server still answers."""
    await parts.node.hand_over()
    await parts.hooks.close()
    await parts.api.stop()
    await parts.events.stop()
    await parts.samples.close()
    await parts.archiver.close()
    await parts.node.stop()
    await parts.cloud.close()
    await parts.admin.stop()
    parts.store.close()

"""Composition root: wires the parts of one server, and starts and stops them in order.

The *feed* passes applied row changes to subscribers. The *revert check* verifies that the zone's
data has not gone back in time, and starts and stops the leader's background work.
"""

import asyncio
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from prometheus_client import CollectorRegistry

from oned import controller
from oned.api import auditor, simple_http
from oned.api.channels.publisher import Publisher
from oned.api.metrics import Metrics as ApiMetrics
from oned.api.server import ApiServer
from oned.config import Config, Environment
from oned.config.installation import installation_of
from oned.console.routes import Console
from oned.controller import Controller
from oned.controller.sample_relay import SampleRelay
from oned.federation.metrics import Metrics as FederationMetrics
from oned.federation.port.service import FOLLOWED, Port
from oned.fitness.pace import DiskProbe
from oned.fitness.probe import Probe
from oned.leader_hooks.floating import FloatingAddresses
from oned.leader_hooks.kubernetes import KubernetesHook
from oned.leader_hooks.metrics import Metrics as HookMetrics
from oned.leader_hooks.runner import HookRunner
from oned.leader_hooks.vip import Vip
from oned.model.accounts import services
from oned.model.activation import Phase
from oned.model.tables import attributes
from oned.model.tables.row_changes import RowChange
from oned.net import resolver
from oned.net.api_certificates import ApiCertificates
from oned.node import Metrics, Node, Observers, Settings
from oned.node.transport.peers import Peers
from oned.raft.timing import Options
from oned.raft.types import Term
from oned.server import (
    admin_reset,
    cloud_assembly,
    credential_key,
    database,
    exporter,
    leader_probe,
    original_probe,
    service_files,
    standby,
    stored_settings,
)
from oned.server.archiver import Archiver
from oned.server.archiver import Metrics as ArchiveMetrics
from oned.server.connection_resets import ConnectionResets
from oned.server.enrolment import authority_probe
from oned.server.moves.mover import Mover
from oned.server.notifier.notifier import Notifier
from oned.server.probes import catalogue as probes
from oned.server.probes import survival
from oned.server.probes.conditions import Conditions
from oned.server.probes.identity_providers import Ldap, OpenId
from oned.server.probes.names import Names
from oned.server.probes.objects import Objects
from oned.server.public_certificate import Presenter
from oned.server.reverts.check import RevertCheck
from oned.storage.sample_file import SampleFile
from oned.storage.sealed.keys import Keyring
from oned.storage.store import Store
from oned.telemetry import logs
from oned.telemetry import metrics as telemetry
from oned.telemetry.admin import AdminServer
from oned.telemetry.cloud_scrapes import CloudScrapes
from oned.transactions.feed import Feed
from oned.transactions.problem_index import ProblemIndex
from oned.transactions.survival_watch import SurvivalWatch


@dataclass(slots=True)
class Parts:
    """The parts of a running server."""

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
    federation: Port
    follower: standby.Follower
    audit: auditor.Auditor
    reverts: RevertCheck
    resets: ConnectionResets
    notifier: Notifier

    async def start(self) -> None:
        """Open the admin and API ports, and start the node and the background services."""
        await self.admin.start()
        await self.api.start()
        await self.node.start(self.peers)
        self.node.observers.installed()
        self.samples.start()
        self.events.start()
        self.archiver.start()
        self.follower.start()
        self.audit.start()
        self.resets.start()

    async def stop(self) -> None:
        """Stop all parts, and close the database.

        A leader first transfers leadership, so that clients find the new leader while this server
        still answers.
        """
        self.notifier.announce_stop()
        await self.node.hand_over()
        await self.hooks.close()
        await self.reverts.close()
        self.console.stop()
        await self.audit.stop()
        await self.api.stop()
        await self.federation.close()
        await self.events.stop()
        await self.resets.stop()
        await self.samples.close()
        await self.follower.close()
        await self.archiver.close()
        await self.notifier.close()
        await self.node.stop()
        await self.cloud.close()
        await self.admin.stop()
        self.store.close()


def node_settings(config: Config, environment: Environment) -> Settings:
    """Return the node's Raft and log settings, from oned.conf and the environment."""
    raft = config.raft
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
        name=environment.server_name,
        installation=installation_of(config, environment),
        config=config,
    )


def build(config: Config, environment: Environment, store: Store) -> Parts:  # noqa: PLR0915
    """Create and wire all parts of a server, and return them unstarted.

    This also verifies that the database belongs to this server, or may create a zone in an empty
    one: see ``database.settle_identity``.
    """
    metrics = telemetry.Metrics(environment.server_name)
    kubernetes = KubernetesHook(environment)
    metrics.route_seconds = kubernetes.unconfirmed_seconds
    floating = FloatingAddresses(
        lambda: _is_confirmed(node),
        solo=config.federation.solo,
        reports_others=config.raft.floating_ip_check,
    )
    hooks = HookRunner(
        residents={"vip": Vip(floating), "kubernetes": kubernetes},
        floating=floating,
        leader=config.leader_hook,
        follower=config.follower_hook,
        environment=environment,
        server_id=lambda: int(node.core.server_id),
        report=HookMetrics(metrics.registry).run,
    )

    def follow_activation(_changes: object = None) -> None:
        """Suspend the leader hooks unless the zone is active, and update the zone ID in logs."""
        hooks.hold(is_held=api.changes.services.phase is not Phase.ACTIVE)
        logs.set_zone_id(api.changes.services.zone_id)

    def installed() -> None:
        """Suspend or resume the leader hooks, and update the zone ID in logs, from the database.

        It also has the credential files of OpenNebula's services written. Called at startup, and
        after the database was replaced.
        """
        follow_activation()
        _provide_service_files(node, environment)

    def leading(term: Term) -> None:
        """Tell the hooks, the connection resets and the revert check that this server leads."""
        hooks.became_leader(term)
        resets.leading()
        reverts.leading(term)

    def following(term: Term) -> None:
        """Tell the leader hooks and the revert check that this server has become a follower."""
        hooks.became_follower(term)
        reverts.following(term)

    observers = Observers(
        leading=leading,
        following=following,
        troubles=floating.troubles,
        membership=lambda: node.spawn(api.follow_membership()),
        installed=installed,
    )
    node = Node(
        store,
        node_settings(config, environment),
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
    archiver = Archiver(node, config.archive, Keyring.of(config.path))
    ArchiveMetrics(metrics.registry, archiver.report)
    api_certificates = (
        ApiCertificates(config, peers.certificates, peers.zone_uuid)
        if peers
        else ApiCertificates(config)
    )
    certificates = list(filter(None, (api_certificates.peer, api_certificates.own)))

    def report() -> dict[str, object]:
        """Return the content of ``/status``, collected from all parts."""
        return {
            **node.report(),
            **reverts.report(),
            "certificates": {each.which: each.report() for each in certificates if each.is_loaded},
            "public_certificate": public_certificate.report(),
            "receivers": notifier.report(),
            "floating_addresses": floating.report(),
            "archive": archiver.report(),
            "zone_id": api.changes.services.zone_id if node.database == "ok" else None,
            "closed": api.changes.services.why_closed() if node.database == "ok" else "",
            "keeps_receipts": node.database == "ok"
            and leader_probe.keeps_receipts(api.internals.services),
            "federation": federation.report(),
            "standby": follower.report(),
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
        sources=node.sources,
        metrics=ApiMetrics(metrics.registry),
        certificates=api_certificates,
        call_channel=node.calls,
        keys=stored_settings.key_files(config, environment),
    )
    accepted = api.internals.services.accepted
    resets = ConnectionResets(node, hooks, accepted)
    credential_key.connect(store, api.changes.services, installed)
    public_certificate = Presenter(node, api.changes.services.vault, node.sources.shown_time)
    api_certificates.public = public_certificate.context_for
    node.fitness.add(public_certificate)
    admin_reset.serve(api, environment)
    api.add_route(original_probe.PATH, partial(original_probe.answer, node, archive=config.archive))
    api.open_when_closed.add(original_probe.PATH)  # or a copy would take this zone for gone
    api.add_route(simple_http.PATH, partial(leader_probe.answer, node, api.internals.services))
    api.open_when_closed.add(simple_http.PATH)
    follow_activation()
    cloud = cloud_assembly.build(node, api, config, environment, metrics)
    follower = standby.Follower(node, api.changes, archiver)
    standby.Metrics(
        metrics.registry, follower.report, lambda: node.reader if node.leads() else None
    )
    feed = Feed(lambda tables: setattr(store, "followed", tables))
    feed.subscribe(cloud.changed, controller.FOLLOWED)
    feed.subscribe(follow_activation, [attributes.TABLE])
    federation = _build_federation(api, node, feed, environment, metrics)
    reverts = cloud_assembly.build_revert_check(node, api, kubernetes.witness, cloud, federation)
    feed.subscribe(reverts.changed, [attributes.TABLE])
    archiver.is_held = lambda: api.changes.is_held
    admin.cloud = _build_cloud_scrapes(api, node, feed, config)
    observers.changed = feed.applied
    own_probes = probes.build(node, api, hooks, config, environment)
    own_probes += authority_probe.build(node, api.changes.services.observed, config, environment)
    node.fitness.add(*_build_address_probes(api, node, peers, config, environment), *own_probes)
    admin.disk_wait = next(probe.waited for probe in own_probes if isinstance(probe, DiskProbe))
    index = ProblemIndex(api.changes, feed)
    notifier = Notifier(node, api.changes, index, environment.var)
    node.fitness.add(notifier)
    return Parts(
        store,
        node,
        peers,
        api,
        admin,
        hooks,
        cloud,
        _build_samples(api, node, environment),
        Publisher(api.changes, feed, accepted),
        archiver,
        _build_problem_displays(node, api, feed, index, status=report, registry=metrics.registry),
        federation,
        follower,
        auditor.Auditor(api.internals.dispatcher),
        reverts,
        resets,
        notifier,
    )


def _build_samples(api: ApiServer, node: Node, environment: Environment) -> SampleRelay:
    """Create the relay of monitoring samples, and have the node deliver peers' samples to it."""
    sample_file = SampleFile(environment.var / "monitoring.db")
    samples = SampleRelay(api.changes.services, node.samples, sample_file)
    node.samples.deliver = samples.received
    return samples


def _build_address_probes(
    api: ApiServer, node: Node, peers: Peers | None, config: Config, environment: Environment
) -> list[Probe[Any]]:
    """Load the cached IP addresses of servers and hosts, and return two probes of addresses.

    The first resolves the peers' names, and tells the API which cached addresses are safe for
    forwarding calls. The second handles ``oned move``, and gives the node the members' new
    addresses.
    """
    resolver.SERVERS.keep_in(environment.var / "server-addresses.json")
    resolver.HOSTS.keep_in(environment.var / "host-addresses.json")
    dialled = peers.dialled if peers else lambda _name: []
    names = Names(environment, config.listen_address, node.configuration, dialled)
    api.internals.forwarder.confirmed = names.confirmed
    mover = Mover(node, api.changes, environment)
    node.settings.relocated = mover.relocated
    return [names, mover]


def _build_problem_displays(
    node: Node,
    api: ApiServer,
    feed: Feed,
    index: ProblemIndex,
    *,
    status: Callable[[], dict[str, object]],
    registry: CollectorRegistry,
) -> Console:
    """Add the probes that list the zone's problems to the node, and return the web console.

    The probes examine ``/status``, objects such as VMs and hosts, and the LDAP and OpenID
    providers. The console uses the same status report and index of objects.
    """

    def report() -> dict[str, object]:
        """Return ``/status`` with the recent elections added."""
        return status() | node.roles.elections.report(time.monotonic())

    def is_readable() -> bool:
        """Return True if the database contains a zone, and shows its current state."""
        return node.has_current_tables() and node.core.initialised

    def has_objects() -> bool:
        """Return True if the database is readable, and its objects have the present formats."""
        return is_readable() and not shared.is_closed

    shared = api.changes.services
    node.fitness.add(
        Conditions(shared, report, is_readable, node.conflicts), Objects(index, has_objects)
    )
    blocked_vms = survival.Survival(SurvivalWatch(api.changes, feed), has_objects)
    survival.add_metrics(registry, blocked_vms.count)
    node.fitness.add(Ldap(shared), OpenId(shared), blocked_vms)
    return Console(api, feed, report, index)


def _build_cloud_scrapes(api: ApiServer, node: Node, feed: Feed, config: Config) -> CloudScrapes:
    """Return the handler of Prometheus scrapes about VMs, hosts and other objects.

    Unless these metrics are off, subscribe their collector to row changes and snapshots.
    """
    shared = api.changes.services

    def may_export() -> bool:
        """Return True if this server is the confirmed leader of an active zone.

        A deposed leader, a standby or an inactive copy would duplicate another server's series.
        """
        is_active = node.leads() and shared.phase is Phase.ACTIVE and not shared.is_closed
        return is_active and _is_confirmed(node)

    def installed() -> None:
        """Have the metrics collector parse and cache all VMs, in the background.

        Called at startup, and after the database was replaced. It first calls the callback that was
        registered for those events before.
        """
        notify_others()
        node.spawn(collector.prepare())

    collector = exporter.Collector(node, shared.observed, may_export)
    if config.cloud_metrics.access != "off":
        feed.subscribe(collector.changed, collector.FOLLOWED)
        notify_others = node.observers.installed
        node.observers.installed = installed
    return CloudScrapes(config.cloud_metrics, collector.collect, shared.sources.shown_time)


def _build_federation(
    api: ApiServer, node: Node, feed: Feed, environment: Environment, metrics: telemetry.Metrics
) -> Port:
    """Create the federation port, register its metrics, and subscribe it to row changes."""

    def follow_services(changes: Sequence[RowChange]) -> None:
        """Update the credential files of OpenNebula's services if their password has changed.

        A slave zone gets that password from its master.
        """
        if any(change.key == services.ATTRIBUTE for change in changes):
            _provide_service_files(node, environment)

    port = Port(api.changes, is_readable=lambda: node.database == "ok")
    FederationMetrics(metrics.registry, port.report)
    feed.subscribe(port.changed, FOLLOWED)
    feed.subscribe(follow_services, [attributes.TABLE])
    return port


def _provide_service_files(node: Node, environment: Environment) -> None:
    """Write the credential files of OpenNebula's services, in a background thread."""
    node.spawn(asyncio.to_thread(service_files.provide, environment.var, node.store))


def _is_confirmed(node: Node) -> bool:
    """Whether a majority has confirmed within an election timeout that this server leads.

    This is weaker than the leader lease, which an abandoned transfer ends for the rest of the term
    although the server still leads.
    """
    core = node.core
    staleness = core.staleness(time.monotonic()) if core.is_leading and core.serving else None
    return staleness is not None and staleness < core.options.election_timeout

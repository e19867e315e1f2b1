"""kopf handlers: startup, shutdown, and a wake-up when a user changes a OneZone.

With only event handlers, kopf needs no finalizer or annotations, so a OneZone can be deleted while
the operator is down. Reconciliations read from the cache that ``kube.informer`` fills, because kopf
does not report deletions that happen while its watch is broken.
"""

import asyncio
import contextlib
import functools
import itertools
import socket
import uuid
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass, field
from typing import Any, Self

import kopf
import structlog
from prometheus_client import start_http_server

from onezone_operator import naming
from onezone_operator.background import Supervisor
from onezone_operator.config import Settings
from onezone_operator.errors import KubeError, NotFound
from onezone_operator.handlers.fixtures import FixtureReconciler
from onezone_operator.handlers.lease_holder import LeaseHolder
from onezone_operator.handlers.metrics import CACHED, note_api_call, note_gap
from onezone_operator.handlers.probes import Readiness, serve_probes
from onezone_operator.handlers.reconciler import Reconciler
from onezone_operator.handlers.tenants import TenantReconciler
from onezone_operator.handlers.wakeups import Wakeups
from onezone_operator.kube import (
    WATCHED,
    CachedKube,
    Informers,
    KubeClient,
    LeaseClient,
    Store,
)
from onezone_operator.kube.cache import CATCH_UP_SECONDS
from onezone_operator.kube.cluster_cache import ClusterCache
from onezone_operator.kube.informer import describe
from onezone_operator.kube.store import WITH_LOGIN, version_of, zone_of
from onezone_operator.zone import ZoneClient

WATCHED_BY_KOPF = frozenset({naming.KIND})
"""No optional kind belongs here: kopf exits when a CRD is removed, and never finds a new one."""

_LOG_IN_AGAIN_SECONDS = 1.0
"""Keeps a refused token from being retried in a tight loop."""

log = structlog.get_logger()


@dataclass(slots=True)
class Runtime:
    """Process-wide state, which kopf passes to every handler as ``memo``."""

    settings: Settings
    store: Store | None = None
    """None while another replica is active."""
    wakeups: Wakeups | None = None
    """None until the cache is filled."""
    fixture_wakeups: Wakeups | None = None
    """The queue for fixtures without a login. None until the cache is filled."""
    informers: Informers | None = None
    """The watches. None until the cache is filled."""
    task: asyncio.Task[None] | None = None
    resources: contextlib.AsyncExitStack = field(default_factory=contextlib.AsyncExitStack)
    tenant_wakeups: Wakeups | None = None
    """None until the cache is filled. Tenants have their own queue, with one entry each."""
    has_logged_in: bool = False
    supervisor: Supervisor = field(default_factory=Supervisor)

    def wake(self, namespace: str, name: str) -> None:
        """Reconcile a zone soon, if this operator is the active one."""
        if self.wakeups is not None:
            self.wakeups.wake(namespace, name)

    def wake_fixtures(self, namespace: str, name: str) -> None:
        """Queue a reconciliation of the zone ``name``'s fixtures, if this replica is the active
        one.

        Fixtures are resources such as OneHost. If ``name`` is the placeholder ``WITH_LOGIN``, or
        the namespace is a tenant's, queue all of the namespace's fixtures that have a
        ``loginSecretRef`` instead.
        """
        if name == WITH_LOGIN or namespace in self.settings.tenant_namespaces:
            if self.tenant_wakeups is not None:
                self.tenant_wakeups.wake(namespace, WITH_LOGIN)
        elif self.fixture_wakeups is not None:
            self.fixture_wakeups.wake(namespace, name)

    def judge_readiness(self, holder: LeaseHolder) -> Readiness:
        """Return the replica's readiness and problems, for its probes.

        Unless it has a problem with the Lease, it is ready if it stands by, or can manage the zones
        of at least one namespace.
        """
        if (problem := holder.find_problem()) is not None:
            return Readiness(False, (problem,))
        if self.informers is not None:
            return Readiness(self.informers.can_work(), tuple(describe(self.informers.gaps())))
        return Readiness(True) if self.store is None else Readiness(False, ("Filling the cache",))

    def __copy__(self) -> Self:
        """Return self: kopf copies the memo for every object, but all must share this one."""
        return self


@kopf.on.login()
async def log_in(*, memo: Runtime, **_: Any) -> kopf.AiohttpSession:
    """Give kopf the operator's own login and TLS settings. kopf calls this again after a 401."""
    if memo.has_logged_in:
        await asyncio.sleep(_LOG_IN_AGAIN_SECONDS)
    memo.has_logged_in = True
    async with KubeClient(request_seconds=memo.settings.request_seconds) as client:
        server, session = client.open_session()
    return kopf.AiohttpSession(server=server, aiohttp_session=session)


@kopf.on.event(naming.GROUP, naming.VERSION, naming.PLURAL)
async def wake_zone(*, body: kopf.Body, memo: Runtime, **_: Any) -> None:
    """Queue a reconciliation of the zone once the cache has caught up with this event.

    A reconciliation that did not find a new zone in the cache would never be repeated. A replica
    that stands by does nothing.
    """
    live = dict(body)
    store = memo.store
    kind = live["kind"]
    namespace = live["metadata"]["namespace"]
    version = version_of(live)
    zone = zone_of(kind, live)
    if store is None or zone is None:
        return

    def is_known() -> bool:
        """Return True once the cache has this event's version, or there is no need to wait."""
        if memo.store is not store or not store.is_silent(store.place(kind, namespace)):
            return True  # The store wakes the zone itself.
        return store.version(kind, namespace) >= version

    while not await store.wait_until(kind, namespace, is_known, CATCH_UP_SECONDS):
        log.warning("the copy is behind", kind=kind, name=live["metadata"]["name"])
    memo.wake(namespace, zone)


@kopf.on.startup()
async def start(*, settings: kopf.OperatorSettings, memo: Runtime, **_: Any) -> None:
    """Open the API clients, serve metrics and probes, and start competing for the Lease."""
    configure(settings, memo.settings)
    own = memo.settings
    if own.metrics_port:
        server, _thread = start_http_server(own.metrics_port, naming.ANY_ADDRESS[own.address_type])
        memo.resources.callback(server.shutdown)
    client = await memo.resources.enter_async_context(
        KubeClient(request_seconds=own.request_seconds, note_call=note_api_call)
    )
    await _require_crd(client, own)
    holder = LeaseHolder(_lease(client, own))
    judge = functools.partial(memo.judge_readiness, holder)
    await memo.resources.enter_async_context(
        serve_probes(naming.ANY_ADDRESS[own.address_type], own.probe_port, judge)
    )
    zone_api = await memo.resources.enter_async_context(
        ZoneClient(
            status_seconds=own.status_seconds,
            call_seconds=own.zone_seconds,
            may_write=holder.check,
        )
    )
    work = functools.partial(look_after, memo, client, zone_api, holder)
    memo.task = memo.supervisor.essential("leadership", holder.run(work))
    log.info("operator started", namespaces=own.namespaces or "all", image=own.oned_image)


async def _require_crd(client: KubeClient, own: Settings) -> None:
    """Fail without the OneZone CRD: kopf discovers kinds only at startup.

    The other CRDs are optional, because `helm upgrade` installs no new CRDs.
    """
    namespace = own.namespaces[0] if own.namespaces else None
    try:
        await client.list_all(naming.KIND, namespace, [("labelSelector", naming.ZONE_LABEL)])
    except NotFound as error:
        raise kopf.PermanentError("there is no kind OneZone: install the CRDs first") from error
    except KubeError as error:
        log.warning("the API server cannot be asked yet", reason=str(error))


def _lease(client: KubeClient, own: Settings) -> LeaseClient | None:
    """Return a client for the Lease with a unique identity, or None if no Lease is configured."""
    if not own.lease_namespace:
        return None
    identity = f"{socket.gethostname()}_{uuid.uuid4().hex[:12]}"
    return LeaseClient(client, own.lease_namespace, own.lease_name, identity)


@contextlib.asynccontextmanager
async def look_after(
    memo: Runtime, client: KubeClient, zone_api: ZoneClient, holder: LeaseHolder
) -> AsyncIterator[None]:
    """Fill a fresh cache, and reconcile all zones until the context exits."""
    own = memo.settings
    # Set before listing, so that an event from kopf is either in the list or waits for it.
    memo.store = store = Store(
        WATCHED,
        own.namespaces,
        memo.wake,
        silent=WATCHED_BY_KOPF,
        wake_fixtures=memo.wake_fixtures,
        tenants=own.tenant_namespaces,
    )
    try:
        async with (
            Informers(client, store, note_gap=note_gap) as informers,
            ClusterCache(client, is_enabled=own.read_nodes) as cluster,
        ):
            kube = CachedKube(
                client,
                store,
                check=informers.check,
                restart_watches=informers.restart_watches,
                may_write=holder.check,
                cluster=cluster,
            )
            wakeups = Wakeups(
                Reconciler(kube, zone_api, own, find_gaps=informers.gaps_in).run_pass,
                concurrent_passes=own.concurrent_passes,
                backoff_max_seconds=own.backoff_max_seconds,
            )
            reconciler = FixtureReconciler(kube, zone_api, own)
            fixtures, tenants = (
                Wakeups(
                    worker.run_pass,
                    concurrent_passes=own.concurrent_passes,
                    backoff_max_seconds=own.backoff_max_seconds,
                    has_metrics=False,
                )
                for worker in (reconciler, TenantReconciler(reconciler))
            )
            await informers.wait_until_tried()
            CACHED.set_function(store.count)
            memo.wakeups = wakeups
            memo.fixture_wakeups = fixtures
            memo.informers = informers
            log.info("looking after the zones", objects=store.count())
            for live in store.all_of(naming.KIND):
                wakeups.wake(live["metadata"]["namespace"], live["metadata"]["name"])
            memo.tenant_wakeups = tenants
            for kind in naming.FIXTURE_PLURALS:
                for live in store.all_of(kind):
                    memo.wake_fixtures(live["metadata"]["namespace"], zone_of(kind, live) or "")
            try:
                yield
            finally:
                memo.wakeups = memo.fixture_wakeups = memo.informers = None
                memo.tenant_wakeups = None
                await asyncio.gather(wakeups.stop(), fixtures.stop(), tenants.stop())
                CACHED.set_function(lambda: 0)
    finally:
        memo.store = None


@kopf.on.cleanup()
async def stop(*, memo: Runtime, **_: Any) -> None:
    """Cancel all work, and close the clients and servers. A running step can safely be cut off."""
    await memo.supervisor.stop()
    await memo.resources.aclose()


class _Backoffs:
    """Endless retry delays, in seconds: kopf would exit after the last one."""

    def __iter__(self) -> Iterator[float]:
        """Return endless retry delays for kopf, which grow from 0.5 to 15 seconds."""
        return itertools.chain((0.5, 1.0, 2.0, 4.0, 8.0), itertools.repeat(15.0))


def configure(settings: kopf.OperatorSettings, own: Settings) -> None:
    """Set kopf's timeouts and retries in ``settings``, and turn off the features that are unused.

    These are its Events, its peering and its scanning for new kinds. ``own`` is the operator's
    settings. kopf's defaults are slow, and meant for other kinds of handlers.
    """
    settings.posting.enabled = False
    settings.peering.standalone = True
    settings.scanning.disabled = True
    settings.networking.request_timeout = own.request_seconds
    settings.networking.connect_timeout = 3.0
    settings.networking.error_backoffs = _Backoffs()
    settings.networking.enforce_retry_after = True
    # Event handlers never write these, but use our own prefix in any case.
    settings.persistence.finalizer = f"{naming.GROUP}/{naming.OPERATOR}"
    settings.persistence.progress_storage = kopf.AnnotationsProgressStorage(prefix=naming.GROUP)
    settings.persistence.diffbase_storage = kopf.AnnotationsDiffBaseStorage(prefix=naming.GROUP)

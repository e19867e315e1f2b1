"""Reconciles the fixtures of one namespace that have their own login to a zone.

A ``Group`` is a zone with the name of a login's Secret. An ``Outage`` says why the zone cannot be
used now.

Each namespace has its own task and memory, and each login reads its own lists of objects. So
nothing that is read for one login, or declared in one namespace, can reach another.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import chain
from typing import Any

import structlog
from structlog.contextvars import bound_contextvars

from onezone_operator.errors import (
    Forbidden,
    KubeError,
    ZoneError,
    ZoneFailure,
    ZoneRefused,
    ZoneUnreachable,
)
from onezone_operator.execute.fixtures import Connection
from onezone_operator.fixtures import login
from onezone_operator.fixtures.cloud import ONEADMIN, Cloud, Login, SecretData, derive_key
from onezone_operator.fixtures.login import Logins
from onezone_operator.fixtures.outage import BRIEF_SECONDS, Outage
from onezone_operator.fixtures.sources import find_outdated
from onezone_operator.fixtures.steps import Halt
from onezone_operator.handlers.fixtures import WORK_SECONDS, FixtureMemory, FixtureReconciler, Turn
from onezone_operator.handlers.metrics import note_fixtures
from onezone_operator.handlers.reconciler import Outcome
from onezone_operator.kube.fixtures import (
    list_all_fixtures,
    list_fixtures,
    list_passwords,
    list_zone_secrets,
    read_secret_data,
)
from onezone_operator.kube.observe import read_zone
from onezone_operator.kube.store import WITH_LOGIN
from onezone_operator.models.fixture import AnyFixture
from onezone_operator.models.fixture_kinds import FIXTURES, LOGIN_KINDS
from onezone_operator.models.observed import ServerReport
from onezone_operator.models.zone_objects import Parameter, ZoneObject
from onezone_operator.zone.interface import ApiAddress, ObjectApi
from onezone_operator.zone.objects import ZoneObjects

WORKERS_PER_KIND = 1
"""Concurrent workers per kind. It is low to leave connections for the operator's other work."""

_AUTHENTICATION = 0x0100
_NEVER = datetime.min.replace(tzinfo=UTC)

ZoneKey = tuple[str, str]
Group = tuple[ZoneKey, str]
"""A zone, and the name of a login's Secret."""
_WITHOUT_LOGIN: Group = (("", ""), "")
"""Fixtures that would act as oneadmin in a tenant's namespace."""

log = structlog.get_logger()


@dataclass(slots=True)
class TenantMemory:
    """What is kept between reconciliations of one namespace.

    Attributes:
        served: when each login last had its turn.
        silent_since: since when the zone has not answered a login.
        last_read: each login's Secret when it last existed, and that time.
    """

    fixtures: FixtureMemory = field(default_factory=FixtureMemory)
    served: dict[Group, datetime] = field(default_factory=dict)
    silent_since: dict[Group, datetime] = field(default_factory=dict)
    last_read: dict[Group, tuple[SecretData, datetime]] = field(default_factory=dict, repr=False)

    def recall(self, group: Group, now: datetime) -> SecretData | None:
        """Return the last data read from a login's Secret, or None. Expired data is dropped."""
        data, time = self.last_read.get(group, (None, _NEVER))
        if abs(now - time) <= timedelta(seconds=login.REMEMBERED_SECONDS):
            return data
        self.last_read.pop(group, None)
        return None


@dataclass(slots=True)
class _LoginApi:
    """Passes one login's calls on until the zone refuses it, and hides the servers' addresses."""

    api: ObjectApi
    note_refused: Callable[[str], None]
    refusal: ZoneRefused | None = None

    async def read_reports(self, addresses: Mapping[str, str]) -> dict[str, ServerReport]:
        """Return the servers' status reports from the wrapped API."""
        return await self.api.read_reports(addresses)

    async def call(self, address: ApiAddress, method: str, *parameters: Parameter) -> Any:
        """Forward an API call, and return its result.

        An authentication failure is passed to ``note_refused``, and all later calls raise it
        without being sent. Transport errors are logged, and replaced by a ``ZoneUnreachable``
        without addresses.
        """
        if self.refusal is not None:
            raise self.refusal
        try:
            return await self.api.call(address, method, *parameters)
        except ZoneFailure as failure:
            if isinstance(failure, ZoneRefused) and failure.code == _AUTHENTICATION:
                self.refusal = failure
                self.note_refused(str(failure))
            raise
        except ZoneError as error:
            log.warning("a tenant's call failed", method=method, reason=str(error))
            raise ZoneUnreachable("the zone gave no usable answer") from error


@dataclass(slots=True)
class TenantReconciler:
    """Reconciles fixtures with a login. Reconciliations of one namespace must not overlap.

    Attributes:
        logins: by namespace and zone. They outlast the fixtures, so that recreating those does not
            allow more wrong passwords.
    """

    fixtures: FixtureReconciler
    memories: dict[str, TenantMemory] = field(default_factory=dict)
    logins: dict[tuple[str, ZoneKey], Logins] = field(default_factory=dict)
    _found: dict[ZoneKey, tuple[datetime, Connection | Outage]] = field(default_factory=dict)

    async def run_pass(self, namespace: str, _: str = "") -> Outcome:
        """Reconcile the fixtures of each login, starting with the one that has waited longest.

        No further login is started after ``WORK_SECONDS``. The outcome says when to run again.

        Raises:
            OperatorError: Kubernetes could not be read.
        """
        clock = self.fixtures.clock
        with bound_contextvars(namespace=namespace):
            memory = self.memories.setdefault(namespace, TenantMemory())
            kinds = FIXTURES if self.fixtures.settings.manages(namespace) else LOGIN_KINDS
            memory.fixtures.update(await list_all_fixtures(self.fixtures.kube, namespace, kinds))
            is_tenant = namespace in self.fixtures.settings.tenant_namespaces
            zones: dict[ZoneKey, list[AnyFixture]] = {}
            groups: dict[Group, list[AnyFixture]] = {}
            for fixture in memory.fixtures.parsed.values():
                zones.setdefault(fixture.zone_key, []).append(fixture)
                if fixture.login_secret is not None:
                    groups.setdefault((fixture.zone_key, fixture.login_secret), []).append(fixture)
                elif is_tenant:
                    groups.setdefault(_WITHOUT_LOGIN, []).append(fixture)
            self._forget_others(namespace, groups)
            note_fixtures(namespace, WITH_LOGIN, chain.from_iterable(groups.values()))
            if not groups:
                return Outcome("The namespace has no fixtures with a login", None)
            end = clock() + timedelta(seconds=WORK_SECONDS)
            busy = 0
            items = 0
            for group in sorted(groups, key=lambda key: memory.served.get(key, _NEVER)):
                if clock() > end:
                    busy = busy + len(groups[group])
                    items = items + len(groups[group])
                    continue
                turn = await self._serve(namespace, group, groups[group], zones.get(group[0], []))
                busy = busy + turn.busy
                items = items + turn.items
            pause = self.fixtures.pause(memory.fixtures, busy=busy, items=items)
            return Outcome(f"{busy} fixtures with a login needed work", pause)

    async def _serve(
        self, namespace: str, group: Group, fixtures: list[AnyFixture], peers: list[AnyFixture]
    ) -> Turn:
        """Log in, reconcile one group's ``fixtures``, and return counts of the work.

        ``peers`` are all fixtures of this namespace and zone, which references can name. If the
        login's Secret has just been deleted, its remembered data is used for deletions.
        """
        memory = self.memories[namespace]
        now = memory.served[group] = self.fixtures.clock()
        since = memory.silent_since.pop(group, now)
        is_brief = now - since < timedelta(seconds=BRIEF_SECONDS)

        async def serve(zone: Connection | Outage, served: list[AnyFixture]) -> Turn:
            """Reconcile the ``served`` fixtures. An outage counts as brief only for a minute."""
            if isinstance(zone, Outage) and not is_brief:
                zone = replace(zone, is_brief=False)
            return await self.fixtures.serve(
                zone, served, memory.fixtures, is_brief=is_brief, workers=WORKERS_PER_KIND
            )

        zone = await self.connect(namespace, group, peers)
        remembered = memory.recall(group, now)
        deleted = [fixture for fixture in fixtures if fixture.is_deleted]
        if isinstance(zone, Outage) and zone.standing and remembered and deleted:
            # The Secret may have been deleted together with these fixtures.
            await serve(zone, [fixture for fixture in fixtures if not fixture.is_deleted])
            zone = await self.connect(namespace, group, peers, remembered)
            fixtures = deleted
        turn = await serve(zone, fixtures)
        if turn.is_silent:
            memory.silent_since[group] = since
        return turn

    def _forget_others(self, namespace: str, groups: dict[Group, list[AnyFixture]]) -> None:
        """Drop what is remembered about the namespace's logins that are not in ``groups``.

        The counts of failed login attempts are kept.
        """
        memory = self.memories[namespace]
        for known in (memory.served, memory.silent_since, memory.last_read):
            for group in known.keys() - groups.keys():
                del known[group]
        for (place, zone), logins in self.logins.items():
            if place == namespace:
                logins.keep_only({secret for zone_key, secret in groups if zone_key == zone})
        if not groups:
            del self.memories[namespace]

    async def connect(
        self,
        namespace: str,
        group: Group,
        peers: list[AnyFixture],
        remembered: SecretData | None = None,
    ) -> Connection | Outage:
        """Log in with the group's Secret, and return the connection, or an outage that says why
        not.

        ``peers`` are the fixtures that references can name. The Secret's data is remembered for
        deletions; ``remembered`` is used if the Secret no longer exists.
        """
        if group == _WITHOUT_LOGIN:
            return login.MISSING
        key, secret = group
        scope = "" if key[0] == namespace else namespace
        try:
            # Read first: a deletion must not wait for the zone if no status can be written.
            data = await read_secret_data(self.fixtures.kube, namespace, secret)
            if isinstance(zone := await self._find_zone(key, namespace), Outage):
                return zone
            cloud = await self._build_cloud(zone.cloud, namespace, scope, peers)
            login.check_secret(secret, cloud)
            session = login.parse_session(secret, remembered if data is None else data)
            if data is not None and namespace in self.memories:
                self.memories[namespace].last_read[group] = data, self.fixtures.clock()
            logins = self.logins.setdefault((namespace, key), Logins())
            objects, user = await self._log_in(zone.objects.address, logins, secret, session)
            if ONEADMIN in user.ids("GROUPS") and self.fixtures.settings.manages(namespace):
                declared = await list_passwords(self.fixtures.kube, namespace, ["OneUser"])
                login.check_administrator(secret, {name for _, name, _ in declared})
        except Halt as halt:
            return Outage(halt.standing.message, standing=halt.standing)
        except Forbidden:
            # The namespace is being deleted, and the operator's Role went first.
            return Outage(f"The operator may not read Secret {secret}", is_final=True)
        except (KubeError, ZoneError) as error:
            log.warning("no login", secret=secret, reason=str(error))
            return Outage(f"The login in Secret {secret} cannot be checked now", is_brief=True)
        cloud.login = Login(user.id, scope)
        return Connection(replace(objects, scope=scope), cloud)

    async def _build_cloud(
        self, zone: Cloud, namespace: str, scope: str, peers: list[AnyFixture]
    ) -> Cloud:
        """Return a copy of a zone's planning input for a tenant's namespace, with empty caches.

        It has that namespace's fixtures (``peers``), allowlist, key and protected Secrets.
        ``scope`` is the namespace, or "" if it is the zone's own.
        """
        kube = self.fixtures.kube
        settings = self.fixtures.settings
        is_managed = settings.manages(namespace)
        return replace(
            zone,
            fixtures=peers,
            allowed=login.allowed_in(namespace, settings),
            key=derive_key(zone.key, scope),
            zone_key=zone.key,
            zone_secrets=await list_zone_secrets(kube, namespace) if is_managed else frozenset(),
            passwords=await list_passwords(kube, namespace) if is_managed else frozenset(),
            outdated=zone.outdated if scope else frozenset(),
            pools={},
            secrets={},
        )

    async def _log_in(
        self, address: ApiAddress, logins: Logins, secret: str, session: str
    ) -> tuple[ZoneObjects, ZoneObject]:
        """Log in to the zone, and return (a client with that login, the logged-in user).

        ``session`` is ``username:password``, from the Secret named ``secret``. Success or refusal
        is recorded in ``logins``, which limits failed attempts.

        Raises:
            Halt: the zone refuses the session, or it may not be tried now.
        """
        clock = self.fixtures.clock
        logins.check(secret, session, clock())
        api = _LoginApi(
            self.fixtures.zone_api, lambda text: logins.note_refused(secret, session, text, clock())
        )
        objects = ZoneObjects(api, address, session)
        try:
            user = await objects.read_caller()
        except ZoneRefused:
            if api.refusal is None:
                raise
            raise login.refused(secret, str(api.refusal)) from None
        logins.note_accepted(secret, session)
        return objects, user

    async def _find_zone(self, key: ZoneKey, namespace: str) -> Connection | Outage:
        """Return oneadmin's connection to the leader of the zone ``key``, or an outage.

        If ``namespace`` may not use the zone, the outage does not reveal whether it exists. The
        cause of any other outage is shown only to the zone's own namespace.
        """
        is_remote = key[0] != namespace
        if not self.fixtures.settings.manages(key[0]):
            return login.unlisted(key, namespace)
        try:
            if is_remote:
                spec = (await read_zone(self.fixtures.kube, *key) or {}).get("spec") or {}
                if namespace not in spec.get("tenantNamespaces", ()):
                    return login.unlisted(key, namespace)
            zone = await self._find_leader(key)
        except KubeError as error:
            log.warning("the zone cannot be observed", zone="/".join(key), reason=str(error))
            zone = Outage(f"OneZone {key[1]} cannot be observed", is_brief=True)
        return login.unavailable(key, zone) if is_remote and isinstance(zone, Outage) else zone

    async def _list_shared(self, key: ZoneKey) -> list[AnyFixture]:
        """Return all of the zone's fixtures in its own namespace, reusing those already parsed."""
        known = (
            self.fixtures.memories.get(key) or self.memories.get(key[0], TenantMemory()).fixtures
        )
        memory = FixtureMemory(parsed=known.parsed)
        memory.update(await list_fixtures(self.fixtures.kube, *key))
        return list(memory.parsed.values())

    async def _find_leader(self, key: ZoneKey) -> Connection | Outage:
        """Return oneadmin's connection to a zone's leader, or an outage.

        The result is cached for ``progress_seconds``, so that tenants share one observation.
        """
        now = self.fixtures.clock()
        oldest = now - timedelta(seconds=self.fixtures.settings.progress_seconds)
        self._found = {
            zone_key: entry for zone_key, entry in self._found.items() if entry[0] > oldest
        }
        if (cached := self._found.get(key)) is None:
            zone = await self.fixtures.connect(*key, [], is_brief=True)
            if isinstance(zone, Connection):
                zone.cloud.outdated = find_outdated(await self._list_shared(key), zone.cloud)
            cached = self._found[key] = now, zone
        return cached[1]

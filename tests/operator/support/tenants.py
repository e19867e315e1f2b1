"""Further namespaces beside that of ``CloudWorld``, each with a user of the real zone."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from onezone_operator import naming
from onezone_operator.config import Allowed, Settings
from onezone_operator.errors import Forbidden
from onezone_operator.handlers.fixtures import FixtureReconciler
from onezone_operator.handlers.tenants import TenantReconciler
from onezone_operator.models.tenant_roles import TENANT_RULES
from tests.operator.support.cloud import CloudWorld
from tests.operator.support.cluster import NAMESPACE, ZONE

PASSES_MAX = 100
PLURALS = {**naming.FIXTURE_PLURALS, "Secret": "secrets", "Event": "events"}


@dataclass
class Tenant(CloudWorld):
    """A namespace. Its user has the same name, and the Secret ``login``."""

    namespace: str = ""
    uid: int = -1
    rules: list[Any] = field(default_factory=lambda: TENANT_RULES["operator"])

    def put(self, kind: str, name: str, content: dict[str, Any]) -> Any:
        super().put(kind, name, content)
        self.objects[kind, name]["metadata"]["namespace"] = self.namespace

    def declare(self, kind: str, resource: str, /, **spec: Any) -> None:
        zone = {"name": ZONE, "namespace": NAMESPACE}
        self.set(kind, resource, **{"zoneRef": zone, "loginSecretRef": {"name": "login"}, **spec})

    def message(self, kind: str, name: str) -> str:
        return self.status(kind, name).get("message", "")

    def authorize(self, verb: str, kind: str, subresource: str | None = None) -> None:
        resource = "/".join(filter(None, (PLURALS.get(kind), subresource)))
        if not any(verb in it["verbs"] and resource in it["resources"] for it in self.rules):
            raise Forbidden(f"cannot {verb} {kind}")


@dataclass
class Tenants:
    """The Kubernetes API of all namespaces, with the operator's rights in each."""

    world: CloudWorld
    tenants: dict[str, Tenant] = field(default_factory=dict)
    sessions: list[str] = field(default_factory=list)
    """Of the tenants' reconciliations, one for each call."""
    operator: TenantReconciler | None = None

    def admit(self, name: str) -> Tenant:
        """Add a namespace, and a user in a group of their own."""
        world = self.world
        gid = world.one("group.allocate", name)
        world.one("acl.addrule", f"{1 << 33 | gid:x}", f"{0x28 << 36 | 1 << 34:x}", "8")
        uid = world.one("user.allocate", name, f"secret-of-{name}", "", [gid])
        made = self.tenants[name] = Tenant(namespace=name, uid=uid)
        made.set_secret("login", username=name, password=f"secret-of-{name}\n")
        self.list_in_zone(*self.tenants)
        self.operator = None
        return made

    def list_in_zone(self, *namespaces: str) -> None:
        self.world.objects[naming.KIND, ZONE]["spec"]["tenantNamespaces"] = list(namespaces)

    def _in(self, namespace: str, *request: Any) -> CloudWorld:
        if namespace == NAMESPACE:
            return self.world
        self.tenants[namespace].authorize(*request)
        return self.tenants[namespace]

    async def get(self, kind: str, namespace: str, name: str) -> Any:
        return await self._in(namespace, "get", kind).get(kind, NAMESPACE, name)

    async def list_objects(self, kind: str, namespace: str, **options: Any) -> Any:
        return await self._in(namespace, "list", kind).list_objects(kind, NAMESPACE, **options)

    async def create(self, manifest: Any, **options: Any) -> Any:
        place = self._in(manifest["metadata"]["namespace"], "create", manifest["kind"])
        return await place.create(manifest, **options)

    async def patch(self, kind: str, namespace: str, *arguments: Any, **options: Any) -> Any:
        place = self._in(namespace, "patch", kind, options.get("subresource"))
        return await place.patch(kind, NAMESPACE, *arguments, **options)

    async def read_reports(self, addresses: Any) -> Any:
        return await self.world.read_reports(addresses)

    async def call(self, address: Any, method: str, *parameters: Any) -> Any:
        self.sessions.append(parameters[0])
        return await self.world.call(address, method, *parameters)

    async def run(self, passes: int = 1, seconds: float = 2) -> None:
        """Reconcile the zone's own fixtures, and each tenant's."""
        if self.operator is None:
            settings = Settings(
                oned_image="oned:1",
                namespaces=(NAMESPACE,),
                tenant_namespaces=tuple(self.tenants),
                allowed=Allowed(),
            )
            fixtures = FixtureReconciler(self, self, settings, lambda: self.world.now)
            self.operator = TenantReconciler(fixtures)
        for _ in range(passes):
            await self.world.run_fixtures(seconds=0)
            for namespace in self.tenants:
                await self.operator.run_pass(namespace)
            self.world.now += timedelta(seconds=seconds)

    async def until(self, condition: Callable[[], object], seconds: float = 2) -> None:
        for _ in range(PASSES_MAX):
            await self.run(seconds=seconds)
            if condition():
                return
        places = self.tenants.values()
        raise AssertionError([(key, it.message(*key)) for it in places for key in it.fixtures()])

    async def until_reason(self, tenant: CloudWorld, kind: str, name: str, reason: str) -> str:
        """Reconcile until a fixture has this reason, and return its message."""
        await self.until(lambda: tenant.standing(kind, name)[1] == reason)
        return tenant.status(kind, name).get("message", "")

"""What must hold while an operation is carried out, and after it."""

import base64
import contextlib
import pickle
from collections.abc import Callable

from onezone_operator import naming
from onezone_operator.errors import OperatorError
from tests.operator.support.cluster import ZONE, ViolationError
from tests.operator.support.operations import DELETED, EXPOSED, HTTPS, Operation
from tests.operator.support.world import World

UNDISTURBED_PASSES_MAX = 60
"""An uninterrupted operation converges within this many reconciliations."""

RECOVERY_PASSES_MAX = 3
"""Extra passes that a kill may cost: the interrupted one, and those in which the successor waits
for what was started.
"""

IDLE_PASSES = 2
"""Passes after convergence in which nothing may be written."""


_SETTLED: dict[object, bytes] = {}
"""The worlds in which operations start. Most operations share one."""


async def prepare(
    operation: Operation,
    *,
    ticks: int = 1,
    controller_takes: int = 0,
    kind: type[World] = World,
) -> bytes:
    """Return the world right after the operation has started.

    ``ticks`` is the latency of pods, PVCs and membership changes, ``controller_takes`` that of the
    StatefulSet's controller, and ``kind`` the class of the world.
    """
    declarations = [
        declaration
        for is_wanted, declaration in (
            (operation.servers, {"replicas": operation.servers, **DELETED, **HTTPS}),
            (operation.fenced, {"fencedServers": [operation.fenced]}),
            (operation.has_policies, {"networkPolicy": {"enabled": True}}),
            (operation.has_ingress, {"console": EXPOSED}),
            (operation.is_asleep, {"hibernated": True}),
        )
        if is_wanted
    ]
    if (key := (kind, ticks, controller_takes, repr(declarations))) not in _SETTLED:
        world = kind(pod_stays=ticks, commit_takes=ticks, controller_takes=controller_takes)
        for declaration in declarations:
            world.declare(**declaration)
            await _settle(world)
        _SETTLED[key] = pickle.dumps(world)
    world = pickle.loads(_SETTLED[key])
    world.note_pods()
    operation.start(world)
    world.requests.clear()
    return pickle.dumps(world)


async def _settle(world: World) -> None:
    """Run passes until nothing happens any more, however slow the world is."""
    rest = 0
    for _ in range(UNDISTURBED_PASSES_MAX):
        before = world.writes, world.calls
        await world.run_pass()
        world.step()
        is_at_rest = world.is_as_desired() and (world.writes, world.calls) == before
        rest = rest + 1 if is_at_rest else 0
        if rest > world.pod_stays + world.commit_takes + world.controller_takes:
            return
    raise AssertionError(world.zone().status.plan)


class Observer:
    """Checks the invariants after each reconciliation and each second."""

    def __init__(self, world: World, operation: Operation | None = None) -> None:
        self.world = world
        self.operation = operation
        self.ids = {member.name: member.id for member in world.members}
        self.wanted = int(world.zone().spec.replicas)
        self.is_asleep = False

    def look(self) -> None:
        """Raise ``ViolationError`` if an invariant does not hold."""
        world, operation = self.world, self.operation
        if not world.members or (operation is not None and operation.is_outage):
            return
        running = world.running()
        away = [member.name for member in world.members if member.name not in running]
        # From the request to hibernate until all servers are back.
        self.is_asleep = world.is_to_sleep() or (self.is_asleep and bool(away))
        if not self.is_asleep:
            if not world.has_quorum():
                raise ViolationError("the quorum is lost")
            if len(away) > 1:
                raise ViolationError(f"more than one server is away: {', '.join(away)}")
        now = {member.name: member.id for member in world.members}
        for name, number in self.ids.items():
            ordinal = naming.server_ordinal(ZONE, name)
            assert ordinal is not None
            if operation is not None and name == operation.replaced:
                continue
            if ordinal < self.wanted and now.get(name) != number:
                raise ViolationError(f"member {name} was lost")
        # Whoever was added meanwhile is a member like any other.
        self.ids |= now


async def converge(
    world: World,
    passes_max: int,
    *,
    outage: int = 0,
    before_pass: Callable[[World], None] = lambda _: None,
    operation: Operation | None = None,
) -> int:
    """Reconcile until the zone is as desired, then run idle passes. Return the former's number.

    Args:
        world: the world, in which the operator may be killed.
        passes_max: the limit of passes.
        outage: seconds until a killed operator's successor starts.
        before_pass: called before each pass.
        operation: the running operation, if it relaxes some invariants.
    """
    observer = Observer(world, operation)
    observer.is_asleep = not world.running()
    for passes in range(1, passes_max + 1):
        before_pass(world)
        outcome = None
        with contextlib.suppress(OperatorError):
            outcome = await world.run_pass()
        if outcome is not None:
            check_truth(world)
        observer.look()
        for _ in range(outage if world.has_no_operator() else 1):
            world.step()
            observer.look()
        # A status that was written before the operator was killed may be out of date.
        if outcome is not None and world.is_as_desired():
            return passes
    status = world.zone().status
    raise ViolationError(f"not converged: {status.plan} {world.members}")


def check_truth(world: World) -> None:
    """Check that the status does not report convergence too early."""
    if world.says_converged() and not world.is_converged():
        raise ViolationError(f"called converged: {world.zone().status.plan} {world.members}")
    if world.says_in_force() and not world.is_converged():
        raise ViolationError(f"called reconciled: {world.zone().status.plan} {world.members}")
    if world.says_in_sync() and not world.is_in_sync():
        raise ViolationError("pods of an older template are said to be of the present one")


async def check_end(world: World, operation: Operation | None = None) -> None:
    """Nothing is left over, nothing is missing, and nothing is written any more."""
    assert operation is None or operation.is_done(world), f"{world.leader} {world.rebuilds}"
    assert all(task.status.outcome.status == "True" for task in world.tasks())
    wanted = world.zone().spec.replicas
    names = {f"{ZONE}-{ordinal}" for ordinal in range(wanted)}
    # The PVC of a pod that is gone takes a moment more.
    for _ in range(world.pod_stays + 2):
        world.step()
    # Servers load a new API certificate last, and a cache that is behind shows that later still.
    # A kill may also cost one of these passes.
    for _ in range(IDLE_PASSES + 2):
        if not world.says_in_force():
            await world.run_pass()
            world.step()
    before = world.writes, world.calls
    for _ in range(IDLE_PASSES):
        await world.run_pass()
        world.step(2)
    assert (world.writes, world.calls) == before, "a zone at rest is written"
    assert world.is_as_desired()
    assert world.says_in_force() or world.zone().spec.storage.storage_class_name
    assert {member.name for member in world.voters()} == names
    assert len(world.members) == wanted
    assert world.zones_made == 1
    is_asleep = world.is_to_sleep()
    others = {naming.TASK_KIND, naming.BACKUP_KIND, "Job"}
    objects = {key for key in world.objects if key[0] not in others}
    pods = set() if is_asleep else names
    secrets = {("Secret", "onezone-db"), ("Secret", "zone-oned-conf")}
    configured = secrets if world.zone().spec.config else set()
    if world.zone().status.import_:
        configured.add(("Secret", "onezone-old"))
    if world.zone().spec.federation:
        configured.add(("Secret", "onezone-token"))
    if world.zone().spec.has_companions:
        configured |= {(kind, "zone-fireedge") for kind in ("Deployment", "Service", "ConfigMap")}
        configured |= {(kind, "zone-oneflow") for kind in ("StatefulSet", "Service", "ConfigMap")}
        configured.add(("Secret", "zone-service-keys"))
    optional = configured | _policies(world) | _console(world)
    assert objects == _objects(names, pods) | optional
    assert set(world.disks) == names
    assert all(disk.initialised for disk in world.disks.values())
    if is_asleep:
        assert world.zone().status.condition("Degraded").status == "False"
        return
    _check_certificates(world, names)
    _check_route(world)
    _check_pods(world)
    _check_status(world)


def _objects(names: set[str], pods: set[str]) -> set[tuple[str, str]]:
    """Return all objects that should exist."""
    return {
        (naming.KIND, ZONE),
        ("Secret", "zone-auth"),
        ("Secret", "zone-ca"),
        ("Secret", "zone-peers"),
        ("Secret", "zone-ssh"),
        ("Secret", "zone-tls"),
        ("Secret", "zone-deposit"),
        ("Secret", "onezone-zone-sealing"),
        ("ServiceAccount", "zone"),
        ("Role", "zone"),
        ("RoleBinding", "zone"),
        ("ConfigMap", "zone-config"),
        ("Service", "zone"),
        ("Service", "zone-any"),
        ("Service", "zone-servers"),
        ("EndpointSlice", "zone-leader"),
        ("PodDisruptionBudget", "zone"),
        ("StatefulSet", "zone"),
        *(("Pod", name) for name in pods),
        *(("PersistentVolumeClaim", f"data-{name}") for name in names),
    }


def _console(world: World) -> set[tuple[str, str]]:
    console = world.zone().spec.console
    kinds = {"Service": console.enabled, "Ingress": console.ingress}
    trust = {
        (kind, "zone-console-ca") for kind in ("Secret", "ServersTransport") if console.ingress
    }
    return trust | {(kind, "zone-console") for kind, is_wanted in kinds.items() if is_wanted}


def _policies(world: World) -> set[tuple[str, str]]:
    if not world.zone().spec.network_policy.enabled:
        return set()
    return {("NetworkPolicy", "zone"), ("NetworkPolicy", "zone-backup")}


def _check_certificates(world: World, names: set[str]) -> None:
    """Check that one CA has issued everything, and that removed servers have no certificate."""
    authority = world.objects[("Secret", "zone-ca")]
    assert set(authority["data"]) == {"tls.crt", "tls.key"}
    assert set(authority["metadata"]["annotations"]) == {
        naming.UUID_ANNOTATION,
        naming.BOOTSTRAPPED_ANNOTATION,
        *naming.KEPT_ANNOTATIONS,
    }
    peers = world.objects[("Secret", "zone-peers")]["data"]
    files = {f"{name}.{suffix}" for name in names for suffix in ("crt", "key")}
    assert set(peers) == {naming.AUTHORITY_KEY, naming.ONE_KEY, *files}
    # Encrypted values must stay readable, so the key is kept with the password.
    assert peers[naming.ONE_KEY] == world.objects[("Secret", "zone-auth")]["data"][naming.ONE_KEY]
    for data in (peers, world.objects[("Secret", "zone-tls")]["data"]):
        assert data[naming.AUTHORITY_KEY] == authority["data"]["tls.crt"]
    told = {each.name for each in world.zone().status.certificates}
    assert told == {"authority", "peers", "api"}


def _check_route(world: World) -> None:
    live = world.objects[("EndpointSlice", "zone-leader")]
    leader = world.objects[("Pod", str(world.leader))]
    assert [each["addresses"] for each in live["endpoints"]] == [[leader["status"]["podIP"]]]
    assert live["metadata"]["annotations"][naming.TERM_ANNOTATION] == str(world.term)


def _check_pods(world: World) -> None:
    """Check that every pod has the current configuration, and that none may bootstrap again.

    Values that are generated once must still be the original ones.
    """
    data = world.objects[("ConfigMap", "zone-config")]["data"]
    assert data[naming.BOOTSTRAP_KEY] == ""
    peers = world.objects[("Secret", "zone-peers")]["data"]
    authority = world.objects[("Secret", "zone-ca")]
    password = world.objects[("Secret", "zone-auth")]["data"][naming.AUTH_KEY]
    assert base64.b64decode(password).decode() == world.session
    assert peers[naming.AUTHORITY_KEY] == authority["data"]["tls.crt"]
    assert {disk.zone_uuid for disk in world.disks.values()} == {
        authority["metadata"]["annotations"][naming.UUID_ANNOTATION]
    }
    for (kind, name), pod in world.objects.items():
        if kind == "Pod":
            assert pod["config"] == data[naming.CONFIG_KEY]
            assert {f"{name}.crt", f"{name}.key"} <= set(peers)


def _check_status(world: World) -> None:
    zone = world.zone()
    status = zone.status
    conditions = {each.type: each.status for each in status.conditions}
    if zone.spec.fenced_servers:
        assert status.condition("Degraded").reason == "ServersFenced"
        assert (conditions["Quorate"], status.leader) == ("True", world.leader)
        return
    is_restored = zone.spec.bootstrap or zone.spec.standby
    assert conditions.pop("Activated", None) == ("True" if is_restored else None)
    assert conditions.pop("FederationReady", None) == ("True" if world.place else None)
    conditions.pop("ServersSpread", None)  # It depends on the nodes, not on the operation.
    assert conditions.pop("RecoveryKeyTaken") == str(status.recovery_key == "Taken")
    assert conditions.pop("Admitted", "True") == "True"
    assert conditions == {
        "Ready": "True",
        "Quorate": "True",
        "LeaderElected": "True",
        "RoutingInSync": "True",
        "AllServersReady": "True",
        "AllServersFit": "True",
        "Progressing": "False",
        "Degraded": "False",
        "ConfigInSync": "True",
        "VolumesInSync": "False" if zone.spec.storage.storage_class_name else "True",
        "CertificatesReady": "True",
        "BackupReady": "Unknown" if zone.spec.backup.suspend else "True",
        "Paused": "False",
        "Hibernated": "False",
        "Reconciled": str(not zone.spec.storage.storage_class_name),
        "Reconciling": "False",
        "Stalled": str(bool(zone.spec.storage.storage_class_name)),
    }
    assert status.observed_generation == zone.metadata.generation
    assert (status.replicas, status.leader) == (zone.spec.replicas, world.leader)
    assert status.bootstrapped

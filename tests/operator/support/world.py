"""A model of a cluster with one zone: enough of Kubernetes and Raft to reconcile against.

The real ``Reconciler``, ``observe``, ``plan`` and ``Executor`` run against it. It checks invariants
at every call, and can kill the operator before or after any call. ``support.cluster`` models
Kubernetes and ``support.servers`` the zone; this module adds the clock, the OneZone and the
operator.
"""

import contextlib
import copy
import pickle
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from onezone_operator import naming
from onezone_operator.config import Allowed, Settings
from onezone_operator.errors import OperatorError
from onezone_operator.handlers.reconciler import Outcome, Reconciler
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.models.quantity import amount
from tests.operator.support.backups import Backups
from tests.operator.support.cluster import (
    NAMESPACE,
    ZONE,
    CutOffError,
    ViolationError,
    hash_running_part,
)
from tests.operator.support.nodes import run_scheduler

__all__ = ["NAMESPACE", "ZONE", "Wire", "World"]


SETTINGS = Settings(oned_image="oned:1", allowed=Allowed.everything())


class Wire:
    """Both APIs of a world; keeps the last call, which may arrive late."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.last: tuple[str, tuple[Any, ...], dict[str, Any]] | None = None

    def __getattr__(self, name: str) -> Callable[..., Awaitable[Any]]:
        method = getattr(self.world, name)

        def call(*arguments: Any, **options: Any) -> Awaitable[Any]:
            self.last = name, arguments, options
            return method(*arguments, **options)

        return call

    async def deliver(self, world: World) -> None:
        """Let the last call arrive now, in a copy of the world; nobody waits for the answer."""
        assert self.last is not None
        name, arguments, options = self.last
        world.is_late = True
        with contextlib.suppress(OperatorError):
            await getattr(world, name)(*arguments, **options)
        world.is_late = False


@dataclass
class World(Backups):
    """The cluster, the zone and the clock. ``step`` lets a second pass."""

    pods_before: dict[str, str] = field(default_factory=dict)
    """The pods' uids at the time of ``note_pods``."""
    approves_imports: bool = False
    """A user approves every dry run that passes."""
    _reconciler: Reconciler | None = None

    def note_pods(self) -> None:
        self.pods_before = {
            name: live["metadata"]["uid"]
            for (kind, name), live in self.objects.items()
            if kind == "Pod"
        }

    def __getstate__(self) -> dict[str, Any]:
        """Pickle the world without the operator's process, as if that had ended."""
        return {**self.__dict__, "_reconciler": None}

    def fork(self) -> World:
        """Copy the world, including the operator's in-memory state."""
        other: World = pickle.loads(pickle.dumps(self))
        other.reconciler().memories = copy.deepcopy(self.reconciler().memories)
        return other

    def step(self, seconds: float = 1.0) -> None:
        """Advance the cluster by one second."""
        self.now += timedelta(seconds=seconds)
        self.run_statefulset()
        run_scheduler(self)
        self.run_volumes()
        self.run_servers()
        self.run_certificates()
        self.run_raft()
        self.run_pods(self.ready_servers())
        self.run_jobs()
        self.run_companions()
        if self.approves_imports:
            self.approve_import()
        self._check_import()

    def approve_import(self) -> None:
        """Annotate the OneZone if its status asks for that."""
        live = self.objects[(naming.KIND, ZONE)]
        found = (live.get("status") or {}).get("import") or {}
        approval = {naming.APPROVE_IMPORT_ANNOTATION: found.get("digest")}
        # As in an API server, writing the same annotation again makes no new version.
        if found.get("phase") == "AwaitingApproval" and (
            live["metadata"].get("annotations") != approval
        ):
            live["metadata"]["annotations"] = approval
            self.touch(live, spec=False)

    def _check_import(self) -> None:
        live = self.objects.get((naming.KIND, ZONE), {"spec": {}})
        if "import" in live["spec"].get("bootstrap", {}) and self.disks:
            if naming.APPROVE_IMPORT_ANNOTATION not in live["metadata"].get("annotations", {}):
                raise ViolationError("a server starts before the import was approved")

    def declare(self, **spec: Any) -> None:
        """Create the OneZone, or change its spec. It takes scheduled backups only if asked to."""
        live = self.objects.get((naming.KIND, ZONE))
        if live is None:
            self.put(naming.KIND, ZONE, {"spec": {"backup": {"suspend": True}, **spec}})
            return
        live["spec"] = {**live["spec"], **spec}
        self.touch(live)

    def ask(self, task: str, **spec: Any) -> None:
        """Create a OneZoneTask."""
        self.put(naming.TASK_KIND, task, {"spec": {"zoneRef": {"name": ZONE}, **spec}})

    def confirm(self, task: str) -> None:
        live = self.objects[(naming.TASK_KIND, task)]
        live["spec"]["confirm"] = True
        self.touch(live)

    def task(self, name: str) -> OneZoneTask:
        return OneZoneTask.model_validate(self.objects[(naming.TASK_KIND, name)])

    def tasks(self) -> list[OneZoneTask]:
        return [self.task(name) for kind, name in self.objects if kind == naming.TASK_KIND]

    def backups(self) -> list[OneZoneBackup]:
        return [
            OneZoneBackup.model_validate(live)
            for (kind, _), live in self.objects.items()
            if kind == naming.BACKUP_KIND
        ]

    def zone(self) -> OneZone:
        return OneZone.model_validate(self.objects[(naming.KIND, ZONE)])

    def reconciler(self) -> Reconciler:
        """The operator's process; a new one after it was cut off."""
        if self._reconciler is None:
            self._reconciler = Reconciler(self, self, SETTINGS, clock=lambda: self.now)
        return self._reconciler

    def restart_operator(self) -> None:
        """End the operator's process, with all that it remembers."""
        self._reconciler = None

    def start_operator_on(self, wire: Wire) -> None:
        """An operator whose calls go through this wire."""
        self._reconciler = Reconciler(wire, wire, SETTINGS, clock=lambda: self.now)

    async def run_pass(self) -> Outcome | None:
        """A reconciliation; None if the operator was cut off in it."""
        try:
            return await self.reconciler().run_pass(NAMESPACE, ZONE)
        except CutOffError:
            self._reconciler, self.is_dead = None, False
            return None

    def has_no_operator(self) -> bool:
        return self._reconciler is None

    def says_converged(self) -> bool:
        """Whether the status reports that the current spec is fulfilled."""
        live = self.objects[(naming.KIND, ZONE)]
        status = live.get("status") or {}
        if status.get("observedGeneration") != live["metadata"]["generation"]:
            return False
        fenced = self.objects[(naming.KIND, ZONE)]["spec"].get("fencedServers") or []
        if fenced:
            told = {(each["name"], each["role"], each["ready"]) for each in status["servers"]}
            return status["plan"].get("waitingFor") == "ServerFenced" and all(
                (name, "fenced", False) in told for name in fenced
            )
        kind = "Hibernated" if self.is_to_sleep() else "Ready"
        told = next(each for each in status["conditions"] if each["type"] == kind)
        return status["plan"]["step"] == "Nothing" and told["status"] == "True"

    def is_to_sleep(self) -> bool:
        return bool(self.objects[(naming.KIND, ZONE)]["spec"].get("hibernated"))

    def says_in_sync(self) -> bool:
        """Whether the status reports that every pod runs the current template."""
        return self._says("ConfigInSync")

    def says_in_force(self) -> bool:
        """Whether the documented ``kubectl wait`` would end now."""
        return self._says("Reconciled")

    def _says(self, condition: str) -> bool:
        live = self.objects[(naming.KIND, ZONE)]
        status = live.get("status") or {}
        return any(
            (each["type"], each["status"]) == (condition, "True")
            for each in status.get("conditions", [])
            if each["observedGeneration"] == live["metadata"]["generation"]
        )

    def is_in_sync(self) -> bool:
        live = self.objects.get(("StatefulSet", ZONE))
        # While the StatefulSet is recreated, its last revision applies.
        wanted = self.templates.get(self.template_revision)
        if live is not None:
            wanted = hash_running_part(live["spec"]["template"])
        # A terminating pod will be recreated from the current template.
        pods = [
            pod for (kind, _), pod in self.objects.items() if kind == "Pod" and "going" not in pod
        ]
        revisions = {pod["metadata"]["labels"][naming.REVISION_LABEL] for pod in pods}
        return all(self.templates.get(revision) == wanted for revision in revisions)

    def is_converged(self) -> bool:
        """Whether members, pods and their template really match the spec."""
        wanted = self.objects[(naming.KIND, ZONE)]["spec"]["replicas"]
        names = {f"{ZONE}-{ordinal}" for ordinal in range(wanted)}
        pods = set() if self.is_to_sleep() else names
        return (
            {member.name for member in self.voters()} == names
            and len(self.members) == wanted
            and {name for kind, name in self.objects if kind == "Pod"} == pods
            and self.fenced() == set(self.zone().spec.fenced_servers)
            and self.is_in_sync()
            and self.has_volumes(names)
            and all(task.is_finished for task in self.tasks())
        )

    def has_volumes(self, servers: set[str]) -> bool:
        """Whether these servers have the size that the spec says, and new ones will get it."""
        size = self.zone().spec.storage.size
        live = self.objects.get(("StatefulSet", ZONE))
        if live is None or "going" in live:
            return False
        claim = live["spec"]["volumeClaimTemplates"][0]["spec"]
        sizes = [self._claim(name)["status"]["capacity"]["storage"] for name in servers]
        return claim["resources"]["requests"]["storage"] == size and all(
            amount(each) >= amount(size) for each in sizes
        )

    def is_as_desired(self) -> bool:
        return self.says_converged() and self.is_converged() and not self.is_backing_up()

    def is_backing_up(self) -> bool:
        """Whether a backup or a Job is unfinished, which the zone's conditions do not show."""
        jobs = {name: live for (kind, name), live in self.objects.items() if kind == "Job"}
        # A backup whose file was deleted must still be deleted itself.
        return any(
            "status" not in job or name.endswith("-drop") for name, job in jobs.items()
        ) or any(not backup.is_finished for backup in self.backups())

"""A model of a namespace that a backup tool has restored from the namespace ``prod``."""

import base64
import copy
import json
from dataclasses import dataclass, field, replace
from typing import Any

from onezone_operator import naming
from onezone_operator.kube.apply import secret_data
from onezone_operator.kube.authority import issue_certificate
from onezone_operator.models.observed import ServerReport
from tests.operator.support.cluster import NAMESPACE, ZONE, Disk, ViolationError
from tests.operator.support.world import World

ORIGINAL = "prod"


@dataclass
class CopiedWorld(World):
    """A world whose databases can have the members of another namespace."""

    foreign: set[str] = field(default_factory=set)
    """The servers with such a database. They fence themselves."""
    is_inactive: bool = False

    def certify_for_original(self) -> None:
        authority = secret_data(self.objects["Secret", naming.authority_secret_name(ZONE)])
        data = self.objects["Secret", naming.peers_secret_name(ZONE)]["data"]
        for name, disk in self.disks.items():
            hosts = (naming.server_host(ZONE, ORIGINAL, name),)
            files = issue_certificate(authority, zone_uuid=disk.zone_uuid, server=name, hosts=hosts)
            data |= {key: base64.b64encode(value).decode() for key, value in files.items()}

    def become_copy(self, kinds: set[str] | None = None) -> None:
        """Recreate the objects of these kinds, or all, without UID, owner and status."""
        self.certify_for_original()
        saved, self.objects = copy.deepcopy(self.objects), {}
        for (kind, name), live in saved.items():
            live["metadata"].pop("ownerReferences", None)
            if kind not in {"Pod", "PersistentVolumeClaim"}:
                live.pop("status", None)
            if kinds is None or kind in kinds:
                self.put(kind, name, live)
        self.foreign, self.leader, self._reconciler = set(self.disks), None, None

    def fenced(self) -> set[str]:
        held = {
            name
            for name in self.foreign
            if ("Pod", name) in self.objects and not self._must_prepare(name)
        }
        return super().fenced() | held

    def _must_prepare(self, name: str) -> bool:
        request = self.objects["Pod", name]["founding"]
        return bool(request) and json.loads(request)["id"] != self.disks[name].founded

    async def apply(self, manifest: dict[str, Any], *, manager: str) -> dict[str, Any]:
        """Like server-side apply, drop the annotations that a pod template no longer has."""
        live = await super().apply(manifest, manager=manager)
        if manifest["kind"] == "StatefulSet":
            live["spec"]["template"] = copy.deepcopy(manifest["spec"]["template"])
        return live

    async def delete(self, kind: str, namespace: str, name: str, **conditions: Any) -> None:
        if kind != "EndpointSlice":
            return await super().delete(kind, namespace, name, **conditions)
        self._begin(f"delete {kind} {name}", writes=True)
        del self.objects[kind, name]
        return self._end()

    def check_patch(self, name: str, change: dict[str, Any]) -> None:
        if name not in self.foreign:
            super().check_patch(name, change)
        elif change["metadata"]["annotations"].get(naming.FENCED_ANNOTATION, "true") != "true":
            raise ViolationError(f"{name} is unfenced beside its original")

    def _make_pod(self, name: str, template: dict[str, Any], revision: str) -> None:
        super()._make_pod(name, template, revision)
        self.objects["Pod", name]["metadata"]["annotations"] = {
            **template["metadata"]["annotations"]
        }

    def _prepare(self, name: str, disk: Disk, request: dict[str, Any]) -> None:
        if disk.founded != request["id"]:
            self.foreign.discard(name)
            if name == request["server"]:
                self.is_inactive = request.get("inactive", False)
        super()._prepare(name, disk, request)

    def _report(self, name: str) -> ServerReport:
        report = super()._report(name)
        namespace = ORIGINAL if name in self.foreign else NAMESPACE
        members = tuple(
            replace(member, endpoint=naming.server_endpoint(ZONE, namespace, member.name))
            for member in report.members
        )
        activation = "inactive" if self.is_inactive else "active"
        return replace(report, members=members, activation=activation)

"""Admission in the model of Kubernetes: add these policies to ``world.policies``, or clear it.

They see what the operator applies or creates, and the pods and PVCs of StatefulSets and Jobs.
"""

from dataclasses import dataclass
from typing import Any

from onezone_operator.errors import Forbidden, KubeError


@dataclass(frozen=True)
class Refuse:
    """Refuses the objects of a kind, or only the one with a name."""

    kind: str
    name: str = ""
    message: str = "denied by a policy"
    error: type[KubeError] = Forbidden

    def __call__(self, kind: str, name: str, _: dict[str, Any]) -> None:
        if kind == self.kind and self.name in {"", name}:
            raise self.error(self.message)


@dataclass(frozen=True)
class RewriteImages:
    """Rewrites every image, even one that it has rewritten before."""

    pattern: str = "mirror.example/{}"
    kinds: tuple[str, ...] = ("StatefulSet", "Deployment", "Job")

    def __call__(self, kind: str, _: str, content: dict[str, Any]) -> None:
        if kind in self.kinds:
            pod = content["spec"].get("template", content)["spec"]
            for container in (*pod.get("initContainers", ()), *pod["containers"]):
                container["image"] = self.pattern.format(container["image"])

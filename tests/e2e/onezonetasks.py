"""Tasks under test, and what became of them."""

import json
from typing import Any

from tests.e2e import kube, onezones


class Task:
    """One OneZoneTask of a zone."""

    def __init__(self, zone: onezones.Zone, name: str, **spec: Any) -> None:
        self.zone, self.name = zone, name
        self._where = ("-n", zone.namespace)
        kube.apply(
            {
                "apiVersion": "onezone.dev/v1alpha1",
                "kind": "OneZoneTask",
                "metadata": {"name": name},
                "spec": {"zoneRef": {"name": zone.name}, **spec},
            },
            *self._where,
        )

    def status(self) -> dict[str, Any]:
        found = kube.kubectl_json(*self._where, "get", "onezonetask", self.name)
        return dict(found.get("status") or {})

    def confirm(self) -> None:
        kube.kubectl(
            *self._where, "patch", "onezonetask", self.name, "--type=merge",
            "-p", json.dumps({"spec": {"confirm": True}}),
        )  # fmt: skip

    def outcome(self) -> str:
        conditions = self.status().get("conditions") or [{}]
        return str(conditions[0].get("status", ""))

    def wait_until_over(self, seconds: float) -> str:
        """Wait until it succeeded; its last message."""
        seen: set[str] = set()

        def is_over() -> bool:
            message = str(self.status().get("message"))
            if message not in seen:
                seen.add(message)
                kube.step(f"  {self.name}: {message}")
            return self.outcome() in {"True", "False"}

        kube.wait_until(f"task {self.name} is over", is_over, seconds)
        message = str(self.status()["message"])
        assert self.outcome() == "True", message
        return message

    def delete(self) -> None:
        kube.kubectl(*self._where, "delete", "onezonetask", self.name)

"""What people write is seen at once, not at the next look at the zone."""

import json
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Any

import pytest

from lab.operatorlab.lab import ZONES, Lab, Operator
from lab.processes import wait_until

NAMESPACE = "triggers"
LOOK_SECONDS = "60"
"""Between two looks at a zone of which nobody tells anything."""
SEEN_SECONDS = 20.0


@pytest.fixture(scope="module")
def zone(lab: Lab) -> Iterator[None]:
    """A zone at rest, whose operator looks at it by itself once a minute."""
    lab.api.make_namespace(NAMESPACE)
    operator = lab.operator(NAMESPACE, namespaces=NAMESPACE, steady_seconds=LOOK_SECONDS)
    lab.declare(NAMESPACE, "zone", replicas=1)
    wait_until(lambda: plan_of(lab).get("step") == "Nothing", "at rest: the zone")
    yield
    lab.end(operator)


def plan_of(lab: Lab) -> dict[str, Any]:
    status = lab.zone(NAMESPACE, "zone").get("status") or {}
    return dict(status.get("plan") or {})


def wait_until_seen(lab: Lab, path: str, generation: int) -> None:
    def is_seen() -> bool:
        status = lab.api.request("GET", path).get("status") or {}
        return bool(status.get("observedGeneration") == generation)

    wait_until(is_seen, f"seen: {path}", SEEN_SECONDS)


def test_a_changed_onezone(lab: Lab, zone: None):
    for paused in (True, False):
        live = lab.declare(NAMESPACE, "zone", replicas=1, paused=paused)
        path = f"{ZONES}/namespaces/{NAMESPACE}/onezones/zone"
        wait_until_seen(lab, path, live["metadata"]["generation"])


@pytest.mark.parametrize(
    ("kind", "spec"), [("OneZoneTask", {"type": "HandOver"}), ("OneZoneBackup", {})]
)
def test_what_is_written_for_a_zone(lab: Lab, zone: None, kind: str, spec: dict[str, Any]):
    manifest = {
        "apiVersion": "onezone.dev/v1alpha1",
        "kind": kind,
        "metadata": {"name": "one"},
        "spec": {"zoneRef": {"name": "zone"}, **spec},
    }
    path = f"{ZONES}/namespaces/{NAMESPACE}/{kind.lower()}s/one"
    wait_until_seen(lab, path, lab.api.apply(path, manifest)["metadata"]["generation"])


def test_without_the_crds_the_operator_says_so_and_ends(tmp_path: Path):
    """It could never hear of a OneZone. This server knows no path, as one without the CRDs."""
    nothing = partial(SimpleHTTPRequestHandler, directory=tmp_path / "nothing")
    with ThreadingHTTPServer(("127.0.0.1", 0), nothing) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        cluster = {"server": f"http://127.0.0.1:{server.server_port}"}
        login = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "here",
            "clusters": [{"name": "here", "cluster": cluster}],
            "users": [{"name": "here", "user": {"token": "token"}}],
            "contexts": [{"name": "here", "context": {"cluster": "here", "user": "here"}}],
        }
        kubeconfig = tmp_path / "kubeconfig"
        kubeconfig.write_text(json.dumps(login))
        operator = Operator(tmp_path / "operator.log", kubeconfig)
        operator.start()
        try:
            wait_until(operator.has_ended, "ended: the operator")
        finally:
            operator.end()
            server.shutdown()
    assert "install the CRDs first" in operator.log.read_text()

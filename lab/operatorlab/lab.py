"""An API server, simulated servers, and operators as processes: for tests and the benchmark."""

import contextlib
import io
import os
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from lab.operatorlab.apiserver import ApiServer
from lab.processes import BenchmarkError, Child, free_ports, wait_until
from oned.cli.server.local_server import stop
from oned.cli.server.local_zone import GRACE_SECONDS, LocalZone, leads
from onezone_operator.config import Allowed
from onezone_operator.kube.interface import KINDS

__all__ = ["CONTROLLERS", "Lab", "Operator"]

CONTROLLERS = (
    "statefulset-controller",
    "garbage-collector-controller",
    "namespace-controller",
    "resourcequota-controller",
    "persistentvolumeclaim-protection-controller",
)
ZONES = "/apis/onezone.dev/v1alpha1"
_BACKEND = "backend"


class Operator(Child):
    """One process of the operator."""

    def __init__(self, log: Path, kubeconfig: Path, **settings: str) -> None:
        self.probe_port, self.metrics_port = free_ports(2)
        environment = {
            "KUBECONFIG": str(kubeconfig),
            "ONEZONE_PROBE_PORT": str(self.probe_port),
            "ONEZONE_METRICS_PORT": str(self.metrics_port),
            "ONEZONE_ALLOWED": Allowed.everything().model_dump_json(by_alias=True),
            **{f"ONEZONE_{name.upper()}": value for name, value in settings.items()},
        }
        self.log = log
        command = [sys.executable, "-m", "onezone_operator.cli", "run"]
        super().__init__(command, log, environment)

    def metrics(self) -> dict[str, float]:
        """Return its metrics, by name and labels.

        Raises:
            OSError: it does not answer.
        """
        url = f"http://127.0.0.1:{self.metrics_port}/metrics"
        with urllib.request.urlopen(url, timeout=10) as answer:
            lines = answer.read().decode().splitlines()
        pairs = [line.rpartition(" ") for line in lines if line and not line.startswith("#")]
        return {name: float(value) for name, _, value in pairs}


class Lab:
    """Use as a context manager.

    Args:
        network: the servers' addresses; concurrent labs need different ones. It is in the range
            reserved for benchmarks, and is routed locally while the lab runs, because the API
            server refuses loopback addresses as endpoints.
        has_scheduler: pods run only once they have a node. The test creates Nodes and volumes.
    """

    def __init__(self, network: str = "", *, has_scheduler: bool = False) -> None:
        self._has_scheduler = has_scheduler
        binder = ("persistentvolume-binder-controller",) if has_scheduler else ()
        self.api = ApiServer(controllers=CONTROLLERS + binder)
        self._network = network or f"198.18.{os.getpid() % 256}.0/24"
        self.children: list[Child] = []

    def __enter__(self) -> Self:
        try:
            self._route("replace")
            self.api.__enter__()
            self.api.install_crds()
            if self._has_scheduler:
                self.api.start_scheduler()
            kubeconfig = self.api.kubeconfig("simulator", groups=("system:masters",))
            self._simulator = Child(
                [
                    sys.executable,
                    "-m",
                    "lab.operatorlab.simulator",
                    str(kubeconfig),
                    self._network,
                    str(self.api.directory / _BACKEND),
                    *(["--scheduled"] if self._has_scheduler else []),
                ],
                self.api.directory / "simulator.log",
                {"PYTHONPATH": os.pathsep.join(sys.path)},
            )
            self.children.append(self._simulator)
            self._simulator.start()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.stop()

    def stop(self) -> None:
        for child in reversed(self.children):
            child.end()
        self.api.stop()
        self._route("del", check=False)

    def _route(self, verb: str, *, check: bool = True) -> None:
        command = ["ip", "route", verb, "local", self._network, "dev", "lo"]
        subprocess.run(command, check=check, capture_output=True)

    def operator(
        self, name: str = "operator", *, kubeconfig: Path | None = None, **settings: str
    ) -> Operator:
        """Start an operator process, by default with the admin's rights."""
        login = kubeconfig or self.api.kubeconfig("operator", groups=("system:masters",))
        made = Operator(self.api.directory / f"{name}.log", login, **settings)
        self.children.append(made)
        made.start()
        return made

    def end(self, operator: Operator, number: signal.Signals = signal.SIGTERM) -> None:
        """Send a signal and wait until it has ended."""
        operator.kill(number)
        wait_until(operator.has_ended, "ended: the operator", 30)

    # Volumes

    def make_storage_class(self, name: str, *, expandable: bool, is_default: bool = False) -> None:
        """A class whose volumes ``run_disks`` provides."""
        mark = {"storageclass.kubernetes.io/is-default-class": str(is_default).lower()}
        manifest = {
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {"name": name, "annotations": mark},
            "provisioner": "example.org/simulated",
            "allowVolumeExpansion": expandable,
        }
        self.api.apply(f"/apis/storage.k8s.io/v1/storageclasses/{name}", manifest)

    def run_disks(self, namespace: str, *claims: str) -> None:
        """Give claims (all, unless named) their requested size, as a storage driver would."""
        place = f"/api/v1/namespaces/{namespace}/persistentvolumeclaims"
        for each in self.api.request("GET", place)["items"]:
            name, asked = each["metadata"]["name"], each["spec"]["resources"]["requests"]
            status = {"phase": "Bound", "accessModes": ["ReadWriteOnce"], "capacity": asked}
            if (claims and name not in claims) or each["status"].get("capacity") == asked:
                continue
            self.api.request(
                "PATCH",
                f"{place}/{name}/status",
                {"status": status},
                content_type="application/merge-patch+json",
            )

    # Zones

    def declare(self, namespace: str, name: str, **spec: Any) -> Any:
        """Create a OneZone, or change its spec. Its schedule is off, since no Job runs here."""
        manifest = {
            "apiVersion": "onezone.dev/v1alpha1",
            "kind": "OneZone",
            "metadata": {"name": name, "namespace": namespace},
            "spec": {"backup": {"suspend": True}, **spec},
        }
        return self.api.apply(f"{ZONES}/namespaces/{namespace}/onezones/{name}", manifest)

    @contextlib.contextmanager
    def real_objects(self) -> Iterator[LocalZone]:
        """Run one real server, which has the objects of all simulated zones."""
        with tempfile.TemporaryDirectory() as folder:
            zone = LocalZone(Path(folder))
            zone.prepare(1, base_port=None, election_timeout_ms=None)
            ((name, server),) = zone.servers.items()
            with contextlib.redirect_stdout(io.StringIO()):
                zone.start(name, bootstrap=True)
            try:
                zone.wait(name, "serving as leader", leads)
                session = zone.client(server.endpoint).session
                (self.api.directory / _BACKEND).write_text(f"{server.endpoint} {session}")
                yield zone
            finally:
                stop([(server, zone.entries[name].pid)], grace_seconds=GRACE_SECONDS)

    def declare_fixture(self, namespace: str, kind: str, resource: str, /, **spec: Any) -> Any:
        """Create a fixture of the OneZone ``zone``, or change its spec."""
        manifest = {
            "apiVersion": "onezone.dev/v1alpha1",
            "kind": kind,
            "metadata": {"name": resource},
            "spec": {"zoneRef": {"name": "zone"}, **spec},
        }
        return self.api.apply(KINDS[kind].path(namespace, resource), manifest)

    def zone(self, namespace: str, name: str) -> Any:
        return self.api.request("GET", f"{ZONES}/namespaces/{namespace}/onezones/{name}")

    def wait_until_steady(self, namespace: str, name: str, seconds: float = 60) -> Any:
        """Wait until a zone's status reports that its current spec is fulfilled."""
        try:
            wait_until(lambda: is_steady(self.zone(namespace, name)), f"steady: {name}", seconds)
        except BenchmarkError as error:
            error.add_note(f"its status: {self.zone(namespace, name).get('status')}")
            raise
        return self.zone(namespace, name)

    def wait_until_at_rest(self, operator: Operator, namespace: str, name: str) -> None:
        """Wait until a zone is steady, and that reconciliation has also written its Events."""
        self.wait_until_steady(namespace, name)
        seen = time.time()
        labels = f'{{namespace="{namespace}",zone="{name}"}}'
        ended = f"onezone_operator_last_success_timestamp_seconds{labels}"
        wait_until(lambda: operator.metrics().get(ended, 0.0) > seen, f"at rest: {name}")


def is_steady(zone: Any) -> bool:
    """Whether a status reports that the current spec is fulfilled."""
    status = zone.get("status") or {}
    conditions = {each["type"]: each["status"] for each in status.get("conditions") or []}
    return bool(
        status.get("observedGeneration") == zone["metadata"]["generation"]
        and status.get("plan", {}).get("step") == "Nothing"
        and conditions.get("Ready") == "True"
        and conditions.get("RoutingInSync") == "True"
    )

"""Flux and Argo CD, as local processes that sync a repository into the cluster.

Each is set up with its manifest in examples/gitops, which declares "operator" and "zones".
"""

import abc
import contextlib
import json
import secrets
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any, ClassVar

from lab.goprograms import ARGO_CD, FLUX, GoProgram
from lab.processes import Child, free_ports
from tests.e2e import kube, timeouts
from tests.gitops.repository import Repository

EXAMPLES = kube.ROOT / "examples" / "gitops"
EXAMPLE_URL = "https://git.example.org/cloud.git"


class Tool(abc.ABC):
    """A GitOps tool, whose logs and files go into ``folder``."""

    NAME: ClassVar[str]
    NAMESPACE: ClassVar[str]
    EXAMPLE: ClassVar[str]
    PROGRAMS: ClassVar[tuple[GoProgram, ...]]

    def __init__(self, repository: Repository, folder: Path) -> None:
        self.repository, self.folder = repository, folder
        self._children: list[Child] = []

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Install the tool and its example. In the end, remove it, but not what it has deployed."""
        files = [f"--filename={path}" for path in self._find_crds()]
        example = (EXAMPLES / self.EXAMPLE).read_text().replace(EXAMPLE_URL, self.repository.url)
        kube.kubectl("create", "namespace", self.NAMESPACE)
        try:
            kube.kubectl("apply", "--server-side", *files)
            wait = ("wait", "--for=condition=Established", *files)  # It fails without a status.
            kube.wait_until(
                "the tool's CRDs are served", lambda: kube.kubectl(*wait), timeouts.STEP
            )
            self._start()
            kube.kubectl("apply", "-f", "-", stdin=example)
            yield
        finally:
            for child in self._children:
                child.end()
            kinds = kube.kubectl("get", *files, "-o", "jsonpath={.items[*].metadata.name}").split()
            for name in self.kubectl("get", ",".join(kinds), "-o", "name").split():
                self.patch(name, {"metadata": {"finalizers": None}})
            kube.kubectl("delete", *files)
            kube.kubectl("delete", "namespace", self.NAMESPACE, seconds=timeouts.DELETED)

    def kubectl(self, *words: object) -> str:
        return kube.kubectl("-n", self.NAMESPACE, *words)

    def get(self, name: str) -> dict[str, Any]:
        found: dict[str, Any] = json.loads(self.kubectl("get", name, "-o", "json"))
        return found

    def patch(self, name: str, change: dict[str, Any]) -> None:
        self.kubectl("patch", name, "--type=merge", "--patch", json.dumps(change))

    def _spawn(self, name: str, *command: object, **environment: str) -> None:
        environment["TMPDIR"] = str(self.folder)
        child = Child([str(word) for word in command], self.folder / f"{name}.log", environment)
        self._children.append(child)
        child.start()

    def wait_until(self, part: str, health: str) -> str:
        """Wait until the tool shows "operator" or "zones" with this health. Return its message."""
        seen = []

        def matches() -> bool:
            assert not any(child.has_ended() for child in self._children), f"see {self.folder}"
            if [shown := self.health(part)] != seen[-1:]:
                kube.step(f"  {self.NAME}, {part}: {': '.join(shown)[:300]}")
                seen.append(shown)
            return shown[0] == health

        kube.wait_until(f"{self.NAME} shows {part} as {health}", matches, timeouts.ZONE_READY * 2)
        return seen[-1][1]

    @abc.abstractmethod
    def _find_crds(self) -> list[Path]:
        """Return the files with the tool's own CRDs."""

    @abc.abstractmethod
    def _start(self) -> None:
        """Start the tool's processes."""

    @abc.abstractmethod
    def sync(self, part: str) -> None:
        """Commit, and wait until the tool has applied that commit to "operator" or "zones"."""

    @abc.abstractmethod
    def health(self, part: str) -> tuple[str, str]:
        """Return the tool's verdict in Argo CD's words, and its message."""

    @abc.abstractmethod
    def drift(self) -> list[str]:
        """Let the tool compare everything with Git again, and return what differs."""

    @abc.abstractmethod
    def remove_operator(self) -> None:
        """Let the tool uninstall the operator."""


class Flux(Tool):
    NAME, NAMESPACE, EXAMPLE, PROGRAMS = "Flux", "flux-system", "flux.yaml", FLUX
    _OBJECTS: ClassVar = {"operator": "helmrelease/operator", "zones": "kustomization/zones"}

    def _find_crds(self) -> list[Path]:
        folders = [it.module_folder(str(it.package)) / "config" / "crd" / "bases" for it in FLUX]
        return [path for folder in folders for path in folder.glob("*.yaml")]

    def _start(self) -> None:
        source, *appliers = FLUX
        quiet = ("--metrics-addr=0", "--health-addr=0")
        address = f"127.0.0.1:{free_ports(1)[0]}"
        (storage := self.folder / "artifacts").mkdir()
        self._spawn(
            source.name, source.binary(), *quiet, f"--storage-path={storage}",
            f"--storage-addr={address}", f"--storage-adv-addr={address}",
        )  # fmt: skip
        for each in appliers:
            self._spawn(each.name, each.binary(), *quiet, "--requeue-dependency=2s")

    def _reconcile(self, name: str) -> dict[str, Any]:
        """Do as `flux reconcile`, which returns after the health check. Return the status."""
        token = uuid.uuid4().hex
        self.patch(name, {"metadata": {"annotations": {"reconcile.fluxcd.io/requestedAt": token}}})
        kube.wait_until(
            f"Flux has reconciled {name}",
            lambda: self.get(name)["status"].get("lastHandledReconcileAt") == token,
            timeouts.ZONE_READY * 2,
        )
        status: dict[str, Any] = self.get(name)["status"]
        return status

    def sync(self, part: str) -> None:
        commit = self.repository.commit()
        assert self._reconcile("gitrepository/cloud")["artifact"]["revision"].endswith(commit)
        if part == "operator":
            self._reconcile("helmchart/flux-system-operator")
            self._reconcile(self._OBJECTS[part])
        else:
            assert self._reconcile(self._OBJECTS[part])["lastAttemptedRevision"].endswith(commit)

    def health(self, part: str) -> tuple[str, str]:
        conditions = self.get(self._OBJECTS[part])["status"].get("conditions", [])
        ready = next((it for it in conditions if it["type"] == "Ready"), {})
        words = {"True": "Healthy", "False": "Degraded"}
        return words.get(ready.get("status", ""), "Progressing"), ready.get("message", "")

    def drift(self) -> list[str]:
        log = self.folder / "kustomize-controller.log"
        start = log.stat().st_size
        self._reconcile(self._OBJECTS["zones"])
        lines = [json.loads(it) for it in log.read_bytes()[start:].splitlines() if it[:1] == b"{"]
        applied = [it["output"] for it in lines if it["msg"] == "server-side apply completed"]
        assert applied
        found = [name for each in applied for name, what in each.items() if what != "unchanged"]
        self._reconcile(self._OBJECTS["operator"])
        events = self.get("events")["items"]
        return found + [it["message"] for it in events if it["reason"].startswith("Drift")]

    def remove_operator(self) -> None:
        self.kubectl("delete", self._OBJECTS["operator"])


class ArgoCd(Tool):
    NAME, NAMESPACE, EXAMPLE, PROGRAMS = "Argo CD", "argocd", "argocd.yaml", (ARGO_CD,)

    def _find_crds(self) -> list[Path]:
        module = ARGO_CD.module_folder("github.com/argoproj/argo-cd/v3")
        return sorted((module / "manifests" / "crds").glob("*-crd.yaml"))

    def _start(self) -> None:
        self._configure()
        redis, port, *metrics = free_ports(4)
        self._spawn("redis", "redis-server", "--bind", "127.0.0.1", "--port", redis, "--save", "")
        cache = f"--redis=127.0.0.1:{redis}"
        outside = {
            "ARGOCD_FAKE_IN_CLUSTER": "true",
            "ARGOCD_GPG_ENABLED": "false",
            "ARGOCD_ASK_PASS_SOCK": "ask-pass.sock",
        }
        self._spawn(
            "repo-server", ARGO_CD.binary(), "argocd-repo-server", cache, "--disable-tls",
            "--address=127.0.0.1", f"--port={port}",
            "--metrics-address=127.0.0.1", f"--metrics-port={metrics[0]}", **outside,
        )  # fmt: skip
        self._spawn(
            "application-controller", ARGO_CD.binary(), "argocd-application-controller", cache,
            f"--namespace={self.NAMESPACE}", f"--repo-server=127.0.0.1:{port}",
            "--repo-server-plaintext", f"--metrics-port={metrics[1]}",
            "--persist-resource-health", "--self-heal-timeout-seconds=1",
            # It notices only at its next refresh that a new CRD is established.
            "--app-resync=20", "--app-resync-jitter=0", **outside,
        )  # fmt: skip

    def _configure(self) -> None:
        """Create what Argo CD's installation and its API server would, and add the health check."""
        key = f"--from-literal=server.secretkey={secrets.token_hex()}"
        self.kubectl("create", "secret", "generic", "argocd-secret", key)
        self.kubectl("create", "configmap", "argocd-cm")
        both = ("secret/argocd-secret", "configmap/argocd-cm")
        self.kubectl("label", *both, "app.kubernetes.io/part-of=argocd")
        self.kubectl("patch", both[1], "--type=merge", "--patch-file", EXAMPLES / "argocd-cm.yaml")
        spec = {
            "sourceRepos": ["*"],
            "destinations": [{"server": "*", "namespace": "*"}],
            "clusterResourceWhitelist": [{"group": "*", "kind": "*"}],
        }
        metadata = {"name": "default", "namespace": self.NAMESPACE}
        kind = {"apiVersion": "argoproj.io/v1alpha1", "kind": "AppProject"}
        kube.apply({**kind, "metadata": metadata, "spec": spec})

    def _refresh(self, part: str) -> dict[str, Any]:
        """Do as `argocd app get --refresh`, and return the Application."""
        name, mark = f"application/{part}", "argocd.argoproj.io/refresh"
        self.patch(name, {"metadata": {"annotations": {mark: "normal"}}})
        kube.wait_until(
            f"Argo CD has refreshed {part}",
            lambda: mark not in self.get(name)["metadata"].get("annotations", {}),
            timeouts.STEP,
        )
        return self.get(name)

    def sync(self, part: str) -> None:
        """Also sync if nothing differs, as `argocd app sync` does."""
        name, commit = f"application/{part}", self.repository.commit()

        def wait_until_idle() -> None:
            kube.wait_until("no sync", lambda: "operation" not in self.get(name), timeouts.STEP)

        options = self._refresh(part)["spec"]["syncPolicy"].get("syncOptions", [])
        wait_until_idle()
        operation = {"revision": commit, "prune": True, "syncOptions": options}
        self.patch(name, {"operation": {"sync": operation}})
        wait_until_idle()
        state = self._refresh(part)["status"]["operationState"]
        assert (state["phase"], state["syncResult"]["revision"]) == ("Succeeded", commit), state

    def health(self, part: str) -> tuple[str, str]:
        status = self.get(f"application/{part}").get("status", {})
        if status.get("sync", {}).get("status") != "Synced":
            errors = [it["message"] for it in status.get("conditions", [])]
            return "OutOfSync", " ".join([*errors, *self._out_of_sync(status)])
        messages = [it.get("health", {}).get("message", "") for it in status["resources"]]
        return status["health"]["status"], " ".join(filter(None, messages))

    def drift(self) -> list[str]:
        statuses = [self._refresh(part)["status"] for part in ("operator", "zones")]
        assert all(each["resources"] for each in statuses)
        return [name for each in statuses for name in self._out_of_sync(each)]

    @staticmethod
    def _out_of_sync(status: dict[str, Any]) -> list[str]:
        resources = status.get("resources", [])
        return [f"{it['kind']}/{it['name']}" for it in resources if it.get("status") != "Synced"]

    def remove_operator(self) -> None:
        self.kubectl("delete", "application/operator")

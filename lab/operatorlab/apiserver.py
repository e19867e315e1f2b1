"""A real Kubernetes API without nodes: etcd, kube-apiserver and, on request, a few controllers.

They are local processes on loopback, with their own certificates. Tests and benchmarks use them
when the API server's own behaviour matters: versions, conflicts, watches, admission, RBAC and
audit. The binary is the same as in the test cluster's nodes, unless the oldest version is chosen.
"""

import functools
import http.client
import json
import signal
import tempfile
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from lab import oldest
from lab.goprograms import KUBERNETES
from lab.operatorlab.identities import Identities
from lab.processes import BenchmarkError, Child, free_ports, wait_until
from oned.agent.trust import client_context

__all__ = ["ADMIN", "ApiServer"]

ROOT = Path(__file__).resolve().parents[2]
READY_SECONDS = 90
STOP_SECONDS = 10
IDLE_SECONDS = 60
"""The API server closes a connection that was idle for 90."""
_OK, _ERRORS, _NOT_FOUND = 200, 400, 404
ADMIN = "admin"
"""A user who may do anything."""

AUDIT_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [
        {"level": "None", "users": ["system:apiserver", "system:kube-controller-manager"]},
        {"level": "Metadata"},
    ],
}


class ApiServer:
    """Use as a context manager, which starts it and waits until it is ready.

    Args:
        controllers: the controllers of kube-controller-manager to run; none if empty.
        audit: whether to log every request, for ``requests``.
        directory: for its files; a temporary one by default.
        service_networks: the Services' network, or one of each IP family separated by a comma.
        version: a version of ``lab.oldest``, or None for the test cluster's.
    """

    def __init__(
        self,
        *,
        controllers: Iterable[str] = (),
        audit: bool = True,
        directory: Path | None = None,
        service_networks: str = "10.96.0.0/16",
        version: str | None = oldest.KUBERNETES if oldest.IS_CHOSEN else None,
    ) -> None:
        self.version = version
        self._service_networks = service_networks
        self._scratch = None if directory else tempfile.TemporaryDirectory(prefix="apiserver-")
        self.directory = directory or Path(self._scratch.name if self._scratch else "")
        self._controllers = tuple(controllers)
        self._has_audit = audit
        self._children: list[Child] = []
        self._identities = Identities(self.directory)
        self.url = ""
        self._connection: http.client.HTTPSConnection | None = None
        self._used = 0.0

    def __enter__(self) -> Self:
        try:
            self._start()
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

    def _start(self) -> None:
        for name in ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"):
            program = oldest.kubernetes(name, self.version) if self.version else KUBERNETES.binary()
            (self.directory / name).symlink_to(program)
        etcd, peer, port = free_ports(3)
        store = f"http://127.0.0.1:{etcd}"
        self.url = f"https://127.0.0.1:{port}"
        self._child(
            "etcd",
            f"--data-dir={self.directory / 'data'}",
            # The data need not outlive the process.
            "--unsafe-no-fsync",
            f"--listen-client-urls={store}",
            f"--advertise-client-urls={store}",
            f"--listen-peer-urls=http://127.0.0.1:{peer}",
        )
        made = self._identities
        made.make_server()
        options = [
            f"--etcd-servers={store}",
            f"--secure-port={port}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            f"--service-cluster-ip-range={self._service_networks}",
            "--authorization-mode=RBAC",
            f"--client-ca-file={made.authority}",
            f"--tls-cert-file={made.server_certificate}",
            f"--tls-private-key-file={made.server_key}",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={made.server_key}",
            f"--service-account-signing-key-file={made.server_key}",
            "--allow-privileged=true",
        ]
        if self._has_audit:
            policy = self.directory / "audit-policy.json"
            policy.write_text(json.dumps(AUDIT_POLICY))
            options += [f"--audit-policy-file={policy}", f"--audit-log-path={self._audit_log}"]
        self._child("kube-apiserver", *options)
        self.kubeconfig(ADMIN, groups=("system:masters",))
        wait_until(self._is_ready, "ready: the API server", READY_SECONDS)
        if self._controllers:
            user = "system:kube-controller-manager"
            self._child(
                "kube-controller-manager",
                f"--kubeconfig={self.kubeconfig(user, groups=('system:masters',))}",
                f"--controllers={','.join(self._controllers)}",
                "--leader-elect=false",
                "--use-service-account-credentials=false",
                "--secure-port=0",
                "--kube-api-qps=1000",
                "--kube-api-burst=2000",
                "--concurrent-statefulset-syncs=20",
            )

    def start_scheduler(self) -> None:
        """Run kube-scheduler until the API server stops."""
        login = self.kubeconfig("system:kube-scheduler", groups=("system:masters",))
        self._child(
            "kube-scheduler", f"--kubeconfig={login}", "--leader-elect=false", "--secure-port=0"
        )

    def _child(self, name: str, *options: str) -> None:
        command = [str(self.directory / name), *options]
        child = Child(command, self.directory / f"{name}.log")
        self._children.append(child)
        child.start()

    def stop(self) -> None:
        """Stop all processes. Safe to call at any time."""
        self._disconnect()
        for child in reversed(self._children):
            if not child.has_ended():
                child.kill(signal.SIGTERM)
                try:
                    wait_until(child.has_ended, "ended", STOP_SECONDS)
                except BenchmarkError:
                    child.end()
        self._children.clear()
        if self._scratch is not None:
            self._scratch.cleanup()

    def _is_ready(self) -> bool:
        if any(child.has_ended() for child in self._children):
            log = (self.directory / "kube-apiserver.log").read_text(errors="replace")
            raise BenchmarkError(f"etcd or the API server ended: {log[-1500:]}")
        try:
            return self._ask("GET", "/readyz")[0] == _OK
        except OSError, http.client.HTTPException:
            return False

    # Users

    def kubeconfig(
        self, user: str, *, groups: tuple[str, ...] = (), token: str | None = None
    ) -> Path:
        """Write a kubeconfig for a user, with a client certificate or the given token."""
        if token is not None:
            login: dict[str, str] = {"token": token}
        else:
            certificate, key = self._identities.make_client(user, groups)
            login = {"client-certificate": str(certificate), "client-key": str(key)}
        content = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "here",
            "clusters": [
                {
                    "name": "here",
                    "cluster": {
                        "server": self.url,
                        "certificate-authority": str(self._identities.authority),
                    },
                }
            ],
            "users": [{"name": user, "user": login}],
            "contexts": [
                {
                    "name": "here",
                    "context": {"cluster": "here", "user": user, "namespace": "default"},
                }
            ],
        }
        path = self.directory / f"{user.replace(':', '-')}.kubeconfig"
        path.write_text(json.dumps(content))
        path.chmod(0o600)  # Otherwise older versions of Helm warn.
        return path

    def token(self, namespace: str, account: str) -> str:
        """A token of a ServiceAccount, as a pod would be given it."""
        path = f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token"
        body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}}
        answer: str = self.request("POST", path, body)["status"]["token"]
        return answer

    # Requests, as the admin

    def request(
        self,
        verb: str,
        path: str,
        body: Any = None,
        *,
        content_type: str = "application/json",
    ) -> Any:
        """Send a request, and return the decoded response.

        Raises:
            BenchmarkError: the response has an error status.
        """
        data = None if body is None else json.dumps(body).encode()
        return _decoded(verb, path, *self._ask(verb, path, data, content_type))

    def find(self, path: str) -> Any:
        """An object, or None where there is none.

        Raises:
            BenchmarkError: with any other error.
        """
        status, text = self._ask("GET", path)
        return None if status == _NOT_FOUND else _decoded("GET", path, status, text)

    def apply(self, path: str, manifest: Any, *, dry_run: bool = False) -> Any:
        """Server-side apply at this path."""
        query = "?fieldManager=test&force=true" + ("&dryRun=All" if dry_run else "")
        return self.request(
            "PATCH", path + query, manifest, content_type="application/apply-patch+yaml"
        )

    def make_namespace(self, name: str, labels: dict[str, str] | None = None) -> None:
        metadata = {"name": name, "labels": labels or {}}
        body = {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}
        self.request("POST", "/api/v1/namespaces", body)

    def install_crds(self, folder: Path = ROOT / "crds", files: str = "*.yaml") -> None:
        """Install CRDs, by default the project's, and wait until they are served."""
        import yaml  # noqa: PLC0415 - the other benchmarks run without it

        root = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
        for path in sorted(folder.glob(files)):
            crd = yaml.safe_load(path.read_text())
            name = crd["metadata"]["name"]
            self.apply(f"{root}/{name}", crd)
            wait_until(functools.partial(self._is_established, f"{root}/{name}"), f"served: {name}")
            spec = crd["spec"]
            version = next(version["name"] for version in spec["versions"] if version["storage"])
            objects = f"/apis/{spec['group']}/{version}/{spec['names']['plural']}"
            wait_until(functools.partial(self._can_list, objects), f"listed: {name}")

    def _can_list(self, path: str) -> bool:
        """Whether a list succeeds. A new kind gets status 429 until its cache is initialised."""
        return self._ask("GET", path)[0] == _OK

    def _is_established(self, path: str) -> bool:
        conditions = self.request("GET", path).get("status", {}).get("conditions") or []
        return any(
            each["type"] == "Established" and each["status"] == "True" for each in conditions
        )

    # Audit

    @property
    def _audit_log(self) -> Path:
        return self.directory / "audit.log"

    def requests(self, user: str, *, since: int = 0) -> Iterator[dict[str, Any]]:
        """Yield a user's audit events after a ``mark``."""
        with self._audit_log.open("rb") as log:
            if since:
                log.seek(since - 1)
                log.readline()  # The mark may be in the middle of an earlier event.
            for line in log:
                if not line.endswith(b"\n"):
                    return  # The last line is still being written.
                event = json.loads(line)
                if event.get("user", {}).get("username") == user:
                    yield event

    def mark(self) -> int:
        """Return the current position in the audit log."""
        return self._audit_log.stat().st_size

    def _ask(
        self, verb: str, path: str, data: bytes | None = None, content_type: str = ""
    ) -> tuple[int, bytes]:
        """Return status and body, over a persistent connection."""
        headers = {"Content-Type": content_type} if content_type else {}
        if time.monotonic() - self._used > IDLE_SECONDS:
            self._disconnect()
        if self._connection is None:
            self._connection = self._connect()
        try:
            self._connection.request(verb, path, data, headers)
            answer = self._connection.getresponse()
            return answer.status, answer.read()
        except BaseException:
            self._disconnect()
            raise
        finally:
            self._used = time.monotonic()

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _connect(self) -> http.client.HTTPSConnection:
        certificate, key = self._identities.make_client(ADMIN, ("system:masters",))
        context = client_context(self._identities.authority)
        context.load_cert_chain(certificate, key)
        host = self.url.removeprefix("https://")
        return http.client.HTTPSConnection(host, timeout=30, context=context)


def _decoded(verb: str, path: str, status: int, text: bytes) -> Any:
    if status >= _ERRORS:
        raise BenchmarkError(f"{verb} {path}: {status} {text[:1000].decode(errors='replace')}")
    return json.loads(text or b"{}")

"""A zone under test: what its OneZone says, what its servers say, and what each of them holds."""

import base64
import copy
import dataclasses
import json
from typing import Any

import yaml

from tests.e2e import apis, kube, timeouts, trust

API_PORT, ADMIN_PORT = 2633, 2636
STATUS_SECONDS = 5
DOCUMENT_TYPE = 100
"""The writers' documents are of this type; OpenNebula leaves the number to applications."""

READ_DOCUMENTS = f"""
import json, sys, xml.etree.ElementTree as tree, xmlrpc.client
session = open("/etc/one/auth/one_auth").read().strip()
server = xmlrpc.client.ServerProxy("http://localhost:{API_PORT}/RPC2")
ok, pool, *_ = server.one.documentpool.info(session, -2, -1, -1, {DOCUMENT_TYPE})
assert ok, pool
documents = tree.fromstring(pool).iter("DOCUMENT")
print(json.dumps({{d.findtext("ID"): d.findtext("NAME") for d in documents}}))
"""
READ_STATUS = """
import urllib.request
print(urllib.request.urlopen("http://localhost:2636/status", timeout=5).read().decode())
"""


@dataclasses.dataclass(frozen=True)
class Zone:
    """One OneZone by name."""

    namespace: str
    name: str

    # --- declared and reported -------------------------------------------------

    def get(self) -> dict[str, Any]:
        """The OneZone."""
        found: dict[str, Any] = kube.kubectl_json("-n", self.namespace, "get", "onezone", self.name)
        return found

    def patch(self, **spec: Any) -> None:
        """Change the spec."""
        kube.kubectl(
            "-n", self.namespace, "patch", "onezone", self.name, "--type=merge",
            "-p", json.dumps({"spec": spec}),
        )  # fmt: skip

    def wait_until_ready(self, replicas: int, seconds: float = timeouts.ZONE_READY) -> None:
        """Wait until all of so many servers are voters, ready, caught up, and routed to, and the
        operator has nothing left to do.

        The status is written before a step is carried out: with one to come, a server that is
        Ready may be about to be replaced. And while the operator is away the status stays as it
        was: one of a term that is over does not count.
        """

        def is_ready() -> bool:
            zone = self.get()
            status = zone.get("status", {})
            servers = status.get("servers", [])
            ready = [c for c in status.get("conditions", []) if c["type"] == "Ready"]
            plan = status.get("plan", {})
            lab_line = f"{status.get('readyServers')} {plan.get('message')}"
            if lab_line not in seen:
                seen.add(lab_line)
                kube.step(f"  {self.name}: {lab_line}")
            return (
                status.get("observedGeneration") == zone["metadata"]["generation"]
                and len(servers) == replicas
                and all(server.get("voter") and server.get("ready") for server in servers)
                and bool(ready)
                and ready[0]["status"] == "True"
                and plan.get("step") == "Nothing"
                and status.get("term") == self.route().term
            )

        seen: set[str] = set()
        kube.wait_until(f"{self.name} is Ready with {replicas} servers", is_ready, seconds)

    def wait_until_reconciled(self, seconds: int = timeouts.ZONE_READY) -> None:
        """Wait as the manual says, until the spec is in force."""
        wait = ("wait", "--for=condition=Reconciled", f"--timeout={seconds}s")
        kube.kubectl("-n", self.namespace, *wait, f"onezone/{self.name}", seconds=seconds + 10)

    def wait_until_waiting_for(self, reason: str, seconds: float = timeouts.STEP) -> None:
        """Wait until the operator's plan waits for this reason."""
        kube.wait_until(
            f"{self.name} waits for {reason}",
            lambda: self.get().get("status", {}).get("plan", {}).get("waitingFor") == reason,
            seconds,
        )

    def wait_until_rolled(self, memory: str, seconds: float) -> None:
        """Wait until every server runs in a pod with this memory request."""

        def is_rolled() -> bool:
            items = kube.kubectl_json(
                "-n", self.namespace, "get", "pods", "-l", f"app.kubernetes.io/instance={self.name}"
            )["items"]
            asked = {
                container["resources"].get("requests", {}).get("memory")
                for item in items
                for container in item["spec"]["containers"]
                if container["name"] == "oned"
            }
            return asked == {memory}

        kube.wait_until(f"every server has {memory}", is_rolled, seconds)

    # --- who leads ---------------------------------------------------------------

    def server_status(self, server: str) -> dict[str, Any]:
        """What one server says of itself.

        Asked through the API server, or in its own pod where policies keep others out.
        """
        found: dict[str, Any]
        if self.get()["spec"].get("networkPolicy", {}).get("enabled"):
            if not (text := self.python(server, READ_STATUS).strip()):
                raise kube.CommandFailed(f"{server} gave no status: its pod is being replaced")
            found = json.loads(text)
        else:
            pod = f"{apis.path(self.namespace, 'pod', server)}:{ADMIN_PORT}"
            found = kube.ask(f"{pod}/proxy/status", STATUS_SECONDS)
        return found

    def warnings(self) -> list[str]:
        """The Warning Events of the namespace, from anybody.

        Two kinds come from a busy machine, and are left out: impairments such as a slow disk, and a
        kubelet that asks for a PVC before the API server has noticed that its pod is on that node.
        """
        selector = "--field-selector=type=Warning,reason!=ServersImpaired"
        events = kube.kubectl_json("-n", self.namespace, "get", "events", selector)["items"]
        lines = (f"{it['involvedObject']['name']} {it['reason']}: {it['message']}" for it in events)
        return [line for line in lines if "no relationship found between node" not in line]

    def pods(self) -> list[str]:
        """Names of the servers' pods."""
        servers = f"app.kubernetes.io/instance={self.name},app.kubernetes.io/component=oned"
        items = kube.kubectl_json("-n", self.namespace, "get", "pods", "-l", servers)["items"]
        return sorted(item["metadata"]["name"] for item in items)

    def leader(self) -> str:
        """The server that leads now, by the servers' own word (the OneZone's status may be
        late).
        """

        def serving() -> str:
            leaders = []
            for pod in self.pods():
                try:
                    status = self.server_status(pod)
                except kube.CommandFailed:
                    continue
                if status["serving"] and status["state"] in ("leader", "solo"):
                    leaders.append((status["term"], pod))
            return max(leaders)[1] if leaders else ""

        return kube.wait_until(f"{self.name} has a leader", serving, timeouts.FAILOVER * 2)

    def follower(self) -> str:
        """A server that does not lead, the last one."""
        leader = self.leader()
        return next(pod for pod in reversed(self.pods()) if pod != leader)

    def node_of(self, server: str) -> str:
        """The node of a server's pod."""
        pod = kube.kubectl_json("-n", self.namespace, "get", "pod", server)
        node: str = pod["spec"]["nodeName"]
        return node

    def route(self) -> Route:
        """Where the leader Service leads."""
        found = kube.kubectl_json(
            "-n", self.namespace, "get", "endpointslice", f"{self.name}-leader"
        )
        return Route.parse(found)

    def wait_until_routed_to(self, server: str) -> None:
        """Wait until the leader Service leads to one server's pod, and only there."""

        def is_routed() -> bool:
            pod = kube.kubectl_json("-n", self.namespace, "get", "pod", server)
            return self.route().addresses == (pod["status"]["podIP"],)

        kube.wait_until(f"the Service leads to {server}", is_routed, timeouts.ROUTE)

    # --- reaching it --------------------------------------------------------------

    def session(self) -> str:
        """Oneadmin's credentials."""
        reference = self.get()["spec"].get("credentialsSecretRef", {"name": f"{self.name}-auth"})
        secret = kube.kubectl_json("-n", self.namespace, "get", "secret", reference["name"])
        return base64.b64decode(secret["data"]["one_auth"]).decode().strip()

    def share_key(self) -> dict[str, Any]:
        """Return the spec that gives a restored zone this one's one_key."""
        peers = kube.kubectl_json("-n", self.namespace, "get", "secret", f"{self.name}-peers")
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "onezone-restored"}}
        secret["data"] = {"one_key": peers["data"]["one_key"]}
        kube.apply(secret | {"stringData": {"one_auth": "oneadmin:its-own"}}, "-n", self.namespace)
        return {"credentialsSecretRef": {"name": "onezone-restored"}}

    def url(self) -> str:
        """The leader Service from outside of the cluster: a port of a node that no test breaks."""
        service = kube.kubectl_json("-n", self.namespace, "get", "service", self.name)
        ports = {port["name"]: port for port in service["spec"]["ports"]}
        port = ports.get("api", service["spec"]["ports"][0])["nodePort"]
        return self.url_at(kube.node_address(kube.entry_node()), port)

    def url_at(self, host: str, port: int) -> str:
        """The API's URL at an address. The clients of ``trust`` then know the zone's CA."""
        found = self.get()
        url = f"{found['status']['tls']['scheme']}://{host}:{port}/RPC2"
        if url.startswith("http:"):  # a zone of 0.7
            return url
        name = found["spec"].get("tls", {}).get("secretRef", {"name": f"{self.name}-tls"})["name"]
        secret = kube.kubectl_json("-n", self.namespace, "get", "secret", name)
        return trust.learn(url, base64.b64decode(secret["data"]["ca.crt"]))

    def python(self, server: str, script: str) -> str:
        """Run a program in a server's pod."""
        return kube.kubectl(
            "-n", self.namespace, "exec", "-i", server, "-c", "oned", "--", "python3", "-",
            stdin=script, seconds=timeouts.CALL,
        )  # fmt: skip

    def documents(self, server: str) -> dict[int, str]:
        """Id -> name of every document, as one server has them in its own tables."""
        found = json.loads(self.python(server, READ_DOCUMENTS))
        return {int(number): name for number, name in found.items()}


@dataclasses.dataclass(frozen=True)
class Route:
    """Where the leader Service leads, and by whose word."""

    term: int
    leader: str
    addresses: tuple[str, ...]

    @classmethod
    def parse(cls, found: dict[str, Any]) -> Route:
        """From the EndpointSlice."""
        annotations = found["metadata"].get("annotations") or {}
        endpoints = found.get("endpoints") or []
        return cls(
            term=int(annotations.get("onezone.dev/term", 0)),
            leader=annotations.get("onezone.dev/leader", ""),
            addresses=tuple(a for each in endpoints for a in each["addresses"]),
        )


def shown_example(name: str) -> dict[str, Any]:
    """A manifest of examples/, as documentation shows it."""
    loaded: dict[str, Any] = yaml.safe_load((kube.ROOT / "examples" / f"{name}.yaml").read_text())
    return loaded


def example(name: str) -> dict[str, Any]:
    """A manifest of examples/ without a retention, and without backups unless it configures any."""
    manifest = shown_example(name)
    manifest["spec"].pop("profile", None)
    manifest["spec"].setdefault("backup", {"suspend": True})
    return manifest


def declare(namespace: str, manifest: dict[str, Any], replicas: int) -> Zone:
    """Declare a zone that this machine can write to."""
    manifest = copy.deepcopy(manifest)
    manifest["spec"]["replicas"] = replicas
    endpoint = manifest["spec"].setdefault("endpoint", {"type": "NodePort"})
    endpoint.pop("nodePort", None)  # zones beside each other cannot share the example's port
    tls = manifest["spec"].setdefault("tls", {})
    tls.setdefault("ipAddresses", [kube.node_address(kube.entry_node())])
    kube.apply(manifest, "-n", namespace)
    return Zone(namespace, manifest["metadata"]["name"])


def make(namespace: str, manifest: dict[str, Any], replicas: int) -> Zone:
    """Declare a zone that this machine can write to, and wait until it is Ready."""
    zone = declare(namespace, manifest, replicas)
    zone.wait_until_ready(replicas)
    return zone

"""Creates a OneZone, waits until it is Ready, and tells how to reach its leader."""

import json
import shlex
import time
from pathlib import Path
from typing import Any

from tools import commands

NAME = "zone"
"""The name of the zone that `make up` creates."""
READY_SECONDS = 600
"""A zone of three servers needs about one minute; a slow machine that pulls images, several."""
POLL_SECONDS = 1.0


def apply(example: Path) -> None:
    commands.say(f"kubectl apply -f {example.relative_to(commands.ROOT)}")
    commands.run("kubectl", "apply", "-f", example, quiet=True)


def certify_node(name: str) -> None:
    """Add the node's address of ``endpoint`` to the zone's certificate."""
    change = json.dumps({"spec": {"tls": {"ipAddresses": [node_address()]}}})
    commands.run("kubectl", "patch", "onezone", name, "--type=merge", "-p", change, quiet=True)


def observe(name: str) -> dict[str, Any]:
    """Read the OneZone from the API server."""
    zone: dict[str, Any] = json.loads(
        commands.output("kubectl", "get", "onezone", name, "-o", "json")
    )
    return zone


def condition(zone: dict[str, Any], kind: str) -> dict[str, Any]:
    """Return a condition of the zone, or an empty dict if it is not set yet."""
    found: list[dict[str, Any]] = zone.get("status", {}).get("conditions", [])
    return next((each for each in found if each["type"] == kind), {})


def is_ready(zone: dict[str, Any]) -> bool:
    """Return whether the zone is Ready with its latest spec."""
    status = zone.get("status", {})
    current = status.get("observedGeneration") == zone["metadata"]["generation"]
    complete = len(status.get("servers", [])) == zone["spec"]["replicas"]
    return bool(current and complete and condition(zone, "Ready").get("status") == "True")


def summary(zone: dict[str, Any]) -> str:
    """Return the servers' roles and the operator's message, in one line."""
    status = zone.get("status", {})
    servers = " ".join(
        f"{server['name']}={server.get('role', '?')}{'' if server.get('voter') else ' (learner)'}"
        for server in status.get("servers", [])
    )
    message = (
        status.get("plan", {}).get("message")
        or condition(zone, "Ready").get("message")
        or "not looked at yet"
    )
    return f"{status.get('readyServers') or '0/0'} ready [{servers}] {message}"


def wait_until_ready(name: str) -> None:
    """Print each change of the zone until it is Ready."""
    started = time.monotonic()
    last = ""
    while True:
        zone = observe(name)
        if (line := summary(zone)) != last:
            commands.say(f"{time.monotonic() - started:5.0f} s  {line}")
            last = line
        if is_ready(zone):
            return
        if time.monotonic() - started > READY_SECONDS:
            commands.fail(
                f"the zone {name} was not Ready in {READY_SECONDS} s",
                next_command=f"kubectl describe onezone {name}",
            )
        time.sleep(POLL_SECONDS)


def node_address() -> str:
    """Return the first node's address."""
    path = "jsonpath={.items[0].status.addresses[?(@.type=='InternalIP')].address}"
    # A dual-stack node has two addresses.
    return commands.output("kubectl", "get", "nodes", "-o", path).partition(" ")[0]


def endpoint(name: str, host: str = "") -> str:
    """Return the leader Service's URL: with a NodePort, that of a node or of ``host``."""
    service = json.loads(commands.output("kubectl", "get", "service", name, "-o", "json"))
    scheme = observe(name)["status"]["tls"]["scheme"]
    if not (port := service["spec"]["ports"][0].get("nodePort")):
        return f"{scheme}://{name}.default.svc:2633/RPC2"
    host = host or node_address()
    return f"{scheme}://{f'[{host}]' if ':' in host else host}:{port}/RPC2"


def how_to_reach(name: str, exports: str) -> str:
    """Return the instructions that `make up` prints."""
    url = endpoint(name)
    direct = f"{url} (inside of the cluster)" if ".svc:" in url else url
    return f"""
The zone is Ready. Its leader, through the leader Service: {direct}
The web console: {direct.replace("/RPC2", "/console/")}

  {exports}
  kubectl get onezone {name}

  export ONE_XMLRPC={shlex.quote(url)} ONE_AUTH=$PWD/.one_auth ONE_CERT_DIR=$PWD/build/trusted
  mkdir -p build/trusted
  kubectl get secret {name}-tls -o jsonpath='{{.data.ca\\.crt}}' | base64 -d > build/trusted/ca.crt
  kubectl get secret {name}-auth -o jsonpath='{{.data.one_auth}}' | base64 -d > .one_auth
  .venv/bin/onezone list

The servers, as they see each other:    kubectl exec {name}-0 -- onezone show 0
Where that address cannot be reached:   kubectl port-forward service/{name}-any 2633
                                        export ONE_XMLRPC=https://localhost:2633/RPC2
                                        .venv/bin/kubectl-onezone console {name}

Kill the leader and look again:         kubectl delete pod --force --grace-period=0 \\
                                    $(kubectl get onezone {name} -o jsonpath='{{.status.leader}}')
Two hypervisors and a first VM:         make cloud
All of it goes away with:               make down"""

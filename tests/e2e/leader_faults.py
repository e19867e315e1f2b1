"""Faults of a leader on kind, and conditions of the cluster that can delay the failover."""

import itertools
import json
import re
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from tests.e2e import kube, onezones, timeouts

SYSTEM = ("-n", "kube-system")
DNS_PODS = ("pods", "-l", "k8s-app=kube-dns")


@contextmanager
def killed(zone: onezones.Zone, leader: str) -> Iterator[float]:
    """Kill the leader's process, and yield that moment on the monotonic clock."""
    yield kube.kill_process_of_pod(zone.namespace, leader) - time.time() + time.monotonic()
    # Kubernetes restarts a pod later after each crash, but starts a new one at once.
    kube.kubectl("-n", zone.namespace, "delete", "pod", leader, seconds=timeouts.STEP)


@contextmanager
def unplugged(zone: onezones.Zone, leader: str) -> Iterator[float]:
    """Take down the link of the leader's node, and yield that moment on the monotonic clock.

    The link goes down at the bridge's end, so the node keeps its addresses and routes.
    """
    # Docker gives the interface a new number each time that a test reconnects the node.
    index = kube.docker("exec", zone.node_of(leader), "sh", "-c", "cat /sys/class/net/eth*/iflink")
    link = ("ip", "link", "set", socket.if_indextoname(int(index)))
    kube.run(*link, "down")
    try:
        yield time.monotonic()
    finally:
        kube.run(*link, "up")


@contextmanager
def dns_stopped() -> Iterator[None]:
    """Stop all of the cluster's DNS pods."""
    replicas = kube.kubectl_json(*SYSTEM, "get", "deployment/coredns")["spec"]["replicas"]
    kube.kubectl(*SYSTEM, "scale", "deployment/coredns", "--replicas=0")
    try:
        kube.wait_until(
            "no DNS pod is left",
            lambda: not kube.kubectl_json(*SYSTEM, "get", *DNS_PODS)["items"],
            timeouts.STEP,
        )
        yield
    finally:
        kube.kubectl(*SYSTEM, "scale", "deployment/coredns", f"--replicas={replicas}")
        kube.kubectl(*SYSTEM, "rollout", "status", "deployment/coredns", seconds=timeouts.STEP)


@contextmanager
def dns_pod_on(node: str) -> Iterator[None]:
    """Run one more pod of the cluster's DNS Service on a node."""
    pod = kube.kubectl_json(*SYSTEM, "get", "deployment/coredns")["spec"]["template"]
    pod["metadata"]["name"] = name = f"coredns-on-{node}"
    pod["spec"]["nodeName"] = node
    kube.apply({"apiVersion": "v1", "kind": "Pod", **pod}, *SYSTEM)
    try:
        kube.kubectl(*SYSTEM, "wait", "--for=condition=Ready", f"pod/{name}", "--timeout=50s")
        yield
    finally:
        kube.kubectl(*SYSTEM, "delete", "pod", name, "--wait=false")


@contextmanager
def busy_kube_proxy(namespace: str) -> Iterator[None]:
    """Change an unrelated Service about twice a second, as happens in a large cluster."""
    is_over = threading.Event()

    def change() -> None:
        ports = itertools.cycle((80, 81))
        while not is_over.wait(0.4):
            patch = json.dumps({"spec": {"ports": [{"port": next(ports)}]}})
            kube.kubectl("-n", namespace, "patch", "service/busy", "--type=merge", "-p", patch)

    kube.kubectl("-n", namespace, "create", "service", "clusterip", "busy", "--tcp=81")
    with ThreadPoolExecutor(1) as pool:
        changes = pool.submit(change)
        try:
            yield
        finally:
            is_over.set()
        changes.result()


@contextmanager
def min_sync_period(period: str) -> Iterator[None]:
    """Run kube-proxy with this minimum time between two updates of a node's rules."""

    def restart_with(config: str) -> None:
        patch = json.dumps({"data": {"config.conf": config}})
        kube.kubectl(*SYSTEM, "patch", "configmap/kube-proxy", "-p", patch)
        for verb in ("restart", "status"):
            kube.kubectl(*SYSTEM, "rollout", verb, "daemonset/kube-proxy", seconds=timeouts.STEP)

    before = kube.kubectl_json(*SYSTEM, "get", "configmap/kube-proxy")["data"]["config.conf"]
    try:
        restart_with(re.sub(r"minSyncPeriod: \S+", f"minSyncPeriod: {period}", before))
        yield
    finally:
        restart_with(before)

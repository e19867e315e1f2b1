"""The operator's process on a real API server: ``spec.config``, and its own ports on IPv6."""

import contextlib
import http.client
import socket
from typing import Any

import pytest
import yaml

from lab.operatorlab.lab import Lab
from lab.processes import wait_until
from onezone_operator.kube.apply import secret_data
from tests.apiserver.rendering import ROOT

NAMESPACE = "config"
CORE = f"/api/v1/namespaces/{NAMESPACE}"


def test_the_example_with_a_secret(lab: Lab, request: pytest.FixtureRequest):
    def declare(**more: Any) -> None:
        reference = {"secretKeyRef": {"name": "onezone-db", "key": "password"}}
        config = {**example["spec"]["config"], "DB": {"PASSWD": reference}, **more}
        lab.declare(NAMESPACE, "zone", replicas=1, config=config)

    def set_password(value: str) -> None:
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "onezone-db"}}
        lab.api.apply(f"{CORE}/secrets/onezone-db", {**secret, "stringData": {"password": value}})

    def text() -> bytes:
        return secret_data(lab.api.find(f"{CORE}/secrets/zone-oned-conf"))["oned.conf"]

    example = yaml.safe_load((ROOT / "examples" / "config.yaml").read_text())
    lab.api.make_namespace(NAMESPACE)
    operator = lab.operator(NAMESPACE, namespaces=NAMESPACE, steady_seconds="1")
    request.addfinalizer(lambda: lab.end(operator))
    set_password("hunter2")
    declare()
    lab.wait_until_steady(NAMESPACE, "zone")
    assert b'VNC_PORTS = [ START = "6000" ]' in text()
    set_password("hunter3")
    wait_until(lambda: b'PASSWD = "hunter3"' in text(), "the new password")

    declare(MAX_CONN=None)
    wait_until(lambda: "MAX_CONN must be" in str(lab.zone(NAMESPACE, "zone")), "the refusal")
    assert b"MAX_CONN" not in text()
    public = [lab.api.find(f"{CORE}/{kind}") for kind in ("configmaps", "events", "pods")]
    assert "hunter" not in str([public, lab.zone(NAMESPACE, "zone"), operator.log.read_text()])


def test_probe_and_metrics_answer_on_ipv6(lab: Lab, request: pytest.FixtureRequest):
    def status(port: int, path: str) -> int | None:
        connection = http.client.HTTPConnection("::1", port, timeout=10)
        with contextlib.closing(connection), contextlib.suppress(OSError):
            connection.request("GET", path)
            return connection.getresponse().status
        return None

    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("loopback has no IPv6 address")
    lab.api.make_namespace("ipv6")
    operator = lab.operator("ipv6", namespaces="ipv6", pod_ip="::1")
    request.addfinalizer(lambda: lab.end(operator))
    wait_until(lambda: status(operator.probe_port, "/healthz") == 200, "the probe")
    assert status(operator.metrics_port, "/metrics") == 200

"""A leader that alone cannot reach the API server hands over, and the OneZone says why."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from tests.e2e import kube, onezones, plugin, timeouts
from tests.e2e.watches import RouteWatch
from tests.e2e.writer import Writer

pytestmark = [timeouts.limit(600), pytest.mark.alone]

RULE = ("OUTPUT", "-p", "tcp", "--dport", "443", "-j", "DROP")
"""A pod reaches the API server through its Service."""


@contextmanager
def without_api_server(zone: onezones.Zone, server: str) -> Iterator[float]:
    """Drop those packets in one pod's network namespace. Yields the moment from which on."""
    pod = kube.kubectl_json("-n", zone.namespace, "get", "pod", server)
    node = pod["spec"]["nodeName"]
    process = kube.process_of_pod(pod["metadata"]["uid"], node)
    iptables = ("exec", node, "nsenter", "--net", "--target", process, "iptables")
    kube.docker(*iptables, "-I", *RULE)
    try:
        yield time.time()
    finally:
        kube.docker(*iptables, "-D", *RULE)


def conditions(zone: onezones.Zone) -> dict[str, dict[str, Any]]:
    return {each["type"]: each for each in zone.get()["status"]["conditions"]}


def wait_until_told(zone: onezones.Zone, reason: str, text: str) -> None:
    def is_told() -> bool:
        found = conditions(zone)["AllServersFit"]
        return found["reason"] == reason and text in found["message"]

    kube.wait_until(f"AllServersFit says {reason}: {text}", is_told, timeouts.FITNESS)
    kube.step(f"  {conditions(zone)['AllServersFit']['message']}")


@pytest.mark.usefixtures("nodes")
def test_it_hands_over_unless_an_administrator_keeps_it(namespace: str) -> None:
    """The zone is the test's own, because automatic transfers are limited in number."""
    zone = onezones.make(namespace, onezones.example("three-servers"), 3)
    wait_until_told(zone, "AllFit", "")
    old, term = zone.leader(), zone.route().term
    with RouteWatch(zone) as watch, Writer(zone) as writer, without_api_server(zone, old) as cut:
        kube.step(f"the leader {old} cannot reach the API server")
        kube.wait_until("the route moves", lambda: zone.route().leader != old, timeouts.ROUTE)
        new = zone.leader()
        moved = kube.wait_until("it is seen", lambda: watch.first_named(new), timeouts.ROUTE)
        kube.step(f"  the route names {new} after {moved - cut:.1f} s")
        zone.wait_until_routed_to(new)
        wait_until_told(zone, "ServersImpaired", f"{old} cannot write the EndpointSlice")
        zone.wait_until_ready(3, timeouts.STEP)
        assert conditions(zone)["Reconciled"]["status"] == "True"
        assert zone.route().term == term + 1
        assert f"{old} cannot write the EndpointSlice" in plugin.onezone(zone, "status", zone.name)

        version = zone.get()["metadata"]["resourceVersion"]
        time.sleep(timeouts.IMPAIRED_LEADER)  # what must not happen cannot be waited for
        assert zone.get()["metadata"]["resourceVersion"] == version, "the status churns"

        kube.step(f"making {old} the leader all the same")
        told = plugin.onezone(zone, "promote", zone.name, old, "--despite", "cpu", code=1)
        assert "(--despite) to address" in told
        told = plugin.onezone(zone, "promote", zone.name, old, "--despite", "address")
        assert told == f"{old} leads, and is kept despite address\n"
        zone.wait_until_routed_to(old)  # by the operator
        wait_until_told(zone, "LeaderImpaired", "an administrator keeps it")
        time.sleep(timeouts.IMPAIRED_LEADER)
        assert zone.leader() == old

        kube.step("releasing it")
        plugin.onezone(zone, "release", zone.name)
        kube.wait_until("the route moves", lambda: zone.route().leader != old, timeouts.ROUTE)
        writer.wait_for_writes(20, timeouts.FAILOVER)
    wait_until_told(zone, "AllFit", "")
    watch.assert_never_backwards()
    writer.assert_nothing_lost()
    assert not writer.errors
    assert moved - cut <= timeouts.IMPAIRED_LEADER

"""How long writes pause at MetalLB's address when the leader dies. `make failover` runs this.

A client outside the cluster tries a write on a new connection every 50 ms. Each run also prints
when the route changed and when MetalLB announced the address, which shows who caused a delay.
"""

import os
import random
import time
import uuid
import xmlrpc.client
from contextlib import closing

import pytest

from benchmarks import machine
from benchmarks.generator import Load
from benchmarks.steady_client import SteadyClient
from benchmarks.systems.system import http_request
from benchmarks.tables import Table
from tests.e2e import clients, floating, kube, leader_faults, onezones, timeouts, trust
from tests.e2e.onezonetasks import Task
from tests.e2e.watches import RouteWatch

pytestmark = [timeouts.limit(3600), pytest.mark.alone]

SETTLE_SECONDS = (2.0, 3.0)
"""Writes go on for a random time before a fault, so that it meets every phase of the timers."""

AFTERMATH_SECONDS = 2.0
"""The fault lasts this long after the first write, so that a second pause would count too."""


def steady_client(zone, name):
    arguments = (zone.session(), f'NAME="{name}"', onezones.DOCUMENT_TYPE)
    body = xmlrpc.client.dumps(arguments, "one.document.allocate").encode()
    call = http_request(onezones.API_PORT, "POST", "/RPC2", body, "text/xml")
    success = b"<boolean>1</boolean>"
    load = Load(onezones.API_PORT, (call,), success, host=floating.address(zone))
    return SteadyClient(load, trust.context(floating.url(zone)))


def wait_for_write(client, since):
    kube.wait_until("a write is acknowledged", lambda: client.has_written(since), timeouts.FAILOVER)


def delay(moments, since):
    """Format the time from ``since``, which is monotonic, to the next of these wall-clock times."""
    start = since - time.monotonic() + time.time()
    return next((f"{moment - start:.2f} s" for moment in moments if moment > start), "never")


def lead_from(zone, node):
    """Make the server on a node the leader."""
    (server,) = (pod for pod in zone.pods() if zone.node_of(pod) == node)
    if server != zone.leader():
        task = Task(zone, f"lead-{uuid.uuid4().hex[:8]}", type="HandOver", server=server)
        task.wait_until_over(timeouts.STEP)
        task.delete()


@pytest.fixture(scope="module")
def table(request, tmp_path_factory):
    """Collect the pauses of all tests, and report them at the end."""
    where = machine.describe(tmp_path_factory.mktemp("failover"), machine.pin(os.cpu_count()))
    columns = ("the leader", "runs below a second", "median", "p95", "longest")
    yield (table := Table("Pauses at MetalLB's address on kind, in seconds", columns))
    write = request.config.getoption("--write-table", default=False)
    where.report("failover-on-kind", table, write=write)


@pytest.fixture
def measure(floating_zone, table, request):
    """Return a function that repeats a fault, records the pauses, and checks for lost writes."""
    zone, name = floating_zone, uuid.uuid4().hex

    def repeat(title, fault, node=None):
        pauses, acknowledged = [], 0
        with RouteWatch(zone) as watch, floating.Neighbour(floating.address(zone)) as neighbour:
            for _ in range(request.config.getoption("--kills", default=3)):
                if node:
                    lead_from(zone, node)
                with closing(steady_client(zone, name)) as client:
                    wait_for_write(client, 0)
                    time.sleep(random.uniform(*SETTLE_SECONDS))
                    with fault(zone, zone.leader()) as began:
                        wait_for_write(client, began)
                        wait_for_write(client, time.monotonic() + AFTERMATH_SECONDS)
                        client.close()
                pauses.append(client.longest_pause(began))
                acknowledged += sum(not attempt.error for attempt in client.attempts)
                kube.step(
                    f"  pause {pauses[-1]:.2f} s; route after {delay(watch.moments, began)}, "
                    f"announced after {delay((claim.at for claim in neighbour.claims), began)}"
                )
                zone.wait_until_ready(3, timeouts.SERVER_BACK)
        median, p95 = (clients.percentile(pauses, share) for share in (0.5, 0.95))
        short = f"{sum(pause < 1 for pause in pauses)} of {len(pauses)}"
        table.add(title, short, *(f"{it:.2f}" for it in (median, p95, max(pauses))))
        assert median <= timeouts.FLOATING_FAILOVER
        watch.assert_never_backwards()
        assert list(zone.documents(zone.leader()).values()).count(name) >= acknowledged

    return repeat


def test_killed(measure):
    measure("is killed", leader_faults.killed)


def test_killed_without_dns(measure):
    with leader_faults.dns_stopped():
        measure("is killed while the cluster has no DNS", leader_faults.killed)


def test_link_down(measure):
    measure("loses its node's link", leader_faults.unplugged)


def test_link_down_with_operator_and_dns(measure):
    node = kube.node_of_only_operator()
    with leader_faults.dns_pod_on(node):
        measure("loses that link, as do the operator and DNS", leader_faults.unplugged, node)


def test_killed_with_traffic_policy_cluster(measure, floating_zone):
    floating_zone.patch(endpoint={"externalTrafficPolicy": "Cluster"})
    floating_zone.wait_until_ready(3)
    measure("is killed, with `externalTrafficPolicy: Cluster`", leader_faults.killed)
    floating_zone.patch(endpoint={"externalTrafficPolicy": None})
    floating_zone.wait_until_ready(3)


@pytest.mark.parametrize("period", ["1s", "100ms"])
def test_link_down_while_other_services_change(measure, namespace, period):
    with leader_faults.min_sync_period(period), leader_faults.busy_kube_proxy(namespace):
        title = f"loses its link while Services change, with `minSyncPeriod: {period}`"
        measure(title, leader_faults.unplugged)

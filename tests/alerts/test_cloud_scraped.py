"""A real Prometheus scrapes the cloud's metrics of three servers, with the manual's job."""

import os
import re
import signal
import time
import urllib.parse
import urllib.request
from contextlib import ExitStack

import pytest
import yaml

from tests.alerts.prometheus import filled_in, running, wait_until
from tests.oned.processes.sites import Site, Sites
from tools.commands import ROOT
from tools.docs import monitoring

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240)]

TOKEN = "for-prometheus"
RULE = {"alert": "Held", "expr": "count by (instance) (opennebula_vm_state == 2) > 0", "for": "1h"}
MB = 2**20


def scrape(server: dict) -> str:
    url, headers = f"{server['admin_endpoint']}/metrics/cloud", {"Authorization": f"Bearer {TOKEN}"}
    with urllib.request.urlopen(urllib.request.Request(url, headers=headers), timeout=20) as answer:
        return answer.read().decode()


@pytest.fixture(scope="module")
def token(tmp_path_factory):
    path = tmp_path_factory.mktemp("token") / "token"
    path.write_text(f"{TOKEN}\n")
    return path


@pytest.fixture(scope="module")
def zone(tmp_path_factory, token):
    """VM 0 runs, and VM 1 is on hold."""
    settings = f"CLOUD_METRICS=[ACCESS=token, TOKEN_FILE={token}]\nMONITORING_INTERVAL_HOST=2"
    zone = Site(tmp_path_factory.mktemp("cloud") / "zone", settings, servers=3)
    try:
        zone.up()
        one = zone.one
        one.host.allocate("node", "dummy", "dummy", -1)
        store = one.datastore.allocate("NAME=store\nDS_MAD=dummy\nTM_MAD=dummy", -1)
        image = one.image.allocate("NAME=os\nTYPE=OS\nSIZE=300\nFORMAT=qcow2", store)
        wait_until(lambda: one.image.info(image).STATE == 1, "the image is ready")
        one.vm.allocate("CPU=0.5\nVCPU=2\nMEMORY=256\nDISK=[IMAGE_ID=0]", False)
        one.vm.allocate("CPU=1\nMEMORY=64", True)
        yield zone
    finally:
        zone.down()


@pytest.fixture(scope="module")
def prometheus(zone, token, tmp_path_factory):
    page = (ROOT / "docs/how-to/monitor-vms.md").read_text()
    (job,) = yaml.safe_load(
        re.search(r"```yaml\n(- job_name: oned-cloud.*?)```", page, re.DOTALL)[1]
    )
    job["authorization"]["credentials_file"] = str(token)
    servers = [urllib.parse.urlsplit(each["admin_endpoint"]).netloc for each in zone.listed()]
    job["static_configs"][0]["targets"] = servers
    directory = tmp_path_factory.mktemp("prometheus")
    (directory / "rules").write_text(yaml.safe_dump({"groups": [{"name": "a", "rules": [RULE]}]}))
    with running(directory, job, directory / "rules") as found:
        wait_until(lambda: found.query("opennebula_libvirt_cpu_seconds_total > 0"), "VM 0 runs")
        yield found


def values(prometheus, expression: str) -> list[float]:
    return [float(each["value"][1]) for each in prometheus.query(expression)]


def test_every_query_of_the_dashboard_returns_data(prometheus):
    for query in map(filled_in, monitoring.queries(monitoring.dashboards()["capacity.json"])):
        wait_until(lambda query=query: prometheus.query(query), f"data for {query}")


def test_every_metric_arrives_with_what_the_api_says(prometheus, zone):
    declared = {name for name, *_ in monitoring.rows(monitoring.cloud())}
    assert declared <= set(prometheus.get("label/__name__/values"))
    share, store = zone.one.host.info(0).HOST_SHARE, zone.one.datastore.info(100)
    expected = {
        "opennebula_vm_total": 2,
        "opennebula_host_mem_total_bytes": share.TOTAL_MEM * 1024,
        "opennebula_host_mem_usage_bytes": 256 * MB,
        "opennebula_host_cpu_usage_ratio": 50,
        'opennebula_datastore_total_bytes{one_datastore_name="store"}': store.TOTAL_MB * MB,
        'opennebula_datastore_images{one_datastore_id="100", one_datastore_type="IMAGE"}': 1,
        'opennebula_vm_disk_size_bytes{one_vm_id="0", disk_id="0"}': 300 * MB,
        'opennebula_vm_host_id{one_vm_id="1"}': -1,
    }
    assert {it: values(prometheus, it) for it in expected} == {k: [v] for k, v in expected.items()}
    # The usage of a simulated VM varies.
    (resident,) = values(
        prometheus, 'opennebula_libvirt_memory_rss_bytes{domain="one-0", one_host_id="0"}'
    )
    wait_until(
        lambda: resident in [each.MEMORY * 1024 for each in zone.one.vm.monitoring(0).MONITORING],
        "the API lists the scraped sample",
    )


def test_the_series_of_a_terminated_vm_end(prometheus, zone):
    oid = zone.one.vm.allocate("CPU=1\nMEMORY=64", True)
    series = f'opennebula_vm_state{{one_vm_id="{oid}"}}'
    wait_until(lambda: prometheus.query(series), "the VM appears")
    zone.one.vm.action("terminate", oid)
    wait_until(lambda: values(prometheus, "opennebula_vm_total") == [2], "it is not counted")
    wait_until(lambda: not prometheus.query(series), "its series is stale")


def test_a_failover_leaves_no_gap_doubles_nothing_and_restarts_no_alert(prometheus, zone):
    wait_until(lambda: prometheus.alerts() == {"Held"}, "the alert is pending")
    began, (before,) = time.time(), prometheus.get("alerts")["alerts"]
    zone.kill(zone.leader())
    wait_until(lambda: prometheus.query("up == 0"), "a scrape of the old leader has failed")
    zone.one.vm.action("poweroff-hard", 0)
    state = 'opennebula_vm_state{one_vm_id="0"}'
    wait_until(lambda: values(prometheus, state) == [8], "the new leader's data arrives")
    ended = time.time()
    wait_until(lambda: prometheus.query(f"timestamp(ALERTS) > {ended}"), "the rule is evaluated")
    span = {"start": f"{began:.0f}", "end": f"{ended - 1:.0f}", "step": "0.125"}
    for query in ("count(opennebula_host_state)", f"count({state})"):
        (found,) = prometheus.get("query_range", query=query, **span)["result"]
        steps = 8 * (int(span["end"]) - int(span["start"])) + 1
        assert [value for _, value in found["values"]] == ["1"] * steps
    (after,) = prometheus.get("alerts")["alerts"]
    assert after["activeAt"] == before["activeAt"]


def test_only_a_leader_with_a_majority_exports(zone):
    zone.up()
    wait_until(lambda: sorted(bool(scrape(it)) for it in zone.listed()) == [0, 0, 1], "one exports")
    leader = zone.leader()
    others = [each["pid"] for each in zone.listed() if each["name"] != leader["name"]]
    with ExitStack() as stack:
        for pid in others:
            os.kill(pid, signal.SIGSTOP)
            stack.callback(os.kill, pid, signal.SIGCONT)
        wait_until(lambda: not scrape(leader), "the leader that is cut off exports nothing")


def test_a_standby_exports_only_after_its_promotion(tmp_path):
    with ExitStack() as stack:
        sites = Sites(tmp_path, stack, "CLOUD_METRICS=[ACCESS=open]")
        primary, standby = sites.primary(), sites.standby()
        wait_until(lambda: "opennebula_vm_total 0 " in scrape(primary.leader()), "it exports")
        assert scrape(standby.leader()) == ""
        primary.run("onezone", "handover", 0)
        assert scrape(primary.leader()) == ""
        standby.run("onezone", "promote", 0)
        wait_until(lambda: "opennebula_vm_total 0 " in scrape(standby.leader()), "it exports")

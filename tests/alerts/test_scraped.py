"""A real Prometheus scrapes a real zone: panels show something, and a killed server alarms."""

import json
import os
import re
import signal
import subprocess
import sys
import urllib.parse
import urllib.request
import xmlrpc.client
from collections.abc import Iterator
from typing import Any

import pytest
import yaml

from tests.alerts.prometheus import Prometheus, filled_in, running, wait_until
from tools.docs import monitoring

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]

NEEDS_TROUBLE = {"Snapshots in progress", "Databases in trouble"}
"""Panels that are empty while all is well."""


def zone(*words: object) -> None:
    command = [sys.executable, "-m", "oned", "zone", *map(str, words)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[dict[str, Any]]]:
    directory = tmp_path_factory.mktemp("scraped") / "zone"
    zone("up", "--servers", 3, "--dir", directory)
    try:
        found = json.loads((directory / "zone.json").read_text())["servers"]
        session = (directory / "one_auth").read_text().strip()
        with xmlrpc.client.ServerProxy(found[0]["endpoint"]) as proxy:
            assert proxy.one.user.allocate(session, "alice", "a-secret", "core", [])[0]
        yield found
    finally:
        zone("down", "--dir", directory)


@pytest.fixture(scope="module")
def prometheus(
    servers: list[dict[str, Any]], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Prometheus]:
    page = (monitoring.RUNBOOKS.parent / "how-to" / "monitor.md").read_text()
    (job,) = yaml.safe_load(re.search(r"```yaml\n(.*?)```", page, re.DOTALL)[1])["scrape_configs"]
    for target, server in zip(job["static_configs"], servers, strict=True):
        target["targets"] = [urllib.parse.urlsplit(server["admin_endpoint"]).netloc]
    directory = tmp_path_factory.mktemp("prometheus")
    with running(directory, job, monitoring.FILES / "alerts.yaml") as found:
        yield found


def test_dashboard_of_a_zone_shows_something_in_every_panel(prometheus: Prometheus):
    for panel in monitoring.dashboards()["zone.json"]["panels"]:
        for target in panel["targets"]:
            expression = filled_in(target["expr"])
            if panel["title"] in NEEDS_TROUBLE:
                assert prometheus.query(expression) == []
            else:
                wait_until(lambda ask=expression: prometheus.query(ask), f"data for {expression}")


def test_what_is_scraped_is_what_the_registry_says(prometheus: Prometheus):
    scraped = set(prometheus.get("label/__name__/values"))
    ours = {name for name in scraped if name.startswith(("oned_", "opennebula_"))}
    assert ours
    assert {name for name in ours if not name.endswith("_created")} <= monitoring.exported()


def test_zone_at_rest_raises_no_alert_and_killed_servers_do(
    prometheus: Prometheus, servers: list[dict[str, Any]]
):
    wait_until(lambda: prometheus.query("oned_is_leader == 1"), "a leader is known")
    wait_until(lambda: not prometheus.alerts(), "no alert")
    (leader,) = (each["metric"]["pod"] for each in prometheus.query("oned_is_leader == 1"))
    follower = next(each for each in servers if each["name"] != leader)
    os.kill(follower["pid"], signal.SIGKILL)
    expected = {"OneZoneServerDown", "OneZoneFollowerUnreachable", "OneZoneQuorumAtRisk"}
    wait_until(lambda: expected <= prometheus.alerts(), "the alerts of a killed follower")
    assert not {"OneZoneNoLeader", "OneZoneTwoLeaders", "OneZoneDown"} & prometheus.alerts()
    wait_until(lambda: prometheus.query('onezone:problem{name="unreachable"}'), "it is listed")
    for server in servers:
        if server is not follower:
            os.kill(server["pid"], signal.SIGKILL)
    wait_until(lambda: "OneZoneDown" in prometheus.alerts(), "the alert of a dead zone")

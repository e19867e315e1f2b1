"""A local zone gets one notice, and loses it by the step that it names."""

import json
import os
import re
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest

from tests.oned.processes.mixed_zone import MixedZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

OF_A_BUSY_MACHINE = {"cpu", "disk_speed", "disk_space", "disks_slow", "flapping"}


def test_the_notice_ends_with_its_step(tmp_path):
    zone = MixedZone(tmp_path / "zone")

    def run(line):
        environment = os.environ | {
            "PATH": f"{Path(sys.executable).parent}:{os.defpath}",
            "ONE_XMLRPC": zone.listed()[0]["endpoint"],
            "ONE_AUTH": str(zone.directory / "one_auth"),
        }
        return subprocess.run(
            ["sh", "-c", line], env=environment, cwd=tmp_path, capture_output=True, text=True,
            check=False,
        )  # fmt: skip

    def listed():
        findings = json.loads(run("onezone check -j").stdout)["ZONE_CHECK"]["FINDINGS"]
        return [it for it in findings.get("FINDING", []) if it["NAME"] not in OF_A_BUSY_MACHINE]

    def wait_for_notice(*words):
        def is_listed():
            nonlocal notices
            notices = listed()
            return len(notices) == 1 and all(word in notices[0]["TEXT"] for word in words)

        notices = []
        zone.until(is_listed, f"one notice has {words}")
        assert (notices[0]["NAME"], notices[0]["FAILOVER"]) == ("not_production", "0")
        return notices[0]["REMEDY"]

    def series(name):
        with urllib.request.urlopen(f"{zone.named(name)['admin_endpoint']}/metrics") as answer:
            text = answer.read().decode()
        return set(re.findall(r'^oned_problem\{.*name="(\w+)".*\} 1', text, re.MULTILINE))

    try:
        zone.up()
        remedy = wait_for_notice("credentials", "seals", "retention")
        expected = {"not_production", "unsealed", "plain_credentials", "no_retention"}
        zone.until(lambda: series("server-1") >= expected, "each lack has a series")

        (step,) = re.fullmatch(r"Run '(.*)'\.", remedy).groups()
        for _ in range(2):
            done = run(step)
            assert done.returncode == 0, done.stderr
        grown = run(f"oned zone up --servers 4 --dir {zone.directory}")
        assert grown.returncode == 0, grown.stderr
        zone.until(lambda: not listed(), "nothing is listed")
        endpoint = zone.named("server-3")["endpoint"]
        done = run(
            f"onedb backup --server {endpoint} zone.bck &&"
            " onedb unseal zone.bck --recovery-key zone/recovery.key --to files"
        )
        assert (done.returncode, done.stderr) == (0, "")
        assert (tmp_path / "files/ca/ca.key").exists()
    finally:
        zone.down()

"""Runs a real Prometheus, and queries it."""

import json
import os
import shutil
import subprocess
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import yaml

from lab.processes import free_ports

SECONDS = 45.0
"""For whatever is waited for: a member is unreachable after 5, on a busy machine a little later."""


class Prometheus:
    """What is asked of it."""

    def __init__(self, url: str) -> None:
        self.url = url

    def get(self, path: str, **parameters: str) -> Any:
        query = urllib.parse.urlencode(parameters)
        with urllib.request.urlopen(f"{self.url}/api/v1/{path}?{query}", timeout=5) as answer:
            return json.load(answer)["data"]

    def query(self, expression: str) -> list[dict[str, Any]]:
        return self.get("query", query=expression)["result"]

    def alerts(self) -> set[str]:
        """Those that fire, or will when it lasts."""
        return {each["labels"]["alertname"] for each in self.get("alerts")["alerts"]}


def wait_until(what: Callable[[], object], meaning: str) -> None:
    end = time.monotonic() + SECONDS
    while time.monotonic() < end:
        try:
            if what():
                return
        except OSError:
            pass  # not listening yet
        time.sleep(0.2)
    raise AssertionError(f"not within {SECONDS:.0f} s: {meaning}")


def filled_in(expression: str) -> str:
    values = {"$namespace": "default", "$zone": "zone", "$__rate_interval": "30s"}
    for name, value in values.items():
        expression = expression.replace(name, value)
    return expression


@contextmanager
def running(directory: Path, job: dict[str, Any], rules: Path) -> Iterator[Prometheus]:
    """Scrape and evaluate once a second. Waits until all three servers of the job answer."""
    program = shutil.which("prometheus")
    if program is None and os.environ.get("CI") == "true":
        pytest.fail("prometheus is missing: make prepare installs it, from Debian")
    if program is None:
        pytest.skip("no prometheus: it is Debian's package of that name")
    config = {
        "global": {"scrape_interval": "1s", "scrape_timeout": "1s", "evaluation_interval": "1s"},
        "scrape_configs": [job],
        "rule_files": [str(rules)],
    }
    (directory / "prometheus.yml").write_text(yaml.safe_dump(config))
    (port,) = free_ports(1)
    address = f"127.0.0.1:{port}"
    log = (directory / "log").open("wb")
    process = subprocess.Popen(
        [
            program,
            f"--config.file={directory / 'prometheus.yml'}",
            f"--storage.tsdb.path={directory / 'data'}",
            f"--web.listen-address={address}",
        ],
        stdout=log,
        stderr=subprocess.STDOUT,
    )
    found = Prometheus(f"http://{address}")
    try:
        wait_until(
            lambda: len(found.query("up == 1")) == 3,
            f"all servers are scraped, see {directory / 'log'}",
        )
        yield found
    finally:
        process.terminate()
        process.wait(timeout=20)
        log.close()

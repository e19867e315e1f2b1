"""Chromium, and the demo zone of a freshly built wheel."""

import os
import zipfile
from pathlib import Path

import pytest
from hatchling.builders.wheel import WheelBuilder
from playwright.sync_api import expect

from lab import browser, history
from lab.goprograms import NotBuilt
from tests.console.demo import Demo
from tests.console.visit import PATIENCE_MS, Visit


@pytest.fixture(scope="module")
def chromium():
    if not browser.executable():
        raise NotBuilt("Chromium is not installed: make prepare PARTS=console")
    expect.set_options(timeout=PATIENCE_MS)
    with browser.chromium() as started:
        yield started


@pytest.fixture
def visit(chromium):
    """Log in with a new browser profile. No page may fail, or ask another site for anything."""
    visits = []

    def start(url, session):
        visits.append(Visit(chromium.new_page(viewport={"width": 1280, "height": 800}), url))
        browser.log_in(visits[-1].page, url, session)
        return visits[-1]

    yield start
    for each in visits:
        each.page.context.close()
    faults = [fault for each in visits for fault in each.faults]
    assert not faults, "\n".join(faults)


@pytest.fixture(scope="session")
def installation(tmp_path_factory) -> Path:
    folder = tmp_path_factory.mktemp("wheel")
    builder = WheelBuilder(str(history.ROOT / "oned"))
    (path,) = builder.build(directory=str(folder), versions=["standard"])
    with zipfile.ZipFile(path) as wheel:
        wheel.extractall(folder)
    return folder


@pytest.fixture(scope="module")
def demo(installation, tmp_path_factory):
    demo = Demo(tmp_path_factory.mktemp("demo"), os.environ | {"PYTHONPATH": str(installation)})
    try:
        demo.start()
        yield demo
    finally:
        demo.stop()
    logs = "".join(log.read_text() for log in demo.directory.glob("*/*.log"))
    assert logs
    assert "Traceback" not in logs

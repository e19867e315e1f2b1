"""An unmodified FireEdge beside the demo zone, and a browser tab for each of two users.

``FIREEDGE_DIR`` names the directory ``src/fireedge`` of OpenNebula's source, after its build.
The names of the pages' elements are those of its tag ``release-7.5.80``.
"""

import os
import re
from contextlib import contextmanager
from pathlib import Path

import pytest

from lab import browser, marketsite
from lab.goprograms import NotBuilt
from tests.console.demo import Demo
from tests.fireedge import cloud
from tests.fireedge.server import FireEdge
from tests.fireedge.sunstone import Sunstone

KNOWN_FAULTS = (
    # FireEdge reads them from /lib/one, where only its package puts them.
    r"logo/templatelogos: 404",
    # It reads a file on its own machine.
    r"vm/\d+/logs\S*: 404",
    # OneFlow, OneForm and OneKS do not run.
    r"(service|service_template|drivers|providers|oneks)\b\S*: [45]",
    # After a disk's dialog, the template form validates itself without its context.
    r"script error: .*\(reading 'reduce'\) \(on /vm-template/create\)",
)
"""Failures that no answer of the server causes. docs/how-to/sunstone.md explains them."""


@pytest.fixture(scope="session")
def build() -> Path:
    if not os.environ.get("FIREEDGE_DIR"):
        pytest.skip("FIREEDGE_DIR does not name OpenNebula's FireEdge")
    directory = Path(os.environ["FIREEDGE_DIR"]).absolute()
    assert (directory / "dist/index.js").exists(), f"FIREEDGE_DIR: {directory} is not built"
    return directory


@pytest.fixture(scope="session")
def demo(build, tmp_path_factory):
    demo = Demo(tmp_path_factory.mktemp("demo"), dict(os.environ))
    with marketsite.running() as market:
        market.add(marketsite.appliance("alpine"))
        try:
            demo.start()
            cloud.populate(demo, market.url)
            yield demo
        finally:
            demo.stop()
    assert not any("Traceback" in log.read_text() for log in demo.directory.rglob("oned.log"))


@pytest.fixture(scope="session")
def start_fireedge(build, demo, tmp_path_factory):
    started = []

    def start() -> FireEdge:
        started.append(FireEdge(build, tmp_path_factory.mktemp("fireedge"), demo))
        started[-1].start()
        return started[-1]

    yield start
    for each in started:
        each.stop()


@pytest.fixture(scope="session")
def fireedge(start_fireedge):
    return start_fireedge()


@pytest.fixture(scope="session")
def log_in(build):
    """Log in with a new browser profile. The window is wide enough for every button."""
    if not browser.executable():
        raise NotBuilt("Chromium is not installed: make prepare PARTS=fireedge")
    with browser.chromium() as chromium:

        def start(fireedge: FireEdge, session: str) -> Sunstone:
            page = chromium.new_page(viewport={"width": 2200, "height": 1100})
            tab = Sunstone(page, fireedge.url)
            tab.log_in(session)
            return tab

        yield start


@pytest.fixture(scope="session")
def admins_tab(demo, fireedge, log_in):
    return log_in(fireedge, demo.session)


@pytest.fixture(scope="session")
def tenants_tab(demo, fireedge, log_in):
    return log_in(fireedge, cloud.add_tenant(demo, cloud.TENANT))


@contextmanager
def _without_faults(tab: Sunstone):
    yield tab
    tab.page.keyboard.press("Escape")  # A failed test may have left a dialog open.
    tab.settle()
    faults, tab.faults = tab.faults, []
    assert [it for it in faults if not any(re.match(known, it) for known in KNOWN_FAULTS)] == []


@pytest.fixture
def admin(admins_tab):
    with _without_faults(admins_tab) as tab:
        yield tab


@pytest.fixture
def tenant(tenants_tab):
    with _without_faults(tenants_tab) as tab:
        yield tab

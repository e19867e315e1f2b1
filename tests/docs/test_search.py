"""In a browser, the first hit of the manual's search is the page that answers the question."""

import functools
import http.server
import threading
from collections.abc import Iterator
from urllib.parse import urlparse

import pytest
from playwright.sync_api import Page, expect

from lab import browser
from tests.docs.common_words import GUIDES
from tools import commands
from tools.site.build import build_site

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

QUESTIONS = {
    "backup vm": "how-to/back-up-vms",
    "maintenance mode": "how-to/drain-a-host",
    "drain host": "how-to/drain-a-host",
    "vm pending": "how-to/pending-vms",
    "cloud-init": "how-to/cloud-init",
    "how do I create a VM": "how-to/virtual-machines",
    "failover": "how-to/failover",
    "change virtual IP": "how-to/change-addresses",
    "VIP": "how-to/change-addresses",
    "password": "how-to/passwords",
    "forgot oneadmin password": "how-to/passwords",
    "restore a vm from backup": "how-to/restore-a-vm",
    "increase disk size": "how-to/resize-a-disk",
    "add more RAM to a virtual machine": "how-to/reconfigure-vms",
    "live migration": "how-to/migrate-vms",
    "add a hypervisor": "how-to/add-a-host",
    "install on debian": "how-to/install-bare-metal",
    "helm install": "how-to/install",
    "renew SSL certificate": "how-to/renew-certificates",
    "active directory": "how-to/ldap",
    "enable 2FA": "how-to/second-factor",
    "open a port for a vm": "how-to/security-groups",
    "vlan": "how-to/network-drivers",
    "port forwarding": "how-to/tenant-networks",
    "gpu passthrough": "how-to/numa-and-pci",
    "upload iso": "how-to/install-from-an-iso",
    "prometheus alerts": "how-to/monitor",
    "rolling upgrade": "how-to/upgrade",
    "lost quorum": "how-to/recover-from-a-disaster",
    "migrate from opennebula": "how-to/move-from-opennebula",
    "restart vms automatically when host crashes": "how-to/survive-host-failures",
    "terraform": "how-to/terraform-and-ansible",
    "static ip": "how-to/virtual-networks",
    "set up https": "how-to/tls",
    "backup database": "how-to/back-up-a-zone",
    "what happens when the leader fails": "how-to/failover",
    "limit cpu and memory per user": "how-to/quotas",
    "which ports need to be open": "how-to/open-host-ports",
    "where are the logs": "how-to/troubleshooting",
    "VM has no network": "how-to/troubleshooting",
    "what happens when a host dies": "how-to/survive-host-failures",
    "maintenence": "how-to/drain-a-host",
    "snapsh": "how-to/snapshots",
    "OneZoneNoLeader": "runbooks/OneZoneNoLeader",
    "system requirements": "reference/requirements",
} | {words: f"how-to/{guide}" for words, guide in GUIDES.items()}


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    html = build_site(commands.ROOT, tmp_path_factory.mktemp("site"))
    handler = functools.partial(QuietHandler, directory=html)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture(scope="module")
def page(site: str) -> Iterator[Page]:
    """The site's first page, with the search box open."""
    with browser.chromium() as chromium:
        page = chromium.new_page(viewport={"width": 1400, "height": 900})
        page.goto(site)
        page.get_by_role("button", name="Search").click()
        yield page


def ask(page: Page, question: str) -> str:
    """Type a question into the search box, and return the path of the first hit."""
    page.get_by_role("combobox").fill("")
    expect(page.get_by_role("option")).to_have_count(0)
    page.get_by_role("combobox").fill(question)
    return urlparse(page.get_by_role("option").first.evaluate("link => link.href")).path


@pytest.mark.parametrize("question", QUESTIONS)
def test_the_first_hit_answers_the_question(page: Page, question: str):
    assert ask(page, question) == f"/docs/{QUESTIONS[question]}.html"


def test_a_hit_marks_the_words_and_opens_the_section_that_fits(page: Page):
    ask(page, "take the recovery key on kubernetes")
    hit = page.locator("[role=option][href*='how-to/install.html']")
    assert hit.evaluate("link => link.hash") == "#take-the-recovery-key"
    expect(hit.locator("mark").first).to_contain_text("Take")

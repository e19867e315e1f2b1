"""The console in a real browser, behind Traefik as the Ingress controller."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Error, Page, expect

from lab import browser
from lab.cloudlab.cloud import settle, vm_template
from lab.goprograms import NotBuilt
from lab.hostlab import guests
from tests.console.scenery import SHELL_ON_SCREEN
from tests.console.visit import PATIENCE_MS, Visit
from tests.e2e import https, kube, onezones, timeouts, traefik
from tests.e2e.hypervisors import with_hosts

pytestmark = [timeouts.limit(600), pytest.mark.alone]

HOST = "cloud.example.org"
TRANSPORT = "traefik.ingress.kubernetes.io/service.serverstransport"


@pytest.fixture
def controller(nodes: None, namespace: str, tmp_path: Path) -> Iterator[traefik.Traefik]:
    with traefik.running(namespace, tmp_path / "traefik") as started:
        yield started


@pytest.fixture
def page(controller: traefik.Traefik) -> Iterator[Page]:
    if not browser.executable():
        raise NotBuilt("Chromium is not installed: make prepare PARTS=kind-ingress")
    expect.set_options(timeout=PATIENCE_MS)
    with browser.chromium({HOST: controller.address}) as chromium:
        yield chromium.new_page(ignore_https_errors=True)


def exposed(
    namespace: str, controller: traefik.Traefik, replicas: int, ingress: dict[str, Any]
) -> onezones.Zone:
    """This Traefik has no CRDs, so a file gives it what the operator's ServersTransport would."""
    manifest = onezones.example("console")
    own = {"className": "traefik", "annotations": {TRANSPORT: "zone@file"}}
    manifest["spec"]["console"]["ingress"] |= own | ingress
    zone = onezones.make(namespace, manifest, replicas)
    zone.wait_until_reconciled()
    authority = https.secret(zone, f"{zone.name}-console-ca")["ca.crt"].decode()
    transport = {"serverName": f"{zone.name}.{namespace}.svc", "rootCAs": [authority]}
    controller.configure(serversTransports={"zone": transport})
    return zone


def log_in(page: Page, zone: onezones.Zone) -> Visit:
    """Log in at the address in the zone's status, once Traefik routes it."""
    url = zone.get()["status"]["console"]["url"]
    kube.wait_until("the Ingress is served", lambda: status_of(page, url) == 200, timeouts.ROUTE)
    visit = Visit(page, url)
    browser.log_in(page, url, zone.session())
    return visit


def status_of(page: Page, url: str) -> int | None:
    try:
        response = page.goto(url)
    except Error:
        return None
    return response and response.status


def test_keys_reach_a_guest_also_after_every_server_has_restarted(
    namespace: str, controller: traefik.Traefik, page: Page, tmp_path: Path
) -> None:
    certificate, key = tmp_path / "tls.crt", tmp_path / "tls.key"
    kube.run(
        "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={HOST}",
        "-addext", f"subjectAltName=DNS:{HOST}", "-keyout", key, "-out", certificate,
    )  # fmt: skip
    secret = ("secret", "tls", "onezone-console-tls", "--cert", certificate, "--key", key)
    kube.kubectl("-n", namespace, "create", *secret)
    zone = exposed(namespace, controller, 3, {})
    with with_hosts(zone, tmp_path) as cloud:
        template = vm_template(cloud.import_image("linux", guests.linux()), guests.LINUX_MEMORY_MB)
        template = template.replace('"$NAME"', f'"$NAME", START_SCRIPT_BASE64="{SHELL_ON_SCREEN}"')
        vm = cloud.deploy(f"{template}\nGRAPHICS = [TYPE = VNC]", cloud.lab.hosts[0])
        address = cloud.address(vm)

        def type_host_name(name: str) -> None:
            visit.sees("Connected")
            page.get_by_label("Line to type").fill(f"hostname {name}")
            page.keyboard.press("Enter")
            settle(lambda: (found := guests.wait_for_page(address)["hostname"]) != name and found)

        assert status_of(page, f"https://{HOST}/RPC2") == 404
        visit = log_in(page, zone)
        assert visit.url == f"https://{HOST}/console/"
        assert page.reload().security_details()["subjectName"] == HOST
        assert [each["secure"] for each in page.context.cookies()] == [True]
        visit.go(f"vms/{vm}/screen", "Connected")
        guests.wait_for_page(address)
        type_host_name("through-traefik")

        # Whichever server holds the page's connections, it goes.
        for server in zone.pods():
            kube.kubectl("-n", namespace, "delete", "pod", server, seconds=timeouts.STEP)
            kube.wait_until(f"{server} is back", lambda s=server: is_ready(zone, s), timeouts.STEP)
        type_host_name("after-restarts")
        assert visit.faults == []


def is_ready(zone: onezones.Zone, server: str) -> bool:
    return kube.is_ready(kube.kubectl_json("-n", zone.namespace, "get", "pod", server))


def test_without_a_secret_the_console_is_served_only_with_the_default_certificate(
    namespace: str, controller: traefik.Traefik, page: Page
) -> None:
    zone = exposed(namespace, controller, 1, {"tlsSecretRef": None})
    visit = log_in(page, zone)
    assert visit.url == f"https://{HOST}/console/"
    visit.go("zone", f"{zone.name}-0")
    assert visit.received
    assert visit.faults == []
    assert status_of(page, f"http://{HOST}/console/") == 404

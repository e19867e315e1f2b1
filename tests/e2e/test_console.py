"""The console is served from the image, and `kubectl onezone console` outlives a server."""

import json
import ssl
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager

from tests.e2e import https, kube, onezones, plugin, timeouts

pytestmark = timeouts.limit(600)

ASK = """
import ssl, urllib.request
context = ssl.create_default_context(cafile="/etc/one/tls/ca.crt")
answers = (urllib.request.urlopen({url!r}, timeout=9, context=context) for _ in range({times}))
print({{answer.status for answer in answers}})
"""


@contextmanager
def opened(zone: onezones.Zone) -> Iterator[str]:
    """The address that the plugin prints. It ignores SIGINT, as in a script's background."""
    command = ["env", "--ignore-signal=INT", plugin.PROGRAMS / "kubectl-onezone"]
    command += ["console", zone.name, "-n", zone.namespace]
    with subprocess.Popen([*command, "--no-browser"], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        try:
            yield process.stdout.readline().strip()
        finally:
            process.terminate()
            try:
                process.wait(timeouts.CALL)
            finally:
                process.kill()


class Browser:
    """Keeps cookies, and sends the headers that the page sends."""

    def __init__(self, url: str, authority: bytes) -> None:
        self.url = url
        context = ssl.create_default_context(cadata=authority.decode())
        self.opener = urllib.request.build_opener(
            urllib.request.HTTPCookieProcessor(), urllib.request.HTTPSHandler(context=context)
        )

    def ask(self, path: str, body: object = None) -> str:
        headers = {
            "Origin": self.url.removesuffix("/console/"),
            "X-OneZone-Console": "1",
            "Content-Type": "application/json",
        }
        data = None if body is None else json.dumps(body).encode()
        try:
            request = urllib.request.Request(self.url + path, data, headers)
            with self.opener.open(request, timeout=timeouts.CALL) as response:
                return str(response.read().decode())
        except OSError as error:
            raise kube.CommandFailed(f"{path}: {error}") from error


def test_a_login_outlives_its_server(zone: onezones.Zone) -> None:
    user, _, password = zone.session().partition(":")
    with opened(zone) as url:
        browser = Browser(url, https.secret(zone, f"{zone.name}-tls")["ca.crt"])
        assert "<html" in browser.ask("")
        assert "class RFB" in browser.ask("novnc/core/rfb.js")
        assert "inflate" in browser.ask("novnc/vendor/pako/lib/zlib/inflate.js")
        browser.ask("session", {"user": user, "password": password})
        # The plugin starts with the first server.
        kube.kubectl("-n", zone.namespace, "delete", "pod", zone.pods()[0], seconds=timeouts.STEP)
        kube.wait_until("it still works", lambda: user in browser.ask("session"), timeouts.STEP)
    zone.wait_until_ready(3, timeouts.SERVER_BACK)


def test_the_service_avoids_a_fenced_server_and_needs_no_quorum(zone: onezones.Zone) -> None:
    def served_by(service: str) -> set[str]:
        selector = f"kubernetes.io/service-name={zone.name}-{service}"
        slices = kube.kubectl_json("-n", zone.namespace, "get", "endpointslices", "-l", selector)
        endpoints = (each for item in slices["items"] for each in item["endpoints"])
        return {each["targetRef"]["name"] for each in endpoints if each["conditions"]["ready"]}

    def answers(times: int) -> bool:
        url = zone.get()["status"]["console"]["url"]
        return zone.python(last, ASK.format(url=url, times=times)).strip() == "{200}"

    last, second, third = zone.pods()
    zone.patch(fencedServers=[third])
    kube.wait_until("it is left out", lambda: served_by("console") == {last, second}, timeouts.STEP)
    kube.wait_until("no request fails", lambda: answers(30), timeouts.ROUTE)

    annotate = ("-n", zone.namespace, "annotate", "onezone", zone.name)
    kube.kubectl(*annotate, "onezone.dev/fence-beyond-quorum=true")
    zone.patch(fencedServers=[second, third])
    kube.wait_until("no server is ready", lambda: not served_by("any"), timeouts.STEP)
    kube.wait_until("the last server answers", lambda: answers(1), timeouts.STEP)
    zone.patch(fencedServers=[])
    kube.kubectl(*annotate, "onezone.dev/fence-beyond-quorum-")
    zone.wait_until_ready(3)
    assert served_by("console") == set(zone.pods())


def test_it_can_be_exposed_and_switched_off(namespace: str) -> None:
    def objects() -> list[str]:
        names = kube.kubectl("-n", namespace, "get", "services,ingresses", "-o", "name").split()
        return [name for name in names if name.endswith("-console")]

    zone = onezones.make(namespace, onezones.example("console"), 1)
    assert len(objects()) == 2
    url = plugin.onezone(zone, "console", zone.name, "--no-browser")
    assert url == "https://cloud.example.org/console/\n"

    zone.patch(console={"enabled": False, "ingress": None})
    zone.wait_until_ready(1)
    assert objects() == []
    script = (
        "import http.client; server = http.client.HTTPConnection('localhost', 2633)\n"
        "server.request('GET', '/console/'); print(server.getresponse().status)"
    )
    assert zone.python(zone.leader(), script).strip() == "404"

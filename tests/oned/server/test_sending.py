"""The sending process, against a mail server and a webhook on loopback."""

import ssl
import subprocess
from http import HTTPStatus

import pytest

from lab.processes import free_ports
from lab.receivers import SECRET, Mailbox, Webhook
from oned.resources.notifications.messages import Message
from oned.server.notifier.sending import send

pytestmark = pytest.mark.integration

MESSAGE = Message("[prod] Überlast", "Problem: <it> is down.\nWhat to do: start it.", "failure")


async def test_mail_arrives_as_plain_text():
    with Mailbox() as mailbox:
        assert await send(mailbox.url, MESSAGE) == ""
        assert "no STARTTLS" in await send(mailbox.url.replace("mailto", "mailtos"), MESSAGE)
    assert [(it.title, it.body.strip()) for it in mailbox.messages] == [MESSAGE[:2]]


async def test_a_plain_url_gets_json_or_a_heartbeat_with_its_parameters():
    with Webhook() as hook:
        assert await send(f"{hook.url}?token=a%2Bb&Key=2", MESSAGE) == ""
        assert await send(f"{hook.url}?token=a%2Bb&Key=2", None) == ""
    assert hook.paths == [f"/hook/{SECRET}?token=a%2Bb&Key=2"] * 2
    assert ([it[:2] for it in hook.messages], len(hook.beats)) == ([MESSAGE[:2]], 1)


@pytest.mark.parametrize("message", [MESSAGE, None])
async def test_a_failure_names_its_cause_but_not_the_url(message):
    with Webhook() as hook:
        hook.status = HTTPStatus.FORBIDDEN
        assert await send(hook.url, message) == "it answered with the HTTP status 403"
        hook.open.clear()
        assert await send(hook.url, message, 2) == "it did not answer within 2 seconds"
    (port,) = free_ports(1)
    assert await send(f"http://127.0.0.1:{port}/{SECRET}", message) == "it refused the connection"


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("syslog://", "only mail and services on HTTP"),
        (f"nothing://{SECRET}", "unknown scheme"),
        (f"http://[{SECRET}", "unknown scheme"),
    ],
)
async def test_what_does_not_use_the_network_is_refused(url, expected):
    assert expected in await send(url, MESSAGE)


async def test_a_url_reads_no_file_of_the_server(tmp_path):
    (template := tmp_path / "card.json").write_text('{"title": "a", "message": "a file"}')
    with Webhook() as hook:
        url = f"workflow://{hook.url.split('/')[2]}/abcdef/ghijkl"
        assert "TLS" in await send(url, MESSAGE), "it does not get as far as the connection"
        assert "names a file" in await send(f"{url}?template={template}", MESSAGE)


async def test_the_machines_own_cas_are_trusted_and_no_others(tmp_path, monkeypatch):
    certificate, key = tmp_path / "cert.pem", tmp_path / "key.pem"
    request = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=lab -addext"
    files = ("subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key)
    subprocess.run([*request.split(), *files], check=True, capture_output=True)  # noqa: ASYNC221
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    with Webhook(context) as hook:
        assert "certificate is not trusted" in await send(hook.url, MESSAGE)
        monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
        assert await send(hook.url, MESSAGE) == ""


@pytest.mark.parametrize("status", [302, 307])
@pytest.mark.parametrize("message", [MESSAGE, None])
async def test_a_redirect_to_a_login_page_is_no_delivery(message, status):
    with Webhook() as proxy, Webhook() as login:
        proxy.status, proxy.location = status, login.url
        reason = await send(proxy.url, message)
    assert ("a redirect" in reason, SECRET in reason, login.paths) == (True, False, [])


async def test_no_option_or_missing_target_makes_a_redirect_a_delivery():
    with Webhook() as proxy, Webhook() as login:
        proxy.status = HTTPStatus.FOUND
        assert await send(proxy.url, None) == "it answered with the HTTP status 302"
        proxy.location = login.url
        url = f"{proxy.url.replace('http', 'json')}?redirect=yes"
        assert ("a redirect" in await send(url, MESSAGE), login.paths) == (True, [])

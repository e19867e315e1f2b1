"""``onezone connect`` against small HTTPS servers. tests/clients has it against real zones."""

import http.server
import ssl
import threading
import xmlrpc.client

import pytest

from oned.cli.client import ClientError, UntrustedError, client_from_environment
from oned.cli.command import exit_code
from oned.cli.programs.onezone.commands import onezone
from oned.cli.programs.onezone.first_contact import parse_address, parse_fingerprint
from oned.cli.toolkit.resource import CommandError
from oned.net import pki, tls

ZONE = "<ZONE><ID>0</ID><NAME>zone</NAME><TEMPLATE><ENDPOINT>{}</ENDPOINT></TEMPLATE></ZONE>"


class Port:
    """Serves ``bundle`` at /ca.crt and a few methods, under a certificate of ``issuer``."""

    def __init__(self, issuer, hosts):
        self.bundle = issuer.certificate_pem if issuer else b""
        self.requests = []
        self.zone_endpoint = ""
        port = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                port.requests.append(str(self.headers))
                self.reply(200 if port.bundle else 404, port.bundle)

            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                port.requests.append(f"{self.headers}{body}")
                answer = {
                    "system.listMethods": ["one.system.version"],
                    "one.system.config": [True, "<A/>", 0],
                    "one.zone.info": [True, ZONE.format(port.zone_endpoint), 0],
                    "one.zonepool.info": [True, "<ZONE_POOL/>", 0],
                }[xmlrpc.client.loads(body)[1]]
                if self.path != "/RPC2":
                    return self.reply(404, b"")
                return self.reply(200, xmlrpc.client.dumps((answer,), methodresponse=True).encode())

            def reply(self, status, body):
                self.send_response(status)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *arguments):
                pass

        self.server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server.server_port}"
        self.endpoint = f"{'https' if issuer else 'http'}://{self.address}/RPC2"
        if issuer:
            self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self.present(issuer, hosts)
            self.server.socket = self.context.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, args=(0.01,), daemon=True).start()

    def present(self, issuer, hosts=("127.0.0.1",)):
        key = pki.create_key()
        certificate = pki.sign_api(issuer, hosts=hosts, key=key.public_key())
        tls.load_chain_from_memory(self.context, certificate + pki.files.key_pem(key))


@pytest.fixture
def serve():
    ports = []

    def start(issuer, hosts=("127.0.0.1",)):
        ports.append(Port(issuer, hosts))
        return ports[-1]

    yield start
    for port in ports:
        port.server.shutdown()
        port.server.server_close()


@pytest.fixture
def ca(tmp_path):
    return pki.create_authority(tmp_path / "ca")


@pytest.fixture
def other_ca(tmp_path, ca):
    """It has the same name as ``ca``, as a successor does."""
    return pki.create_authority(tmp_path / "other", ca.zone_uuid)


class User:
    def __init__(self, home, capsys):
        self.environ = {"HOME": str(home), "ONE_LOCATION": str(home)}
        self.settings = home / ".one"
        self._capsys = capsys

    def run(self, *words, code=0):
        result = exit_code(onezone, "onezone", words)
        output = "".join(self._capsys.readouterr())
        assert result == code, output
        return output

    def connect(self, address, authority=None, code=0):
        flags = ["--fingerprint", pki.fingerprint(authority.certificate)] if authority else []
        return self.run("connect", address, *flags, code=code)

    def is_refused(self, address, authority=None):
        before = self.files()
        output = self.connect(address, authority, code=255)
        assert self.files() == before
        return output

    def files(self):
        return {path: path.is_file() and path.read_bytes() for path in self.settings.rglob("*")}

    def trusts(self, endpoint, **variables):
        client = client_from_environment(self.environ | variables, endpoint, "a:b")
        try:
            return bool(client.call("one.system.config"))
        except UntrustedError:
            return False


@pytest.fixture
def user(tmp_path, monkeypatch, capsys):
    (tmp_path / "home").mkdir()
    created = User(tmp_path / "home", capsys)
    for name in ("ONE_XMLRPC", "ONE_AUTH", "ONE_CERT_DIR", "ONE_DISABLE_SSL_VERIFY"):
        monkeypatch.delenv(name, raising=False)
    for name, value in created.environ.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr("oned.cli.credentials.SYSTEM_DIRECTORY", tmp_path / "system")
    # The system's usual CAs take long to load.
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.crt"))
    return created


@pytest.mark.parametrize(
    ("address", "endpoint"),
    [
        (" Zone.Example.org\r\n", "https://zone.example.org:2633/RPC2"),
        ("192.0.2.1:8443", "https://192.0.2.1:8443/RPC2"),
        ("2001:DB8:0::1", "https://[2001:db8::1]:2633/RPC2"),
        ("[2001:db8::1]", "https://[2001:db8::1]:2633/RPC2"),
        ("[::1]:80", "https://[::1]:80/RPC2"),
        ("zöne.example", "https://xn--zne-sna.example:2633/RPC2"),
        ("zone/RPC2", "https://zone:2633/RPC2"),
        ("HTTPS://zone/", "https://zone:2633/RPC2"),
        ("https://zone/api/RPC2", "https://zone/api/RPC2"),
        ("https://zone:2633/console/#/vms", "https://zone:2633/RPC2"),
        ("http://zone", "http://zone:2633/RPC2"),
    ],
)
def test_an_address_becomes_an_endpoint(address, endpoint):
    assert parse_address(address) == endpoint


@pytest.mark.parametrize(
    "address",
    ["", "a b", "a:0", "a:65536", "a:b", "..", "ftp://a", "[::1", "192.0.2.1/24", "a?b", "a:s3@b"],
)
def test_a_bad_address_is_refused(address):
    with pytest.raises(CommandError, match="address") as refusal:
        parse_address(address)
    assert "s3" not in str(refusal.value)


def test_the_spellings_of_a_fingerprint():
    pairs = ":".join(["AB"] * 32)
    for text in ("ab" * 32, pairs, f"SHA256:{pairs}", f"sha256 Fingerprint={pairs}\r\n"):
        assert parse_fingerprint(text) == "ab" * 32
    for text in ("", "ab" * 20, "ab" * 33, "xy" * 32):
        with pytest.raises(CommandError, match="64 hexadecimal digits"):
            parse_fingerprint(text)


def test_the_ca_is_trusted_only_for_its_endpoint(user, serve, ca):
    zone, stranger = serve(ca, ("127.0.0.1", "localhost")), serve(ca)
    user.connect(zone.address, ca)
    assert (user.settings / "one_endpoint").read_text() == f"{zone.endpoint}\n"
    assert user.trusts(zone.endpoint)
    assert not user.trusts(stranger.endpoint)
    assert not user.trusts(zone.endpoint.replace("127.0.0.1", "localhost"))


def test_no_login_is_sent_and_a_former_zone_is_named(user, serve, ca):
    user.settings.mkdir()
    (user.settings / "one_auth").write_text("alice:secret\n")
    (user.settings / "one_endpoint").write_text("\ufeffhttp://former:2633/RPC2\r\n")
    zone = serve(ca)
    output = user.connect(zone.address, ca)
    assert "It replaces http://former:2633/RPC2." in output
    assert output.endswith("oneuser login NAME --force\n")
    assert not [text for text in zone.requests if "secret" in text or "Authorization" in text]
    assert user.connect(zone.address, ca).endswith("Commands still log in as alice.\n")


def test_nothing_is_saved_for_an_unverified_zone(user, serve, ca, other_ca, monkeypatch):
    monkeypatch.setenv("ONE_DISABLE_SSL_VERIFY", "1")
    zone = serve(ca)
    assert "add --fingerprint" in user.is_refused(zone.address)
    assert "no CA with this fingerprint" in user.is_refused(zone.address, other_ca)
    assert "not the API" in user.is_refused(f"{zone.address}/other", ca)
    zone.bundle += other_ca.certificate_pem
    assert "did not issue" in user.is_refused(zone.address, other_ca)
    for zone.bundle in (b"", b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"):
        assert "gives no CA" in user.is_refused(zone.address, ca)


def test_a_name_that_the_certificate_lacks(user, serve, ca):
    output = user.is_refused(serve(ca, ("zone.example", "192.0.2.1")).address, ca)
    assert "does not name 127.0.0.1. Connect to one of its names: zone.example, 192.0.2.1" in output


def test_plain_http_must_be_asked_for(user, serve, ca):
    zone = serve(None)
    assert "does not serve HTTPS" in user.is_refused(zone.address, ca)
    assert "cannot verify plain HTTP" in user.is_refused(zone.endpoint, ca)
    assert "clear text" in user.connect(zone.endpoint)
    assert list(user.files()) == [user.settings / "one_endpoint"]


def test_a_second_run_follows_a_rotation(user, serve, ca, other_ca):
    zone = serve(ca)
    user.connect(zone.address, ca)
    zone.bundle += other_ca.certificate_pem
    user.connect(zone.address)
    zone.present(other_ca)
    assert user.trusts(zone.endpoint)
    assert "leave out --fingerprint" in user.is_refused(zone.address, ca)

    zone.bundle = other_ca.certificate_pem
    user.connect(zone.address)
    zone.present(ca)
    assert not user.trusts(zone.endpoint)
    assert "not the saved one" in user.is_refused(zone.address)


def test_a_ca_of_the_system_replaces_the_saved_one(user, serve, ca, other_ca, tmp_path):
    (tmp_path / "system.crt").write_bytes(other_ca.certificate_pem)
    zone = serve(ca)
    user.connect(zone.address, ca)
    zone.present(other_ca)
    assert not user.trusts(zone.endpoint)
    assert "SSL_CERT_FILE" not in user.connect(zone.address)
    assert user.trusts(zone.endpoint)


@pytest.mark.parametrize("name", ["ONE_XMLRPC", "ONE_CERT_DIR", "ONE_DISABLE_SSL_VERIFY"])
@pytest.mark.usefixtures("other_ca")
def test_a_variable_that_wins_is_named(user, serve, ca, monkeypatch, name):
    other = str(user.settings.parents[1] / "other")
    monkeypatch.setenv(name, other if name == "ONE_CERT_DIR" else "1")
    zone = serve(ca)
    assert f"unset {name}" in user.connect(zone.address, ca)
    assert not user.trusts(zone.endpoint, ONE_CERT_DIR=other)


def test_a_damaged_ca_is_reported_and_replaced(user, serve, ca):
    zone = serve(ca)
    user.connect(zone.address, ca)
    (path,) = user.settings.rglob("ca.crt")
    path.write_bytes(b"\xef\xbb\xbf" + ca.certificate_pem.replace(b"\n", b"\r\n"))
    assert user.trusts(zone.endpoint)
    path.write_text("")
    with pytest.raises(ClientError, match=r"ca\.crt is unusable: it is empty"):
        user.trusts(zone.endpoint)
    user.connect(zone.address, ca)
    assert user.trusts(zone.endpoint)


def test_set_reaches_the_zone_under_its_other_name(user, serve, ca):
    zone = serve(ca, ("127.0.0.1", "localhost"))
    zone.zone_endpoint = zone.endpoint.replace("127.0.0.1", "localhost")
    user.connect(zone.address, ca)
    assert "Warning" not in user.run("set", "0", "--user", "a", "--password", "b")
    assert user.trusts(zone.zone_endpoint)


def test_a_server_trusts_the_ca_of_its_own_api(user, serve, ca, other_ca, tmp_path):
    (tmp_path / "home/etc").mkdir()
    (tmp_path / "home/etc/oned.conf").write_text(
        f'API_TLS = [ CERTIFICATE = "/c", KEY = "/k", CA = "{tmp_path}/ca/ca.crt" ]'
    )
    assert user.trusts(serve(ca).endpoint)
    assert not user.trusts(serve(other_ca).endpoint)

"""``onezone configure`` writes the settings and keys of FireEdge and OneFlow."""

import hashlib

import pytest
import yaml

from oned.cli.programs.onezone import serversync
from oned.cli.programs.onezone.commands import onezone
from oned.cli.programs.onezone.shared_files import File
from oned.config import load_config

PASSWORD = "of the services"
FLOATING = 'RAFT_LEADER_HOOK = [ COMMAND = "vip", ARGUMENTS = "leader eth0 192.0.2.9/24" ]\n'
FIREEDGE = """\
# Edited by hand: größer
port: 8080   # behind a proxy
one_xmlrpc: 'http://old:2633/RPC2'  # the API
api_timeout: 120_000
default_zone:
  id: 0
  name: 'OpenNebula'

# How users log in
auth: 'remote'"""


class Machine:
    """A front-end's directories, and the zone that its server describes."""

    def __init__(self, root, front_end, run):
        self.root, self._front_end, self._run = root, front_end, run
        self.etc, self.keys = root / "etc", root / "var" / ".one"
        self.etc.mkdir(parents=True)
        self.keys.parent.mkdir()
        (self.etc / "oned.conf").write_text("PORT = 2633\n")
        front_end.answers["one.zone.raftstatus"] = "<RAFT><ZONE_ID>100</ZONE_ID></RAFT>"
        self.describe("http://localhost:2633/RPC2")
        self.set_password(PASSWORD, known=PASSWORD)

    def describe(self, endpoint, servers=1):
        pool = "".join(
            f"<SERVER><ENDPOINT>http://192.0.2.{n + 1}:2633/RPC2</ENDPOINT></SERVER>"
            for n in range(servers)
        )
        self._front_end.answers["one.zone.info"] = (
            f'<ZONE><NAME>east: "1" #2</NAME><TEMPLATE><ENDPOINT>{endpoint}</ENDPOINT></TEMPLATE>'
            f"<SERVER_POOL>{pool}</SERVER_POOL></ZONE>"
        )

    def set_password(self, password, known=""):
        self._front_end.answers["one.serveradmin.info"] = (
            f"<SERVERADMIN><PASSWORD_SHA256>{hashlib.sha256(password.encode()).hexdigest()}"
            f"</PASSWORD_SHA256><PASSWORD>{known}</PASSWORD></SERVERADMIN>"
        )

    def run(self, *arguments):
        return self._run(onezone, *arguments, "--endpoint", self._front_end.endpoint)

    def configure(self, *arguments):
        done = self.run("configure", *arguments)
        assert done.code == 0, done.err
        return done

    def settings(self, program):
        return yaml.safe_load((self.etc / f"{program}-server.conf").read_text())

    def files(self):
        return {
            path: (path.read_bytes(), path.stat().st_mode, path.stat().st_ino)
            for path in self.root.rglob("*")
            if path.is_file()
        }


@pytest.fixture
def machine(tmp_path, front_end, run, monkeypatch):
    monkeypatch.setenv("ONE_LOCATION", str(tmp_path / "one"))
    return Machine(tmp_path / "one", front_end, run)


def test_a_new_machine_gets_settings_and_private_keys(machine):
    done = machine.configure()
    assert not done.err
    assert PASSWORD not in done.out
    api, events = "http://127.0.0.1:2633/RPC2", "tcp://127.0.0.1:2101"
    assert machine.settings("oneflow") == {
        ":host": "127.0.0.1",
        ":port": 2474,
        ":one_xmlrpc": api,
        ":subscriber_endpoint": events,
    }
    fireedge = machine.settings("fireedge")
    assert (fireedge["one_xmlrpc"], fireedge["subscriber_endpoint"]) == (api, events)
    assert fireedge["default_zone"] == {"id": 100, "name": 'east: "1" #2', "endpoint": api}
    for name in ("sunstone_auth", "oneflow_auth"):
        assert (machine.keys / name).read_text() == f"serveradmin:{PASSWORD}\n"
    assert len((machine.keys / "fireedge_key").read_bytes()) == 32
    assert {path.stat().st_mode & 0o777 for path in machine.keys.iterdir()} == {0o600}
    assert (machine.root / "var/remotes/etc/im/kvm-probes.d/forecast.conf").exists()


def test_a_second_run_and_a_dry_run_write_nothing(machine):
    before = machine.files()
    assert "+:one_xmlrpc" in machine.configure("--dry-run", "--open-events").out
    assert machine.files() == before
    machine.configure("--open-events")
    before = machine.files()
    assert machine.configure("--open-events").out == "The settings and keys are up to date.\n"
    assert machine.files() == before


@pytest.mark.parametrize(
    "saved",
    [
        FIREEDGE.encode(),
        FIREEDGE.replace("\n", "\r\n").encode("utf-8-sig"),
        f"---\n{FIREEDGE}\n".encode("utf-16"),
    ],
)
def test_other_settings_and_comments_are_kept(machine, saved):
    path = machine.etc / "fireedge-server.conf"
    path.write_bytes(saved)
    path.chmod(0o644)
    machine.configure("fireedge")
    text, settings = path.read_text(), machine.settings("fireedge")
    assert "# Edited by hand: größer\nport: 8080   # behind a proxy\n" in text
    assert 'one_xmlrpc: "http://127.0.0.1:2633/RPC2" # the API\napi_timeout: 120_000\n' in text
    assert "\n\n# How users log in\nauth: 'remote'\n" in text
    assert settings["default_zone"]["id"] == 100
    assert path.stat().st_mode & 0o777 == 0o644
    assert next(machine.etc.glob("backup-*/fireedge-server.conf")).read_bytes() == saved
    assert not (machine.etc / "oneflow-server.conf").exists()


@pytest.mark.parametrize(
    "text",
    [
        "# Only a comment\n",
        "# Licence\n\n---\n# Levels\n:log:\n    :level: :info\n    :to: syslog\n",
        ":hosts:\n  - a  # first\n  - b\n\n# The end\n",
    ],
)
def test_new_settings_follow_the_unchanged_text(machine, text):
    path = machine.etc / "oneflow-server.conf"
    path.write_text(text)
    machine.configure("oneflow")
    assert path.read_text().startswith(f'{text}:host: "127.0.0.1"\n')


def test_a_mapping_keeps_its_other_items(machine):
    (machine.etc / "fireedge-server.conf").write_text("default_zone:\n  id: 0\n  mine: 1\n")
    machine.configure("fireedge")
    assert machine.settings("fireedge")["default_zone"].items() > {("id", 100), ("mine", 1)}


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("port: 1\nsecret: 'hush\n", "not valid YAML"),
        ("- a\n", "must consist of settings"),
        ("secret: hush\nsecret: hush\n", "write each setting once"),
        ("default_zone: &a {id: 0}\nother: *a\n", "cannot be edited"),
    ],
)
def test_a_file_that_cannot_be_edited_changes_nothing(machine, text, cause):
    (machine.etc / "fireedge-server.conf").write_text(text)
    before, done = machine.files(), machine.run("configure")
    assert done.code
    assert cause in done.err
    assert "fireedge-server.conf" in done.err
    assert "hush" not in done.err
    assert machine.files() == before


@pytest.mark.parametrize(
    ("key", "is_kept"), [("k" * 32, True), ("k" * 32 + "\n", True), ("k", False)]
)
def test_the_key_has_32_bytes_and_a_usable_one_is_kept(machine, key, is_kept):
    machine.keys.mkdir()
    path = machine.keys / "fireedge_key"
    path.write_text(key)
    path.chmod(0o644)
    machine.configure()
    assert (len(path.read_bytes()), path.stat().st_mode & 0o777) == (32, 0o600)
    assert (path.read_text() == "k" * 32) == is_kept


def test_a_changed_password_is_taken_from_one_file(machine):
    machine.configure()
    machine.set_password("new:one")
    before, done = machine.files(), machine.run("configure")
    assert done.code
    assert f"Write serveradmin:PASSWORD into {machine.keys / 'sunstone_auth'}" in done.err
    assert machine.files() == before
    (machine.keys / "sunstone_auth").write_bytes(b"\xef\xbb\xbfserveradmin:new:one\r\n")
    machine.configure()
    for name in ("sunstone_auth", "oneflow_auth"):
        assert (machine.keys / name).read_bytes() == b"serveradmin:new:one\n"


def test_with_a_floating_ip_every_fireedge_reaches_the_leaders_oneflow_and_events(machine):
    (machine.etc / "oned.conf").write_text(FLOATING)
    (machine.etc / "oneflow-server.conf").write_text(":host: 127.0.0.1\n:port: 2500\n")
    machine.describe("http://192.0.2.9:2633/RPC2", servers=3)
    assert "FireEdge gets no live updates" in machine.configure().err
    assert machine.settings("fireedge")["oneflow_server"] == "http://192.0.2.9:2500"
    assert machine.settings("oneflow")[":host"] == "0.0.0.0"
    assert not machine.configure("--open-events").err
    config = load_config(machine.etc / "oned.conf", {})
    assert config.events.options[:2] == ("0.0.0.0", 2101)
    assert config.leader_hook is not None


@pytest.mark.parametrize(
    ("endpoint", "warning"),
    [
        ("http://192.0.2.1:2633/RPC2", "fails when that server does"),
        ("http://localhost:2633/RPC2", "only the FireEdge on the leader shows services"),
    ],
)
def test_an_endpoint_that_does_not_work_is_named(machine, endpoint, warning):
    machine.describe(endpoint, servers=3)
    assert warning in machine.configure().err


def test_with_tls_they_call_this_machine_and_trust_the_ca_for_the_zones_endpoint(machine):
    (machine.etc / "oned.conf").write_text(
        'API_TLS = [ CERTIFICATE = "/tls.crt", KEY = "/tls.key", CA = "/etc/one/tls/ca.crt" ]\n'
    )
    (machine.etc / "oneflow-server.env").write_text("RUBYOPT=-W0\n")
    machine.describe("https://cloud.example:2633/RPC2")
    machine.configure()
    assert machine.settings("oneflow")[":one_xmlrpc"] == "http://127.0.0.1:2633/RPC2"
    assert [(machine.etc / f"{it}-server.env").read_text() for it in ("oneflow", "fireedge")] == [
        'RUBYOPT=-W0\nSSL_CERT_FILE="/etc/one/tls/ca.crt"\n',
        'NODE_EXTRA_CA_CERTS="/etc/one/tls/ca.crt"\n',
    ]


def test_serversync_copies_the_keys_and_restarts_their_service(machine, monkeypatch):
    """SSH and systemd are replaced here; tests/hosts runs them between machines."""
    machine.configure()
    theirs = {"fireedge_key": File(b"t" * 32, 0o644), "one_auth": File(b"not shared")}
    remote = {"/etc/one": {"oned.conf": File(b"PORT = 2633\n")}, str(machine.keys): theirs}
    restarted = []
    monkeypatch.setattr(serversync, "_fetch", lambda _, folder, __: remote.get(folder, {}))
    monkeypatch.setattr(serversync, "_sync_scripts", lambda *_, **__: 0)
    monkeypatch.setattr(serversync, "restart", restarted.extend)
    assert "Files that differ: 1." in machine.run("serversync", "other", "--dry-run").out
    assert machine.run("serversync", "other").code == 0
    key = machine.keys / "fireedge_key"
    assert (key.read_bytes(), key.stat().st_mode & 0o777) == (b"t" * 32, 0o600)
    assert not (machine.keys / "one_auth").exists()
    assert restarted == ["opennebula-fireedge"]
    assert "is the same" in machine.run("serversync", "other").out

"""When a command repeats a call, where, and with which key. The servers follow scripts."""

import http.server
import json
import threading
import time
import xmlrpc.client

import pytest

from oned.cli import failover
from oned.cli.client import Client, ClientError
from oned.resources.catalogue import all_methods

WRITE, READ = "one.vm.allocate", "one.vm.info"


class Server(http.server.ThreadingHTTPServer):
    """Answers probes with ``probe``, and takes the next of ``steps`` for each call."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.endpoint = f"http://127.0.0.1:{self.server_port}/RPC2"
        self.probe = {
            "history": "h",
            "term": 1,
            "has_leader": True,
            "leader_seconds": 0,
            "keeps_receipts": True,
            "servers": [],
        }
        self.steps = []
        self.keys = []
        self.probes = 0
        self.changes = {}
        self.is_over = threading.Event()

    def client(self, seconds=20):
        return failover.with_failover(Client(self.endpoint, "a:b", seconds))


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.probes += 1
        self.reply(json.dumps(self.server.probe) if self.server.probe else "Not found")

    def do_POST(self):
        server = self.server
        self.rfile.read(int(self.headers["Content-Length"]))
        server.keys.append(self.headers["Idempotency-Key"])
        if server.changes:
            server.probe |= server.changes
        match step := server.steps.pop(0) if server.steps else "reset":
            case "reset":
                pass
            case "silent":
                server.is_over.wait(30)
            case "done" | "slow":
                time.sleep(0.4 if step == "slow" else 0)
                self.reply(xmlrpc.client.dumps(([True, 7, 0],), methodresponse=True))
            case (kind, code):
                self.reply(xmlrpc.client.dumps(([False, "No", code],), methodresponse=True), kind)

    def reply(self, text, kind=""):
        self.send_response(200)
        self.send_header("X-One-Failure", kind)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *arguments):
        pass


@pytest.fixture
def start(monkeypatch):
    servers = []

    def start(*steps):
        # In other tests, a short pause of the machine would pass for silence.
        if "silent" in steps or "slow" in steps:
            monkeypatch.setattr(failover, "SILENCE_SECONDS", 0.1)
        servers.append(server := Server())
        server.steps = list(steps)
        threading.Thread(target=server.serve_forever, args=(0.002,), daemon=True).start()
        return server

    yield start
    for server in servers:
        server.is_over.set()
        server.shutdown()
        server.server_close()


def kind_of_failure(client):
    with pytest.raises(ClientError) as caught:
        client.call(WRITE)
    return caught.value.kind


def test_no_write_is_taken_for_a_read():
    registry = all_methods()
    writes = [
        name for name in registry.names() if name.startswith("one.") and registry.get(name).writes
    ]
    assert WRITE in writes
    assert not list(filter(failover.is_read, writes))


@pytest.mark.parametrize("step", ["reset", ("unknown", 0x2000), ("transient", 0x2000)])
def test_a_write_is_repeated_with_its_key_and_the_next_has_another(start, step):
    server = start(step, "done", "done")
    client = server.client()
    assert (client.call(WRITE), client.call(WRITE)) == (7, 7)
    first, again, other = server.keys
    assert first == again != other


@pytest.mark.parametrize("probe", [None, {"keeps_receipts": False}], ids=["OpenNebula", "level 8"])
def test_a_write_without_a_receipt_is_not_repeated_even_if_the_level_rises(start, probe):
    server = start("reset", "done")
    server.changes, server.probe = server.probe, server.probe | probe if probe else {}
    assert kind_of_failure(server.client()) == "unknown"
    assert server.keys == [None]


def test_one_read_needs_no_probe_and_is_repeated_anywhere(start):
    server = start("reset", "done")
    assert server.client().call(READ) == 7
    assert (server.keys, server.probes) == ([None, None], 0)


@pytest.mark.parametrize("method", [READ, WRITE])
def test_silence_ends_with_a_new_leader(start, method):
    server = start("silent", "done")
    server.changes = {"term": 2}
    assert server.client().call(method) == 7


@pytest.mark.parametrize(("method", "age"), [(READ, 3600), (WRITE, 0)])
def test_a_slow_call_is_awaited(start, method, age):
    server = start("slow")
    server.probe["leader_seconds"] = age
    assert server.client().call(method) == 7
    assert len(server.keys) == 1


@pytest.mark.parametrize("history", ["h", "of another zone"])
def test_only_a_server_of_the_same_zone_gets_the_repetition(start, history):
    old, new = start("silent"), start("done")
    old.probe["servers"] = [old.endpoint, new.endpoint]
    new.probe |= {"term": 2, "history": history}
    if history == "h":
        assert old.client().call(WRITE) == 7
        assert new.keys == old.keys
    else:
        assert kind_of_failure(old.client(1)) == "unknown"
        assert not new.keys


@pytest.mark.parametrize(
    ("answer", "kind"),
    [
        (("refused", 0x800), "refused"),
        (("refused", 0x100), "unknown"),
        (("transient", 0x2000), "unknown"),
    ],
)
def test_after_a_lost_answer_only_the_true_one_says_that_nothing_was_changed(start, answer, kind):
    assert kind_of_failure(start("reset", *[answer] * 20).client(0.7)) == kind


@pytest.fixture
def saved(start, tmp_path, monkeypatch):
    """Two servers. The first is the saved endpoint, which an earlier command has called."""
    first, second = start("done"), start("done")
    first.probe["servers"] = second.probe["servers"] = [first.endpoint, second.endpoint]
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".one").mkdir()
    (tmp_path / ".one/one_endpoint").write_text(f"{first.endpoint}\n")
    assert first.client().call(WRITE) == 7
    first.shutdown()  # The kernel still accepts connections, as for a frozen process.
    return first, second


@pytest.mark.parametrize("method", [READ, WRITE])
@pytest.mark.parametrize("is_dead", [False, True])
def test_a_later_command_knows_the_servers_behind_the_saved_endpoint(saved, method, is_dead):
    first, second = saved
    if is_dead:
        first.server_close()
    assert first.client().call(method) == 7
    assert len(second.keys) == 1


@pytest.mark.parametrize("change", ["another zone", "another endpoint", "a broken file"])
def test_remembered_servers_get_no_call_after(saved, tmp_path, change):
    first, second = saved
    first.server_close()
    if change == "another zone":
        second.probe["history"] = "other"
    else:
        name = "one_endpoint" if change == "another endpoint" else "one_servers"
        (tmp_path / ".one" / name).write_text("[1]")
    assert (kind_of_failure(first.client(0.3)), second.keys) == ("transient", [])


def test_a_refused_login_is_not_repeated(start):
    server = start(("transient", 0x100), "done")
    assert kind_of_failure(server.client()) == "transient"


def test_a_write_that_may_have_run_is_not_repeated_in_a_restored_zone(start):
    server = start("reset", "done")
    server.changes = {"history": "restored"}
    assert kind_of_failure(server.client(seconds=0.5)) == "unknown"
    assert len(server.keys) == 1

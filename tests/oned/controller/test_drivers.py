"""What needs no host. The SSH driver meets a real one in tests/cloud/test_ssh_driver.py."""

import os
import socket
import subprocess
import sys
from contextlib import aclosing

import asyncssh
import pytest

from oned.agent.protocol import wire
from oned.controller.drivers.dummy import DummyDriver
from oned.controller.drivers.interface import LoginRefused, NotAttempted, Silent, Unreachable
from oned.controller.drivers.ssh import replies
from oned.controller.drivers.ssh.login import Login
from oned.controller.drivers.ssh.uploads import open_permitted
from oned.net.resolver import Resolver


@pytest.fixture
async def dummy():
    return await DummyDriver().connect("node", {"history": "h", "term": 1})


@pytest.fixture
async def report(dummy):
    reports = dummy.reports(hypervisor="dummy", datastores="/d", interval_seconds=60)
    async with aclosing(reports):
        return await anext(reports)


async def test_a_dummy_host_never_tells_a_new_leader_that_a_vm_is_off(dummy, report):
    assert (report["domains"], report["problems"]) == (None, [])
    for action, running in {"boot": True, "inspect": None, "shutdown": False}.items():
        assert (await dummy.run({"work": {"action": action}}, print)).get("running") is running


def test_a_zone_without_hosts_does_not_load_the_ssh_library():
    code = (
        "import sys, oned.controller.drivers.builtin as b; b.drivers(None)"
        "; print('asyncssh' in sys.modules)"
    )
    assert subprocess.check_output([sys.executable, "-c", code]) == b"False\n"


@pytest.mark.parametrize(
    "line",
    [
        b"[]\n",
        b'{"id": 1}',
        b'{"progress": "\xff"}\n',
        b'{"result": {"outcome": "fine"}}\n',
        b'{"result": {"outcome": "done", "size_mb": -1}}\n',
        b'{"result": {"outcome": "done", "format": "raw\'/><disk"}}\n',
        pytest.param(b'{"x": ' + b"[" * 100_000 + b"\n", id="deep"),
    ],
)
def test_invalid_replies_are_refused(line):
    with pytest.raises(ValueError):
        replies.parse(line)


@pytest.mark.parametrize(
    "change",
    [
        {"total_cpu": 2**63},
        {"attributes": {"A><B": ""}},
        {"problems": ["x"] * 100},
        {"directories": [""] * 20_000},
    ],
)
def test_invalid_reports_are_refused(report, change):
    assert replies.parse(wire.encode({"report": report})) == {"report": report}
    with pytest.raises(ValueError):
        replies.parse(wire.encode({"report": report | change}))


def test_texts_of_a_host_are_short_and_printable():
    line = wire.encode({"progress": "a\0\x1b\n\uffff" + "b" * 10_000, "other": 1})
    assert replies.parse(line) == {"progress": "a    ".ljust(wire.TEXT_MAX, "b")}


def test_only_public_files_in_safe_directories_leave_the_leader(tmp_path):
    safe = tmp_path / "safe"
    (safe / "var").mkdir(parents=True)
    for name in ("safe/image", "safe/secret", "safe/var/one.db", "safer"):
        (tmp_path / name).touch()
        (tmp_path / name).chmod(0o640 if "secret" in name else 0o644)
    (safe / "out").symlink_to("../safer")
    (safe / "in").symlink_to("var/one.db")
    (safe / "proc").symlink_to("/proc/self/cmdline")
    os.mkfifo(safe / "fifo")

    def is_sent(name):
        origin = {"path": f"{safe}/{name}", "safe_dirs": [str(safe), "/proc"]}
        if file := open_permitted(origin, [safe / "var"]):
            file.close()
        return file is not None

    names = [path.name for path in safe.iterdir()] + ["../safer", "var/one.db", "missing", "\0"]
    assert list(filter(is_sent, names)) == ["image"]


@pytest.mark.parametrize(("mode", "is_sent"), [(0o711, True), (0o700, False), (0o774, False)])
def test_files_in_private_directories_stay_on_the_leader(tmp_path, mode, is_sent):
    image = tmp_path / "outer/inner/image"
    image.parent.mkdir(parents=True)
    image.touch()
    for path, bits in ((image, 0o644), (image.parent, 0o755), (tmp_path / "outer", mode)):
        path.chmod(bits)
    (tmp_path / "link").symlink_to(image)
    for path in (image, tmp_path / "link"):
        if file := open_permitted({"path": str(path), "safe_dirs": [str(tmp_path)]}, []):
            file.close()
        assert (file is not None) == is_sent


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be"])
async def test_ssh_files_may_come_from_a_windows_editor(tmp_path, encoding):
    key, other = (asyncssh.generate_private_key("ssh-ed25519") for _ in range(2))
    public, login = key.export_public_key().decode(), Login(tmp_path)
    authorized = asyncssh.import_authorized_keys(public)
    async with asyncssh.listen(
        "127.0.0.1", 0, server_host_keys=[key], authorized_client_keys=authorized, gss_host=None
    ) as server:
        for name, text in {
            "id_ed25519": key.export_private_key().decode(),
            "known_hosts": f"[127.0.0.1]:{server.get_port()} {public}",
            "config": f"User operator\nPort {server.get_port()}\n",
        }.items():
            (tmp_path / name).write_text(text, encoding, newline="\r\n")
        async with await login.connect("127.0.0.1") as connection:
            assert connection.get_extra_info("username") == "operator"
        other.write_private_key(tmp_path / "id_ed25519")
        with pytest.raises(LoginRefused):
            await login.connect("127.0.0.1")
        (tmp_path / "config").write_bytes(b"# gr\xfcn\nPort %d" % server.get_port())
        with pytest.raises(Unreachable, match="config: line 1 is not valid UTF-8"):
            await login.connect("127.0.0.1")


async def test_known_host_is_reached_without_dns_but_its_silence_proves_nothing(
    tmp_path, monkeypatch
):
    records = {"host.test": ("127.0.0.1",)}

    def ask(host):
        if host not in records:
            raise socket.gaierror(socket.EAI_AGAIN, "DNS is down")
        return records[host]

    monkeypatch.setattr("oned.controller.drivers.ssh.login.HOSTS", Resolver(1, ask))
    key, login = asyncssh.generate_private_key("ssh-ed25519"), Login(tmp_path)
    key.write_private_key(tmp_path / "id_ed25519")
    public = key.export_public_key().decode()
    authorized = asyncssh.import_authorized_keys(public)
    async with asyncssh.listen(
        "127.0.0.1", 0, server_host_keys=[key], authorized_client_keys=authorized, gss_host=None
    ) as server:
        (tmp_path / "known_hosts").write_text(f"[host.test]:{server.get_port()} {public}")
        (tmp_path / "config").write_text(f"Port {server.get_port()}\n")
        for _ in range(2):
            async with await login.connect("host.test"):
                records.clear()
    with pytest.raises(NotAttempted, match="Cannot resolve"):
        await login.connect("host.test")
    records["host.test"] = ("127.0.0.1",)
    with pytest.raises(Silent):
        await login.connect("host.test")

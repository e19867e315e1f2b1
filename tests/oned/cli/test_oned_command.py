"""``oned check``, ``config`` and ``pki``; the server itself has its own tests."""

import re
import uuid

import pytest

from oned.cli.server.main import oned
from oned.config import default_text
from oned.model.tables.entry import Change
from oned.net import pki
from oned.raft.types import Configuration, Member, ServerId
from oned.storage.store import Store


@pytest.fixture
def oned_run(run, tmp_path, monkeypatch):
    (tmp_path / "one_auth").write_text("oneadmin:secret\n")
    monkeypatch.setenv("ONE_AUTH", str(tmp_path / "one_auth"))
    monkeypatch.setenv("ONED_VAR", str(tmp_path / "var"))
    monkeypatch.setenv("ONED_SERVER_NAME", "server-0")
    return lambda *arguments: run(oned, *arguments, failure=1)


def test_config_keeps_the_files_below_one_location(oned_run, tmp_path, monkeypatch):
    monkeypatch.setenv("ONE_LOCATION", str(tmp_path))
    printed = oned_run("config").out
    assert f'DIRECTORY      = "{tmp_path}/etc/peers"' in printed
    assert "/etc/one" not in printed


def test_config_prints_a_file_that_checks(oned_run, tmp_path):
    printed = oned_run("config")
    assert (printed.code, printed.out) == (0, default_text())
    path = tmp_path / "oned.conf"
    path.write_text(printed.out)
    checked = oned_run("check", "-c", path)
    assert (checked.code, checked.out, checked.err) == (
        0,
        f"{path}: valid (server name: server-0)\n",
        "",
    )


def test_check_names_what_has_no_effect(oned_run, tmp_path):
    path = tmp_path / "oned.conf"
    path.write_text("PRT = 1\n")
    assert oned_run("check", "-c", path).err == (
        f"{path}:1: PRT is not used by this server; it is kept; did you mean PORT?\n"
    )


def test_check_refuses_what_serve_refuses(oned_run, tmp_path):
    path, database = tmp_path / "oned.conf", tmp_path / "var" / "one.db"
    alone = "PORT = 2633\n"
    member = f'FEDERATION = [ SERVER_ID = "AUTO" ]\nPEER = [ DIRECTORY = "{tmp_path / "peers"}" ]\n'
    path.write_text(member)
    assert "server-0.crt is missing: " in oned_run("check", "-c", path).err
    authority = pki.create_authority(tmp_path / "ca")
    pki.issue_server(authority, "server-0", hosts=("a",), directory=tmp_path / "peers")
    assert oned_run("check", "-c", path).code == 0
    path.write_text(alone)
    credentials = (tmp_path / "one_auth").read_text()
    (tmp_path / "one_auth").unlink()
    assert "oneadmin's credentials" in oned_run("check", "-c", path).err
    (tmp_path / "one_auth").write_text(credentials)

    store = Store(database)
    members = tuple(Member(ServerId(n), f"server-{n}", "", "", "disk", True) for n in range(3))
    store.bootstrap(
        Change(),
        zone_uuid=authority.zone_uuid,
        server_id=ServerId(0),
        configuration=Configuration(members),
    )
    store.close()
    before = database.read_bytes()
    refused = oned_run("check", "-c", path)
    assert (refused.code, refused.out) == (1, "")
    assert "other servers (server-1, server-2)" in refused.err
    path.write_text(member)
    assert oned_run("check", "-c", path).code == 0
    path.write_text(member.replace('"AUTO"', "1"))
    assert oned_run("check", "-c", path).code == 0, "nobody has granted it the id 0"
    assert database.read_bytes() == before


def test_server_takes_the_name_that_the_zone_has_for_it(oned_run, tmp_path, monkeypatch):
    """And the error tells the command that makes a certificate which the others accept."""
    monkeypatch.delenv("ONED_SERVER_NAME")
    monkeypatch.setenv("ONE_LOCATION", str(tmp_path))
    path, peers = tmp_path / "oned.conf", tmp_path / "peers"
    path.write_text(f'FEDERATION = [ SERVER_ID = 7 ]\nPEER = [ DIRECTORY = "{peers}" ]\n')
    store = Store(tmp_path / "var" / "one.db")
    member = Member(ServerId(7), "front-7", "", "")
    store.bootstrap(
        Change(), zone_uuid="", server_id=ServerId(-1), configuration=Configuration((member,))
    )
    store.close()
    assert oned_run("pki", "ca").code == 0
    refused = oned_run("check", "-c", path).err
    command = re.search(r"oned (pki server front-7 --out \S+)$", refused, re.MULTILINE)
    assert command, refused
    assert oned_run(*command[1].split()).code == 0
    assert oned_run("check", "-c", path).out.endswith("(server name: front-7)\n")
    # Where the database does not know the server, its certificate does.
    path.write_text(path.read_text().replace("SERVER_ID = 7", "SERVER_ID = 8"))
    assert oned_run("check", "-c", path).out.endswith("(server name: front-7)\n")


@pytest.mark.parametrize("command", ["check", "serve", "init"])
def test_wrong_configuration_fails_with_line(oned_run, tmp_path, command):
    path = tmp_path / "oned.conf"
    path.write_text("\nPORT = -1\n")
    result = oned_run(command, "-c", path)
    assert (result.code, result.out) == (1, "")
    assert result.err == f'{path}:2: PORT = "-1": must be an integer from 1 to 65535\n'


def test_pki_makes_authority_and_certificates(oned_run, tmp_path):
    zone = str(uuid.uuid4())
    made = oned_run("pki", "ca", "--dir", tmp_path / "ca", "--zone-uuid", zone)
    assert made.code == 0
    assert zone in made.out
    issued = oned_run(
        "pki", "server", "server-0", "--ca", tmp_path / "ca", "--host", "127.0.0.1",
        "--out", tmp_path / "peers",
    )  # fmt: skip
    assert issued.code == 0
    assert pki.identity(tmp_path / "peers" / "server-0.crt") == pki.PeerIdentity(zone, "server-0")
    again = oned_run("pki", "ca", "--dir", tmp_path / "ca")
    assert (again.code, again.out) == (1, "")
    assert "never overwritten" in again.err

"""What ``onezone serversync`` would write, and what it says when it cannot."""

import os

import pytest

from oned.base.errors import TemplateError
from oned.cli.programs.onezone.commands import onezone
from oned.cli.programs.onezone.shared_files import OWN, OWN_HA, File, changes, services
from oned.config import default_text, parse_config
from oned.template import with_attributes

THEIRS = """\
# ours and theirs
PORT = 2633
FEDERATION = [ MODE = "STANDALONE", SERVER_ID = 0 ] # the leader's
RAFT = [ ELECTION_TIMEOUT_MS = 1000 ]
RAFT_LEADER_HOOK = [ COMMAND = "vip", ARGUMENTS = "leader eth0 10.3.3.2/24" ]
"""
OURS = """\
FEDERATION = [
  SERVER_ID = 1, # changed from -1 [sic]
  MODE = "STANDALONE" ]
RAFT_LEADER_HOOK = [ COMMAND = "vip", ARGUMENTS = "leader ens3 10.3.3.2/24" ]
PORT = 2644"""


def merged(keep):
    (change,) = changes(
        {"oned.conf": File(OURS.encode())}, {"oned.conf": File(THEIRS.encode())}, keep=keep
    )
    return change.new.content.decode()


def test_a_server_keeps_what_is_its_own():
    text = merged(OWN)
    assert text == THEIRS.replace(
        'FEDERATION = [ MODE = "STANDALONE", SERVER_ID = 0 ]', OURS.partition("\nRAFT")[0]
    )
    assert parse_config(text).federation.server_id == 1
    config = parse_config(merged((*OWN, *OWN_HA)))
    assert config.leader_hook is not None
    assert config.leader_hook.arguments == "leader ens3 10.3.3.2/24"
    assert config.port == 2633
    assert "ELECTION_TIMEOUT_MS" not in merged((*OWN, *OWN_HA))  # the default is ours


def test_sections_come_and_go_with_the_source():
    assert with_attributes("A=1", "A=2\nB=3", ["A", "B"]) == "A=2\nB=3\n"
    assert with_attributes("A = 1", "B = 2\nC = 3\nb = 4", ["B"]) == "A = 1\nB = 2\nb = 4\n"
    assert with_attributes("A = 1\nB = 2\nB = 3\nC = 4\n", "", "B") == "A = 1\n\n\nC = 4\n"
    shipped = default_text()
    assert with_attributes(shipped, shipped, ["FEDERATION", "RAFT"]) == shipped
    with pytest.raises(TemplateError, match="line 1"):
        with_attributes("A = [", "", [])


def test_only_shared_files_that_differ_are_written():
    remote = {
        "oneflow-server.conf": File(b"a"),
        "hm/hmrc": File(b"b"),
        "vmm_exec/vmm_execrc": File(b"same"),
        "fireedge/sunstone/a.yaml": File(b"c"),
        "peers/ca.crt": File(b"d"),
        "tls.key": File(b"e"),
    }
    found = changes({"vmm_exec/vmm_execrc": File(b"same", 0o600), "hm/own": File(b"")}, remote)
    assert [change.path for change in found] == [
        "fireedge/sunstone/a.yaml",
        "hm/hmrc",
        "oneflow-server.conf",
    ]
    assert services(found) == ["opennebula", "opennebula-fireedge", "opennebula-flow"]


def test_a_difference_shows_no_secret():
    (change,) = changes({}, {"auth/ldap.conf": File(b":password: 'hush'\n:TOKEN=hush\n:host: a\n")})
    shown = "\n".join(change.difference())
    assert "+:host: a" in shown
    assert shown.count("***") == 2
    assert "hush" not in shown


def test_what_is_missing_is_said_before_anything_happens(run, tmp_path, monkeypatch):
    monkeypatch.setenv("ONE_LOCATION", str(tmp_path))
    (tmp_path / "etc").mkdir()
    assert "oned config >" in run(onezone, "serversync", "192.0.2.1").err
    (tmp_path / "etc" / "oned.conf").write_text("PORT = 2633\n")
    refused = run(onezone, "serversync", "root@127.0.0.1")  # no sshd is there
    assert refused.code == 255
    assert "cannot be reached by ssh" in refused.err
    assert [each.name for each in (tmp_path / "etc").iterdir()] == ["oned.conf"]


SSH = """#!/bin/sh
for command; do :; done
exec sh -c "$(echo "$command" | sed "s|$ONE_LOCATION|$THERE|g; s|/etc/one|$THERE/etc|")"
"""
"""Runs the command here, on the files of the other server."""


def test_hook_scripts_are_copied(run, tmp_path, monkeypatch):
    here, there = tmp_path / "here", tmp_path / "there"
    settings = 'RAFT_LEADER_HOOK = [ COMMAND = "own.sh" ]\n'
    for home in (here, there):
        (home / "etc").mkdir(parents=True)
        (home / "etc/oned.conf").write_text(settings)
        (home / "var/remotes/hooks").mkdir(parents=True)
        (home / "var/remotes/hooks/own.sh").write_text(home.name)
    source, copy = (home / "var/remotes/hooks" for home in (there, here))
    (source / "a site").mkdir()
    (source / "a site/dns.sh").write_text("dns")
    (source / "a site/dns.sh").chmod(0o750)
    (source / "hard.sh").hardlink_to(source / "a site/dns.sh")
    (source / "soft.sh").symlink_to("a site/dns.sh")
    (source / "outside").symlink_to("../../../etc/oned.conf")
    (tmp_path / "ssh").write_text(SSH)
    (tmp_path / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("ONE_LOCATION", str(here))
    monkeypatch.setenv("THERE", str(there))

    assert "Files that differ: 4." in run(onezone, "serversync", "there", "--dry-run").out
    assert [it.name for it in copy.iterdir()] == ["own.sh"]
    done = run(onezone, "serversync", "there", "--keep-ha")
    assert (done.code, "not copied: 'outside'" in done.err) == (0, True)
    assert sorted(it.name for it in copy.iterdir()) == ["a site", "hard.sh", "own.sh", "soft.sh"]
    for name in ("a site/dns.sh", "hard.sh", "soft.sh"):
        assert ((copy / name).read_text(), (copy / name).stat().st_mode & 0o777) == ("dns", 0o750)
    assert (copy / "own.sh").read_text() == "here"
    run(onezone, "serversync", "there")
    assert [it.read_text() for it in sorted(copy.glob("own.sh*"))] == ["there", "here"]
    assert "is the same" in run(onezone, "serversync", "there").out

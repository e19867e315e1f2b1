"""Which differences between two files of settings count."""

from dataclasses import fields

import pytest

from oned.config import Config, default_text, parse_config
from oned.config.comparison import digests, ldap_digest
from oned.config.declarations import METADATA
from oned.server.probes.settings import Settings


def differing(first, second):
    these, those = digests(parse_config(first)), digests(parse_config(second))
    return [name for name in these if those.get(name, these[name]) != these[name]]


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ('VM_RESTRICTED_ATTR = "CPU_MODEL"', "VM_RESTRICTED_ATTR"),
        ('CLUSTER_ENCRYPTED_ATTR = "KEY"', "CLUSTER_ENCRYPTED_ATTR"),
        ("DEFAULT_UMASK = 077", "DEFAULT_UMASK"),
        ("DEFAULT_COST = [ CPU_COST = 2 ]", "DEFAULT_COST/CPU_COST"),
        ("DOCUMENT_QUOTA = [ DOCUMENTS = 5 ]", "DOCUMENT_QUOTA/DOCUMENTS"),
        ("RETENTION = [ DONE_VM_DAYS = 5 ]", "RETENTION/DONE_VM_DAYS"),
        ("HA_POLICY = RESTART", "HA_POLICY"),
        ("DEFAULT_SCHED = [ POLICY = 0 ]", "DEFAULT_SCHED/POLICY"),
        ("DEFAULT_AUTH = ldap", "DEFAULT_AUTH"),
        ("RAFT = [ AUTO_TRANSFER = NO ]", "RAFT/AUTO_TRANSFER"),
        ('VM_USE_OPERATIONS = "reboot"', "VM_USE_OPERATIONS"),
        ('ARCHIVE = [ LOCATION = "/archive" ]', "ARCHIVE"),
        ('TLS_PROXIES = "192.0.2.1"', "TLS_PROXIES"),
    ],
)
def test_a_setting_that_decides_calls_is_named(text, name):
    assert differing("", text) == differing(text, "") == [name]


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("", default_text()),
        ('VM_RESTRICTED_ATTR=A\nVM_RESTRICTED_ATTR="b/c"', 'VM_RESTRICTED_ATTR="B/C, A, A"'),
        ('VM_USE_OPERATIONS = "stop,Reboot"', 'VM_USE_OPERATIONS = "reboot, stop, delete"'),
        ("DEFAULT_COST = [ CPU_COST = 2.50 ]", "DEFAULT_COST = [ CPU_COST = 2.5 ]"),
        ('DEFAULT_VDC_HOST_ACL = "USE+MANAGE"', 'DEFAULT_VDC_HOST_ACL = "manage+use"'),
        ('VNC_PORTS = [ RESERVED = "7, 1:3" ]', 'VNC_PORTS = [ RESERVED = "1, 2-3, 7" ]'),
        ('DEFAULT_SCHED = [ RANK = "A+B" ]', 'DEFAULT_SCHED = [ RANK = "A + B" ]'),
        ('MAC_PREFIX = "0A:00"\nVM_SUBMIT_ON_HOLD=yes', 'MAC_PREFIX="0a:00"\nVM_SUBMIT_ON_HOLD=1'),
        ('ARCHIVE = [ LOCATION = "/a" ]', 'ARCHIVE = [ LOCATION = "file:///a/" ]'),
        ("API_TLS = [ CERTIFICATE = /a, KEY = /b ]", "API_TLS = [ CERTIFICATE = /c, KEY = /d ]"),
        ("", "PORT = 1\nFEDERATION = [ SERVER_ID = 2 ]\nDB = [ DB_NAME = b ]\nRPC_LOG = YES"),
        ("", 'RAFT_LEADER_HOOK = [ COMMAND = vip, ARGUMENTS = "leader eth1 10.0.0.1/8" ]'),
    ],
    ids=lambda it: it[:30],
)
def test_the_same_meaning_and_a_servers_own_settings_are_no_difference(first, second):
    assert differing(first, second) == []


def test_no_setting_escapes_the_declarations():
    undeclared = {it.name for it in fields(Config) if it.compare and METADATA not in it.metadata}
    assert undeclared == {"restricted_attributes", "encrypted_attributes"}


def test_digests_stay_the_same_across_releases():
    found = digests(parse_config('DEFAULT_UMASK = 77\nVM_RESTRICTED_ATTR = "B, A"'))
    assert (found["DEFAULT_UMASK"], found["VM_RESTRICTED_ATTR"]) == ("07573d01a07b", "f2314439597c")


def test_the_ldap_file_counts_by_its_meaning(tmp_path):
    def digest(name, options):
        (tmp_path / "file").write_text(f"{name}: {{base: dc=a, {options}}}\n:order: [{name}]")
        return ldap_digest(tmp_path / "file")

    plain = digest("one", "user: u, password: p")
    assert plain == digest("two", "port: 389, user: u, password: q") != "invalid"
    assert plain != digest("one", "user: u, password: p, group: admins")


def test_the_finding_names_peers_and_settings_that_both_releases_know():
    own, other = Settings(Config()), Settings(parse_config("DEFAULT_UMASK = 077")).facts()
    newer = {**own.facts(), "NEW": "1"}
    del newer["HA_POLICY"]
    (found,) = own.judge({"a": other, "b": newer, "c": other})
    assert (found.detail, found.severity) == (
        "has settings that differ from a, c in DEFAULT_UMASK",
        0,
    )

"""The zone's host keys, and the exchange of keys between machines.

A machine is a home directory, in which the real scripts run.
"""

import os
import subprocess
from base64 import b64encode
from contextlib import closing

import pytest

from oned.controller.drivers.interface import Unreachable
from oned.controller.key_remover import KeyRemover
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.hosts import ssh_keys
from oned.resources.trust import scripts
from oned.resources.trust.methods import SCAN
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, Known


def key(seed):
    blob = b"\0\0\0\x0bssh-ed25519\0\0\0\x20" + seed.encode().ljust(32)
    return f"ssh-ed25519 {b64encode(blob).decode()}"


class Zone(Known):
    def __init__(self, folder):
        super().__init__()
        self.folder = folder
        self.filed = []
        self.contacted = set()

    def ask(self, _target, query):
        if query["query"] == SCAN:
            stored = ssh_keys.read_all(self).get(query["name"])
            known = [stored] if stored else self.filed
            details = {"zone_key": key("zone"), "known": known, "offered": key("offered")}
            return {"outcome": "done", "details": details}
        outputs, errors = {}, {}
        for name, script in query["scripts"].items():
            self.contacted.add(name)
            if not (self.folder / name).exists():
                errors[name] = "It is down."
            elif script == scripts.COLLECT:
                outputs[name] = f"login {key(name)} x\nhost {key(name.upper())}\n"
                outputs[name] += "onezone: libvirt\n" * (name != "nas") + f"{scripts.DONE}\n"
            else:
                outputs[name] = self.run(name, script)
        return {"outcome": "done", "details": {"outputs": outputs, "errors": errors}}

    def run(self, name, script):
        variables = {"HOME": str(self.folder / name), "PATH": os.defpath}
        done = subprocess.run(
            ["sh", "-s"], input=script, env=variables, capture_output=True, text=True, check=False
        )
        return done.stdout

    def add(self, *names):
        for name in names:
            (self.folder / name / ".ssh").mkdir(parents=True)
            self(ONEADMIN, "one.host.trust", name, key(name.upper()), False)

    def file(self, name, file="authorized_keys"):
        return self.folder / name / ".ssh" / file

    def accepted(self, name):
        return sorted(line.split()[-1] for line in self.file(name).read_text().splitlines())


@pytest.fixture
def zone(tmp_path):
    with closing(Zone(tmp_path)) as zone:
        yield zone


@pytest.mark.parametrize("is_filed", [False, True])
def test_a_changed_key_needs_replace(zone, is_filed):
    assert "<STATE>NEW<" in zone(ONEADMIN, "one.host.scan", "node")
    if is_filed:
        zone.filed = [key("old")]
    else:
        zone(ONEADMIN, "one.host.trust", "node", f"{key('old')} root@node\r\n", False)
    assert "<STATE>CHANGED<" in zone(ONEADMIN, "one.host.scan", "node")
    with pytest.raises(Failure, match="knows another host key"):
        zone(ONEADMIN, "one.host.trust", "node", key("offered"), False)
    zone(ONEADMIN, "one.host.trust", "node", key("offered"), True)
    assert ssh_keys.read_all(zone) == {"node": key("offered")}
    assert "<STATE>KNOWN<" in zone(ONEADMIN, "one.host.scan", "node")


@pytest.mark.parametrize(
    ("name", "text"),
    [
        *((it, key("a")) for it in ("", "-oProxyCommand=x", "a b", "a'b", "a\n", "a" * 129)),
        *(("node", it) for it in ("", "ssh-ed25519 AAAA", f"{key('a')}\n{key('b')}")),
        ("node", key("a").replace("ssh-ed25519", "ssh-rsa")),
        ("node", f'command="x" {key("a")}'),
    ],
)
def test_bad_names_and_keys_are_refused(zone, name, text):
    with pytest.raises(Failure):
        zone(ONEADMIN, "one.host.trust", name, text, True)
    assert not ssh_keys.read_all(zone)


def test_only_administrators_manage_keys(zone):
    for method, *arguments in (("scan",), ("introduce",), ("forget",), ("trust", key("a"), True)):
        with pytest.raises(Failure, match="Only the group oneadmin"):
            zone(ALICE, f"one.host.{method}", "node", *arguments)


def test_old_and_new_machines_get_each_others_keys_and_keep_other_lines(zone):
    zone.add("a.1", "ax1")
    zone.file("a.1").write_text(f"{key('mine')} mine")
    zone(ONEADMIN, "one.host.introduce", "a.1 ax1")
    zone.add("a.10")
    zone(ONEADMIN, "one.host.introduce", "a.10")
    everyone = ["onezone:a.1", "onezone:a.10", "onezone:ax1"]
    assert [zone.accepted(it) for it in ("a.1", "a.10")] == [["mine", *everyone], everyone]
    assert f"a.10 {key('A.10')} onezone:a.10" in zone.file("ax1", "known_hosts").read_text()

    before = zone.file("a.1").stat().st_ino
    zone(ONEADMIN, "one.host.introduce", "ax1")
    assert zone.file("a.1").stat().st_ino == before

    zone(ONEADMIN, "one.host.forget", "a.1")
    assert zone.accepted("ax1") == everyone[1:]
    assert sorted(ssh_keys.read_all(zone)) == ["a.10", "ax1"]


def test_storage_hosts_cannot_log_in_to_hypervisors_and_lose_their_former_keys(zone):
    zone.add("node", "nas", "vault")
    zone.file("node").write_text(f"{key('nas')} onezone:nas\n{key('vault')} onezone:vault\n")
    backups = (
        "NAME=b\nTYPE=BACKUP_DS\nDS_MAD=rsync\nTM_MAD=-\nRSYNC_USER=oneadmin\nRSYNC_HOST=vault"
    )
    zone(ONEADMIN, "one.datastore.allocate", TemplateArgument.parse(backups), -1)
    # The vault claims to have libvirt.
    for names in ("node", "nas vault"):
        zone(ONEADMIN, "one.host.introduce", names)
        assert zone.accepted("node") == ["onezone:node"]
        assert "onezone:node" in zone.accepted("vault")
        assert "onezone:nas" in zone.file("node", "known_hosts").read_text()


async def test_a_check_removes_the_keys_of_machines_without_libvirt(zone):
    async def shell(name, script):
        details = zone.ask(None, {"query": "survey", "scripts": {name: script}})["details"]
        if details["errors"]:
            raise Unreachable(details["errors"][name])
        return details["outputs"][name]

    zone.add("node", "new", "nas")
    zone(ONEADMIN, "one.host.trust", "down", key("down"), False)
    zone(ONEADMIN, "one.host.allocate", "node", "kvm", "kvm", -1)
    lines = (f"{key(it)} onezone:{it}\n" for it in ("node", "new", "nas", "down", "$(x)"))
    zone.file("node").write_text("".join(lines) + f"{key('nas')} mine\n")
    remover = KeyRemover(shell, 30)
    for contacted in ({"node", "new", "nas", "down"}, {"node", "down"}):
        zone.contacted.clear()
        assert await remover.run("node", ssh_keys.unregistered(zone)) == {"new", "down"}
        assert zone.contacted == contacted
        kept = (f"onezone:{it}" for it in ("$(x)", "down", "new", "node"))
        assert zone.accepted("node") == ["mine", *kept]


def test_machines_that_fail_are_listed_and_hold_up_no_other(zone):
    zone.add("new", "broken")
    zone.file("broken").mkdir()
    for name, driver in (("down", "kvm"), ("dummy", "dummy"), ("offline", "kvm")):
        oid = zone(ONEADMIN, "one.host.allocate", name, driver, driver, -1)
    zone(ONEADMIN, "one.host.status", oid, 2)
    answer = zone(ONEADMIN, "one.host.introduce", "new")
    for text in ("broken</NAME><TEXT>Cannot update", "It is down.", "It is offline."):
        assert text in answer
    assert zone.contacted == {"new", "broken", "down"}
    assert "onezone:new" in zone.accepted("new")
    with pytest.raises(Failure, match="still uses down"):
        zone(ONEADMIN, "one.host.forget", "down")


def test_a_machine_can_put_only_a_key_into_the_files_of_others():
    output = f"login {key('a')} $(reboot)\nhost END\nhost * {key('b')}\n{scripts.DONE}\n"
    assert scripts.collected(output) == scripts.Keys(key("a"), ())
    assert scripts.collected(f"login no-pty {key('a')}\n{scripts.DONE}") is None

"""fsck, purges and edits of bodies, typed against three real servers."""

import re
import shlex
import time

import pytest
from lxml import etree

from oned.cli.client import ApiError, Client
from oned.cli.command import exit_code
from oned.cli.server.onedb import onedb
from tests.oned.processes.local_zone import LocalZone
from tests.oned.processes.simulated_cloud import until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240)]

NETWORK = "NAME=lan VN_MAD=bridge AR=[TYPE=IP4, IP=10.0.0.1, SIZE=50]"


class Cloud:
    """Everything goes to a follower."""

    def __init__(self, zone, capsys):
        self.zone, self._capsys = zone, capsys
        self.follower = next(it for it in zone.listed() if it["name"] != zone.leader()["name"])
        self.call = Client(self.follower["endpoint"], zone.session).call

    def database(self, server):
        return next((self.zone.directory / server["name"]).rglob("one.db"))

    def onedb(self, line, code=0):
        assert exit_code(onedb, "onedb", shlex.split(line)) == code, self._capsys.readouterr()
        return "".join(self._capsys.readouterr())

    def shown(self, kind, oid, path):
        return etree.fromstring(self.call(f"one.{kind}.info", oid)).xpath(f"string({path})")

    def start(self, text=""):
        template = f"CPU=0.1 MEMORY=64 NIC=[NETWORK_ID=0] {text}"
        vm = self.call("one.vm.allocate", template, False)
        self.call("one.vm.chown", vm, 2, 1)
        until(lambda: self.shown("vm", vm, "LCM_STATE"), "3")
        return vm

    def act(self, vm, action, state):
        self.call("one.vm.action", action, vm)
        until(lambda: self.shown("vm", vm, "STATE") + self.shown("vm", vm, "LCM_STATE"), state)

    def exists(self, vm):
        try:
            return bool(self.call("one.vm.info", vm))
        except ApiError as error:
            return "Error getting" not in error.message


@pytest.fixture(scope="module")
def zone(tmp_path_factory):
    zone = LocalZone(tmp_path_factory.mktemp("zone"))
    zone.up()
    try:
        one = zone.client(zone.leader())
        one.host.allocate("node", "dummy", "dummy", -1)
        one.vn.allocate(NETWORK, -1)
        one.user.allocate("ann", "a-secret", "core", [])
        yield zone
    finally:
        zone.down()


@pytest.fixture
def cloud(zone, capsys, monkeypatch, tmp_path):
    cloud = Cloud(zone, capsys)
    monkeypatch.setenv("ONE_AUTH", str(zone.directory / "one_auth"))
    monkeypatch.setenv("ONE_XMLRPC", cloud.follower["endpoint"])
    monkeypatch.chdir(tmp_path)
    return cloud


def test_errors_are_found_in_a_file_and_repaired_through_the_leader(cloud):
    vm, local = cloud.start(), f"fsck -s {cloud.database(cloud.follower)}"
    assert cloud.onedb(local) == "Total errors found: 0\n"
    cloud.onedb(f"change-body vm --id {vm} /VM/TEMPLATE/MEMORY 128")
    cloud.onedb("change-body host --id 0 /HOST/HOST_SHARE/CPU_USAGE 700")
    found = cloud.onedb(f"fsck --endpoint {cloud.follower['endpoint']}", 1)
    assert "Host 0 has CPU_USAGE 700 instead of 10" in found
    assert "User 2 has quota usage MEMORY_USED 64 instead of 128" in found
    assert cloud.onedb(local, 1) == found
    assert "Total errors unrepaired: 0" in cloud.onedb("fsck --repair -b before.bck", 1)
    assert cloud.shown("host", 0, "HOST_SHARE/MEM_USAGE") == str(128 * 1024)
    assert "is whole" in cloud.onedb("verify before.bck")
    assert "Total errors found: 0" in cloud.onedb("fsck --repair")
    cloud.act(vm, "terminate-hard", "60")
    assert cloud.onedb(local) == "Total errors found: 0\n"


def test_only_oneadmin_repairs(cloud, monkeypatch, tmp_path):
    (tmp_path / "auth").write_text("ann:a-secret")
    monkeypatch.setenv("ONE_AUTH", "auth")
    for line in ("fsck --repair", "purge-done", "show-body user --id 0"):
        assert "Only user oneadmin" in cloud.onedb(line, 255)


def test_bodies_are_shown_and_changed_with_opennebulas_arguments(cloud, tmp_path):
    one, other = cloud.start("NAME=one A=1"), cloud.start("NAME=other A=1")

    def values(name):
        return [cloud.shown("vm", vm, f"USER_TEMPLATE/{name}") for vm in (one, other)]

    assert "\n  <NAME>one</NAME>\n" in cloud.onedb(f"show-body vm --id {one}")
    assert "<A>2</A>" in cloud.onedb("change-body vm /VM/USER_TEMPLATE/A 2 --dry")
    assert values("A") == ["1", "1"]
    cloud.onedb("change-body vm --expr NAME=one /VM/USER_TEMPLATE/A '<&>'")
    assert values("A") == ["<&>", "1"]
    cloud.onedb(f"change-body vm -e 'ID>={other}' /VM/USER_TEMPLATE/b new --append")
    assert values("B") == ["", "new"]
    cloud.onedb("change-body vm -x 'USER_TEMPLATE[B]' /VM/USER_TEMPLATE/A --delete")
    assert values("A") == ["<&>", ""]
    edited = cloud.onedb(f"show-body vm -i {other}").replace("[new]", "[nüe]")
    (tmp_path / "vm.xml").write_text(edited.replace("\n", "\r\n"), encoding="utf-16")
    cloud.onedb(f"update-body vm -i {other} --file vm.xml")
    assert values("B") == ["", "nüe"]
    for line, message in (
        ("show-body vm --id 99", "Object with id 99 not found"),
        ("change-body vm /VM/NAME", "either a value or --delete"),
        ("change-body vm '/VM/[' x", "is invalid"),
        ("change-body vm 'count(/VM)' x", "must select elements"),
        ("change-body vm -e NAME /VM/NAME x", "Expression malformed"),
        ("change-body vm /VM/USER_TEMPLATE/B ']]>'", "cannot contain ]]>"),
        ("change-body disk /A x", "Object type 'disk' not supported"),
    ):
        assert message in cloud.onedb(line, 255)


def test_purges(cloud):
    vm = cloud.start()
    for _ in range(3):
        cloud.act(vm, "poweroff-hard", "80")
        cloud.act(vm, "resume", "33")
    assert cloud.onedb("purge-history --end 01/01/2020") == "0 history records purged.\n"
    cloud.onedb(f"purge-history --id {vm}")
    assert cloud.shown("vm", vm, "count(//HISTORY)") == "2"
    cloud.act(vm, "terminate-hard", "60")
    assert cloud.onedb("purge-done -s 2020-01-01 -e '2020-02-01 10:00'") == "0 VMs purged.\n"
    cloud.onedb("purge-done --pages 100")
    assert not cloud.exists(vm)
    assert cloud.onedb("purge-accounting --end 2020-01-01") == "0 accounting records purged.\n"
    assert f"<OID>{vm}</OID>" in cloud.call("one.vmpool.accounting", -2, -1, -1)


def test_the_leader_applies_the_retention_setting(cloud, zone):
    old, recent = cloud.start(), cloud.start()
    for vm in (old, recent):
        cloud.act(vm, "terminate-hard", "60")
    cloud.onedb(f"change-body vm --id {old} /VM/ETIME {int(time.time()) - 3 * 86400}")
    zone.down()
    for path in zone.directory.rglob("oned.conf"):
        text = re.sub(r"(?m)^RETENTION.*", "", path.read_text())
        path.write_text(f"{text}\nRETENTION = [ DONE_VM_DAYS = 2 ]\n")
    zone.up()
    until(lambda: cloud.exists(old), False)
    assert cloud.exists(recent)

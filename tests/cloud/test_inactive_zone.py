"""What an imported zone would do by itself waits for its activation. The drivers are dummies."""

import os
import select
import socket
import subprocess
import sys
import time
from pathlib import Path
from xml.etree import ElementTree as ET
from xmlrpc.client import ServerProxy

import pytest

from lab.cloudlab.cloud import settle
from lab.opennebula import Database
from lab.opennebula.objects import ONEADMIN_PASSWORD
from lab.processes import free_ports

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

PROGRAMS = Path(sys.executable).parent
SESSION = f"oneadmin:{ONEADMIN_PASSWORD}"
CONFIG = """PORT = {}
LISTEN_ADDRESS = "127.0.0.1"
ADMIN = [ LISTEN_ADDRESS = "127.0.0.1", PORT = {} ]
HM_MAD = [ ARGUMENTS = "-p {} -b 127.0.0.1" ]
"""


def with_due_work(site: str, mark: Path) -> Database:
    old = Database()
    host = old.host("node1", vm_mad="dummy")
    store, system, vault = (
        old.datastore(kind, tm_mad=tm_mad, type=kind, ds_mad="dummy")
        for kind, tm_mad in (("IMAGE_DS", "dummy"), ("SYSTEM_DS", "dummy"), ("BACKUP_DS", "-"))
    )
    image = old.image("os", datastore=store)
    for name in ("scheduled", "saved"):
        old.vm(name, host=host, datastore=system, images=[image])
    job = {"BACKUP_VMS": 1, "DATASTORE_ID": vault}
    old.add("BACKUPJOB", "nightly", SCHED_ACTIONS=set(), TEMPLATE=job)
    once = {"PARENT_ID": 0, "ARGS": "", "TIME": 1, "REPEAT": -1, "END_TYPE": -1, "DONE": -1}
    for kind, action in (("VM", "poweroff"), ("BACKUPJOB", "backup")):
        oid = old.add("SCHED_ACTION", "", TYPE=kind, ACTION=action, **once)
        old.objects[kind][0]["SCHED_ACTIONS"].add(oid)
    old.add("MARKETPLACE", "site", STATE=0, MARKET_MAD="one", TEMPLATE={"ENDPOINT": site})
    hook = {"CALL": "one.group.allocate", "COMMAND": "/usr/bin/touch", "ARGUMENTS": mark}
    old.add("HOOK", "touch", TYPE="api", TEMPLATE=hook)
    return old


@pytest.fixture
def site():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener


@pytest.fixture
def call(site, tmp_path):
    old = with_due_work(f"http://127.0.0.1:{site.getsockname()[1]}", tmp_path / "ran")
    old.write_sqlite(tmp_path / "old.db")
    ports = list(free_ports(3))
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/oned.conf").write_text(CONFIG.format(*ports))
    environment = os.environ | {"ONE_LOCATION": str(tmp_path), "HOME": str(tmp_path)}
    subprocess.run([PROGRAMS / "onedb", "import", tmp_path / "old.db"], env=environment, check=True)

    def ask(method: str, *arguments):
        with ServerProxy(f"http://127.0.0.1:{ports[0]}/RPC2") as proxy:
            is_done, answer, *_ = getattr(proxy, f"one.{method}")(SESSION, *arguments)
        assert is_done, answer
        return answer

    def refusal() -> str:
        try:
            ask("group.update", 1, "READY=YES", 1)
        except (OSError, AssertionError) as error:
            return repr(error)
        return ""

    with subprocess.Popen([PROGRAMS / "oned", "serve"], env=environment) as server:
        try:
            settle(refusal)
            yield ask
        finally:
            server.terminate()


def test_hooks_schedules_backups_and_marketplaces_wait_for_the_activation(call, site, tmp_path):
    def effects() -> dict[str, bool]:
        scheduled, saved = (ET.fromstring(call("vm.info", oid, False)) for oid in (0, 1))
        return {
            "hook": (tmp_path / "ran").exists(),
            "scheduled action": scheduled.findtext("LCM_STATE") != "3",
            "backup job": saved.find("BACKUPS/BACKUP_IDS/ID") is not None,
            "marketplace": bool(select.select([site], [], [], 0)[0]),
        }

    call("group.allocate", "early")
    time.sleep(3)  # for loops that should not run
    assert not any(effects().values())

    call("zone.activate", 0, False, "")
    settle(lambda: [name for name, it in effects().items() if not it and name != "hook"])
    assert not effects()["hook"]
    call("group.allocate", "late")
    settle(lambda: not effects()["hook"])

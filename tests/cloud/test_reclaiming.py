"""``onezone reclaim`` with real servers and guests, whose security group the backup lacks."""

import math
import os
import socket
import subprocess
from pathlib import Path

import pytest

from lab.cloudlab.cloud import NAME, Cloud, settle, vm_template
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import guests
from oned.model.vm_states import State
from tests.cloud.restored_zones import ONEDB, onedb, restore

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(580)]

WEB = 'NAME = web RULE = [PROTOCOL = TCP, RULE_TYPE = inbound, RANGE = "80"]'
HOOK = """NAME = running TYPE = state RESOURCE = VM ON = CUSTOM STATE = ACTIVE
    LCM_STATE = RUNNING COMMAND = missing"""


def test_a_guest_keeps_its_traffic_and_its_filter_until_it_is_reclaimed(
    cloud: Cloud, zone: Servers, tmp_path: Path
) -> None:
    def onezone(*arguments: str, code: int = 0) -> str:
        settings = {"ONE_XMLRPC": cloud.client.endpoint, "ONE_AUTH": str(zone.local.auth_file)}
        done = subprocess.run(
            [ONEDB.with_name("onezone"), *arguments],
            env=os.environ | settings,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        print(done.stdout + done.stderr)
        assert done.returncode == code
        return done.stdout

    def wait_for_filter(guest: Guest) -> None:
        settle(lambda: "in force" not in cloud.call("vm.firewall", guest.vm))

    def assert_only_web_passes() -> None:
        assert guests.wait_for_page(address, 10)["boots"] == 1
        with pytest.raises(TimeoutError):  # Without the filter, the guest would refuse.
            socket.create_connection((address, 81), timeout=1).close()

    network = cloud.find("vn", NAME)
    assert network is not None
    cloud.call("vn.update", network, "VN_MAD = fw", 1)
    cloud.call("secgroup.update", 0, "RULE = [RULE_TYPE = INBOUND, PROTOCOL = ALL]", 1)
    linux = vm_template(cloud.import_image("linux", guests.linux()), guests.LINUX_MEMORY_MB)
    changed = Guest.boot(cloud, zone, linux)
    address = cloud.address(changed.vm)
    changed.page()
    onedb(zone.local, zone.leader()[0], "backup", tmp_path / "zone.bck")

    cloud.call("vm.attachsg", changed.vm, 0, cloud.call("secgroup.allocate", WEB))
    cloud.call("vm.detachsg", changed.vm, 0, 0)
    later = Guest.boot(cloud, zone, vm_template(cloud.import_image("tiny", guests.tiny())))
    cloud.wait_for_boot(later.vm)
    wait_for_filter(changed)
    assert_only_web_passes()
    running = {run.start for run in cloud.lab.runs() if run.stop == math.inf}

    restore(cloud, zone, tmp_path / "zone.bck")
    hook = cloud.call("hook.allocate", HOOK)
    assert "This was a preview" in onezone("reclaim")
    assert 'To do: create the security group "web"' in onezone("reclaim", "--confirm", code=255)
    wait_for_filter(later)  # So the host has loaded a rule set of the restored zone.
    assert cloud.info("vm", changed.vm).findtext("LOCK/LOCKED") == "1"
    assert_only_web_passes()
    settle(lambda: cloud.info("hook", hook).find(".//HOOK_EXECUTION_RECORD") is None)
    cloud.call("hook.delete", hook)

    cloud.call("secgroup.allocate", WEB)
    leader = zone.leader()[0]
    cloud.client = zone.client(avoiding=leader)
    zone.inject(Fault.KILL, leader)
    assert "Reclaimed 1 of 1 VMs." in onezone("reclaim", "--confirm")
    zone.heal()
    wait_for_filter(changed)
    assert_only_web_passes()
    assert onezone("reclaim", "--confirm") == "Nothing differs.\n"
    assert "zone.reclaim" in cloud.call("zone.audit", "0", -1, "vm", later.vm)
    assert "BLOCKED" in cloud.call("zone.audit", "0", -1, "vm", changed.vm)
    assert {run.start for run in cloud.lab.runs() if run.stop == math.inf} == running

    for guest in (changed, later):
        guest.change("migrate", cloud.host_id(cloud.lab.hosts[0]), True, False, -1, 0)
    assert_only_web_passes()
    assert "Total errors found: 0" in onedb(zone.local, zone.leader()[0], "fsck")
    for guest in (changed, later):
        guest.act("terminate-hard", State.DONE)
    cloud.call("vn.update", network, "VN_MAD = bridge", 1)

"""A plan moves a real guest while the leader is killed. The commands are the real ones, too."""

import subprocess
import sys

import pytest

from lab.cloudlab import writers
from lab.cloudlab.cloud import DATASTORES, Cloud, settle
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(500)]

_MAIN = "import sys; from oned.cli.programs import main; del sys.argv[0]; main()"


def test_a_plan_moves_a_guest_through_a_failover(cloud: Cloud, zone: Servers) -> None:
    def run(line: str, text: str = "") -> str:
        user, _, password = cloud.client.session.partition(":")
        login = ("--endpoint", cloud.client.endpoint, "--user", user, f"--password={password}")
        command = [sys.executable, "-c", _MAIN, *line.split(), *login]
        return " ".join(subprocess.check_output(command, input=text, text=True).split())

    def wait_for_plan(state: str) -> None:
        settle(lambda: cloud.info("cluster", 0).findtext("PLAN/STATE") != state)

    first, second = map(cloud.host_id, cloud.lab.hosts)
    template = writers.tiny_template(cloud)
    fixed = Guest.boot(cloud, zone, template)
    guest = Guest.boot(cloud, zone, f"{template} NIC = [NETWORK_MODE = auto]")
    cloud.wait_for_boot(guest.vm)

    run("onevmgroup create", "NAME = app ROLE = [NAME = web]")
    run("onevmgroup role-add app", "ROLE = [NAME = db]")
    run("onevmgroup role-update app 1", f"ROLE = [HOST_AFFINED = {second}]")
    run(f"onevm vmgroup-add {fixed.vm} app db")
    assert f"1 db - {second} - {fixed.vm}" in run("onevmgroup show app")
    assert "app 1 web" in run("onevmgroup list")
    assert "HOST_AFFINED in VM group 0" in run(f"onevm why {fixed.vm}")
    cloud.call("template.allocate", f"{template} NAME = uefi")
    needs = "OS = [FIRMWARE = UEFI] TPM = [MODEL = tpm-crb]"
    assert f"Best placement: host {first}," in run("onetemplate instantiate uefi --dry-run", needs)

    run("onecluster optimize 0")
    wait_for_plan("0")
    with guest.leader_killed("send", Moment.AFTER):
        run("onecluster planexecute 0")
    wait_for_plan("2")
    assert f"{guest.vm} migrate {first} 0 DONE" in run("onecluster show 0")
    assert cloud.lab.hosts[0].virsh("domstate", f"one-{guest.vm}").strip() == "running"
    history = cloud.info("vm", guest.vm).iterfind("HISTORY_RECORDS/HISTORY/HID")
    assert [it.text for it in history] == [str(second), str(first)]
    cloud.wait_for_boot(guest.vm, count=1)
    writers.check_tiny(cloud.lab.hosts[0].path(f"{DATASTORES}/0/{guest.vm}/disk.0"))

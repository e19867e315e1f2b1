"""A router's NIC comes and goes in a real guest while leaders die. The commands are real, too."""

import subprocess
import sys

import pytest

from lab.cloudlab.cloud import NAME, Cloud, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(500)]

_MAIN = "import sys; from oned.cli.programs import main; del sys.argv[0]; main()"


def test_a_floating_nic_is_hotplugged_through_failovers(cloud: Cloud, zone: Servers) -> None:
    def onevrouter(line: str, text: str = "") -> str:
        user, _, password = cloud.client.session.partition(":")
        login = ("--endpoint", cloud.client.endpoint, "--user", user, f"--password={password}")
        command = [sys.executable, "-c", _MAIN, "onevrouter", *line.split(), *login]
        return " ".join(subprocess.check_output(command, input=text, text=True).split())

    machine = vm_template(cloud.import_image("linux", guests.linux()), guests.LINUX_MEMORY_MB)
    cloud.call("template.allocate", f"NAME = appliance VROUTER = YES {machine}")
    onevrouter("create", f"NAME = edge KEEPALIVED_ID = 42 NIC = [NETWORK = {NAME}, MODEL = virtio]")
    onevrouter("instantiate edge appliance")
    guest = Guest(cloud, zone, int(cloud.info("vrouter", 0).findtext("VMS/ID", "")))
    guest.wait()
    guest.page()

    with guest.leader_killed("plug", Moment.DURING):
        onevrouter(f"nic-attach edge --network {NAME} --float")
    floating = cloud.info("vn", 0).findtext(".//LEASE[VROUTER='0']/IP")
    seen = guest.shows(lambda it: len(it["nics"]) == 2 and "ETH1_MAC" in it["context"])["context"]
    assert (seen["ETH1_VROUTER_IP"], seen["VROUTER_KEEPALIVED_ID"]) == (floating, "42")
    assert f"1 {NAME} - {floating}" in onevrouter("show edge")

    with guest.leader_killed("unplug", Moment.AFTER):
        onevrouter("nic-detach edge 1")
    guest.shows(lambda it: len(it["nics"]) == 1)
    assert guest.page()["boots"] == 1

    guest.state = State.DONE
    with guest.leader_killed("destroy", Moment.BEFORE):
        onevrouter("delete edge")
    assert cloud.info("vn", 0).findtext("USED_LEASES") == "0"

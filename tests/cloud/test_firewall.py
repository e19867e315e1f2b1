"""A real host gets its rules and keeps them. The commands are the real ones, too."""

import subprocess
import sys

import pytest

from lab.cloudlab.cloud import Cloud, settle, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from oned.model.vm_states import State
from tests.cloud.old_hosts import also_on_old_hosts

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]

_MAIN = "import sys; from oned.cli.programs import main; del sys.argv[0]; main()"
_RULE = "RULE = [PROTOCOL = TCP, RULE_TYPE = INBOUND, RANGE = {}]"


@also_on_old_hosts
def test_rules_survive_a_failover_and_a_reboot(cloud: Cloud, zone: Servers) -> None:
    def run(line: str, text: str = "") -> str:
        user, _, password = cloud.client.session.partition(":")
        login = ("--endpoint", cloud.client.endpoint, "--user", user, f"--password={password}")
        command = [sys.executable, "-c", _MAIN, *line.split(), *login]
        return " ".join(subprocess.check_output(command, input=text, text=True).split())

    def loaded() -> str:
        return host.run("nft", "list", "ruleset", user="root")

    def wait_for(status: str) -> None:
        settle(lambda: status not in (found := guest.call("firewall")) and found)

    host = cloud.lab.hosts[-1]
    run("onesecgroup create", f"NAME = web {_RULE.format(81)}")
    cloud.ensure("vn", "fw", "VN_MAD = fw FILTER_MAC_SPOOFING = YES AR = [TYPE=ETHER, SIZE=9]", -1)
    guest = Guest.boot(cloud, zone, vm_template(cloud.import_image("tiny", guests.tiny())))
    assert "onezone" not in loaded()

    with guest.leader_killed("plug", Moment.DURING):
        guest.call("attachnic", "NIC = [NETWORK = fw]")
    assert f'"one-{guest.vm}-1"' in loaded()
    run(f"onevm sg-attach {guest.vm} 1 web")
    run(f"onevm sg-detach {guest.vm} 1 default")
    wait_for("in force")
    assert "tcp dport 81" in loaded()
    shown = run(f"onevm show {guest.vm}")
    assert "1 fw 100 YES in force" in shown
    assert "100 web INBOUND TCP 81" in shown
    assert "web 1 0 0" in run("onesecgroup list")

    host.run("nft", "flush", "ruleset", user="root")
    settle(lambda: "tcp dport 81" not in loaded() and "the flushed rules are not restored", 60)

    host.run("nft", "delete", "table", "bridge", "onezone", user="root")
    run("onesecgroup commit web")
    wait_for("in force")
    assert "tcp dport 81" in loaded()

    host.run("sysctl", "net.bridge.bridge-nf-call-iptables=0", user="root")
    settle(lambda: "need br_netfilter" not in guest.call("firewall") and "no error is shown", 45)
    cloud.call("secgroup.update", 100, _RULE.format(82), 0)
    wait_for("need br_netfilter")
    assert f"ERROR : {guest.vm}" in run("onesecgroup show web")
    assert "tcp dport 81" in loaded()
    guest.act("poweroff-hard", State.POWEROFF)
    cloud.call("vm.action", "resume", guest.vm)
    settle(lambda: "br_netfilter" not in cloud.info("vm", guest.vm).findtext("*/ERROR", ""))
    assert not host.domains()

    host.kill()
    host.heal()
    guest.act("resume", State.RUNNING)
    assert "tcp dport 82" in loaded()
    cloud.clear()
    settle(lambda: "onezone" in loaded())

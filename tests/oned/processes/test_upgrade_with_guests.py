"""An upgrade from the last release loses no order and no connection on a real host."""

import os
import re
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from lab.cloudlab import gates
from lab.cloudlab.cloud import Cloud, settle
from lab.cloudlab.contact import PATIENCE_SECONDS, connects, in_touch, pings, start_lax_guests
from lab.cloudlab.servers import exchange_keys
from lab.hostlab import guests
from lab.hostlab.lab import temporary
from oned.cli.client import Client
from oned.model.vm_states import State
from tests.oned.processes.mixed_zone import PRESENT, MixedZone, written_to

pytestmark = [pytest.mark.integration, pytest.mark.timeout(500)]


@pytest.fixture
def lab(tmp_path_factory):
    with temporary(tmp_path_factory.mktemp("lab"), 1) as lab:
        gates.install(lab)
        yield lab


def connect(zone, lab) -> Cloud:
    return Cloud(Client(zone.leader()["endpoint"], zone.session), lab)


def test_leaders_of_two_releases_finish_each_others_orders(lab, last_release, tmp_path):
    zone = MixedZone(tmp_path / "zone")
    zone.start_missing(str(last_release / "src"))
    with written_to(zone):
        exchange_keys(zone.directory, lab)
        cloud = connect(zone, lab)
        cloud.register()
        image = cloud.import_image("tiny", guests.tiny())
        vms = [cloud.create_vm(image, hold=hold) for hold in (False, True, True)]
        cloud.wait_for_boot(vms[0])
        new, _, old = zone.order(2)
        zone.call("one.zone.holdlevel", 0, True)
        zone.replace(new, PRESENT)
        for leader, stopping, starting in ((new, *vms[:2]), (old, *vms[1:])):
            with gates.hold_all(lab) as gate:
                cloud.call("vm.action", "poweroff-hard", stopping)
                cloud.call("vm.deploy", starting, 0, False, -1, "")
                zone.promote(leader)
                gate.open()
                cloud = connect(zone, lab)
                cloud.wait_for_vm(stopping, State.POWEROFF)
                cloud.wait_for_boot(starting)
        zone.down()
        zone.start_missing(PRESENT)
        zone.call("one.zone.holdlevel", 0, False)
        zone.wait_until_migrated()
        cloud = connect(zone, lab)
        cloud.call("vm.action", "resume", vms[0])
        cloud.wait_for_boot(vms[0], 2)
        cloud.clear()
        assert [len(lab.runs(f"one-{vm}")) for vm in vms] == [2, 1, 1]


def shell(zone, line):
    """Run a command line as oneadmin, and return its output."""
    variables = {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "ONE_XMLRPC": zone.leader()["endpoint"],
        "ONE_AUTH": str(zone.directory / "one_auth"),
    }
    done = subprocess.run(
        ["sh", "-c", line], env=os.environ | variables, capture_output=True, text=True, check=False
    )
    return done.stdout + done.stderr


def test_guests_keep_their_connections_until_the_former_defaults_end(lab, last_release, tmp_path):
    zone = MixedZone(tmp_path / "zone", servers=1)
    with ExitStack() as stack:
        stack.callback(zone.down)
        zone.start_missing(str(last_release / "src"))
        exchange_keys(zone.directory, lab)
        cloud = connect(zone, lab)
        cloud.register()
        lax = start_lax_guests(cloud)
        networks, vms = [it.network for it in lax], [it.vm for it in lax]
        leased, taken = [it.leased for it in lax], [it.taken for it in lax]

        def unsettled():
            """List the VMs whose host has yet to apply their networks or load their rules."""
            lists = [("vn", oid) for oid in networks] + [("secgroup", 0)]
            return [
                (kind, oid, it.text)
                for kind, oid in lists
                for state in ("OUTDATED", "UPDATING", "ERROR")
                for it in cloud.info(kind, oid).iterfind(f"{state}_VMS/ID")
            ]

        with in_touch(lax):
            zone.down()
            zone.start_missing(PRESENT)
            zone.wait_until_migrated()
            cloud = connect(zone, lab)
            for network in networks:
                cloud.call("vn.update", network, "MTU = 1500", 1)
            settle(unsettled)

        for action, state in (("poweroff-hard", State.POWEROFF), ("resume", State.RUNNING)):
            for vm in vms:
                cloud.call("vm.action", action, vm)
            for vm in vms:
                cloud.wait_for_vm(vm, state)
        with in_touch(lax):
            report = shell(zone, "onezone check")
        listed = "Security group 0 keeps unsafe defaults: OPEN. Also affected: Network 1, 2"
        assert listed in report
        (command,) = re.findall(r"echo .*? --append", report)
        for network in networks:
            assert not shell(zone, command.replace(" ID ", f" {network} "))
        assert not shell(zone, command.replace("onevnet update ID", "onesecgroup update 0"))
        settle(unsettled)
        settle(lambda: [it for it in taken if pings(it)] + [it for it in leased if connects(it)])
        assert [pings(it, PATIENCE_SECONDS) for it in leased] == [True, True]
        settle(lambda: "keeps unsafe defaults" in shell(zone, "onezone check"))
        cloud.clear()

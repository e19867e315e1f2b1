"""Leaders of this release and the last one finish each other's orders on a real host."""

import pytest

from lab.cloudlab import gates
from lab.cloudlab.cloud import Cloud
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

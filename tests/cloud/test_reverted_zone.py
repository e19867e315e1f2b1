"""All servers go back to snapshots of their disks, and only real hosts can tell them."""

import os
import subprocess

import pytest

from lab.cloudlab.cloud import Cloud, settle, vm_template
from lab.cloudlab.servers import Servers
from lab.hostlab import guests
from oned.model.vm_states import State
from tests.cloud.restored_zones import ONEDB, obeyed

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(580)]


def last_revert(zone: Servers) -> str:
    settle(lambda: zone.local.wait_for_leader()[1]["activation"] != "active")
    return str(zone.local.wait_for_leader()[1]["last_revert"])


def test_a_later_guest_is_found_and_its_id_is_not_used_again(cloud: Cloud, zone: Servers) -> None:
    template = vm_template(cloud.import_image("tiny", guests.tiny()))
    zone.kill_all()
    zone.heal()
    assert not last_revert(zone)
    snapshots = zone.snapshots()
    later = cloud.deploy(template, cloud.lab.hosts[1])
    cloud.wait_for_vm(later, State.RUNNING)
    histories = obeyed(cloud)

    zone.kill_all()
    for snapshot in snapshots:
        snapshot.revert()
    zone.heal()
    assert last_revert(zone)
    settle(lambda: obeyed(cloud) & histories)
    settle(lambda: "<KIND>later</KIND>" not in cloud.call("zone.differences", 0))
    assert cloud.call("vm.allocate", template, True) >= later + 1000
    settings = {"ONE_XMLRPC": cloud.client.endpoint, "ONE_AUTH": str(zone.local.auth_file)}
    reclaim = [ONEDB.with_name("onezone"), "reclaim", "--confirm"]
    subprocess.run(reclaim, env=os.environ | settings, check=True)
    cloud.wait_for_vm(later, State.RUNNING)
    assert cloud.lab.hosts[1].domains() == [f"one-{later}"]


def test_hosts_that_answer_late_and_know_a_later_term(cloud: Cloud, zone: Servers) -> None:
    before, snapshots = last_revert(zone), zone.snapshots()
    for _ in range(4):
        cloud.call("zone.transferleader", 0, -1)
        zone.heal()
    cloud.import_image("lost", guests.tiny())
    histories = obeyed(cloud)

    zone.kill_all()
    for snapshot in snapshots:
        snapshot.revert()
    for host in cloud.lab.hosts:
        host.cut()
    zone.heal()
    assert last_revert(zone) == before
    cloud.call("zone.transferleader", 0, -1)
    zone.heal()
    early = cloud.call("vm.allocate", "CPU=1 MEMORY=16", True)
    for host in cloud.lab.hosts:
        host.heal()
    settle(lambda: obeyed(cloud) & histories)
    assert last_revert(zone) != before
    assert cloud.call("vm.allocate", "CPU=1 MEMORY=16", True) > early + 1000

"""Full hosts are what they claim to be, and a host that follows "Add a host" runs a guest."""

from __future__ import annotations

import pytest

from lab.cloudlab.cloud import DATASTORES, settle, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.guest import Guest
from lab.hostlab import full_hosts, guests
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1500)]

FULL_HOSTS = 2


def test_hosts_share_a_disk(lab):
    first, second = lab.hosts
    first.run("dd", f"of={full_hosts.SAN}", "conv=fsync", user="root", stdin="marker")
    assert second.run("head", "-c6", full_hosts.SAN, user="root") == "marker"


def test_a_confined_guest_boots_and_outlives_the_leader(lab, zone, cloud):
    guest = Guest.boot(cloud, zone, vm_template(cloud.import_image("tiny", guests.tiny())))
    host, disk = lab.hosts[1], f"{DATASTORES}/0/{guest.vm}/disk.0"
    assert "(enforcing)" in host.virsh("dominfo", f"one-{guest.vm}")
    settle(lambda: host.run("od", "-An", "-j512", "-N2", "-d", disk).strip() != "1")
    with guest.leader_killed("shutdown", Moment.AFTER):
        guest.begin("poweroff", State.POWEROFF)
    assert [run.is_running for run in lab.runs()] == [False]

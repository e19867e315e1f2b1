"""The samples of a real guest come from libvirt, and continue after the leader is killed."""

import pytest
from lxml import etree

from lab.cloudlab.cloud import Cloud, settle, vm_template
from lab.cloudlab.guest import Guest
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import guests
from oned.model.vm_states import State

pytestmark = [pytest.mark.integration, pytest.mark.alone, pytest.mark.timeout(500)]

BUSY = "CPU > 0 and MEMORY > 10000 and NETTX > 0 and DISKRDBYTES > 0 and DISK_SIZE[ID = 0]/SIZE > 0"


def test_samples_of_a_guest_outlast_the_leader(cloud: Cloud, zone: Servers) -> None:
    template = vm_template(cloud.import_image("linux", guests.linux()), guests.LINUX_MEMORY_MB)
    guest = Guest.boot(cloud, zone, template)
    guest.page()

    def times() -> set[str]:
        return set(etree.fromstring(guest.call("monitoring")).xpath(f"*[{BUSY}]/TIMESTAMP/text()"))

    leader, _ = zone.leader()
    cloud.client = zone.client(avoiding=leader)
    settle(lambda: not times() and guest.call("monitoring"))
    zone.inject(Fault.KILL, leader)
    before = times()
    assert before
    settle(lambda: not times() > before and guest.call("monitoring"))
    zone.heal()
    guest.act("terminate-hard", State.DONE)
    records = etree.fromstring(cloud.call("vmpool.accounting", -2, -1, -1))
    assert records.xpath(f"HISTORY[OID = {guest.vm} and ETIME > 0]/VM/MONITORING/NETTX > 0")

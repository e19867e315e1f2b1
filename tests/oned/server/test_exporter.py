"""The collector gives OpenNebula's labels and units, and follows changes of VMs."""

import asyncio
import sqlite3
from contextlib import closing

import pytest

from oned.model.observed import Observed
from oned.model.pools.reference_sets import REFERENCES, Reference, ReferenceSet
from oned.model.samples import VmSample
from oned.model.tables.row_changes import RowChange
from oned.resources.datastores.model import Datastore, Type
from oned.resources.hosts.model import Host
from oned.resources.vms.model import Vm
from oned.server.exporter import Collector, collector
from oned.storage import tables
from oned.template import Template

MB = 2**20
SPEC = """CPU=0.25 VCPU=2 VCPU_MAX=4 MEMORY=512 MEMORY_MAX=1024 CONTEXT=[DISK_ID=3]
DISK=[DISK_ID=0, SIZE=10] DISK=[DISK_ID=2, SIZE=20]
OS=[HARDWARE_VERSION=2] NIC=[NIC_ID=0] PCI=[NIC_ID=1] PCI=[CLASS=0300]"""


class Zone:
    def __init__(self, database):
        self.database, self.observed, self.reader = database, Observed(), self
        self.leads, self.snapshots = True, 0
        self.collector = Collector(self, self.observed, lambda: self.leads)

    def table_version(self, _table):
        return self.snapshots

    def rows(self, sql, parameters=()):
        return self.database.execute(sql, parameters).fetchall()

    def put(self, oid, state, spec=SPEC, *, is_reported=True):
        vm = Vm(oid=oid, name="vm", stime=0, state=state, spec=Template.parse(spec))
        vm.lcm_state = 3 * (state == 3)
        self.rows(*vm.delete())
        self.rows(*vm.insert())
        if is_reported:
            self.collector.changed([RowChange("vm_pool", oid, None, {"state": state})])

    async def scrape(self, prefix="opennebula_"):
        return {
            name.removeprefix(prefix) + labels: value
            for gauges, rows in (await self.collector.collect()).items()
            for labels, values in rows.items()
            for name, value in zip(gauges.meanings, values, strict=True)
            if name.startswith(prefix)
        }


@pytest.fixture
def zone():
    with closing(sqlite3.connect(":memory:")) as database:
        for statement in tables.CREATE:
            database.execute(statement)
        yield Zone(database)


async def test_a_vm_has_the_units_of_opennebula(zone):
    zone.put(7, 3)
    zone.observed.samples.vms[7] = VmSample(7, 0, 4, 0, 0, 1500, 3, 11, 12, 13, 14, 15, 16, ())
    stored = {"host_id": -1, "state": 3, "lcm_state": 3, "mem_total_bytes": 512 * MB}
    stored |= {"cpu_ratio": 0.25, "cpu_vcpus": 2, "disks": 2, "nics": 2}
    assert await zone.scrape("opennebula_vm_") == {
        "total": 1,
        **{name + '{one_vm_id="7"}': value for name, value in stored.items()},
        'disk_size_bytes{one_vm_id="7",disk_id="0"}': 10 * MB,
        'disk_size_bytes{one_vm_id="7",disk_id="2"}': 20 * MB,
    }
    used = {"vcpu_maximum": 4, "memory_total_bytes": 512 * MB, "memory_maximum_bytes": 1024 * MB}
    used |= {"net_devices": 1, "block_devices": 3, "cpu_seconds_total": 1.5}
    used |= {"memory_rss_bytes": 3072, "net_rx_total_bytes": 11, "net_tx_total_bytes": 12}
    used |= {"block_rd_bytes": 13, "block_rd_requests": 14}
    used |= {"block_wr_bytes": 15, "block_wr_requests": 16}
    labels = '{domain="one-7",one_vm_id="7",one_host_id="4"}'
    assert await zone.scrape("opennebula_libvirt_") == {k + labels: v for k, v in used.items()}
    zone.put(7, 8)
    assert await zone.scrape("opennebula_libvirt_") == {}


async def test_a_vm_with_odd_values_spoils_no_scrape(zone):
    zone.put(0, 3, 'CPU=nan MEMORY=lots VCPU="" VCPU_MAX=x DISK=[DISK_ID=0]')
    found = await zone.scrape("opennebula_vm_")
    names = ("cpu_ratio", "mem_total_bytes", "cpu_vcpus")
    assert [found[name + '{one_vm_id="0"}'] for name in names] == [0, 0, 1]


async def test_libvirt_is_down_only_on_a_real_host_that_answers(zone):
    for oid, mad in enumerate(("kvm", "kvm", "dummy", "kvm")):
        host = Host(oid=oid, name=f"h{oid}", im_mad=mad, vm_mad=mad, cluster_id=0, cluster="c")
        zone.rows(*host.insert())
    zone.observed.hosts |= {oid: (0, {"domains": it}) for oid, it in enumerate(({}, None, None))}
    found = await zone.scrape("opennebula_libvirt_daemon_up")
    assert found == {'{one_host_id="0"}': 1, '{one_host_id="1"}': 0, '{one_host_id="2"}': 1}


async def test_images_are_counted_in_both_stored_forms(zone):
    store = Datastore(oid=5, name='a"b', type=Type.BACKUP_DS, images=ReferenceSet([1]))
    zone.rows(*store.insert())
    for owner in (5, 6):
        zone.rows(*REFERENCES.insert(Reference("DATASTORE/IMAGES", owner, 2)))
    labels = r'{one_datastore_id="5",one_datastore_type="BACKUP",one_datastore_name="a\"b"}'
    assert await zone.scrape("opennebula_datastore_images") == {labels: 2}


async def test_vms_are_read_again_after_a_change_or_a_snapshot(zone, monkeypatch):
    monkeypatch.setattr(collector, "PAGE_ROWS", 2)

    async def states():
        found = await zone.scrape("opennebula_vm_state")
        return {int(labels.split('"')[1]): state for labels, state in found.items()}

    for oid, state in enumerate((1, 6, 6, 6, 2, 2)):
        zone.put(oid, state)
    assert await states() == {0: 1, 4: 2, 5: 2}
    zone.put(0, 6)
    zone.put(4, 3)
    zone.put(9, 1)
    zone.put(5, 8, is_reported=False)  # as in a snapshot
    assert await states() == {4: 3, 5: 2, 9: 1}
    zone.snapshots += 1
    assert await states() == {4: 3, 5: 8, 9: 1}


async def test_a_follower_that_is_scraped_parses_no_vm_once_it_leads(zone):
    zone.leads = False
    zone.put(0, 1)
    assert await zone.scrape() == {}
    zone.leads = True
    zone.rows("UPDATE vm_pool SET body = 'not XML'")
    assert await zone.scrape("opennebula_vm_state") == {'{one_vm_id="0"}': 1}


async def test_a_leader_that_is_deposed_during_a_scrape_exports_nothing(zone, monkeypatch):
    monkeypatch.setattr(collector, "SLICE_SECONDS", 0)
    zone.put(0, 1)
    asyncio.get_running_loop().call_soon(setattr, zone, "leads", False)
    assert await zone.collector.collect() == {}
    assert await zone.collector.collect() == {}

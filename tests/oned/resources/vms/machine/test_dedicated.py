"""Pinning, huge pages and PCI devices, on two hosts with the dummy driver's inventory.

Node 0 has the cores 0+4 and 1+5 and a GPU. Node 1 has 2+6, 3+7 and two virtual functions.
"""

from contextlib import closing
from copy import deepcopy
from dataclasses import replace

import pytest

from oned.api import listings
from oned.controller.drivers.dummy import INVENTORY
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.datastores import Datastore
from oned.resources.hosts import Host, inventory, inventory_xml
from oned.resources.hosts.model import MONITORED
from oned.resources.vms.scheduler import scheduling
from oned.resources.vms.scheduler.offers import Offers
from tests.oned.resources.support import fencing_zone
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.domain_schema import schema
from tests.oned.resources.support.hotplug_zone import Zone

parse = TemplateArgument.parse

GPU, VF = "PCI=[VENDOR=10de]", "PCI=[CLASS=200, TYPE=NIC, NETWORK_ID=0]"
CORE, THREAD = "TOPOLOGY=[PIN_POLICY=core]", "TOPOLOGY=[PIN_POLICY=THREAD]"


class Hosts(Zone):
    def create(self, text):
        memory = "" if text.startswith("MEMORY") else "MEMORY=128"
        return self.admin("vm.allocate", parse(f"CPU=0.1 {memory} {text}"), False)

    def run(self, text, host=0):
        self.admin("vm.deploy", oid := self.create(text), host, False, -1, "")
        self.finish()
        return oid

    def set(self, text, host=0):
        self.admin("host.update", host, parse(text), 1)

    def cpus(self, vm=0):
        return self.shown("TEMPLATE/NUMA_NODE/CPUS", oid=vm)

    def booked(self):
        return [tuple(row) for row in self.rows("SELECT host_id, vm FROM host_bookings")]

    def batch(self, *vms):
        offers, call = Offers(), new_call(self, ONEADMIN)
        for oid in (0, 1):
            offers.put_host(oid, Host.load(self, oid))
        offers.put_datastore(0, Datastore.load(self, 0))
        batch = scheduling.Batch(offers, scheduling.screen(call, vms[0], offers))
        return [batch.placements[vm].host for vm in vms if batch.add(call, vm)]


@pytest.fixture
def zone():
    with closing(Hosts()) as zone:
        driver = Host.load(zone, 0).vm_mad
        zone.admin("host.allocate", "second", driver, driver, -1)
        for oid in (0, 1):
            with zone.draft() as draft:
                host = draft.edit(Host, oid)
                host.state = MONITORED
                host.share.update(TOTAL_CPU=3200, TOTAL_MEM=16 << 20, FREE_DISK=1000)
            zone.decide(inventory.record, oid, INVENTORY)
        zone.admin("cluster.update", 0, parse('PCI_FILTER="*:*"'), 1)
        yield zone


DOMAINS = {
    f"VCPU=2 {CORE}": {"//vcpupin/@cpuset": "0 1", "//emulatorpin/@cpuset": "0,1"},
    "VCPU=2 TOPOLOGY=[PIN_POLICY=SHARED]": {"//vcpupin/@cpuset": "0,4 0,4"},
    "VCPU=4 TOPOLOGY=[PIN_POLICY=THREAD, SOCKETS=2, CORES=1]": {
        "//vcpupin/@cpuset": "0 4 2 6",
        "//topology/@*": "2 1 2",
        "//numatune/*/@nodeset": "0 1 0,1",
    },
    f"VCPU=3 {THREAD} NUMA_NODE=[TOTAL_CPUS=1, MEMORY=32] NUMA_NODE=[TOTAL_CPUS=2, MEMORY=96]": {
        "//cell/@*": "0 0-0 32768 1 1-2 98304"
    },
    "TOPOLOGY=[NODE_AFFINITY=1, HUGEPAGE_SIZE=2M, MEMORY_ACCESS=Shared]": {
        "//vcpupin/@cpuset": "2,3,6,7",
        "//memoryBacking//@*": "2048 KiB shared memfd",
    },
    "TOPOLOGY=[HUGEPAGE_SIZE=0, MEMORY_ACCESS=no]": {"//memoryBacking | //numatune": ""},
    f"{GPU} OS=[MACHINE=q35]": {"//hostdev/source/*/@*": "0x0000 0x02 0x00 0x0"},
    f"{VF} {THREAD}": {"//interface[mac]/source/*/@bus": "0x81", "//memnode/@nodeset": "1"},
    'PCI=[CLASS=0200] PCI=[SHORT_ADDRESS="81:00.2"]': {"//source/*/@function": "0x3 0x2"},
}


@pytest.mark.parametrize("text", DOMAINS)
def test_domains(zone, text):
    zone.run(text)
    schema().assertValid(domain := zone.domain())
    assert {path: " ".join(domain.xpath(path)) for path in DOMAINS[text]} == DOMAINS[text]
    zone.act("terminate-hard")
    assert not zone.booked()


def test_bad_input_is_refused(zone):
    for text, error in {
        "TOPOLOGY=[PIN_POLICY=CORE, NODE_AFFINITY=0]": "cannot be set for pinned",
        "VCPU=3 TOPOLOGY=[PIN_POLICY=CORE, SOCKETS=2]": "number of NUMA nodes",
        "VCPU=3 TOPOLOGY=[PIN_POLICY=CORE, CORES=1]": "power of 2",
        "TOPOLOGY=[HUGEPAGE_SIZE=1G]": "multiple of HUGEPAGE_SIZE",
        f"{CORE} VCPU_MAX=2": "VCPU_MAX",
        f"{CORE} NUMA_NODE=[TOTAL_CPUS=1, MEMORY=1]": "Total MEMORY",
        "NUMA_NODE=[TOTAL_CPUS=1, MEMORY=128]": "needs a TOPOLOGY",
        'PCI=[ADDRESS="0000:02:00:0"]': "must be defined",
        "PCI=[VENDOR=nvidia]": "hex digits",
        "PCI=[CLASS=0200, NETWORK_ID=0]": "needs TYPE",
        "PCI=[CLASS=0302, PROFILE=a]": "not supported",
    }.items():
        with pytest.raises(Failure, match=error):
            zone.create(text)
    for text in ("ISOLCPUS=3-1", "PCI_FILTER=1:2:3:4", "PCI_SHORT_ADDRESS=2", "PIN_POLICY=CORE"):
        zone.set(text)
        shown = zone.admin("host.info", 0, False)
        assert f"{text.partition('=')[0]} is ignored: it must be" in shown


def test_cpus_are_given_once(zone):
    zone.set('ISOLCPUS="0,2-3,6-7"')
    assert [zone.cpus(zone.run(it)) for it in (CORE, THREAD)] == [["1"], ["4"]]
    assert zone.shown(".//NODE[1]/CORE/CPUS", "host") == ["0:-2,4:1", "1:0,5:-1"]
    with pytest.raises(Failure, match="not enough free CPUs"):
        zone.run(THREAD)
    zone.set("VMS_THREAD=2")
    assert zone.cpus(zone.run(THREAD)) == ["4"]


def test_huge_pages_are_counted_apart_from_other_memory(zone):
    zone.run("MEMORY=2G TOPOLOGY=[HUGEPAGE_SIZE=2]")
    assert zone.shown(".//HUGEPAGE[SIZE=2048]/USAGE", "host") == ["1024", "0"]
    with pytest.raises(Failure, match="huge pages of 2 MB"):
        zone.run("TOPOLOGY=[HUGEPAGE_SIZE=2, NODE_AFFINITY=0]")
    with pytest.raises(Failure, match="free memory"):
        zone.run("MEMORY=7G TOPOLOGY=[NODE_AFFINITY=1]")


def test_filters_hide_all_but_allowed_and_booked_devices(zone):
    zone.run(GPU)
    zone.admin("cluster.update", 0, parse('PCI_FILTER=""'), 1)
    assert zone.shown(".//PCI/VMID", "host") == ["0"]
    with pytest.raises(Failure, match="PCI_FILTER"):
        zone.run(VF)
    zone.set('PCI_FILTER="15B3:*" PCI_SHORT_ADDRESS="02:00.0,81:00.3"', host=1)
    assert zone.shown(".//PCI/ADDRESS", "host", 1) == ["0000:81:00:3"]


def test_an_iommu_group_goes_to_one_vm(zone):
    reported = deepcopy(INVENTORY)
    for device, group in zip(reported["devices"], ("", "7", "7"), strict=True):
        device["group"] = group
    zone.decide(inventory.record, 0, reported)
    zone.run(VF)
    for text, error in ((VF, "groups are in use"), (GPU, "IOMMU is off")):
        with pytest.raises(Failure, match=error):
            zone.run(text)
    zone.act("poweroff")
    zone.admin("vm.attachpci", 0, parse(VF))
    assert zone.shown(".//PCI/VMID", "host") == ["-1", "0", "0"]


def test_a_migration_books_both_hosts_until_the_source_is_released(zone):
    zone.run(f"{VF} {CORE}")
    zone.run(f"{VF} {CORE}", host=1)
    zone.admin("vm.migrate", 0, 1, False, False, -1, 2)
    while zone.order():
        assert zone.booked() == [(0, 0), (1, 0), (1, 1)]
        zone.answer()
    assert zone.booked() == [(1, 0), (1, 1)]
    assert zone.domain().xpath("//vcpupin/@cpuset | //source/*/@function") == ["3", "0x3"]


def test_saved_memory_needs_the_same_cpus(zone):
    zone.run(CORE)
    zone.run(CORE, host=1)
    for live in (True, False):
        with pytest.raises(Failure, match="same nodes and CPUs"):
            zone.admin("vm.migrate", 0, 1, live, False, -1, 0)
    zone.act("stop")
    assert (zone.booked(), zone.cpus()) == ([(1, 1)], [])
    zone.act("resume")
    zone.set("PIN_POLICY=PINNED", host=1)
    with pytest.raises(Failure, match="same nodes and CPUs"):
        zone.batch(0)
    with pytest.raises(Failure, match="same nodes and CPUs"):
        zone.admin("vm.deploy", 0, 1, False, -1, "")
    zone.admin("vm.deploy", 0, 0, False, -1, "")
    assert zone.cpus() == ["0"]


def test_undeploy_frees_everything(zone):
    zone.run(f"{VF} {CORE}")
    for call in (
        ("action", "suspend", 0),
        ("action", "stop", 0),
        ("migrate", 0, 1, True, False, -1, 0),
    ):
        with pytest.raises(Failure, match="cannot be saved"):
            zone.admin(f"vm.{call[0]}", *call[1:])
    zone.act("undeploy-hard")
    assert not zone.booked() + zone.shown("TEMPLATE/PCI/ADDRESS")
    zone.run(f"{VF} {CORE}")
    zone.admin("vm.attachpci", 0, parse(GPU))
    zone.admin("vm.deploy", 0, 0, False, -1, "")
    assert zone.shown("TEMPLATE/PCI/SHORT_ADDRESS") == ["81:00.3", "02:00.0"]
    while "xml" not in (work := zone.order().order["work"]):
        zone.answer()
    assert work["pci_devices"]["0000:02:00.0"] == ["10de", "0863", "0302"]


def test_resize_books_again(zone):
    zone.run(CORE)
    with pytest.raises(Failure, match="bound to NUMA nodes"):
        zone.admin("vm.resize", 0, parse("VCPU=2"), False)
    zone.act("poweroff")
    zone.admin("vm.resize", 0, parse("VCPU=2 MEMORY=256"), False)
    with pytest.raises(Failure, match="free cores"):
        zone.admin("vm.resize", 0, parse("VCPU=3"), False)
    assert zone.cpus() == ["0,1"]
    assert zone.shown(".//CPU_USAGE | .//MEMORY/USAGE", "host") == ["200", "262144", "0"]


@pytest.mark.parametrize(("kind", "number"), [("pci", 0), ("nic", 1)])
def test_a_detach_undoes_an_attach(zone, kind, number):
    zone.start()
    with pytest.raises(Failure, match="wrong state RUNNING"):
        zone.admin(f"vm.attach{kind}", 0, parse(VF))
    zone.act("poweroff")
    before = zone.held(), zone.devices()
    with pytest.raises(Failure, match="restricted attribute PCI"):
        zone.change(f"attach{kind}", VF)
    zone.admin(f"vm.attach{kind}", 0, parse(VF))
    assert zone.shown("VM_QUOTA/*/PCI_NIC_USED", "user", 2) == ["1"]
    assert zone.shown("USED_LEASES", "vn") == ["2"]
    (slot,) = zone.domain().xpath("//interface[@type='hostdev']/address/@slot")
    expected = [f"00:{int(slot):02x}.0", *zone.shown("TEMPLATE/PCI/IP")]
    assert zone.shown(".//CONTEXT/PCI0_ADDRESS | .//CONTEXT/PCI0_IP") == expected
    zone.change(f"detach{kind}", number)
    assert (zone.held(), zone.devices(), zone.booked()) == (*before, [])


def test_quotas_and_rights(zone):
    zone.start()
    zone.act("poweroff")
    zone.admin("user.quota", 2, parse("VM=[PCI_DEV=1, RUNNING_PCI_DEV=0]"))
    zone.admin("vm.attachpci", 0, parse(GPU))
    with pytest.raises(Failure, match="PCI_DEV"):
        zone.admin("vm.attachpci", 0, parse("PCI=[CLASS=0200]"))
    with pytest.raises(Failure, match="RUNNING_PCI_DEV"):
        zone.act("resume")
    other = zone.run(VF)
    for method, argument in (("attachpci", parse(GPU)), ("detachpci", 0)):
        with pytest.raises(Failure, match="MANAGE VM"):
            zone(ALICE, f"one.vm.{method}", other, argument)


def test_the_scheduler_keeps_pinned_vms_apart_and_says_why_none_fits(zone):
    zone.set("PIN_POLICY=PINNED")
    assert zone.batch(zone.create(""), zone.create(""), zone.create(CORE)) == [1, 1, 0]
    assert zone.batch(zone.create(GPU), zone.create(GPU)) == [1]
    zone.run(GPU, host=1)
    with pytest.raises(Failure, match=r"pinned VMs may run on hosts: 0; Unavailable PCI .* 1$"):
        zone.batch(zone.create(GPU))


def test_requirements_see_the_allowed_devices(zone):
    zone.set("PCI_FILTER=15b3")
    assert zone.batch(zone.create(r'SCHED_REQUIREMENTS="\"PCI/VENDOR\" = \"10de\""')) == [1]


@pytest.mark.parametrize("is_suspended", [False, True])
def test_a_vm_of_a_fenced_host_gets_other_cpus_unless_it_has_a_checkpoint(known, is_suspended):
    zone = fencing_zone.Zone(known)
    for oid in (0, 1):
        known.decide(inventory.record, oid, INVENTORY)
        zone.call("vm.allocate", parse(f"CPU=1 MEMORY=64 {CORE}"), True)
        zone.call("vm.deploy", oid, oid, False, fencing_zone.SHARED, "")
        zone.run()
    if is_suspended:
        zone.call("vm.action", "suspend", 0)
        zone.run()
    zone.declare()
    if is_suspended:
        with pytest.raises(Failure, match="same nodes and CPUs"):
            zone.call("vm.migrate", 0, 1, False, False, -1, 0)
    else:
        zone.evacuate()
        zone.answer("take-over@b")
        assert 'vcpu="0" cpuset="2"' in zone.sent()["boot@b"].order["work"]["xml"]
        assert [row.host_id for row in inventory.BOOKINGS.find(known)] == [1, 1]


def test_a_host_is_searched_again_only_when_it_has_changed(zone):
    def count_searches():
        before = inventory_xml._scan_cached.cache_info().misses
        "".join(listings.read(zone(ONEADMIN, "one.hostpool.info"), zone))
        return inventory_xml._scan_cached.cache_info().misses - before

    count_searches()
    assert count_searches() == 0
    zone.set("NOTE=searched-again")
    assert count_searches() == 1


def test_a_dummy_host_gives_out_devices_without_a_filter(zone):
    zone.admin("cluster.update", 0, parse('PCI_FILTER=""'), 1)
    zone.set("IM_MAD=dummy VM_MAD=dummy")
    zone.run(GPU)
    assert zone.shown(".//PCI/VMID", "host") == ["0"]


@pytest.mark.parametrize("order", ["ASC", "DESC"])
def test_a_list_shows_each_host_as_its_info_does(zone, order):
    zone.admin("host.allocate", "unreported", "dummy", "dummy", -1)
    zone.set("ISOLCPUS=7", host=1)
    zone.run(f"{CORE} {GPU}", host=0)
    zone.run(THREAD, host=1)
    listing = zone(replace(ONEADMIN, list_order=order), "one.hostpool.info")
    hosts = [zone.admin("host.info", oid, False) for oid in range(3)]
    assert "7:-2" in hosts[1]
    expected = "".join(hosts if order == "ASC" else hosts[::-1])
    assert "".join(listings.read(listing, zone)) == f"<HOST_POOL>{expected}</HOST_POOL>"

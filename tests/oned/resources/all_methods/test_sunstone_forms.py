"""What Sunstone's forms send means what it means in OpenNebula, and they find what they read.

``tests/fireedge`` uses the forms themselves.
"""

from contextlib import aclosing, closing

import pytest
from lxml import etree

from oned.controller.drivers.dummy import DummyConnection
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.hosts import inventory, reports
from oned.resources.hosts.model import Host
from oned.resources.usage import sampling
from tests.oned.resources.support.backup_zone import Backups
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.hotplug_zone import NIC
from tests.oned.resources.support.life_cycle import REPORT

parse = TemplateArgument.parse


def form(**attributes) -> TemplateArgument:
    """Encode attributes as Sunstone does: a dict is a vector, and a list repeats its name."""

    def element(name, value):
        if isinstance(value, list):
            return "".join(element(name, each) for each in value)
        if isinstance(value, dict):
            value = "".join(element(*item) for item in value.items())
        return f"<{name}>{value}</{name}>"

    return parse(element("ROOT", attributes))


@pytest.fixture
def zone():
    with closing(Backups()) as zone:
        yield zone


@pytest.mark.parametrize("removed", ["DISK", "NIC", "SCHED_ACTION"])
def test_the_last_device_of_a_template_is_removed_at_instantiation(zone, removed):
    devices = {
        "DISK": {"IMAGE_ID": 0},
        "NIC": {"NETWORK_ID": 0},
        "SCHED_ACTION": {"ACTION": "reboot", "TIME": "+600"},
    }
    zone(ALICE, "one.template.allocate", form(NAME="web", CPU=1, MEMORY=64, **devices), -1)
    zone(ALICE, "one.template.instantiate", 0, "", True, form(**{removed: "![CDATA[]]"}), False)
    kept = {name for name in devices if zone.shown(f"TEMPLATE/{name} | USER_TEMPLATE/{name}")}
    assert kept == set(devices) - {removed}


def test_other_text_in_place_of_a_device_is_refused(zone):
    zone(ALICE, "one.template.allocate", form(NAME="web", CPU=1, MEMORY=64), -1)
    with pytest.raises(Failure, match="NIC must be a vector"):
        zone(ALICE, "one.template.instantiate", 0, "", True, form(NIC="lan"), False)


def test_a_charter_warns_relative_to_its_action(zone):
    charter = {"ACTION": "terminate", "TIME": "+1209600", "WARNING": "-86400"}
    zone(ALICE, "one.vm.allocate", form(CPU=1, MEMORY=64, SCHED_ACTION=charter), True)
    assert zone.shown(".//SCHED_ACTION/TIME") == [str(zone.now + 1209600)]
    assert zone.shown(".//SCHED_ACTION/WARNING") == ["-86400"]


def test_a_kvm_host_always_has_a_list_of_machine_types(zone):
    """Its libvirt may be down, or not installed yet."""

    def report(**attributes):
        zone.decide(reports.record, 0, REPORT | {"attributes": {"HYPERVISOR": "kvm", **attributes}})
        return zone.shown("TEMPLATE/KVM_MACHINES", "host")

    assert report() == [""]
    assert report(KVM_MACHINES="pc q35") == ["pc q35"]
    assert report() == ["pc q35"]


async def test_a_hosts_sample_has_each_of_its_nodes_and_sizes_of_huge_pages(zone):
    """Sunstone joins them with the inventory, and cannot read a host that lacks one."""
    stream = DummyConnection("node1").reports(hypervisor="dummy", datastores="", interval_seconds=1)
    async with aclosing(stream):
        report = await anext(stream)
    zone.decide(inventory.record, 0, report["inventory"])
    zone.observed.samples.publish(zone.decide(sampling.take, Host.load(zone, 0), report))
    for path in ("NODE_ID", "HUGEPAGE/SIZE"):
        known = zone.shown(f"HOST_SHARE/NUMA_NODES/NODE/{path}", "host")
        assert zone.shown(f"MONITORING/NUMA_NODE/{path}", "host") == known != []
    assert zone.shown("MONITORING/NUMA_NODE/MEMORY/*", "host") == ["8388608", "0"] * 2
    assert zone.shown("MONITORING/NUMA_NODE/HUGEPAGE/FREE", "host") == ["1024", "0"] * 2


def test_a_tenant_saves_the_configuration_form_unchanged(zone):
    """It sends back encrypted values, and empty elements for the fields that are not set."""
    zone.start(f"DISK=[IMAGE=linux] {NIC} GRAPHICS=[TYPE=VNC, RANDOM_PASSWD=YES]")
    before = etree.tostring(zone.domain()), zone.shown("TEMPLATE/CONTEXT/PASSWORD")
    vm = etree.fromstring(zone(ALICE, "one.vm.info", 0, False))
    sent = {
        name: {item.tag: item.text for item in vm.find(f"TEMPLATE/{name}") if item.text}
        for name in ("OS", "GRAPHICS", "CONTEXT")
    }
    zone(ALICE, "one.vm.updateconf", 0, form(VIDEO={"TYPE": ""}, FEATURES="", **sent), 0)
    zone.finish()
    assert (etree.tostring(zone.domain()), zone.shown("TEMPLATE/CONTEXT/PASSWORD")) == before


def test_a_tenant_attaches_a_nic_with_the_switches_of_its_form(zone):
    zone.start("DISK=[IMAGE=linux]")
    network = {"NETWORK": "lan", "NETWORK_ID": 0, "NETWORK_UID": 0, "NETWORK_UNAME": "oneadmin"}
    zone(ALICE, "one.vm.attachnic", 0, form(NIC=network | {"RDP": "NO", "SSH": "YES", "IP": ""}))
    zone.finish()
    assert zone.shown("TEMPLATE/NIC/IP | TEMPLATE/NIC/SSH") == ["10.0.0.10", "YES"]

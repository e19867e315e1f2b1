"""Virtual networks, their address ranges, and that no address is leased twice."""

from contextlib import closing

import pytest
from pyone import bindings

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.clusters import Cluster
from oned.resources.networks import Network
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.inventory import LAN
from tests.oned.resources.support.network_zone import Networks

NIC = "NIC=[NETWORK_ID=0]"


def info(zone, caller=ONEADMIN, oid=0):
    return bindings.parseString(zone(caller, "one.vn.info", oid, False).encode())


def change(zone, verb, text, *more, caller=ONEADMIN):
    return zone(caller, f"one.vn.{verb}", 0, TemplateArgument.parse(text), *more)


def address(vm) -> str:
    return vm.spec.vector("NIC")["IP"]


def test_pyone_reads_a_network(inventory):
    change(inventory, "add_ar", "AR=[TYPE=ETHER, SIZE=2]")
    inventory.vm(NIC)
    shown = info(inventory)
    assert (shown.STATE, shown.BRIDGE, shown.USED_LEASES, shown.CLUSTERS.ID) == (1, "br0", 1, [0])
    ip4, ether = shown.AR_POOL.AR
    assert (ip4.MAC, ip4.MAC_END, ip4.IP_END) == (
        "02:00:0a:00:00:0a",
        "02:00:0a:00:00:0d",
        "10.0.0.13",
    )
    assert [(lease.IP, lease.VM) for lease in ip4.LEASES.LEASE] == [("10.0.0.10", 0)]
    assert (ether.IP, ether.MAC[:6], ether.SIZE) == (None, "02:00:", 2)


def test_users_see_only_the_leases_of_vms_that_they_may_see(inventory):
    inventory.vm(NIC, ONEADMIN)
    own = inventory.vm(NIC).oid
    change(inventory, "hold", "LEASES=[IP=10.0.0.13]")
    shown = info(inventory, ALICE)
    assert [lease.VM for lease in shown.AR_POOL.AR[0].LEASES.LEASE] == [own, -1]
    assert (3, [own]) == (shown.USED_LEASES, shown.UPDATED_VMS.ID)
    listing = inventory(ALICE, "one.vnpool.info", -2, -1, -1)
    listed = listing.show(inventory.rows(*listing.chosen.objects()))
    assert (
        bindings.parseString(f"<VNET_POOL>{listed}</VNET_POOL>".encode()).VNET[0].USED_LEASES == 3
    )
    assert "ALLOCATED" not in listed
    assert "<LEASE>" not in listed


def test_held_addresses_are_skipped_and_freed_ones_come_last(inventory):
    change(inventory, "hold", "LEASES=[MAC=02:00:0A:00:00:0B]")
    inventory(ALICE, "one.vm.action", "terminate", inventory.vm(NIC).oid)
    assert [address(inventory.vm(NIC)) for _ in range(3)] == ["10.0.0.12", "10.0.0.13", "10.0.0.10"]
    with pytest.raises(Failure, match="Cannot get IP/MAC lease from virtual network 0"):
        inventory.vm(NIC)
    change(inventory, "release", "LEASES=[IP=10.0.0.11]")
    assert address(inventory.vm(NIC)) == "10.0.0.11"


def test_what_a_vm_has_leased_stays(inventory):
    vm = inventory.vm("NIC=[NETWORK_ID=0, IP=10.0.0.12]")
    for verb, arguments, reason in (
        ("hold", [TemplateArgument.parse("LEASES=[IP=10.0.0.12]")], "in use"),
        ("update_ar", [TemplateArgument.parse("AR=[AR_ID=0, SIZE=2]")], "used leases"),
        ("rm_ar", [0, False], "leases in use"),
        ("free_ar", [0], "leases in use"),
        ("delete", [], "leases in use"),
    ):
        with pytest.raises(Failure, match=reason):
            inventory(ONEADMIN, f"one.vn.{verb}", 0, *arguments)
    inventory(ONEADMIN, "one.vn.rm_ar", 0, 0, True)
    inventory(ONEADMIN, "one.vn.delete", 0)
    assert Cluster.load(inventory, 0).vnets == set()
    inventory(ALICE, "one.vm.action", "terminate", vm.oid)


def test_an_owner_changes_neither_the_bridge_nor_addresses_nor_leases(inventory):
    change(inventory, "update_ar", "AR=[AR_ID=0, BRIDGE=br1]")
    inventory(ONEADMIN, "one.vn.chown", 0, ALICE.uid, -1)
    for verb, *arguments in (("update", "BRIDGE=x", 1), ("update_ar", "AR=[AR_ID=0, BRIDGE=x]")):
        with pytest.raises(Failure, match="restricted attribute"):
            change(inventory, verb, *arguments, caller=ALICE)
    change(inventory, "update", "DNS=1.1.1.1", 0, caller=ALICE)
    change(
        inventory, "update_ar", 'AR=[AR_ID=0, SIZE=9, IP=10.0.0.10, ALLOCATED="0 7"]', caller=ALICE
    )
    nic = inventory.vm(NIC).spec.vector("NIC")
    assert (nic["BRIDGE"], nic["DNS"], nic["IP"]) == ("br1", "1.1.1.1", "10.0.0.10")
    assert info(inventory).AR_POOL.AR[0].SIZE == 9


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "No VN_MAD"),
        (LAN, "NAME is already taken by NET 0"),
        ("VN_MAD=dummy", "BRIDGE is mandatory"),
        ("VN_MAD=elastic", "not supported yet"),
        ("VN_MAD=bridge CVLANS=5", "CVLANS without Open vSwitch is not supported yet"),
        ('VN_MAD=bridge SECURITY_GROUPS="0,web"', "each item is an integer"),
        ('VN_MAD=bridge BRIDGE="-x y"', "an interface name"),
        ("VN_MAD=bridge AR=[TYPE=IP6, SIZE=1, IPAM_MAD=aws]", "not supported yet"),
        ("VN_MAD=bridge AR=[SIZE=1]", "missing address range TYPE"),
        ("VN_MAD=bridge AR=[TYPE=IP4, IP=10.0.0, SIZE=1]", "IP attribute"),
        ("VN_MAD=bridge AR=[TYPE=IP4, IP=255.255.255.255, SIZE=2]", "Wrong SIZE"),
        ("VN_MAD=bridge AR=[TYPE=ETHER, MAC=02:ff:ff:ff:ff:ff, SIZE=2]", "multicast"),
        pytest.param(f"VN_MAD=bridge AR=[TYPE=ETHER, SIZE=1, A={'a' * 2**16}]", "KiB", id="large"),
    ],
)
def test_a_wrong_network_is_refused(inventory, text, reason):
    with pytest.raises(Failure, match=reason):
        inventory.network(f"{text} NAME=other")


def test_the_size_of_a_range_costs_nothing(inventory):
    oid = inventory.network(f"NAME=a VN_MAD=bridge AR=[TYPE=IP4, IP=10.0.0.0, SIZE={2**24}]")
    vm = inventory.vm(f"NIC=[NETWORK_ID={oid}, IP=10.255.255.255] NIC=[NETWORK_ID={oid}]")
    assert [nic["IP"] for nic in vm.spec.vectors("NIC")] == ["10.255.255.255", "10.0.0.0"]
    assert len(Network.load(inventory, oid).body()) < 2000


def test_a_refused_deletion_names_both_vms_and_held_addresses():
    with closing(Networks()) as zone:
        oid = zone.network("NAME=n VN_MAD=bridge AR=[TYPE=IP4, IP=192.0.2.1, SIZE=9]")
        zone.admin("vn.hold", oid, TemplateArgument.parse("LEASES=[IP=192.0.2.9]"))
        with pytest.raises(Failure, match=r"in use\. First release its held"):
            zone.admin("vn.delete", oid)
        zone.vm(f"NIC=[NETWORK_ID={oid}]")
        with pytest.raises(Failure, match=r"used by 1 VM.* Also release its held"):
            zone.admin("vn.delete", oid)

"""IPv6 ranges, shared ranges and port ranges."""

import pytest
from pyone import bindings

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.network_calls import shown, vn

MAC = "02:00:0a:01:00:01"
PREFIXES = 'GLOBAL_PREFIX="2001:db8::", ULA_PREFIX="fd00:1::/64"'
STATIC = 'IP6="2001:db8::ffff", PREFIX_LENGTH=64'
SLAAC = {
    "IP6_GLOBAL": "2001:db8::aff:fe01:1",
    "IP6_ULA": "fd00:1::aff:fe01:1",
    "IP6_LINK": "fe80::aff:fe01:1",
}


def network(zone, *ranges):
    return zone.network("NAME=b VN_MAD=bridge " + " ".join(f"AR=[{each}]" for each in ranges))


def nic(zone, *items):
    return zone.vm(f"NIC=[{', '.join(('NETWORK_ID=1', *items))}]").spec.vector("NIC")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"TYPE=IP6, MAC={MAC}, {PREFIXES}", SLAAC),
        (f"TYPE=IP6, MAC={MAC}", {"IP6_LINK": SLAAC["IP6_LINK"]}),
        (f"TYPE=IP4_6, IP=10.1.0.1, {PREFIXES}", {"IP": "10.1.0.1", **SLAAC}),
        (f"TYPE=IP6_STATIC, {STATIC}", {"IP6": "2001:db8::ffff"}),
        (f"TYPE=IP4_6_STATIC, IP=10.1.0.1, {STATIC}", {"IP": "10.1.0.1", "IP6": "2001:db8::ffff"}),
    ],
)
def test_each_type_leases_its_addresses(inventory, text, expected):
    network(inventory, f"{text}, SIZE=2")
    vn(inventory, "update", 1, f"AR=[{text}, SIZE=2]", 1)
    vn(inventory, "update_ar", 1, f"AR=[AR_ID=0, {text}, SIZE=3, SHARED=NO]")
    for key, address in expected.items():
        vm = inventory.vm(f'NIC=[NETWORK_ID=1, {key}="{address}"] CONTEXT=[NETWORK=YES]')
        assert {k: it for k, it in vm.spec.vector("NIC").items() if k.startswith("IP")} == expected
        assert vm.spec.vector("CONTEXT").get("ETH0_IP6") == expected.get(
            "IP6", expected.get("IP6_GLOBAL")
        )
        parsed = bindings.parseString(inventory(ALICE, "one.vn.info", 1, False).encode())
        assert getattr(parsed.AR_POOL.AR[0].LEASES.LEASE[0], key) == address
        inventory(ALICE, "one.vm.action", "terminate", vm.oid)
    assert shown(inventory, 1, "USED_LEASES") == ["0"]


def test_a_nic_gets_no_address_besides_its_lease(inventory):
    network(inventory, f"TYPE=IP4_6, IP=10.1.0.1, SIZE=2, {PREFIXES}")
    with pytest.raises(Failure, match="Cannot get IP/MAC lease"):
        nic(inventory, "IP=10.1.0.2", f"IP6_GLOBAL={SLAAC['IP6_GLOBAL']}")
    assert nic(inventory, "IP6=NO")["IP6_ULA"] == SLAAC["IP6_ULA"]


def test_a_whole_prefix_with_a_hold_and_an_alias(inventory):
    network(inventory, f'TYPE=IP6_STATIC, {STATIC}, GATEWAY6="2001:db8::1"')
    assert shown(inventory, 1, "//IP6_END") == ["2001:db8::ffff:ffff:ffff:fffe"]
    vn(inventory, "hold", 1, "LEASES=[IP6=2001:DB8:0::FFFF]")
    vm = inventory.vm(
        "NIC=[NETWORK_ID=0] NIC_ALIAS=[NETWORK_ID=1, PARENT=NIC0] CONTEXT=[NETWORK=YES]"
    )
    context = vm.spec.vector("CONTEXT")
    found = [context[f"ETH0_ALIAS0_IP6{key}"] for key in ("", "_PREFIX_LENGTH", "_GATEWAY")]
    assert found == ["2001:db8::1:0", "64", "2001:db8::1"]
    vn(inventory, "release", 1, "LEASES=[IP=2001:db8::ffff]")
    assert shown(inventory, 1, "//LEASE/VM") == [str(vm.oid)]
    with pytest.raises(Failure, match="Cannot get IP/MAC lease"):
        nic(inventory, "IP6=2001:db8::ffff:0:0:1")


def test_overlapping_ranges_lease_an_ipv6_address_once(inventory):
    network(inventory, *(f"TYPE=IP6_STATIC, {STATIC}, SIZE={size}" for size in (1, 2)))
    assert [nic(inventory)["IP6"] for _ in range(2)] == ["2001:db8::ffff", "2001:db8::1:0"]


def test_a_shared_address_has_several_holders(inventory):
    network(inventory, "TYPE=IP4, IP=10.1.0.1, SIZE=2, SHARED=YES")
    vn(inventory, "hold", 1, "LEASES=[IP=10.1.0.2]")
    for items in ((), ("IP=10.1.0.2",)):
        with pytest.raises(Failure, match="Cannot get IP/MAC lease"):
            nic(inventory, *items)
    vn(inventory, "release", 1, "LEASES=[IP=10.1.0.2]")
    vms = [inventory.vm("NIC=[NETWORK_ID=1, IP=10.1.0.1] " * count) for count in (2, 1)]
    assert len({each["MAC"] for vm in vms for each in vm.spec.vectors("NIC")}) == 3
    assert shown(inventory, 1, "//LEASE/VM") == ["0", "1"]
    for vm in vms:
        with pytest.raises(Failure, match="leases in use"):
            inventory(ONEADMIN, "one.vn.delete", 1)
        inventory(ALICE, "one.vm.action", "terminate", vm.oid)
    assert shown(inventory, 1, "USED_LEASES") == ["0"]


def test_each_address_has_its_own_ports(inventory):
    network(inventory, "TYPE=IP4, IP=10.1.0.1, SIZE=9, PORT_START=9000, PORT_SIZE=100")
    found = nic(inventory, "IP=10.1.0.2")
    assert (found["EXTERNAL_PORT_RANGE"], found["INTERNAL_PORT_RANGE"]) == (
        "9101:9200",
        "1-100/9101",
    )


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("TYPE=IP6_STATIC, IP6=fd00::1", "Wrong or empty PREFIX_LENGTH"),
        ("TYPE=IP6_STATIC, IP6=10.0.0.1, PREFIX_LENGTH=64", "IP6 attribute"),
        (f"TYPE=IP4_6_STATIC, IP=10.1.0.1, {STATIC}", "Wrong SIZE"),
        (f"TYPE=IP6, SIZE={2**64}", "Wrong SIZE"),
        ("TYPE=IP6, SIZE=1, GLOBAL_PREFIX=fd00::/48", "a /64 prefix"),
        ("TYPE=ETHER, SIZE=1, SHARED=YES", "Shared ARs can be only"),
        ("TYPE=IP4, IP=10.0.0.13, SIZE=1, SHARED=YES", "only one of them is SHARED"),
        ("TYPE=ETHER, SIZE=1, PORT_SIZE=9", "must be set together"),
        ("TYPE=ETHER, SIZE=2, PORT_START=65000, PORT_SIZE=500", "must not exceed"),
    ],
)
def test_a_wrong_range_is_refused(inventory, text, reason):
    with pytest.raises(Failure, match=reason):
        vn(inventory, "add_ar", 0, f"AR=[{text}]")


def test_a_stored_template_with_a_stale_ipv6_address_still_works(inventory):
    text = "NAME=a CPU=1 MEMORY=1 NIC=[NETWORK_ID=0, IP6_GLOBAL=2001:db8::1]"
    inventory(ALICE, "one.template.allocate", TemplateArgument.parse(text))
    inventory(ALICE, "one.template.instantiate", 0, "", True, TemplateArgument.parse(""), False)
    assert "IP6_GLOBAL" not in inventory(ALICE, "one.vm.info", 0, False)


def test_a_draining_range_leases_only_what_is_asked_for(inventory):
    network(
        inventory, "TYPE=IP4, IP=10.1.0.1, SIZE=9, DRAINING=YES", "TYPE=IP4, IP=10.2.0.1, SIZE=9"
    )
    assert nic(inventory)["IP"] == "10.2.0.1"
    assert nic(inventory, "IP=10.1.0.5")["IP"] == "10.1.0.5"
    for text, first in (("NAME=r SIZE=1", "10.2.0.2"), ("NAME=s SIZE=1 AR_ID=0", "10.1.0.1")):
        reservation = vn(inventory, "reserve", 1, text)
        vm = inventory.vm(f"NIC=[NETWORK_ID={reservation}]", ONEADMIN)
        assert vm.spec.vector("NIC")["IP"] == first

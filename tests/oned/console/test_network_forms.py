"""The forms of a network take a prefix, and check range, mask and gateway together."""

import pytest

from tests.oned.console.browser import describe, submit

LAN = {"NAME": "lan", "VN_MAD": "fw"}
MASK = "255.255.255.0"


@pytest.mark.parametrize(
    ("answers", "first", "size"),
    [
        ({"IP": "192.0.2.0/24"}, "192.0.2.1", 254),
        ({"IP": "192.0.2.0/24", "GATEWAY": "192.0.2.1"}, "192.0.2.2", 253),
        ({"IP": "192.0.2.0/24", "GATEWAY": "192.0.2.254"}, "192.0.2.1", 253),
        ({"IP": "192.0.2.100/24", "GATEWAY": "192.0.2.1"}, "192.0.2.100", 155),
        ({"IP": "192.0.2.0/24", "SIZE": "9", "NETWORK_MASK": "/24"}, "192.0.2.1", 9),
    ],
)
async def test_a_network_from_a_prefix(admin, one, answers, first, size):
    shown = await describe(admin, "vn-create", **LAN, **answers)
    assert "refusal" not in shown
    assert shown["notes"][0].startswith(f"VMs get the addresses from {first} to ")
    network = await one("vn.info", (await submit(admin, "vn-create", **LAN, **answers))["id"])
    assert [(it.IP, it.SIZE) for it in network.AR_POOL.AR] == [(first, size)]
    told = [network.TEMPLATE.get(it) for it in ("NETWORK_ADDRESS", "NETWORK_MASK", "GATEWAY")]
    assert told == ["192.0.2.0", MASK, answers.get("GATEWAY")]


async def test_an_ipv6_prefix_sets_the_ipv6_gateway(admin, one):
    await submit(admin, "vn-create", **LAN, IP="2001:db8::/64", GATEWAY="2001:db8::1")
    await one("vm.allocate", "CPU=1 MEMORY=64 NIC=[NETWORK_ID=0] CONTEXT=[NETWORK=YES]", True)
    context = (await one("vm.info", 0)).TEMPLATE["CONTEXT"]
    told = [context[f"ETH0_IP6{it}"] for it in ("", "_PREFIX_LENGTH", "_GATEWAY")]
    assert told == ["2001:db8::2", "64", "2001:db8::1"]


async def test_fields_that_contradict_each_other_are_refused(admin, database):
    applied, plain = database.applied, {"IP": "192.0.2.1", "SIZE": "9", "NETWORK_MASK": MASK}
    for answers, field, text in [
        (plain | {"SIZE": "255"}, "SIZE", "in 192.0.2.0/24 is at most 254"),
        (plain | {"IP": "192.0.2.0"}, "IP", "cannot have 192.0.2.0"),
        (plain | {"GATEWAY": "192.0.3.1"}, "GATEWAY", "cannot reach the gateway"),
        (plain | {"GATEWAY": "192.0.2.255"}, "GATEWAY", "cannot reach the gateway"),
        (plain | {"GATEWAY": "fe80::1"}, "GATEWAY", "cannot reach the gateway"),
        (plain | {"IP": "192.0.2.0/25"}, "NETWORK_MASK", "is 255.255.255.128"),
        ({"IP": "192.0.2.255/24"}, "IP", "cannot have 192.0.2.255"),
        ({"IP": "192.0.2.0/33"}, "IP", "must be like"),
        ({"IP": "192.0.2.1"}, "SIZE", "Fill in"),
        ({"IP": "2001:db8::/120", "SIZE": "256"}, "SIZE", "at most 255"),
    ]:
        answer = await submit(admin, "vn-create", **LAN, **answers)
        assert (answer["field"], text in answer["error"]) == (field, True), answer
    assert database.applied == applied


async def test_a_gateway_within_the_range_gets_a_note(admin):
    answers = {"IP": "192.0.2.1", "SIZE": "254", "NETWORK_MASK": MASK, "GATEWAY": "192.0.2.1"}
    (note,) = (await describe(admin, "vn-create", **LAN, BRIDGE="br0", **answers))["notes"]
    assert note.startswith("The gateway 192.0.2.1 is among these addresses.")


async def test_an_uplink_or_its_absence_gets_a_warning(admin):
    for answers, warnings in [
        ({"PHYDEV": "eth0"}, ["on eth0 would be cut off"]),
        ({"PHYDEV": "eth0", "VN_MAD": "ovswitch"}, ["on eth0 would be cut off"]),
        ({"PHYDEV": "eth0", "VN_MAD": "802.1Q"}, ["the hosts' own VLAN"]),
        ({"PHYDEV": "eth0", "VN_MAD": "vxlan"}, []),
        ({}, ["only VMs on their host"]),
        ({"BRIDGE": "br0"}, []),
    ]:
        notes = (await describe(admin, "vn-create", **LAN | answers))["notes"]
        assert all(text in note for text, note in zip(warnings, notes, strict=True))


async def test_an_edit_is_checked_against_the_ranges(admin, one):
    await submit(admin, "vn-create", **LAN, IP="192.0.2.0/24", GATEWAY="192.0.2.1")
    for name, value in (("NETWORK_MASK", "/25"), ("GATEWAY", "198.51.100.1")):
        assert (await describe(admin, "vn-edit", 0, **{name: value}))["refusal"]["field"] == name
        assert (await submit(admin, "vn-edit", 0, **{name: value}))["field"] == name
    assert "is among" in (await describe(admin, "vn-edit", 0, GATEWAY="192.0.2.9"))["notes"][0]
    assert "error" not in await submit(admin, "vn-edit", 0, NETWORK_MASK="/16", GATEWAY="192.0.9.1")
    assert (await one("vn.info", 0)).TEMPLATE["NETWORK_ADDRESS"] == "192.0.0.0"


async def test_a_range_in_another_subnet_has_its_own_settings(admin, one):
    await submit(admin, "vn-create", **LAN, IP="192.0.2.0/24", SIZE="1", GATEWAY="192.0.2.1")
    assert (await submit(admin, "vn-add-range", 0, IP="192.0.2.200", SIZE="99"))["field"] == "SIZE"
    notes = (await describe(admin, "vn-add-range", 0, IP="10.0.0.0/16"))["notes"]
    assert "cannot reach the gateway 192.0.2.1" in notes[1]
    await submit(admin, "vn-add-range", 0, IP="10.0.0.0/16", GATEWAY="10.0.0.1")
    nics = "NIC=[NETWORK_ID=0]" * 2
    await one("vm.allocate", f"CPU=1 MEMORY=64 {nics} CONTEXT=[NETWORK=YES]", True)
    context = (await one("vm.info", 0)).TEMPLATE["CONTEXT"]
    told = [context[f"ETH1_{it}"] for it in ("IP", "NETWORK", "MASK", "GATEWAY")]
    assert told == ["10.0.0.2", "10.0.0.0", "255.255.0.0", "10.0.0.1"]


@pytest.mark.parametrize(
    ("prefix", "first"), [("10.0.0.0/24", "10.0.0.1"), ("fd00::/64", "fd00::1")]
)
async def test_an_address_is_held_and_released(admin, prefix, first):
    await submit(admin, "vn-create", **LAN, IP=prefix)
    assert "refusal" not in await describe(admin, "vn-hold", 0)
    await submit(admin, "vn-hold", 0, IP=first)
    (lease,) = (await admin.view(view="network", id=0))["data"]["rows"]
    assert (lease["address"], lease["vm"]) == (first, -1)
    assert "in use" in (await submit(admin, "vn-hold", 0, IP=first))["error"]
    await submit(admin, "vn-release", 0, IP=first)
    assert (await admin.view(view="network", id=0))["data"]["rows"] == []


@pytest.mark.parametrize(
    ("prefix", "name", "first"),
    [("10.0.0.0/24", "GATEWAY", "10.0.0.1"), ("fd00::/64", "GATEWAY6", "fd00::1")],
)
async def test_a_gateway_that_a_vm_has_gets_a_note(admin, alice, one, *, prefix, name, first):
    await submit(admin, "vn-create", **LAN, IP=prefix)
    await one("vm.allocate", "NAME=web CPU=1 MEMORY=64 NIC=[NETWORK_ID=0]", True)
    await one("vn.chown", 0, 2, 1)
    for browser, who in ((admin, "The VM web"), (alice, "A VM")):
        (note,) = (await describe(browser, "vn-edit", 0, **{name: first}))["notes"]
        assert note.startswith(f"{who} has the address {first}.")
    assert "The VM web" in (await describe(admin, "vn-add-range", 0, GATEWAY=first))["notes"][0]
    await one("vm.recover", 0, 3)
    await submit(admin, "vn-hold", 0, IP=first)
    assert "is on hold" in (await describe(admin, "vn-edit", 0, **{name: first}))["notes"][0]


async def test_an_administrator_corrects_the_uplink(admin):
    await submit(admin, "vn-create", **LAN, IP="192.0.2.0/24", PHYDEV="eth0")
    assert "error" not in await submit(admin, "vn-edit", 0, PHYDEV="eth1")
    fields = str(await describe(admin, "vn-edit", 0))
    assert ("eth1" in fields, "eth0" in fields) == (True, False)

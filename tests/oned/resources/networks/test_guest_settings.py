"""How a network's DNS, MTU and other guest settings reach NICs, contexts and domains."""

from contextlib import closing

import pytest

from oned.config import parse_config
from oned.model.tables.levels import FLOOR
from oned.resources.checks import needs
from oned.resources.networks import Network, guest_settings
from tests.oned.resources.support.network_zone import NIC, Networks, parse

VXLAN = "VN_MAD=vxlan PHYDEV=eth0 VLAN_ID=7"
TUNNEL = "VN_MAD=ovswitch_vxlan PHYDEV=eth0 OUTER_VLAN_ID=7"
SETTINGS = {
    # attribute: its variable, and two values
    "NETWORK_ADDRESS": ("NETWORK", "10.0.0.0", "10.1.0.0"),
    "NETWORK_MASK": ("MASK", "255.0.0.0", "255.255.0.0"),
    "GATEWAY": ("GATEWAY", "10.0.0.1", "10.0.0.2"),
    "GATEWAY6": ("IP6_GATEWAY", "fd00::1", "fd00::2"),
    "PREFIX_LENGTH": ("IP6_PREFIX_LENGTH", "64", "56"),
    "DNS": ("DNS", "10.0.0.53", "10.0.0.54"),
    "SEARCH_DOMAIN": ("SEARCH_DOMAIN", "a.test", "b.test"),
    "GUEST_MTU": ("MTU", "1400", "1300"),
    "METRIC": ("METRIC", "1", "2"),
    "IP6_METRIC": ("IP6_METRIC", "1", "2"),
    "METHOD": ("METHOD", "static", "skip"),
    "IP6_METHOD": ("IP6_METHOD", "static", "skip"),
    "ROUTES": ("ROUTES", "10.5.0.0/16 via 10.0.0.1", "10.6.0.0/16 via 10.0.0.1"),
}


def text(values):
    return " ".join(f'{key}="{value}"' for key, value in zip(SETTINGS, values, strict=True))


VARIABLES, FIRST, SECOND = map(list, zip(*SETTINGS.values(), strict=True))


class Guests(Networks):
    def context(self, *names):
        return ["".join(self.shown(f"TEMPLATE/CONTEXT/ETH0_{name}")) for name in names]

    def settle(self, change):
        self.update(change)
        self.visit()
        self.finish()

    def boot_again(self):
        """Return the context on the new CD. The leader does not visit the VM while it is off."""
        self.act("poweroff")
        self.admin("vm.action", "resume", 0)
        context = self.order().order["work"]["context"]
        self.finish()
        self.visit()
        return context


@pytest.fixture
def zone():
    with closing(Guests()) as made:
        yield made


def test_a_router_does_not_become_its_own_gateway(zone):
    zone.network("NAME=inside VN_MAD=bridge AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]")
    router = zone.admin("vrouter.allocate", parse("NAME=r NIC=[NETWORK_ID=1, FLOATING_IP=YES]"))
    appliance = parse("NAME=t VROUTER=YES CPU=1 MEMORY=64 CONTEXT=[NETWORK=YES]")
    zone.admin(
        "vrouter.instantiate",
        router,
        1,
        zone.admin("template.allocate", appliance),
        "",
        True,
        parse(""),
    )
    zone.settle("GATEWAY=10.0.0.1 DNS=10.0.0.53")
    assert zone.context("VROUTER_IP", "GATEWAY", "DNS") == ["10.0.0.1", "", "10.0.0.53"]
    zone.settle("GATEWAY=10.0.0.254")
    assert zone.context("GATEWAY") == ["10.0.0.254"]


@pytest.mark.parametrize("link", ["", "MTU=1400"])
def test_every_setting_is_changed_and_removed_at_the_next_boot(zone, link):
    assert set(SETTINGS) == set(guest_settings.KEYS)
    zone.add(f"VN_MAD=bridge {text(FIRST)}")
    zone.start(NIC)
    for old, new in ((FIRST, SECOND), (SECOND, [""] * len(FIRST)), ([""] * len(FIRST), FIRST)):
        zone.settle(f"{text(new)} {link}")
        assert (zone.progress(), zone.context(*VARIABLES)) == ("1 OUTDATED", old)
        on_cd = zone.boot_again()
        assert [on_cd.get(f"ETH0_{name}", "") for name in VARIABLES] == new
        assert (zone.progress(), zone.context(*VARIABLES)) == ("1 UPDATED", new)


def test_a_vm_that_is_off_or_has_no_context_is_updated_at_once(zone):
    zone.add("VN_MAD=bridge DNS=10.0.0.53")
    zone.start(NIC)
    zone.act("poweroff")
    zone.vm(NIC)
    zone.admin("vm.deploy", 1, 0, False, -1, "")
    zone.finish()
    zone.settle("DNS=10.0.0.54")
    assert (zone.progress(), zone.context("DNS")) == ("1 UPDATED UPDATED", ["10.0.0.54"])
    assert zone.shown("TEMPLATE/NIC/DNS", oid=1) == ["10.0.0.54"]


def test_own_values_stay_even_if_they_equal_the_networks(zone):
    zone.add("VN_MAD=bridge DNS=10.0.0.53 METRIC=1")
    own = 'DNS=10.0.0.53, GUEST_MTU=1200, INHERITED_SETTINGS="DNS"'
    zone.vm(f"NIC=[NETWORK_ID=1, {own}] CONTEXT=[NETWORK=YES, ETH0_SEARCH_DOMAIN=own.test]")
    zone.settle(text(SECOND))
    expected = ["10.0.0.53", "1200", "own.test", "2"]
    assert zone.context("DNS", "MTU", "SEARCH_DOMAIN", "METRIC") == expected


def test_an_overridden_variable_stays(zone):
    zone.config = parse_config("CONTEXT_ALLOW_ETH_UPDATES=YES")
    zone.add("VN_MAD=bridge DNS=10.0.0.53 METRIC=1")
    zone.vm(f"{NIC} CONTEXT=[NETWORK=YES]")
    zone.admin("vm.updateconf", 0, parse("CONTEXT=[ETH0_DNS=10.9.9.9]"), 1)
    zone.settle(text(SECOND))
    assert zone.context("DNS", "METRIC") == ["10.9.9.9", "2"]


def test_an_upgrade_changes_no_guest_and_then_its_inherited_settings_follow():
    zone = Guests(level=FLOOR)
    zone.add(f"{VXLAN} DNS=10.0.0.53 METRIC=1 SEARCH_DOMAIN=a.test")
    zone.start("NIC=[NETWORK_ID=1, METRIC=7]")
    assert not zone.shown("TEMPLATE/NIC/INHERITED_SETTINGS")
    zone.release_level()
    zone.migrate()
    assert not zone.boot_again().get("ETH0_MTU")
    zone.settle("DNS=10.0.0.54 METRIC=2 SEARCH_DOMAIN=b.test")
    zone.boot_again()
    assert zone.context("DNS", "METRIC", "SEARCH_DOMAIN") == ["10.0.0.54", "7", "b.test"]


@pytest.mark.parametrize(
    ("network", "in_context", "in_domain"),
    [
        (VXLAN, "1450", "1450"),
        (f"{VXLAN} MTU=1500 GUEST_MTU=0", "1450", "1450"),
        (f"{VXLAN} MTU=1400", "1400", "1400"),
        (f"{VXLAN} MTU=9000", "", ""),
        (f"{VXLAN} GUEST_MTU=1500", "1500", ""),
        (TUNNEL, "1450", "1450"),
        (f"{TUNNEL} VLAN_ID=5", "1446", "1446"),
        ("VN_MAD=802.1Q PHYDEV=eth0 VLAN_ID=7 MTU=1400", "1400", ""),
        ("VN_MAD=bridge", "", ""),
    ],
)
def test_guests_get_the_mtu_that_fits(zone, network, in_context, in_domain):
    zone.add(network)
    zone.start(NIC)
    assert zone.context("MTU") == [in_context]
    assert "".join(zone.domain().xpath("devices/interface/mtu/@size")) == in_domain
    (need,) = needs.of_network(Network.load(zone, 1)).links
    assert need["guest_mtu"] == int(in_context or need["mtu"])

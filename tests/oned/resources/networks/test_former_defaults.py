"""An upgrade cuts no guest's traffic, and one update ends what it has kept."""

from contextlib import closing

import pytest

from oned.model.calls.failures import Failure
from oned.model.tables.levels import FLOOR
from oned.resources.catalogue import DATA_MIGRATIONS
from oned.resources.networks import Network
from oned.resources.networks.spoofing import SPOOFING
from oned.resources.problems import guests
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nic_links
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.network_zone import NIC, Networks, parse

RANGE = "AR=[TYPE=IP4, IP=192.0.2.1, SIZE=9]"
LEASING = f"VN_MAD=fw {RANGE}"
END = 'FORMER_DEFAULTS=""'


class Upgraded(Networks):
    def kept(self, oid=1):
        return "".join(self.shown("TEMPLATE/FORMER_DEFAULTS", "vn", oid))

    def may_spoof(self, oid):
        return SPOOFING.applies(new_call(self, ONEADMIN), Network.load(self, oid))


@pytest.fixture
def zone():
    """Alice's VM runs on network 1, and network 2 is unused."""
    with closing(Upgraded(level=FLOOR)) as made:
        for name in "ab":
            made.admin("vn.chown", made.network(f"NAME={name} {LEASING}"), ALICE.uid, -1)
        made.start(NIC)
        yield made


def test_a_network_has_the_former_default_until_the_migration_finds_it_unused(zone):
    seen = [(zone.may_spoof(1), zone.may_spoof(2))]
    zone.release_level()
    for _ in range(3):
        seen.append((zone.may_spoof(1), zone.may_spoof(2)))
        zone.decide(DATA_MIGRATIONS["former-defaults-vnet"].advance, 1)
    assert seen == [(True, True)] * 4
    assert (zone.may_spoof(1), zone.may_spoof(2)) == (True, False)
    assert (zone.kept(1), zone.kept(2)) == ("SPOOFING", "")


def test_former_defaults_cannot_be_ended_while_the_level_is_held(zone):
    with pytest.raises(Failure, match=r"FORMER_DEFAULTS.*level is held"):
        zone.admin("vn.update", 1, parse(END), 1)


def test_the_problem_lasts_until_an_update_names_the_attribute(zone):
    def listed():
        body = zone.rows("SELECT body FROM network_pool WHERE oid = 1")[0][0]
        return [it.text for it in guests.of_former_defaults(Network, "vnet", None, body)]

    zone.release_level()
    zone.migrate()
    zone.admin("vn.update", 1, parse("VN_MAD=fw"), 0)
    assert listed() == ["keeps unsafe defaults: SPOOFING"]
    zone.update(END, caller=ALICE)
    assert not listed()
    assert zone.progress() == "1 OUTDATED"


def test_only_administrators_bring_a_former_default_back(zone):
    zone.release_level()
    zone.migrate()
    with pytest.raises(Failure, match="Only group oneadmin may add to FORMER_DEFAULTS"):
        zone.update("FORMER_DEFAULTS=spoofing", 2, ALICE)
    template = zone.admin("vntemplate.allocate", parse("NAME=t VN_MAD=fw"))
    zone.admin("vntemplate.chown", template, ALICE.uid, -1)
    with pytest.raises(Failure, match="Only group oneadmin may add to FORMER_DEFAULTS"):
        zone(ALICE, "one.vntemplate.instantiate", template, "n", parse("FORMER_DEFAULTS=SPOOFING"))
    with pytest.raises(Failure, match=r"must be a list of .*SPOOFING"):
        zone.update("FORMER_DEFAULTS=SPOOF", 2)
    zone.update("FORMER_DEFAULTS=spoofing", 2)
    assert zone.may_spoof(2)


def test_an_old_guest_is_left_alone_until_the_former_defaults_end():
    def port():
        (nic,) = Vm.load(zone, 0).spec.vectors("NIC")
        return nic_links.tags(nic)["trunks"], nic.get("FILTER_IP_SPOOFING", "")

    def update(text):
        zone.update(text)
        zone.visit()
        zone.finish()
        return port()

    with closing(Upgraded(level=FLOOR)) as zone:
        zone.admin("vn.chown", zone.network(f"NAME=a VN_MAD=ovswitch {RANGE}"), ALICE.uid, -1)
        zone.start(f"{NIC} NIC_DEFAULT=[FILTER_IP_SPOOFING=NO]")
        assert update("MTU=1400") == ("", "NO")
        zone.release_level()
        assert update("MTU=1300") == ("", "NO")
        zone.migrate()
        assert {"SPOOFING", "TRUNK"} <= set(zone.kept().split(","))
        assert update("MTU=1200") == ("", "NO")
        assert update("FORMER_DEFAULTS=TRUNK") == ("", "YES")
        assert update(END) == ("0", "YES")
        assert zone.progress() == "1 UPDATED"

"""Virtual routers, with the hosts' answers given by the test."""

import pytest

from oned import fsck
from oned.model.calls.failures import Failure
from oned.resources.networks.router_ports import PORTS
from tests.oned.resources.support import scheduling_zone
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.scheduling_zone import parse

PLAIN, FLOATING = "NIC=[NETWORK_ID=0]", "NIC=[NETWORK_ID=0, FLOATING_IP=YES]"
ONLY = "NIC=[NETWORK_ID=0, FLOATING_IP=YES, FLOATING_ONLY=YES]"


class Zone(scheduling_zone.Zone):
    def router(self, verb, *arguments, caller=ALICE):
        return self.call(f"vrouter.{verb}", 0, *arguments, caller=caller)

    def start(self, text=FLOATING, extra=""):
        """Create a router with two running VMs."""
        self.call("vrouter.allocate", parse(f"NAME=r {text}"), caller=ALICE)
        self.router("instantiate", 2, 0, "", False, parse(extra))
        for vm in (0, 1):
            self.call("vm.deploy", vm, vm, False, 0, "")
        self.run()

    def leases(self):
        """Count the leases of routers and of VMs, and those in alice's quota."""
        held = [len(self.shown("vn", 0, f"//LEASE/{tag}")) for tag in ("VROUTER", "VM")]
        return *held, sum(map(int, self.shown("user", 2, "NETWORK_QUOTA//LEASES_USED")))

    def miscounted(self):
        return [it.text for it in fsck.check(self.known) if "quota" in it.text]

    def context(self, vm, names):
        return [
            " ".join(filter(None, self.shown("vm", vm, f"//CONTEXT/{it}"))) for it in names.split()
        ]


@pytest.fixture
def zone(known):
    return prepared(known)


def prepared(known):
    zone = Zone(known)
    zone.call("group.addadmin", 1, 2)
    addresses = "AR=[TYPE=IP4_6, IP=10.0.0.1, SIZE=8, GLOBAL_PREFIX=2001:db8::]"
    zone.call("vn.allocate", parse(f"NAME=n VN_MAD=bridge {addresses}"), -1)
    text = "NAME=t VROUTER=yes CPU=1 MEMORY=64 CONTEXT=[NETWORK=YES]"
    zone.call("template.allocate", parse(text), caller=ALICE)
    return zone


def test_vms_share_the_floating_address_and_keepalived_settings(zone):
    zone.start(f'{FLOATING} KEEPALIVED_PASSWORD="a$NAME"', extra=f"{FLOATING} {PLAIN}")
    names = "ETH0_IP ETH0_VROUTER_IP VROUTER_ID VROUTER_KEEPALIVED_ID VROUTER_KEEPALIVED_PASSWORD"
    assert zone.context(1, names) == ["10.0.0.3", "10.0.0.1", "0", "1", "a$NAME"]
    assert zone.context(1, "ETH0_VROUTER_IP6") == zone.shown("vrouter", 0, "//VROUTER_IP6_GLOBAL")
    assert zone.shown("vm", 1, "NAME") == ["vr-r-1"]
    assert zone.shown("vn", 0, "VROUTERS/ID") == ["0"]
    assert zone.leases() == (1, 2, 3)


def test_vms_without_a_lease_still_follow_their_network(zone):
    zone.start("NIC=[NETWORK_ID=0, IP=10.0.0.5, FLOATING_IP=YES, FLOATING_ONLY=YES]")
    assert zone.context(0, "ETH0_IP ETH0_VROUTER_IP") == ["", "10.0.0.5"]
    assert zone.context(0, "ETH0_MAC") != zone.context(1, "ETH0_MAC")
    assert zone.leases() == (1, 0, 1)
    zone.set("vn", 0, "MTU=1400")
    assert zone.shown("vn", 0, "OUTDATED_VMS/ID") == ["0", "1"]


def test_a_floating_address_alone_fits_a_quota_of_one_lease(zone):
    zone.start("")
    zone.call("user.quota", 2, parse("NETWORK=[ID=0, LEASES=1]"))
    zone.router("attachnic", parse(ONLY)), zone.run()
    assert (zone.leases(), zone.miscounted()) == ((1, 0, 1), [])
    zone.router("detachnic", 0), zone.run()
    assert zone.leases() == (0, 0, 0)


def test_a_user_cannot_mark_a_lease_as_free(zone):
    nic = "NIC=[NETWORK_ID=0, VROUTER_UNCOUNTED=YES, VROUTER_AR_ID=0, FLOATING_ONLY=NO]"
    zone.create(nic)
    assert (zone.leases(), zone.miscounted()) == ((0, 1, 1), [])


def test_a_floating_address_is_kept_until_every_guest_has_released_it(zone):
    zone.start()
    zone.router("detachnic", 0)
    zone.answer("unplug@a", "failed", message="ignored")
    zone.answer(next(name for name in zone.sent() if name.endswith("@a")), "failed", message="no")
    zone.run()
    assert zone.leases() == (1, 1, 2)
    zone.router("detachnic", 0)
    zone.run()
    assert zone.leases() == (0, 0, 0)
    assert not zone.shown("vrouter", 0, "//NIC")


def test_delete_ends_busy_and_pending_vms_before_it_frees_addresses(zone):
    zone.start("")
    zone.router("attachnic", parse(FLOATING))
    zone.router("instantiate", 1, -1, "", True, parse(""))
    zone.router("delete")
    assert zone.leases() == (1, 2, 2)
    zone.run()
    assert zone.leases() == (0, 0, 0)
    assert not PORTS.find(zone.known)


def test_delete_terminates_no_vm_that_its_caller_may_not(zone):
    zone.start()
    zone.call("vm.chown", 1, 0, 0)
    with pytest.raises(Failure, match=r"MANAGE VM \[1\]"):
        zone.router("delete")
    assert [zone.shown("vm", vm, "LCM_STATE") for vm in (0, 1)] == [["3"], ["3"]]
    zone.router("delete", caller=ONEADMIN)


def test_a_later_vm_loses_the_right_nic(zone):
    zone.start(f"{PLAIN} {FLOATING}")
    zone.router("detachnic", 0)
    zone.router("instantiate", 1, -1, "", False, parse(""))
    with pytest.raises(Failure, match="wrong state HOTPLUG_NIC"):
        zone.router("detachnic", 1)
    zone.call("vm.deploy", 2, 2, False, 0, "")
    zone.run()
    zone.router("detachnic", 1)
    zone.run()
    assert zone.leases() == (0, 0, 0)


def test_chown_and_chmod_include_the_vms_and_update_keeps_the_nics(zone):
    zone.start()
    zone.router("update", parse(PLAIN), 0)
    zone.router("chmod", 1, 1, 0, 1, 0, 0, 0, 0, 0)
    zone.router("chown", 0, 0, caller=ONEADMIN)
    assert zone.shown("vm", 1, "UID | PERMISSIONS/GROUP_U") == ["0", "1"]
    assert zone.leases() == (1, 2, 0)


def test_floating_addresses_cannot_be_forged(zone):
    zone.start("NIC=[NETWORK_ID=0, VROUTER_IP=10.0.0.7]", "NIC_DEFAULT=[VROUTER_IP=10.0.0.7]")
    assert not zone.shown("vm", 0, "//VROUTER_IP")
    for text in (FLOATING, f"{FLOATING} VROUTER_ID=0"):
        with pytest.raises(Failure, match="only for the NICs"):
            zone.create(text)


@pytest.mark.parametrize(
    ("method", "arguments", "error"),
    [
        ("vm.attachnic", [parse(PLAIN)], "not supported for virtual router VMs"),
        ("vm.detachnic", [0], "not supported for virtual router VMs"),
        ("vrouter.attachnic", [parse(FLOATING)], "LEASES"),
        ("vrouter.attachnic", [parse("NIC=[NETWORK_MODE=auto]")], "incompatible with auto"),
        ("vrouter.attachnic", [parse("NIC=[NETWORK_ID=0, BRIDGE=x]")], "restricted"),
        ("vrouter.attachnic", [parse("NIC=[NETWORK_ID=0, FLOATING_ONLY=YES]")], "needs FLOATING"),
        ("vrouter.detachnic", [7], "does not exist"),
        ("vrouter.instantiate", [3, 0, "", False, parse("")], "LEASES"),
        ("vrouter.instantiate", [15, 0, "", False, parse("")], "0 to 16"),
        ("vrouter.update", [parse("KEEPALIVED_ID=256"), 1], "KEEPALIVED_ID"),
    ],
)
def test_refusals(zone, method, arguments, error):
    zone.start()
    zone.call("user.quota", 2, parse("NETWORK=[ID=0, LEASES=5]"))
    with pytest.raises(Failure, match=error):
        zone.call(method, 0, *arguments, caller=ALICE)


def test_a_default_cannot_take_the_lease_from_a_nic_without_a_floating_address(zone):
    with pytest.raises(Failure, match="FLOATING_ONLY needs FLOATING_IP"):
        zone.start(PLAIN, extra="NIC_DEFAULT=[FLOATING_ONLY=YES]")


def test_a_nic_without_leases_outlives_its_network(zone):
    zone.call("vrouter.allocate", parse(f"NAME=r {PLAIN}"), caller=ALICE)
    zone.call("vn.delete", 0)
    zone.router("detachnic", 0)
    assert not PORTS.find(zone.known)


def test_a_network_name_is_looked_up_among_the_callers_networks(zone):
    zone.call("vrouter.allocate", parse("NAME=r"), caller=ALICE)
    with pytest.raises(Failure, match="does not own a network"):
        zone.router("attachnic", parse("NIC=[NETWORK=n]"))
    zone.router("attachnic", parse("NIC=[NETWORK=n]"), caller=ONEADMIN)
    assert zone.shown("vrouter", 0, "//NIC/NETWORK_ID") == ["0"]
    zone.call("vn.delete", 0)
    zone.router("detachnic", 0)
    assert not zone.shown("vrouter", 0, "//NIC")


def test_one_call_creates_only_so_much_but_deletes_all(zone):
    def notes(count):
        return parse(" ".join(f"NOTE_{it}=x" for it in range(count)))

    zone.call("vrouter.allocate", parse("NAME=r"), caller=ALICE)
    with pytest.raises(Failure, match="One call creates 1 VMs"):
        zone.router("instantiate", 2, 0, "", True, notes(3400))
    for _ in range(3):
        zone.router("instantiate", 1, 0, "", True, notes(3400))
    zone.router("delete")
    assert [zone.shown("vm", vm, "STATE") for vm in range(3)] == [["6"]] * 3

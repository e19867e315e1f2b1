"""The scheduler gives a VM from a token for one group only what that group may use."""

from dataclasses import replace

import pytest

from oned.model.accounts.users import User
from oned.model.calls.failures import Failure
from oned.resources.vms.contextualization import gate_tokens
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import scheduling
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.scheduling_zone import Zone, parse

OTHER = 100
TOKEN = replace(ALICE, restricted=True)
FULL = replace(ALICE, groups=frozenset({1, OTHER}))
NETWORK = 'NIC=[NETWORK_MODE=auto, SCHED_REQUIREMENTS="ID=0"]'


@pytest.fixture
def zone(known):
    """Alice's second group has network 0, and a cluster with host 2 and datastore 100."""
    zone = Zone(known)
    zone.call("user.addgroup", ALICE.uid, zone.call("group.allocate", "other"))
    for name in ("own", "public"):
        oid = zone.call(
            "vn.allocate",
            parse(f"NAME={name} VN_MAD=dummy BRIDGE={name} AR=[TYPE=ETHER, SIZE=8]"),
            -1,
        )
    zone.call("vn.chmod", oid, *[-1] * 6, 1, -1, -1)
    zone.call("vn.chown", 0, ALICE.uid, OTHER)
    zone.call("vdc.delgroup", 0, 1)
    zone.call("vdc.addgroup", vdc := zone.call("vdc.allocate", parse("NAME=few"), -1), 1)
    zone.call("vdc.addhost", vdc, 0, 0)
    zone.call("vdc.adddatastore", vdc, 0, 0)
    zone.call("datastore.chmod", 100, 1, 1, 0, 0, 0, 0, 0, 0, 0)
    return zone


def create(zone, caller, text=""):
    return zone.call("vm.allocate", parse(f"CPU=1 MEMORY=64 {text}"), False, caller=caller)


def place(zone, vm):
    placement = zone.known.decide(scheduling.plan, vm, zone.offers())
    zone.known.decide(scheduling.carry_out, vm, placement)
    zone.run()


@pytest.mark.parametrize(
    "text", [NETWORK, 'SCHED_REQUIREMENTS="ID=2"', 'SCHED_DS_REQUIREMENTS="ID=100"']
)
def test_a_token_gets_nothing_of_the_other_groups(zone, text):
    place(zone, create(zone, FULL, text))
    with pytest.raises(Failure):
        place(zone, create(zone, TOKEN, text))
    place(zone, create(zone, TOKEN))
    assert [host is not None for host in zone.hosts()] == [True, False, True]


def test_a_token_cannot_steer_the_vm_of_a_full_session(zone):
    vm = create(zone, FULL)
    zone.call("vm.update", vm, parse("LABELS=web"), 1, caller=TOKEN)
    assert Vm.load(zone.known, vm).egid == -1
    zone.call("vm.update", vm, parse('SCHED_REQUIREMENTS="ID=2"'), 1, caller=TOKEN)
    with pytest.raises(Failure):
        place(zone, vm)


def test_a_token_attaches_a_network_of_its_group(zone):
    place(zone, vm := create(zone, FULL))
    nic = 'NIC=[NETWORK_MODE=auto, SCHED_RANK="-ID"]'
    zone.call("vm.attachnic", vm, parse(nic), caller=TOKEN)
    assert zone.shown("vm", vm, "//NIC/NETWORK") == ["public"]


def test_a_full_session_lifts_the_limit_by_changing_the_vms_group(zone):
    vm = create(zone, TOKEN, NETWORK)
    zone.call("vm.chown", vm, -1, OTHER, caller=FULL)
    place(zone, vm)
    assert zone.shown("vm", vm, "//NIC/NETWORK") == ["own"]


def test_a_guest_calls_onegate_with_the_tokens_group(zone):
    alice = User.load(zone.known, ALICE.uid)
    for caller, groups in ((FULL, {1, OTHER}), (TOKEN, {1})):
        owner = gate_tokens.owner_of(alice, Vm.load(zone.known, create(zone, caller)))
        assert (owner.groups, owner.restricted) == (groups, caller.restricted)


def test_an_administrators_token_does_not_limit_a_vm_for_another_user(zone):
    place(zone, create(zone, replace(ONEADMIN, restricted=True), f"AS_UID={ALICE.uid}"))
    assert zone.hosts() != [None]

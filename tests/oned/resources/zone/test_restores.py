"""What a restored zone does about the things that its hosts have done since."""

import sqlite3

import pytest

from oned.agent.protocol import footprints
from oned.model import activation
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.tables import attributes
from oned.resources.hosts.fences import Phase
from oned.resources.vms.methods import due_actions
from oned.resources.vms.model import Vm
from oned.resources.zone.restores import guests, holds, precautions
from oned.resources.zone.restores.future import Future
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, Known, new_call
from tests.oned.resources.support.fencing_zone import LOCAL, A, B, Zone, parse
from tests.oned.resources.support.storage_zone import ready

GUEST = "NIC=[NETWORK_ID=0, IP=10.0.0.{}] GRAPHICS=[TYPE=vnc, PORT={}]"
DOMAIN = """<domain><devices><graphics type='vnc' port='6001'/><graphics port='-1'/>
<interface><mac address='02:00:0a:00:00:01'/><source bridge='br0'/></interface>
</devices></domain>"""


@pytest.fixture
def zone(known):
    made = Zone(known)
    for name, bridge in (("lan", "br0"), ("other", "br1")):
        text = f"NAME={name} VN_MAD=bridge BRIDGE={bridge} AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]"
        oid = made.call("vn.allocate", parse(text), -1)
        made.call("vn.chown", oid, ALICE.uid, -1)
    return made


@pytest.fixture
def mark(zone):
    """Remember the zone's tables. The result restores them, and returns the findings."""
    copy = sqlite3.connect(":memory:")

    def restore(*, knows_future=True):
        future = Future()
        if knows_future:
            future.add(zone.known)
        copy.backup(zone.known._connection)
        return zone.known.decide(lambda call: precautions.take(Draft(call), future))

    def remember():
        zone.known._connection.commit()
        zone.known._connection.backup(copy)
        return lambda **options: zone.known._connection.commit() or restore(**options)

    yield remember
    copy.close()


def held(zone):
    call = new_call(zone.known, ONEADMIN)
    return {name for name, row in zone.sent().items() if holds.reason(call, row)}


def assert_taken(zone, address, port):
    with pytest.raises(Failure, match="Cannot get IP"):
        zone.deploy(GUEST.format(address, 7000))
    with pytest.raises(Failure, match="port already assigned"):
        zone.deploy(GUEST.format(9, port))


def test_a_later_vm_keeps_its_id_address_and_port(zone, mark):
    restore = mark()
    later = zone.deploy(f"NAME=later {GUEST.format(1, 6001)}")
    zone.call("vm.action", "terminate-hard", zone.deploy(GUEST.format(2, 6002)))
    zone.run()
    (found,) = restore().unknown
    assert (found.oid, found.name, found.host, found.addresses[0].ip) == (
        *(later, "later", "kvm-a", "10.0.0.1"),
    )
    assert zone.deploy(GUEST.format(2, 6002)) == 2 + precautions.SKIPPED_IDS
    assert_taken(zone, 1, 6001)


def test_what_a_terminated_vm_passed_on_is_not_freed_with_it(zone, mark):
    old = zone.deploy(GUEST.format(1, 6001))
    restore = mark()
    zone.call("vm.action", "terminate-hard", old)
    zone.run()
    zone.deploy(GUEST.format(1, 6001))
    assert [each.oid for each in restore().ended] == [old]
    zone.call("vm.action", "terminate-hard", old)
    zone.run()
    assert_taken(zone, 1, 6001)


def test_the_persistent_image_of_a_later_vm_is_locked(zone, mark):
    zone.call("datastore.update", 1, parse("BRIDGE_LIST=storage"), 1)
    own, copied = (ready(zone.known, f"SIZE=1 PERSISTENT={it}", name=it) for it in ("YES", "NO"))
    restore = mark()
    zone.deploy(f"DISK=[IMAGE_ID={own}] DISK=[IMAGE_ID={copied}]", LOCAL)
    assert restore().images == [own]
    with pytest.raises(Failure, match="USE IMAGE"):
        zone.deploy(f"DISK=[IMAGE_ID={own}]", LOCAL)
    zone.call("image.unlock", own)
    zone.deploy(f"DISK=[IMAGE_ID={own}]", LOCAL)


def test_a_vm_that_has_moved_is_not_started_until_it_is_unlocked(zone, mark):
    vm = zone.call("vm.allocate", parse("CPU=1 MEMORY=64"), True)
    zone.call("vm.deploy", vm, A, False, LOCAL, "")
    restore = mark()
    zone.run()
    zone.call("vm.migrate", vm, B, True, False, -1, 0)
    zone.run()
    assert [(each.oid, each.host) for each in restore().moved] == [(vm, "kvm-b")]
    assert held(zone) == {"prepare@a"}
    zone.call("vm.unlock", vm)
    assert not held(zone)


def test_a_pending_vm_that_was_deployed_is_not_scheduled_again(zone, mark):
    vm = zone.call("vm.allocate", parse("CPU=1 MEMORY=64"), False)
    restore = mark()
    zone.call("vm.deploy", vm, B, False, LOCAL, "")
    restore()
    assert Vm.load(zone.known, vm).lifecycle_state.name == "HOLD"


@pytest.mark.parametrize("knows_future", [True, False])
@pytest.mark.parametrize("action", ["poweroff", "terminate-hard", "suspend"])
def test_an_old_order_waits_for_the_administrator(zone, mark, action, knows_future):
    vm = zone.deploy()
    zone.call("vm.action", action, vm)
    assert mark()(knows_future=knows_future).held == [vm]
    assert held(zone) == set(zone.sent()) != set()
    zone.call("vm.recover", vm, 2)
    assert zone.sent()
    assert not held(zone)


def test_a_first_boot_and_the_end_of_a_vm_that_is_gone_continue(zone, mark):
    zone.call("vm.action", "terminate-hard", zone.deploy())
    new = zone.call("vm.allocate", parse("CPU=1 MEMORY=64"), True)
    zone.call("vm.deploy", new, B, False, LOCAL, "")
    restore = mark()
    zone.run()
    assert (restore().held, len(zone.sent()), held(zone)) == ([], 2, set())


def test_a_host_that_was_off_is_no_longer_believed_to_be(zone, mark):
    vm = zone.deploy()
    zone.declare(A)
    mark()()
    assert zone.phase(A) is Phase.RETURNING
    zone.evacuate(vm)
    assert zone.where(vm) == ("UNKNOWN", "a")
    zone.advance()
    assert zone.run() == "fence@b"


def test_the_clean_up_of_a_former_host_waits_if_the_vm_may_be_back_there(zone, mark):
    vm = zone.deploy()
    zone.declare(A)
    zone.evacuate(vm)
    zone.run()
    restore = mark()
    assert restore().locked == []
    assert restore(knows_future=False).locked == [vm]
    zone.advance(silent=())
    assert held(zone) == {"release@a"}


def test_overdue_scheduled_actions_are_skipped_and_later_ones_stay(zone, mark):
    vm, now = zone.deploy(), zone.known.now
    for after in (10, 1000):
        action = parse(f"SCHED_ACTION=[ACTION=terminate, TIME={now + after}]")
        zone.call("vm.schedadd", vm, action)
    zone.known.now += 100
    assert mark()().skipped == [vm]
    assert [each.time for each in zone.known.decide(due_actions.pending, vm)] == [now + 1000]


def test_an_import_and_a_zone_without_hosts_keep_their_counters(zone, mark):
    with zone.known.draft() as draft:
        draft.put(attributes.ROWS, activation.Import().row())
    assert not mark()().has_hosts
    for known in (Known(), Known(level=1)):
        assert not known.decide(lambda call: precautions.take(Draft(call), Future())).has_hosts
        known.close()


def test_a_guest_in_a_report_keeps_its_id_address_and_port_while_it_runs(zone, mark):
    report = {"domains": {"one-5000": "u", "one-2147483647": "v", "w": "w"}, "directories": []}
    assert zone.known.decide(guests.zombies, A, report) is None
    mark()()
    assert zone.known.decide(guests.zombies, A, report).keys() == {5000, 2147483647}
    zone.known.decide(guests.skip_ids, report | {"directories": ["0/5001", "0/7.aside-1"]})
    zone.known.decide(guests.protect, A, {5000: footprints.parse(DOMAIN)})
    assert zone.deploy("NIC=[NETWORK_ID=1, IP=10.0.0.1]") == 5002
    assert_taken(zone, 1, 6001)
    zone.known.decide(guests.protect, A, {})
    zone.deploy(GUEST.format(2, 6001))

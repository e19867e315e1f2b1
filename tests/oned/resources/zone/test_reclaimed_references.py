"""What a record names may be missing in a restored zone, or its ID or name may be another's."""

from itertools import permutations

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.slices import at_once
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.images import Image
from oned.resources.networks import Network, updates
from oned.resources.secgroups import enforcement
from oned.resources.secgroups.compiled import Compiler
from oned.resources.vm_sets.vrouters.gateway_rows import FORWARDS
from oned.resources.vm_sets.vrouters.model import VirtualRouter
from oned.resources.vms.model import Vm
from oned.resources.vms.operations import network_update
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.fencing_zone import LOCAL, A, parse
from tests.oned.resources.support.reclaiming_zone import ReclaimingZone


@pytest.fixture
def zone(known):
    return ReclaimingZone(known)


def add_user(zone, name):
    return zone.call("user.allocate", name, "password", "core", [])


def add_group(zone, name, owner=ALICE.uid):
    oid = zone.call("secgroup.allocate", parse(f"NAME={name}"))
    zone.call("secgroup.chown", oid, owner, -1)
    return oid


def filters(zone):
    call = new_call(zone.known, ONEADMIN)
    ports = at_once(enforcement.build(call, A, Compiler(call))).ruleset["ports"]
    return {tap: port["groups"] for tap, port in ports.items()}


@pytest.mark.parametrize("newcomers", [(), ("carol",), ("carol", "bob")])
def test_what_an_unknown_user_owned_goes_to_oneadmin(zone, newcomers):
    backup = zone.back_up()
    image, bob = zone.add_image("data"), add_user(zone, "bob")
    zone.deploy(f"DISK=[IMAGE_ID={image}] SCHED_ACTION=[ACTION=reboot, TIME=1900000000]")
    with zone.known.draft() as draft:
        draft.edit(Vm, 0).spec.set("CREATED_BY", "0")
    for noun in ("vm", "image"):
        zone.call(f"{noun}.chown", 0, bob, -1)
        zone.call(f"{noun}.chmod", 0, 1, 1, 0, 1, 1, 0, 1, 0, 0)
    zone.go_back(backup)
    assert [add_user(zone, name) for name in newcomers][:1] in ([], [bob])
    assert "it goes to oneadmin: its owner bob is unknown" in zone.reclaim()
    for owned in (zone.vm(), Image.load(zone.known, image)):
        assert (owned.uid, owned.gid, owned.permissions.mode) == (0, 0, 0o600)
    assert not zone.vm().sched_actions
    assert "CREATED_BY" not in zone.vm().spec
    zone.assert_manageable()


def test_a_group_with_a_reused_id_gets_nothing(zone):
    backup = zone.back_up()
    zone.call("vm.chown", zone.deploy(), -1, team := zone.call("group.allocate", "team"))
    zone.call("vm.chmod", 0, 1, 1, 0, 1, 1, 0, 0, 0, 0)
    zone.go_back(backup)
    assert zone.call("group.allocate", "others") == team
    zone.reclaim()
    assert (zone.vm().uid, zone.vm().gid, zone.vm().permissions.mode) == (ALICE.uid, 1, 0o600)
    zone.assert_manageable()


def test_an_unknown_network_must_be_created_again_as_it_was(zone):
    bob, backup = add_user(zone, "bob"), zone.back_up()
    former = zone.add_network("late", "br7")
    zone.deploy(f"NIC=[NETWORK_ID={former}, IP=10.0.0.3]")
    zone.lose_database(backup)
    assert zone.add_network("late", "br7") == former
    zone.call("vn.chown", former, bob, -1)
    zone.compare()
    assert zone.obstacles() == (
        'create the network "late" again, with VN_MAD=bridge, BRIDGE=br7 and an address range'
        " that has IP=10.0.0.3, MAC=02:00:0a:00:00:03 (onevnet create)"
    )
    new = zone.call("vn.allocate", parse("NAME=late VN_MAD=bridge BRIDGE=br8"), -1)
    zone.call("vn.add_ar", new, parse("AR=[TYPE=IP4, IP=10.0.9.1, SIZE=2]"))
    assert f"add an address range to network {new}" in zone.obstacles()
    zone.call("vn.add_ar", new, parse("AR=[TYPE=IP4, IP=10.0.0.2, SIZE=2]"))
    assert 'needs BRIDGE="br7"' in zone.obstacles()
    zone.call("vn.update", new, parse("BRIDGE=br7"), 1)
    zone.reclaim()
    nic = zone.vm().spec.vector("NIC")
    assert (nic["NETWORK_ID"], nic["AR_ID"], nic["IP"]) == (str(new), "1", "10.0.0.3")
    zone.assert_manageable()


def test_objects_that_were_only_renamed_are_recognized(zone):
    group, backup = add_group(zone, "web"), zone.back_up()
    for noun, oid in (("vn", 0), ("secgroup", group), ("datastore", 0)):
        zone.call(f"{noun}.rename", oid, "renamed")
    zone.deploy(f"NIC=[NETWORK_ID=0, SECURITY_GROUPS={group}]")
    zone.go_back(backup)
    assert zone.reclaim() == "it becomes RUNNING on kvm-a, owned by alice"
    zone.assert_manageable()


def test_a_reservation_can_be_made_again_over_its_held_addresses(zone):
    backup, text = zone.back_up(), "NAME=mine SIZE=3 AR_ID=0 IP=10.0.0.4"
    former = zone.call("vn.reserve", 0, parse(text), caller=ALICE)
    zone.deploy(f"NIC=[NETWORK_ID={former}]")
    zone.go_back(backup)
    assert 'reserve the network "mine" again' in zone.obstacles()
    with pytest.raises(Failure, match="Not enough free"):
        zone.call("vn.reserve", 0, parse(text), caller=ALICE)
    new = zone.call("vn.reserve", 0, parse(text))
    zone.reclaim()
    assert zone.vm().spec.vector("NIC")["NETWORK_ID"] == str(new)
    zone.assert_manageable()


def test_a_vm_with_an_unknown_security_group_stays_locked_with_its_filter(zone):
    zone.call("vn.update", 0, parse("VN_MAD=fw"), 1)
    for _ in range(2):
        zone.deploy("NIC=[NETWORK_ID=0]")
    backup = zone.back_up()
    zone.call("vm.attachsg", 0, 0, former := add_group(zone, "web"))
    zone.call("vm.detachsg", 0, 0, 0)
    zone.lose_database(backup)
    assert filters(zone) == {}  # A host keeps the filters of the guests that are left out.
    assert add_group(zone, "web", add_user(zone, "bob")) == former
    zone.compare()
    assert 'security group "web" again with its rules, owned by alice' in zone.obstacles()
    assert (zone.vm().lock.level, filters(zone)) == (1, {"one-1-0": ["0"]})
    new = add_group(zone, "web")
    zone.reclaim()
    assert filters(zone) == {"one-0-0": [str(new)], "one-1-0": ["0"]}
    zone.assert_manageable()


def test_a_host_and_a_datastore_are_created_again(zone):
    def add_host():
        oid = zone.call("host.allocate", "kvm-d", "kvm", "kvm", -1)
        with zone.known.draft() as draft:
            draft.edit(Host, oid).state = MONITORED
        return oid

    backup, text = zone.back_up(), "NAME={} TYPE=SYSTEM_DS TM_MAD=local"
    datastore, host = zone.add_datastore(text.format("fast")), add_host()
    zone.deploy("GRAPHICS=[TYPE=vnc]", datastore, host)
    zone.go_back(backup, "later data")
    obstacles = zone.obstacles()
    assert "onehost create kvm-d -i kvm -v kvm" in obstacles
    assert 'create the datastore "fast" again' in obstacles
    assert zone.add_datastore(text.format("unrelated")) != datastore
    assert zone.add_datastore(text.format("fast")) == datastore
    new = add_host()
    zone.compare()
    zone.reclaim()
    assert zone.vm().record.hid == new != host
    zone.assert_manageable()


def test_a_later_image_keeps_its_id_when_its_name_is_taken(zone):
    backup = zone.back_up()
    image = zone.add_image("base", "")
    for _ in range(2):
        zone.deploy(f"DISK=[IMAGE_ID={image}]")
    zone.go_back(backup)
    zone.add_image("base", "")
    assert "is renamed" in zone.reclaim(0)
    zone.reclaim(1)
    assert list(Image.load(zone.known, image).vms) == [0, 1]
    zone.assert_manageable()


def test_another_image_with_the_same_id_is_not_used(zone):
    backup = zone.back_up()
    zone.deploy(f"DISK=[IMAGE_ID={zone.add_image('data')}]")
    zone.lose_database(backup)
    zone.known.rows("UPDATE pool_control SET last_oid = -1 WHERE tablename = 'image_pool'")
    zone.add_image("stranger")
    zone.compare()
    assert 'now belongs to "stranger"' in zone.obstacles()
    zone.do("image.delete", 0, False)
    zone.reclaim()
    zone.assert_manageable()


@pytest.mark.parametrize("is_known", [False, True])
def test_a_vm_joins_its_vm_group_if_there_is_one(zone, is_known):
    empty = zone.back_up()
    zone.call("vmgroup.allocate", parse("NAME=shop ROLE=[NAME=web]"), caller=ALICE)
    backup = zone.back_up() if is_known else empty
    zone.deploy("VMGROUP=[VMGROUP_ID=0, ROLE=web]")
    zone.go_back(backup)
    assert ('VM group "shop"' in zone.reclaim()) != is_known
    assert len(zone.known.rows("SELECT * FROM vmgroup_members")) == is_known
    zone.assert_manageable()


@pytest.mark.parametrize("restored", ["no router", "no VMs", "another NIC"])
def test_the_vms_of_a_router_keep_their_floating_address(zone, restored):
    nic = "NIC=[NETWORK_ID={}, FLOATING_IP=YES]"
    backups = {"no router": zone.back_up()}
    zone.call("vrouter.allocate", parse(f"NAME=edge {nic.format(0)}"))
    backups["no VMs"] = zone.back_up()
    template = zone.call("template.allocate", parse("NAME=edge CPU=1 MEMORY=64 VROUTER=YES"))
    zone.call("vrouter.instantiate", 0, 2, template, "", True, parse(""))
    for oid in (0, 1):
        zone.do("vm.deploy", oid, A, False, LOCAL, "")
    backups["another NIC"] = zone.back_up()
    zone.do("vrouter.detachnic", 0, 0)
    zone.do("vrouter.attachnic", 0, parse(nic.format(1)))
    leases = sorted(zone.known.rows("SELECT * FROM leases"))
    zone.go_back(backups[restored])
    while differing := zone.kinds():
        zone.reclaim(min(differing))
    assert sorted(zone.known.rows("SELECT * FROM leases")) == leases
    router = VirtualRouter.load(zone.known, 0)
    assert (router and router.vms) == (None if restored == "no router" else {0, 1})
    zone.assert_manageable()


def settle(zone):
    """Let the leader update the marked VMs. Return VM 0's groups, IP filter and update status."""
    for mark in updates.MARKS.find(zone.known):
        zone.known.decide(network_update.visit, mark.network_id, mark.vm_id)
    zone.run()
    nic = zone.vm().spec.vector("NIC")
    pending = updates.pending(new_call(zone.known, ONEADMIN), Network.load(zone.known, 0))
    return nic["SECURITY_GROUPS"], nic.get("FILTER_IP_SPOOFING", "NO"), pending.get(0, "UPDATED")


@pytest.mark.parametrize("remedy", ["retry", "poweroff", "repeat"])
@pytest.mark.parametrize(("before", "after"), [*permutations([("100", "YES"), ("101", "NO")])])
def test_a_nic_that_differs_from_its_restored_network_is_listed(zone, before, after, remedy):
    def update(values):
        zone.update("vn", "SECURITY_GROUPS={} FILTER_IP_SPOOFING={}".format(*values))

    for name in ("strict", "open"):
        add_group(zone, name)
    update(before)
    zone.deploy("NIC=[NETWORK_ID=0]")
    backup = zone.back_up()
    update(after)
    assert settle(zone) == (*after, "UPDATED")
    zone.go_back(backup)
    assert f'SECURITY_GROUPS="{after[0]}" instead of "{before[0]}"' in zone.reclaim()
    zone.call("vm.attach", 0, parse("DISK=[TYPE=fs, SIZE=1]"))  # Its guest still runs.
    assert settle(zone) == settle(zone) == (*after, "ERROR")
    if remedy == "retry":
        zone.call("vn.recover", 0, 3)
    elif remedy == "poweroff":
        zone.do("vm.action", "poweroff-hard", 0)
    else:
        update(after)
    assert settle(zone) == (*(after if remedy == "repeat" else before), "UPDATED")
    zone.assert_clean()


def test_a_nic_still_follows_its_network_when_its_group_has_a_new_id(zone):
    strict, backup = add_group(zone, "strict"), zone.back_up()
    zone.deploy(f"NIC=[NETWORK_ID=0, SECURITY_GROUPS={add_group(zone, 'web')}]")
    zone.go_back(backup)
    add_group(zone, "other")
    web = add_group(zone, "web")
    assert "differs" not in zone.reclaim()
    zone.update("vn", f"SECURITY_GROUPS={strict}")
    assert settle(zone) == (f"{strict},{web}", "YES", "UPDATED")


def test_a_reclaimed_vm_keeps_the_forwards_to_the_nics_that_it_still_has(zone):
    text = "NAME={0} VN_MAD=bridge BRIDGE={0} AR=[TYPE=IP4, IP=10.{1}.0.1, SIZE=9] {2}"
    public = zone.call("vn.allocate", parse(text.format("public", 8, "")), -1)
    inside = zone.call("vn.allocate", parse(text.format("inside", 9, f"GATEWAY_TO={public}")), -1)
    zone.deploy(f"NIC=[NETWORK_ID={inside}] NIC=[NETWORK_ID={inside}, IP=10.9.0.7]")
    for nic in (0, 1):
        zone.call("vrouter.addforward", 0, parse(f"VM_ID=0 NIC_ID={nic} PROTOCOL=ALL"))
    backup = zone.back_up()
    zone.call("vm.detachnic", 0, 1), zone.run()
    zone.go_back(backup)
    assert "forward 2 from 10.8.0.3 has ended with its NIC" in zone.reclaim()
    assert [it.nic_id for it in FORWARDS.find(zone.known)] == [0]
    zone.assert_manageable()

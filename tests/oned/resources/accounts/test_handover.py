"""``one.user.handover`` and ``one.user.move``: all objects in one change, or none."""

import re
from dataclasses import replace

import pytest

from oned.model.accounts.quotas import GROUPS
from oned.model.accounts.users import User
from oned.model.calls.failures import Failure
from oned.model.calls.slices import at_once
from oned.model.calls.template_argument import TemplateArgument
from oned.model.federation.scopes import SHARED
from oned.resources import handover
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, new_call
from tests.oned.resources.support.storage_zone import BOB, used

given = TemplateArgument.parse
USERS, TEAM = 1, 100
VMS = ("VM", "", "VMS")


@pytest.fixture
def zone(inventory):
    """Alice has two VMs and a template, besides the inventory's images."""
    assert inventory(ONEADMIN, "one.group.allocate", "team", True) == TEAM
    inventory.vm("DISK=[IMAGE=linux] NIC=[NETWORK_ID=0]")
    inventory.vm()
    inventory(ALICE, "one.template.allocate", given("NAME=web CPU=1 MEMORY=1"))
    return inventory


def owned(zone, uid):
    objects = handover.owned(new_call(zone, ONEADMIN), uid)
    return [(it.resource.noun, it.oid, it.gid) for it in at_once(objects)]


def everything(zone):
    tables = zone.rows("SELECT name FROM sqlite_master WHERE type = 'table'")
    return {name: zone.rows(f"SELECT * FROM {name}") for (name,) in tables}


def test_every_local_kind_with_an_owner_is_handed_over():
    nouns = {name.split(".")[1] for name in METHODS.names() if name.endswith(".chown")}
    assert {it.noun for it in handover.RESOURCES} == nouns - {"market", "marketapp"}
    assert SHARED.isdisjoint(it.kind.type for it in handover.RESOURCES)


def test_objects_and_their_usage_go_to_the_new_owner_but_ended_vms_stay(zone):
    ended = zone.vm().oid
    zone(ALICE, "one.vm.action", "terminate", ended)
    before, usage = owned(zone, ALICE.uid), used(zone)
    assert {noun for noun, *_ in before} == {"vm", "image", "template"}
    zone(ONEADMIN, "one.user.handover", ALICE.uid, BOB.uid, TEAM, False)
    assert owned(zone, BOB.uid) == [(noun, oid, TEAM) for noun, oid, _ in before]
    assert (owned(zone, ALICE.uid), used(zone), used(zone, USERS, GROUPS)) == ([], {}, {})
    assert used(zone, BOB.uid) == used(zone, TEAM, GROUPS) == usage
    assert Vm.load(zone, ended).uname == "alice"


@pytest.mark.parametrize(
    ("obstacle", "reason"),
    [
        (("one.group.quota", TEAM, given("VM=[VMS=1]")), "one-1 cannot be .* quota for VMs"),
        (("one.template.lock", 0, 2, False), "template web cannot be .* It is locked"),
    ],
)
@pytest.mark.parametrize(
    "wanted", [("handover", BOB.uid, TEAM, False), ("move", TEAM, -1)], ids=lambda it: it[0]
)
def test_one_obstacle_leaves_user_and_objects_as_they_were(zone, obstacle, reason, wanted):
    zone(ONEADMIN, *obstacle)
    before = everything(zone)
    with pytest.raises(Failure, match="Nothing was changed") as refused:
        zone(ONEADMIN, f"one.user.{wanted[0]}", ALICE.uid, *wanted[1:])
    assert re.search(reason, refused.value.reason)
    assert everything(zone) == before


def test_a_move_takes_only_the_objects_of_the_former_group(zone):
    zone(ONEADMIN, "one.vm.chown", 1, -1, 0)
    zone(ONEADMIN, "one.user.move", ALICE.uid, TEAM, -1)
    assert User.load(zone, ALICE.uid).groups == {TEAM}
    assert [it for it in owned(zone, ALICE.uid) if it[2] != TEAM] == [("vm", 1, 0)]
    assert used(zone, TEAM, GROUPS)[VMS] == 1


def test_a_user_who_moves_can_leave_their_objects_to_a_colleague(zone):
    before = owned(zone, ALICE.uid)
    zone(ONEADMIN, "one.user.move", ALICE.uid, TEAM, BOB.uid)
    assert (User.load(zone, ALICE.uid).gid, owned(zone, BOB.uid)) == (TEAM, before)


def test_a_move_to_the_same_group_warns_that_it_transfers_nothing(zone):
    call = new_call(zone, ONEADMIN)
    METHODS.get("one.user.move").handler(call, ALICE.uid, ALICE.gid, BOB.uid)
    assert ["no object was transferred" in it for it in call.warnings] == [True]


def test_only_the_groups_administrator_hands_over_and_only_within_it(zone):
    with pytest.raises(Failure, match="MANAGE USER"):
        zone(BOB, "one.user.handover", ALICE.uid, BOB.uid, -1, False)
    with pytest.raises(Failure, match="MANAGE USER"):
        zone(ALICE, "one.user.handover", ALICE.uid, BOB.uid, -1, False)
    zone(ONEADMIN, "one.group.addadmin", USERS, BOB.uid)
    for method, *arguments in (("handover", -1, TEAM, False), ("move", TEAM, -1)):
        with pytest.raises(Failure, match=r"GROUP \[100\]"):
            zone(BOB, f"one.user.{method}", ALICE.uid, *arguments)
    zone(ONEADMIN, "one.vm.chown", 1, -1, TEAM)
    with pytest.raises(Failure) as refused:
        zone(BOB, "one.user.handover", ALICE.uid, BOB.uid, -1, False)
    assert refused.value.reason.startswith("VM 1 cannot")  # He may not see its name.
    zone(ONEADMIN, "one.vm.chown", 1, -1, USERS)
    zone(BOB, "one.user.handover", ALICE.uid, BOB.uid, -1, False)
    assert owned(zone, ALICE.uid) == []


@pytest.mark.parametrize("heir", [(99, -1), (-1, 99)])
def test_a_wrong_heir_is_refused_although_there_is_nothing_to_give(zone, heir):
    with pytest.raises(Failure, match=r"\[99\]"):
        zone(ONEADMIN, "one.user.handover", BOB.uid, *heir, False)


def test_more_than_one_change_holds_goes_only_in_parts(zone, monkeypatch):
    monkeypatch.setattr(handover, "SIZE_MAX", 1)
    count = len(owned(zone, ALICE.uid))
    with pytest.raises(Failure, match="too many to transfer at once"):
        zone(ONEADMIN, "one.user.handover", ALICE.uid, -1, TEAM, False)
    for done in range(1, count + 1):
        zone(ONEADMIN, "one.user.handover", ALICE.uid, -1, TEAM, True)
        assert sum(gid == TEAM for *_, gid in owned(zone, ALICE.uid)) == done


def test_a_template_that_names_the_former_owner_gets_a_warning(zone):
    zone(ALICE, "one.template.update", 0, given("DISK=[IMAGE=linux, IMAGE_UNAME=alice]"), 1)
    call = new_call(zone, ONEADMIN)
    METHODS.get("one.user.handover").handler(call, ALICE.uid, BOB.uid, -1, False)
    assert [it.startswith("Template web finds an image") for it in call.warnings] == [True]


def test_a_complete_group_lets_its_members_create_vms(zone):
    zone(ONEADMIN, "one.user.chgrp", BOB.uid, TEAM)
    assert (
        zone.vm(caller=replace(BOB, gid=TEAM, gname="team", groups=frozenset({TEAM}))).gid == TEAM
    )

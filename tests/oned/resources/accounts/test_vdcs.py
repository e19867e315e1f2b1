"""VDCs, and that their access rules match their groups and resources."""

from dataclasses import replace

import pytest
from pyone import bindings

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.pools.reference_sets import REFERENCES
from oned.resources.accounts.vdcs.grants import GRANTS, GROUPS
from tests.oned.resources.support.decisions import ALICE, ONEADMIN

EVERYTHING = {"HOST/* MANAGE", "NET/* USE", "DATASTORE/* USE"}


def vdc(zone, verb, *arguments):
    return zone(ONEADMIN, f"one.vdc.{verb}", *arguments)


def create(zone, name, *groups):
    oid = vdc(zone, "allocate", TemplateArgument.parse(f"NAME={name}"), -1)
    for gid in groups:
        vdc(zone, "addgroup", oid, gid)
    return oid


def info(zone, oid):
    return bindings.parseString(vdc(zone, "info", oid, False).encode())


def rules(zone, gid=1):
    words = [str(rule).split() for rule in zone.rules.rules]
    return {f"{what} {rights}" for who, what, rights, at in words if (who, at) == (f"@{gid}", "#0")}


def test_a_new_group_gets_what_the_default_vdc_has(known):
    assert rules(known, known(ONEADMIN, "one.group.allocate", "a")) == EVERYTHING
    vdc(known, "delcluster", 0, 0, -10)
    vdc(known, "adddatastore", 0, 0, 1)
    known(ONEADMIN, "one.group.allocate", "b")
    assert info(known, 0).GROUPS.ID == [1, 100, 101]
    assert [rules(known, gid) for gid in (1, 100, 101)] == [{"DATASTORE/#1 USE"}] * 3


def test_a_group_uses_only_the_resources_of_its_vdcs(inventory):
    vdc(inventory, "delgroup", 0, 1)
    with pytest.raises(Failure, match="USE NET"):
        inventory.vm("NIC=[NETWORK_ID=0]")
    vdc(inventory, "addcluster", create(inventory, "a", 1), 0, 0)
    assert rules(inventory) == {"HOST/%0 MANAGE", "NET/%0 USE", "DATASTORE/%0 USE"}
    assert inventory.vm("NIC=[NETWORK_ID=0]").uid == ALICE.uid


def test_a_rule_stays_while_any_vdc_needs_it(inventory):
    oid = create(inventory, "a", 1)
    vdc(inventory, "addhost", oid, 0, 0)
    vdc(inventory, "addhost", oid, 0, -10)
    assert [each.HOST_ID for each in info(inventory, oid).HOSTS.HOST] == [-10]
    vdc(inventory, "delgroup", 0, 1)
    assert rules(inventory) == {"HOST/* MANAGE"}
    vdc(inventory, "delete", oid)
    assert (rules(inventory), GRANTS.count(inventory)) == (set(), 0)
    assert REFERENCES.count(inventory, GROUPS) == 0


def test_rules_are_removed_after_the_settings_have_changed(known):
    rights = replace(known.config.group_rights, hosts="USE", networks="-")
    known.config = replace(known.config, group_rights=rights)
    vdc(known, "adddatastore", 0, 0, 1)
    assert rules(known) == {*EVERYTHING, "DATASTORE/#1 USE"}
    vdc(known, "delgroup", 0, 1)
    assert rules(known) == set()


def test_deleted_objects_leave_their_vdcs(inventory):
    before = GRANTS.find(inventory), inventory.rules.rules
    gid = inventory(ONEADMIN, "one.group.allocate", "a")
    cluster = inventory(ONEADMIN, "one.cluster.allocate", "a")
    oids = [create(inventory, name, 1, gid) for name in "ab"]
    for noun, member in (("vnet", 0), ("host", 0), ("datastore", 2), ("cluster", cluster)):
        for oid in oids:
            vdc(inventory, f"add{noun}", oid, 0, member)
        inventory(ONEADMIN, f"one.{noun.replace('vnet', 'vn')}.delete", member)
    inventory(ONEADMIN, "one.group.delete", gid)
    assert (GRANTS.find(inventory), inventory.rules.rules) == before
    for oid in oids:
        assert "ZONE_ID" not in vdc(inventory, "info", oid, False)
        assert info(inventory, oid).GROUPS.ID == [1]


@pytest.mark.parametrize(
    ("call", "reason"),
    [
        (("delete", 0), "System VDCs"),
        (("addgroup", 0, 1), "Group 1 is already assigned to the VDC 0"),
        (("delgroup", 0, 0), "Group 0 is not assigned to the VDC 0"),
        (("addcluster", 0, 0, -10), "CLUSTER -10 from Zone 0 is already assigned"),
        (("deldatastore", 0, 0, 1), "DATASTORE 1 from Zone 0 is not assigned"),
        (("addhost", 0, 0, 9), "Error getting host"),
        (("addhost", 0, 0, -1), "Error getting host"),
        (("addhost", 0, 9, -10), "Error getting zone"),
    ],
)
def test_refusals(known, call, reason):
    with pytest.raises(Failure, match=reason):
        vdc(known, *call)

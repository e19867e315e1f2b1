"""Quotas count what is used, exactly, and refuse what exceeds them."""

from decimal import Decimal

import pytest
from pyone import bindings

from oned.model.accounts.quotas import GROUPS
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import usage
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.storage_zone import BOB, allocate, prepared, used


@pytest.fixture
def zone(known):
    return prepared(known)


def charge(zone, cpu, cluster="", **options):
    with zone.draft(ALICE) as draft:
        usage.charge(draft, ALICE.uid, ALICE.gid, {("VM", cluster, "CPU"): Decimal(cpu)}, **options)


def limit(zone, text, noun="user", oid=ALICE.uid):
    zone(ONEADMIN, f"one.{noun}.quota", oid, TemplateArgument.parse(text))


def shown(zone):
    return zone(ALICE, "one.user.info", -1, False)


def test_fractions_add_up_exactly_and_leave_nothing_behind(zone):
    before = shown(zone)
    for _ in range(3):
        charge(zone, "0.104")
    assert "<CPU_USED><![CDATA[0.31]]>" in shown(zone)
    charge(zone, "-0.312")
    assert shown(zone) == before


def test_new_limits_keep_the_usage_and_never_refuse_giving_back(zone):
    charge(zone, 4)
    limit(zone, "VM=[CPU=1]")
    charge(zone, -1)
    with pytest.raises(Failure, match=r"user \[2\] limit of 1 reached for CPU quota in VM\."):
        charge(zone, "0.1")
    charge(zone, 2, check=False)
    limit(zone, "VM=[CPU=-1]")
    assert used(zone) == {("VM", "", "CPU"): 5}


def test_the_default_applies_unless_a_user_has_a_limit(zone):
    zone(ONEADMIN, "one.userquota.update", TemplateArgument.parse("DATASTORE=[ID=1,IMAGES=0]"))
    with pytest.raises(
        Failure, match="limit of 0 reached for IMAGES quota in DATASTORE with ID: 1"
    ):
        allocate(zone)
    allocate(zone, caller=ONEADMIN)
    limit(zone, "DATASTORE=[ID=1,IMAGES=-2]")
    allocate(zone)
    (quota,) = bindings.parseString(shown(zone).encode()).DATASTORE_QUOTA.DATASTORE
    assert (int(quota.IMAGES_USED), int(quota.SIZE_USED)) == (1, 10)


def test_a_new_cluster_quota_counts_what_its_clusters_have(zone):
    zone(ONEADMIN, "one.cluster.allocate", "rack")
    for cluster in ("0", "100", "10"):
        charge(zone, 1, cluster)
    limit(zone, 'VM=[CLUSTER_IDS="0,100",CPU=2]')
    assert "<CPU_USED><![CDATA[2]]>" in shown(zone)
    charge(zone, 1, "10")
    with pytest.raises(Failure, match="limit of 2"):
        charge(zone, 1, "100")


def test_chown_checks_only_the_owner_that_changes(zone):
    oid = allocate(zone)
    limit(zone, "DATASTORE=[ID=1,SIZE=5]", "group", ALICE.gid)
    with pytest.raises(Failure, match=r"group \[1\] limit of 5"):
        allocate(zone, caller=BOB)
    zone(ONEADMIN, "one.image.chown", oid, BOB.uid, -1)
    limit(zone, "DATASTORE=[ID=1,SIZE=5]")
    with pytest.raises(Failure, match=r"user \[2\] limit of 5"):
        zone(ONEADMIN, "one.image.chown", oid, ALICE.uid, -1)


def test_a_deleted_user_gets_no_row_again(zone):
    charge(zone, 1)
    zone(ONEADMIN, "one.user.delete", ALICE.uid)
    charge(zone, -1)
    assert zone.rows("SELECT * FROM user_quotas") == []
    assert used(zone, ALICE.gid, GROUPS) == {}

"""Datastores: where their files are, who may change that, and their clusters."""

from dataclasses import replace

import pytest
from pyone import bindings

from oned.config import parse_config
from oned.model.access.acl import CLUSTER, GROUP, ObjectType
from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources import images
from oned.resources.clusters import Cluster
from oned.resources.datastores import Datastore, measurements
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.images import Image
from oned.resources.vms.model import HistoryRecord, Vm
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.storage_zone import (
    allocate,
    configure,
    finish,
    open_order,
    prepared,
)


def create(known, text="DS_MAD=fs\nTM_MAD=ssh", cluster=-1):
    return known(
        ONEADMIN, "one.datastore.allocate", TemplateArgument.parse(f"NAME=new\n{text}"), cluster
    )


def listed(known, caller, noun):
    chosen = known(caller, f"one.{noun}pool.info").chosen
    return [oid for oid, _ in known.rows(*chosen.objects())]


def location(known, oid):
    return images.location(new_call(known, ONEADMIN), Image.load(known, oid))


def test_a_new_zone_has_three_that_users_see(known):
    found = [
        bindings.parseString(known(ALICE, "one.datastore.info", oid, False).encode())
        for oid in sorted(Cluster.load(known, 0).datastores)
    ]
    assert [(it.NAME, it.TYPE, it.DS_MAD, it.CLUSTERS.ID, it.BASE_PATH) for it in found] == [
        ("system", 1, "-", [0], "/var/lib/one/datastores/0"),
        ("default", 0, "fs", [0], "/var/lib/one/datastores/1"),
        ("files", 2, "fs", [0], "/var/lib/one/datastores/2"),
    ]


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("DS_MAD=fs", "No TM_MAD in template"),
        ("TM_MAD=ssh", "No DS_MAD in template"),
        ("TYPE=SYSTEM_DS\nDS_MAD=fs\nTM_MAD=ssh", "cannot have DS_MAD"),
        ("DS_MAD=dev\nTM_MAD=dev", "DS_MAD dev is not supported yet"),
        ("DS_MAD=fs\nTM_MAD=shh", 'TM_MAD named "shh" is not supported: IMAGE_DS takes .*ssh'),
        ("DS_MAD=storpool\nTM_MAD=storpool", 'DS_MAD named "storpool" is not supported'),
        ("DS_MAD=fs\nTM_MAD=ssh\nBRIDGE_LIST=-oProxyCommand", "must be a host name"),
        ('DS_MAD=fs\nTM_MAD=ssh\nBRIDGE_LIST="::1%$(id)"', "must be a host name"),
        ("DS_MAD=fs\nTM_MAD=ssh\nLIMIT_MB=much", "number of MB"),
        ("DS_MAD=fs\nTM_MAD=ssh\nSAFE_DIRS=.", "absolute paths"),
    ],
)
def test_a_wrong_template_is_refused(known, text, error):
    with pytest.raises(Failure, match=error):
        create(known, text)


def test_images_need_a_place_that_is_no_front_end(known):
    with pytest.raises(Failure, match=r"BRIDGE_LIST=HOST \| onedatastore update 1 --append"):
        allocate(known, caller=ONEADMIN)
    configure(known, "DS_MAD=dummy")
    assert open_order(known, allocate(known, caller=ONEADMIN)).target.driver == "dummy"


def test_a_working_host_creates_the_images_of_a_mounted_datastore(known):
    configure(known, "TM_MAD=shared")
    for name, driver in (("down", "kvm"), ("trial", "dummy"), ("up", "kvm")):
        with pytest.raises(Failure, match="No host in the clusters of datastore 1"):
            allocate(known, caller=ONEADMIN)
        host = Host.load(known, known(ONEADMIN, "one.host.allocate", name, driver, driver, -1))
        if name != "down":
            known.write([replace(host, state=MONITORED).update()])
    oid = allocate(known, caller=ONEADMIN)
    assert (open_order(known, oid).target.host, location(known, oid)["host"]) == ("up", "")


@pytest.mark.parametrize(
    "text", ["BRIDGE_LIST=mine", "SAFE_DIRS=/", "RESTRICTED_DIRS=/none", "SAFE_ADDRESSES=127.0.0.1"]
)
def test_its_owner_cannot_open_other_files_or_hosts(known, text):
    prepared(known)(ONEADMIN, "one.datastore.chown", 1, ALICE.uid, -1)
    configure(known, "LABELS=fast", caller=ALICE)
    with pytest.raises(Failure, match="restricted attribute"):
        configure(known, text, caller=ALICE)


def test_safe_dirs_alone_do_not_open_everything_else(known):
    oid = create(known, "DS_MAD=fs\nTM_MAD=ssh\nSAFE_DIRS=/srv")
    assert Datastore.load(known, oid).template.get("RESTRICTED_DIRS") == "/"


def test_images_move_only_when_confirmed_and_no_order_uses_them(known):
    oid, moved = allocate(prepared(known)), "BRIDGE_LIST=new\nIMAGES_MOVED=YES"
    for text, error in (
        ("BRIDGE_LIST=new", "IMAGES_MOVED=YES"),
        ("TM_MAD=shared", "IMAGES_MOVED=YES"),
        ('BRIDGE_LIST=""\nIMAGES_MOVED=YES', "needs its BRIDGE_LIST"),
        ("DS_MAD=dummy", "is not empty"),
        (moved, "Work in progress on image-0"),
    ):
        with pytest.raises(Failure, match=error):
            configure(known, text)
    finish(known, oid)
    configure(known, moved)
    assert location(known, oid)["host"] == "new"
    with pytest.raises(Failure, match="IMAGES_MOVED=YES"):
        configure(known, "BRIDGE_LIST=third")


def test_it_stays_while_it_has_images_or_vms(known):
    allocate(prepared(known))
    record = HistoryRecord(
        oid=7, seq=0, hostname="h", hid=0, cid=0, stime=1, vm_mad="", tm_mad="", ds_id=0
    )
    vm = Vm(oid=7, name="off", state=8, stime=1, record=record)
    known.write([vm.insert()])
    for oid, error in ((1, "is not empty"), (0, r"has the disks of 1 VM \(off \[7\]\)")):
        with pytest.raises(Failure, match=f"Cannot delete datastore. Datastore {oid} {error}"):
            known(ONEADMIN, "one.datastore.delete", oid)
    known.write([replace(vm, state=6).update()])
    known(ONEADMIN, "one.datastore.delete", 0)
    assert Cluster.load(known, 0).datastores == {1, 2}


def test_only_a_new_measurement_is_written(known):
    space = {"total_mb": 10, "used_mb": 4, "free_mb": 6}
    for oid, statements in ((1, 1), (1, 0), (55, 0)):
        call = new_call(known, ONEADMIN)
        measurements.record(call, oid, {"outcome": "done", "space": space})
        known.write(call.changes)
        assert len(call.changes) == statements
    assert Datastore.load(known, 1).available_mb == 6


@pytest.mark.parametrize("noun", ["host", "datastore"])
def test_a_rule_for_a_cluster_follows_its_members(known, noun):
    for rule in (3, 4, 5):
        known(ONEADMIN, "one.acl.delrule", rule)
    rack = known(ONEADMIN, "one.cluster.allocate", "rack")
    known(ONEADMIN, "one.host.allocate", "node", "kvm", "kvm", -1)
    resource = ObjectType[noun.upper()] | CLUSTER | rack
    known(ONEADMIN, "one.acl.addrule", f"{GROUP | 1:x}", f"{resource:x}", "7", "")
    known(ONEADMIN, f"one.cluster.add{noun}", rack, 0)
    known(ALICE, f"one.{noun}.update", 0, TemplateArgument.parse("NOTE=mine"), 1)
    assert "mine" in known(ALICE, f"one.{noun}.info", 0, False)
    assert listed(known, ALICE, noun) == [0]
    known(ONEADMIN, f"one.cluster.del{noun}", rack, 0)
    assert listed(known, ALICE, noun) == []
    with pytest.raises(Failure, match="Not authorized"):
        known(ALICE, f"one.{noun}.info", 0, False)


def test_a_new_group_gets_the_rights_that_oned_conf_names(known):
    known.config = parse_config(
        'DEFAULT_VDC_CLUSTER_HOST_ACL="USE+MANAGE"\nDEFAULT_VDC_CLUSTER_NET_ACL="-"'
    )
    known(ONEADMIN, "one.group.allocate", "lab")
    assert [str(rule) for rule in known.rules.rules[3:]] == [
        *("@1 HOST/* MANAGE #0", "@1 NET/* USE #0", "@1 DATASTORE/* USE #0"),
        *("@100 HOST/* USE+MANAGE #0", "@100 DATASTORE/* USE #0"),
    ]


@pytest.mark.parametrize(("driver", "kept"), [("shared", ["a", "b"]), ("ssh", ["a"])])
@pytest.mark.parametrize("kind", ["TYPE=SYSTEM_DS", "DS_MAD=fs"])
def test_several_storage_hosts_are_kept_if_they_share_the_files(known, kind, driver, kept):
    datastore = Datastore.load(known, create(known, f'{kind} TM_MAD={driver} BRIDGE_LIST="a b"'))
    assert datastore.bridges == datastore.template.get("BRIDGE_LIST").split() == kept
    assert ("Only a stays" in datastore.template.get("TEMPLATE_WARNING")) == (kept == ["a"])

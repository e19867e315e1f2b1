"""Images: what each call orders from the storage host, and what it refuses."""

from dataclasses import replace

import pytest
from pyone import bindings

from oned.model.calls.failures import Code, Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.images import Image, files
from tests.oned.resources.support.decisions import ALICE, ONEADMIN
from tests.oned.resources.support.storage_zone import (
    BOB,
    acquire,
    allocate,
    configure,
    finish,
    open_order,
    prepared,
    ready,
    release,
    state,
    used,
)


@pytest.fixture
def zone(known):
    return prepared(known)


def test_an_import_is_sized_by_the_storage_host_and_ready_when_it_has_copied(zone):
    oid = allocate(zone, "PATH=/var/tmp/debian.qcow2\nSIZE=1\nFORMAT=raw")
    order = open_order(zone, oid)
    work = order.order["work"]
    assert (state(zone, oid), order.target, work["size_mb"]) == ("LOCKED", ("ssh", "nas"), 256)
    assert work["origin"]["safe_dirs"] == ["/var/tmp"]
    assert "/" in work["origin"]["restricted_dirs"]
    finish(zone, oid, format="qcow2", size_mb=200)
    shown = bindings.parseString(zone(ALICE, "one.image.info", oid, False).encode())
    assert (shown.STATE, shown.FORMAT, shown.SIZE, shown.DATASTORE) == (1, "qcow2", 200, "default")
    assert shown.TEMPLATE.pop("WARNING").startswith("SIZE has no effect")
    assert (shown.SOURCE, dict(shown.TEMPLATE)) == (work["path"], {"DEV_PREFIX": "sd"})
    assert used(zone)["DATASTORE", "1", "SIZE"] == 200


def test_no_host_is_asked_for_a_caller_without_rights(zone):
    stranger = replace(ALICE, gid=100, groups=frozenset({100}))
    with pytest.raises(Failure, match=r"CREATE IMAGE.*USE DATASTORE \[1\]"):
        allocate(zone, "PATH=/etc/shadow", caller=stranger)
    assert zone.asked == []


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("TYPE=CDROM", "No PATH nor SOURCE"),
        ("PATH=/a\nSOURCE=/b", "cannot be both set"),
        ("SOURCE=/b\nSIZE=1", "needs FORMAT"),
        ("PATH=debian.qcow2", "absolute path"),
        ("PATH=file:///etc/shadow", "not supported yet"),
        ("SIZE=0", "positive integer"),
        ("SIZE=-1", "positive integer"),
        pytest.param(f"SIZE={'9' * 5000}", "positive integer", id="huge"),
        ("SIZE=1\nFORMAT=vmdk", "raw or qcow2"),
        ('SIZE=1\nFS="ext4 -d /etc"', "not supported yet"),
        ("SIZE=1\nTYPE=BACKUP", "created by: onevm backup"),
        ("SIZE=1\nPERSISTENT_TYPE=SHAREABLE", "not supported yet"),
    ],
)
def test_a_wrong_template_is_refused(zone, text, error):
    with pytest.raises(Failure, match=f"Error allocating a new image. .*{error}") as refused:
        allocate(zone, text, caller=ONEADMIN)
    assert refused.value.code is Code.ALLOCATE


def test_only_administrators_register_a_file_and_it_is_never_deleted(zone):
    zone.config = replace(zone.config, restricted_attributes={})
    text = "SOURCE=/srv/golden\nFORMAT=raw\nSIZE=5"
    with pytest.raises(Failure, match="restricted attribute SOURCE"):
        allocate(zone, text)
    oid = allocate(zone, text, caller=ONEADMIN)
    assert (state(zone, oid), open_order(zone, oid)) == ("READY", None)
    zone(ONEADMIN, "one.image.delete", oid, False)
    assert (state(zone, oid), open_order(zone, oid)) == (None, None)


def test_a_file_outside_the_datastore_is_never_deleted_whatever_its_name(zone):
    oid = allocate(zone, "SOURCE=/srv/image-0-golden FORMAT=raw SIZE=5", caller=ONEADMIN)
    zone(ONEADMIN, "one.image.delete", oid, False)
    assert (oid, state(zone, oid), open_order(zone, oid)) == (0, None, None)


@pytest.mark.parametrize("directory", ["/var/lib/one/datastores/1", "/mnt/link"])
def test_a_file_stays_while_another_image_has_it_as_source(zone, directory):
    oid, other = ready(zone), ready(zone, name="other")
    source = f"{directory}/{Image.load(zone, oid).source.rpartition('/')[2]}"
    allocate(zone, f"SOURCE={source} FORMAT=raw SIZE=5", caller=ONEADMIN)
    for each in (oid, other):
        zone(ALICE, "one.image.delete", each, False)
    assert (state(zone, oid), open_order(zone, oid)) == (None, None)
    assert open_order(zone, other).order["work"]["action"] == "remove"


def test_a_shared_source_is_found_without_reading_other_images(zone):
    sql, values = files._SAME_SOURCE("", 0)
    ((*_, plan),) = zone.rows(f"EXPLAIN QUERY PLAN {sql}", values)
    assert plan.replace("COVERING ", "").startswith(
        "SEARCH image_pool USING INDEX image_pool_found"
    )


def test_only_administrators_skip_the_capacity_check(zone):
    configure(zone, "LIMIT_MB=100")
    large = TemplateArgument.parse("NAME=large\nSIZE=101")
    with pytest.raises(Failure, match="Not enough space in datastore"):
        zone(ALICE, "one.image.allocate", large, 1, True)
    assert zone(ONEADMIN, "one.image.allocate", large, 1, True) == 0
    assert allocate(zone, "SIZE=100") == 1


def test_names_are_unique_for_each_owner(zone):
    hers, his, other = allocate(zone), allocate(zone, caller=BOB), allocate(zone, name="other")
    with pytest.raises(Failure, match=f"already taken by IMAGE {hers}"):
        allocate(zone)
    with pytest.raises(Failure, match=f"collides with image {hers}"):
        zone(ONEADMIN, "one.image.rename", other, "disk")
    with pytest.raises(Failure, match=rf"USER \[3\] already owns IMAGE \[{his}\]"):
        zone(ONEADMIN, "one.image.chown", hers, BOB.uid, -1)
    assert acquire(zone, 7, BOB, IMAGE="disk")["IMAGE_ID"] == str(his)
    with pytest.raises(Failure, match=rf"USE IMAGE \[{hers}\]"):
        acquire(zone, 7, BOB, IMAGE="disk", IMAGE_UNAME="alice")


def test_a_disk_cannot_choose_its_file_or_write_to_a_shared_image(zone):
    oid = ready(zone)
    disk = acquire(zone, 7, IMAGE="disk", SOURCE="/x", SAVE="YES", PERSISTENT="YES", DRIVER="qcow2")
    assert disk["SOURCE"] == Image.load(zone, oid).source
    assert (disk["SAVE"], disk["DRIVER"], disk.get("PERSISTENT")) == ("NO", "raw", None)
    with pytest.raises(Failure, match="SIZE of 9MB is less"):
        acquire(zone, 8, IMAGE="disk", SIZE="9")


def test_a_persistent_image_has_one_vm_and_says_when_its_changes_are_lost(zone):
    oid = allocate(zone, "SIZE=10\nPERSISTENT=YES")
    assert acquire(zone, 7, IMAGE="disk")["SAVE"] == "YES"
    assert state(zone, oid) == "LOCKED_USED_PERS"
    finish(zone, oid)
    with pytest.raises(Failure, match="persistent and already in use"):
        acquire(zone, 8, IMAGE="disk")
    with pytest.raises(Failure, match="Cannot clone image in state: USED_PERS"):
        zone(ALICE, "one.image.clone", oid, "copy", -1)
    release(zone, oid, 7, damaged=True)
    assert state(zone, oid) == "ERROR"
    zone(ALICE, "one.image.enable", oid, True)
    assert state(zone, oid) == "READY"


def test_an_image_without_a_file_cannot_be_enabled(zone):
    oid = allocate(zone)
    finish(zone, oid, "failed", message="disk \x1b]]> full")
    assert Image.load(zone, oid).template.get("ERROR").endswith("full")
    with pytest.raises(Failure, match="oneimage delete 0"):
        zone(ALICE, "one.image.enable", oid, True)


def test_a_clone_is_pulled_by_its_storage_host_and_holds_its_original(zone):
    text = "NAME=second\nDS_MAD=fs\nTM_MAD=ssh\nBRIDGE_LIST=other"
    second = zone(ONEADMIN, "one.datastore.allocate", TemplateArgument.parse(text), -1)
    oid = ready(zone, "SIZE=10\nPERSISTENT=YES\nFS=ext4")
    copy = zone(ALICE, "one.image.clone", oid, "copy", second)
    order = open_order(zone, copy)
    disk = order.order["work"]["disk"]
    assert (order.target.host, disk["source"]["host"], disk["filesystem"]) == ("other", "nas", "")
    assert state(zone, oid) == "CLONE"
    with pytest.raises(Failure, match="1 active clone"):
        zone(ONEADMIN, "one.image.delete", oid, True)
    finish(zone, copy)
    assert state(zone, oid) == state(zone, copy) == "READY"


def test_a_hypervisor_pushes_a_clone_to_a_storage_host_and_cancels_it_there(zone):
    text = "NAME=second\nDS_MAD=fs\nTM_MAD=ssh\nBRIDGE_LIST=other"
    second = zone(ONEADMIN, "one.datastore.allocate", TemplateArgument.parse(text), -1)
    oid = ready(zone, "SIZE=10")
    zone(ONEADMIN, "one.host.allocate", "nas", "kvm", "kvm", -1)
    copy = zone(ALICE, "one.image.clone", oid, "copy", second)
    pushing = open_order(zone, copy)
    zone(ONEADMIN, "one.image.delete", copy, True)
    for order, action in ((pushing, "create"), (open_order(zone, copy), "remove")):
        work = order.order["work"]
        assert (order.target.host, work["action"], work["host"]) == ("nas", action, "other")


def test_force_cancels_a_copy_at_the_host_that_makes_it(zone):
    configure(zone, "TM_MAD=shared")
    oid = allocate(zone)
    copying = open_order(zone, oid)
    configure(zone, "BRIDGE_LIST=other")
    with pytest.raises(Failure, match="--force"):
        zone(ALICE, "one.image.delete", oid, False)
    with pytest.raises(Failure, match="ADMIN IMAGE"):
        zone(ALICE, "one.image.delete", oid, True)
    zone(ONEADMIN, "one.image.delete", oid, True)
    removing = open_order(zone, oid)
    assert removing.target == copying.target
    assert removing.order["subject"] == copying.order["subject"]
    assert removing.order["sequence"] > copying.order["sequence"]


def test_an_image_counts_until_its_file_is_deleted_or_given_up(zone):
    oid = ready(zone)
    zone(ALICE, "one.image.delete", oid, False)
    finish(zone, oid, "failed", message="read-only file system")
    assert state(zone, oid) == "ERROR"
    zone(ALICE, "one.image.delete", oid, False)
    assert (state(zone, oid), used(zone)["DATASTORE", "1", "IMAGES"]) == ("DELETE", 1)
    zone(ONEADMIN, "one.image.delete", oid, True)
    assert (state(zone, oid), open_order(zone, oid), used(zone)) == (None, None, {})

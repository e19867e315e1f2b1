"""An upload's two orders, and what quotas count at each stage."""

import pytest

from oned.model.calls.failures import Failure
from oned.model.calls.template_argument import TemplateArgument
from oned.resources.datastores import measurements
from oned.resources.images import Image, uploads
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.storage_zone import (
    BOB,
    acquire,
    allocate,
    configure,
    finish,
    open_order,
    prepared,
    state,
    used,
)

SHA256 = f"SHA256={'A' * 64}"
UPLOAD = f"PATH=vm.ova UPLOAD_BYTES={5 << 20} {SHA256}"


@pytest.fixture
def zone(known):
    quota = TemplateArgument.parse("DATASTORE=[ID=1, SIZE=100]")
    prepared(known)(ONEADMIN, "one.user.quota", ALICE.uid, quota)
    return known


def work(zone):
    return open_order(zone, 0).order["work"]


def charged(zone):
    return used(zone).get(("DATASTORE", "1", "SIZE"), 0)


def test_the_file_counts_first_and_then_the_disk(zone):
    allocate(zone, UPLOAD)
    waiting = work(zone)
    assert (charged(zone), waiting["reading"]) == (5, {"checksums": {"sha256": "a" * 64}})
    with pytest.raises(Failure, match="size is unknown"):
        acquire(zone, 7, IMAGE_ID="0")
    finish(zone, 0, size_mb=80)
    assert work(zone)["work"]["origin"]["path"] == work(zone)["staged"] == waiting["staged"]
    assert charged(zone) == work(zone)["work"]["size_mb"] == 80
    assert acquire(zone, 7, IMAGE_ID="0")["SIZE"] == "80"
    finish(zone, 0, format="qcow2", size_mb=80)
    assert (state(zone, 0), charged(zone)) == ("USED", 80)


@pytest.mark.parametrize(
    ("result", "reason"),
    [
        ({"size_mb": 101}, "The disk has 101 MB: This would exceed the user's quota"),
        ({"size_mb": 999}, "Not enough space"),
        ({"size_mb": 2**44}, "at most"),
        ({"outcome": "failed", "message": "abandoned"}, "abandoned"),
    ],
)
def test_a_refused_upload_counts_until_its_data_is_deleted(zone, result, reason):
    space = {"total_mb": 500, "used_mb": 0, "free_mb": 500}
    zone.decide(measurements.record, 1, {"outcome": "done", "space": space})
    finish(zone, allocate(zone, UPLOAD), **result)
    assert (work(zone)["work"], charged(zone)) == (None, 5)
    finish(zone, 0)
    assert (state(zone, 0), charged(zone)) == ("ERROR", 0)
    assert reason in Image.load(zone, 0).template.get("ERROR")


def test_only_the_owner_sends_data_and_may_cancel(zone):
    allocate(zone, UPLOAD)
    zone(ALICE, "one.image.chmod", 0, 1, 1, 0, 1, 0, 0, 0, 0, 0)
    with pytest.raises(Failure, match="MANAGE"):
        uploads.authorize(new_call(zone, BOB), 0)
    staged = uploads.staged(uploads.authorize(new_call(zone, ALICE), 0))
    zone(ALICE, "one.image.delete", 0, False)
    assert uploads.authorize(new_call(zone, ALICE), 0) is None
    assert (work(zone)["staged"], work(zone)["work"]["action"]) == (staged, "remove")
    finish(zone, 0)
    assert (state(zone, 0), charged(zone)) == (None, 0)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("PATH=a UPLOAD_BYTES=1", "checksum"),
        (f"UPLOAD_BYTES=1 {SHA256}", "needs a PATH"),
        (f"PATH=a UPLOAD_BYTES=-1 {SHA256}", "UPLOAD_BYTES must be"),
        (f"PATH=a UPLOAD_BYTES={5 << 30} {SHA256}", "limit of 100"),
        ("PATH=/a MD5=abc", "32 hexadecimal"),
    ],
)
def test_a_bad_request_is_refused(zone, text, reason):
    with pytest.raises(Failure, match=reason):
        allocate(zone, text)


def test_a_dummy_datastore_needs_no_data(zone):
    configure(zone, "DS_MAD=dummy")
    finish(zone, allocate(zone, UPLOAD))
    assert (state(zone, 0), charged(zone)) == ("READY", 5)


def test_a_limited_download_gets_more_time(zone):
    configure(zone, "LIMIT_TRANSFER_BW=256K")
    allocate(zone, "PATH=http://a/b", caller=ONEADMIN)
    assert work(zone)["origin"]["reading"] == {"bytes_per_second": 256 << 10}
    assert open_order(zone, 0).order["timeout_seconds"] == 3600 + 4 * 256

"""A recursive deletion takes the images that were made for a template, and no others."""

import pytest

from oned.model.tables.levels import FLOOR, LATEST
from oned.resources.images import Image, State
from oned.resources.templates.own_images import ROWS
from tests.oned.resources.support import storage_zone
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, new_call
from tests.oned.resources.support.inventory import CAPACITY, Inventory
from tests.oned.resources.support.scheduling_zone import parse

COPY = 3
"""The first image after those of the inventory."""


@pytest.fixture(params=[FLOOR, LATEST])
def zone(request):
    return Inventory(level=request.param)


def template(zone, name, text, app=-1) -> int:
    return zone(ALICE, "one.template.allocate", parse(f"NAME={name} {CAPACITY} {text}"), app)


def cloned(zone) -> int:
    """Return a template with the own image ``COPY``, which also names the CD."""
    oid = zone(ALICE, "one.template.clone", template(zone, "web", "DISK=[IMAGE=linux]"), "db", True)
    zone.imported(COPY)
    zone(ALICE, "one.template.update", oid, parse(f"DISK=[IMAGE_ID={COPY}] DISK=[IMAGE=cd]"), 1)
    zone.now += 100_000
    return oid


def exported(zone, name, app=7) -> int:
    """Return an image that looks as if it came from an app."""
    zone.imported(oid := zone.image(f"NAME={name}"))
    zone(ALICE, "one.image.update", oid, parse(f"FROM_APP={app}"), 1)
    return oid


def undo(zone, oid) -> tuple[list[int], str]:
    """Delete a template recursively, and return the images in DELETE and the warnings."""
    call = new_call(zone, ALICE, "one.template.delete")
    METHODS.get(call.method).handler(call, oid, True)
    zone.write(call.changes)
    deleted = [it.oid for it in Image.load_all(zone, range(9)) if it.state == State.DELETE]
    return deleted, "\n".join(call.warnings)


def test_a_renamed_clone_takes_its_copy_and_says_what_it_keeps(zone):
    zone(ALICE, "one.template.rename", oid := cloned(zone), "other")
    deleted, said = undo(zone, oid)
    assert deleted == [COPY]
    assert said.startswith("Image 1 (cd) was kept. It was not made for this template.")
    storage_zone.finish(zone, COPY)
    assert not ROWS.find(zone)


def test_a_recorded_copy_may_be_renamed(inventory):
    oid = cloned(inventory)
    inventory(ALICE, "one.image.rename", COPY, "golden")
    assert undo(inventory, oid)[0] == [COPY]


def test_a_written_template_owns_nothing(zone):
    oid = template(zone, "linux", "DISK=[IMAGE=linux] DISK=[IMAGE_ID=2]")
    deleted, said = undo(zone, oid)
    assert (deleted, said.count("was kept")) == ([], 2)


def test_a_copy_that_another_template_names_stays_and_is_not_that_ones(zone):
    oid = cloned(zone)
    other = zone(ALICE, "one.template.clone", oid, "shallow", False)
    deleted, said = undo(zone, oid)
    assert not deleted
    assert "It is used by 1 template (shallow)." in said
    assert undo(zone, other)[0] == []


def test_a_copy_that_was_given_away_stays(zone):
    oid = cloned(zone)
    zone(ONEADMIN, "one.image.chown", COPY, 0, 0)
    deleted, said = undo(zone, oid)
    assert not deleted
    assert "Images that you may not see were kept: 1" in said
    assert "db-disk" not in said


def test_a_locked_copy_stays(zone):
    oid = cloned(zone)
    zone(ALICE, "one.image.lock", COPY, 1, False)
    deleted, said = undo(zone, oid)
    assert not deleted
    assert "(db-disk-0) was kept. It is locked" in said


@pytest.mark.parametrize(
    ("name", "seconds", "is_own"),
    [
        ("alpine", 5, True),
        ("alpine-0", 5, True),
        ("alpine-disk-1", 5, True),
        ("tools", 5, False),
        ("alpine", 100_000, False),
    ],
)
def test_an_export_is_told_by_its_name_and_time(zone, name, seconds, is_own):
    image = exported(zone, name)
    zone.now += seconds
    assert undo(zone, template(zone, "alpine", f"DISK=[IMAGE_ID={image}]"))[0] == [image] * is_own


def test_a_disk_that_a_client_saved_much_later_is_the_templates(zone):
    oid = template(zone, "golden", "DISK=[IMAGE=linux]")
    zone.now += 100_000
    zone.imported(image := zone.image("NAME=golden-disk-0 SAVED_IMAGE_ID=0"))
    zone(ALICE, "one.template.update", oid, parse(f"DISK=[IMAGE_ID={image}]"), 1)
    assert undo(zone, oid)[0] == [image]


def test_an_export_under_two_names_is_recorded(inventory):
    market = parse("NAME=m MARKET_MAD=http BASE_URL=http://127.0.0.1 PUBLIC_DIR=/srv/apps")
    inventory(ONEADMIN, "one.market.allocate", market)
    app = parse("NAME=a TYPE=VMTEMPLATE ORIGIN_ID=-1")
    app = inventory(ONEADMIN, "one.marketapp.allocate", app, 100)
    inventory(ONEADMIN, "one.marketapp.chown", app, ALICE.uid, ALICE.gid)
    image, other = exported(inventory, "disk", app), exported(inventory, "tools")
    oid = template(inventory, "vm", f"DISK=[IMAGE_ID={image}] DISK=[IMAGE_ID={other}]", app)
    assert undo(inventory, oid)[0] == [image]

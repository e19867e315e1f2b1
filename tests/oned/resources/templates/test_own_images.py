"""A recursive deletion takes the images that were made for a template, and no others."""

import pytest

from oned.model.tables.levels import FLOOR, LATEST, reached
from oned.resources.images import Image, State
from oned.resources.templates.own_images import ROWS
from tests.oned.resources.support import storage_zone
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, new_call
from tests.oned.resources.support.inventory import CAPACITY
from tests.oned.resources.support.scheduling_zone import parse

COPY = 3
"""The first image after those of the inventory."""


@pytest.fixture
def zone(inventory):
    return inventory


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
    assert said.startswith("Image 1 (cd) was kept. It is not known to have been made for")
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


@pytest.mark.parametrize("level", [FLOOR, LATEST])
@pytest.mark.parametrize("origin", ["", "FROM_APP=7", "SAVED_IMAGE_ID=0"])
@pytest.mark.parametrize("name", ["app", "app-disk-1", "other-disk-0"])
def test_a_name_and_a_time_make_no_image_a_templates_own(zone, level, name, origin):
    zone.write(reached(level))
    zone.imported(image := zone.image(f"NAME={name}"))
    zone(ALICE, "one.image.update", image, parse(f"{origin} LABELS=mine"), 1)
    oid = template(zone, "app", f"DISK=[IMAGE_ID={image}]")
    zone(ALICE, "one.template.update", oid, parse("CPU=2"), 1)
    deleted, said = undo(zone, oid)
    assert (deleted, f"oneimage delete {image}" in said) == ([], True)


def test_a_copy_without_a_record_is_kept_and_listed(zone):
    zone.write(reached(FLOOR))
    deleted, said = undo(zone, cloned(zone))
    assert (deleted, "(db-disk-0) was kept" in said) == ([], True)


def test_a_client_declares_the_images_that_it_has_saved(zone):
    oid = template(zone, "golden", "DISK=[IMAGE=linux]")
    zone.imported(image := zone.image("NAME=saved"))
    update = f'DISK=[IMAGE_ID={image}] DISK=[IMAGE=cd] OWN_IMAGES="{image},2"'
    zone(ALICE, "one.template.update", oid, parse(update), 1)
    assert "OWN_IMAGES" not in zone(ALICE, "one.template.info", oid, False, False)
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

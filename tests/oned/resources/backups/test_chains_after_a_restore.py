"""After the database has gone back in time, the zone's backups become those that exist."""

import random
import shutil
from contextlib import closing

import pytest

from oned.agent.backups import survey
from oned.model.calls.failures import Failure
from oned.model.tables import zone_history
from oned.resources.backups import chains
from oned.resources.datastores import unverified
from oned.resources.hosts import reports
from oned.resources.images import Image, State
from oned.resources.vms.methods import due_actions
from oned.resources.vms.model import Vm
from oned.resources.vms.records import building, envelope
from tests.oned.resources.support.backup_zone import INCREMENTAL, RESTIC, VAULT, text
from tests.oned.resources.support.decisions import ALICE, METHODS
from tests.oned.resources.support.life_cycle import REPORT
from tests.oned.resources.support.restored_backups import RestoredBackups

FIRST = 3


@pytest.fixture
def zone(tmp_path):
    """VM 0 has a chain of two increments, and keeps two."""
    with closing(RestoredBackups(tmp_path)) as made:
        made.boot("BACKUP_CONFIG=[MODE=INCREMENT, KEEP_LAST=2]")
        made.back_up()
        made.back_up()
        yield made


def shown_state(zone, image=FIRST):
    return State(int(zone.shown("STATE", "image", image)[0]))


def lose_backups(zone, count=1):
    saved = zone.save()
    for _ in range(count):
        zone.back_up()
    zone.restore(saved)


@pytest.mark.parametrize("count", [1, 3])
def test_a_merged_chain_is_not_ready_until_it_is_reclaimed_and_then_continues(zone, count):
    lose_backups(zone, count)
    checkpoint = [work["label"] for work in zone.works if work["action"] == "capture"][-1]
    assert shown_state(zone) is State.LOCKED
    reason = f"backup 3 was extended and merged: it has the increments {count} to {count + 1}"
    assert zone.survey() == [reason]
    assert shown_state(zone) is State.ERROR
    with pytest.raises(Failure, match="onezone reclaim"):
        zone.admin("image.restore", FIRST, 1, text(""))
    zone.reclaim()
    assert shown_state(zone) is State.READY
    zone.admin("vm.backup", 0, -1, False)
    assert zone.order().order["work"]["parent"] == checkpoint
    zone.finish()
    assert zone.chains() == [[count + 1, count + 2]]
    assert len(zone.files()) == 2


def test_a_chain_that_agrees_continues_after_the_survey_for_which_the_queue_waits(zone):
    zone.restore(zone.save())
    zone.admin("vm.schedadd", 0, text(f"SCHED_ACTION=[ACTION=backup, ARGS={VAULT}, TIME=+0]"))
    zone.decide(due_actions.run_due, METHODS, 0)
    assert zone.visit() == []
    assert zone.survey() == chains.awaited(zone) == []
    zone.visit()
    zone.finish()
    assert zone.chains() == [[1, 2]]


@pytest.mark.parametrize("is_surveyed", [False, True])
def test_nothing_extends_merges_or_deletes_a_held_chain(zone, is_surveyed):
    zone.configure("KEEP_LAST=9")
    lose_backups(zone)
    files = zone.files()
    if is_surveyed:
        zone.survey()
    with pytest.raises(Failure, match=r"Cannot delete image\. Backup 3"):
        zone.admin("image.delete", FIRST, False)
    zone.configure("KEEP_LAST=1")
    zone.back_up()
    zone.back_up()
    assert set(files) < set(zone.files())
    zone.survey()
    zone.reclaim()
    assert zone.chains() == [[0, 1, 2], [1]]
    assert Vm.load(zone, 0).backups.chain == FIRST + 1


def test_a_forced_deletion_of_a_held_backup_keeps_its_files(zone):
    lose_backups(zone)
    zone.admin("image.delete", FIRST, True)
    assert zone.finish() == zone.backups() == []


@pytest.mark.parametrize("answered", range(4), ids=["capture", "store", "merge", "prune"])
def test_a_backup_that_was_running_does_not_continue_on_the_later_chain(zone, answered):
    zone.admin("vm.backup", 0, VAULT, False)
    for _ in range(answered):
        zone.answer()
    saved = zone.save()
    zone.finish()
    expected, files = zone.listed(), zone.files()
    zone.restore(saved)
    zone.finish()
    zone.survey()
    zone.reclaim()
    assert (zone.listed(), zone.files()) == (expected, files)
    assert zone.visit() == ([0] if answered < 2 else [])


@pytest.mark.parametrize("seed", range(6))
def test_any_later_history_comes_back(zone, monkeypatch, seed):
    monkeypatch.setattr(survey, "PAGE_ENTRIES", 2)
    chance, points = random.Random(seed), []
    for _ in range(8):
        points.append(zone.save())
        mode = chance.choice(["FULL", *["INCREMENT"] * 5])
        zone.configure(f"MODE={mode}, KEEP_LAST={chance.randrange(5)}")
        zone.back_up(reset=chance.random() < 0.15)
        if chance.random() < 0.15:
            zone.admin("image.delete", chance.choice(zone.backups()), False)
            zone.finish()
    expected = zone.listed(), zone.charged()
    zone.restore(chance.choice(points))
    reasons = zone.survey()
    zone.restore(zone.save())
    assert zone.survey() == reasons
    zone.reclaim()
    assert (zone.listed(), zone.charged()) == expected


@pytest.mark.parametrize("is_known", [True, False])
def test_the_backups_of_a_vm_that_came_and_went_never_go_to_a_stranger(zone, is_known):
    saved, vm = zone.save(), zone.boot()
    later_user = zone.admin("user.allocate", "carol", "a-secret", "core", ())
    if not is_known:
        zone.admin("vm.chown", vm, later_user, -1)
    zone.back_up(vm)
    zone.restore(saved)
    assert zone.admin("user.allocate", "dave", "a-secret", "core", ()) == later_user
    zone.survey()
    (line,) = zone.decide(chains.preview, *chains.differences(zone, vm))
    assert line.endswith(f"is new; add it for {'alice' if is_known else 'oneadmin'}")
    assert zone.boot() > vm
    zone.reclaim()
    assert Image.load(zone, FIRST + 1).uid == (ALICE.uid if is_known else 0)


def test_a_backups_record_names_its_owner_whatever_its_description_says(zone):
    saved, vm = zone.save(), zone.boot()
    zone.record = envelope.seal(zone.cipher, zone.decide(building.of, Vm.load(zone, vm), 1))
    zone.admin("vm.chown", vm, 3, -1)
    zone.back_up(vm)
    zone.restore(saved)
    zone.survey()
    zone.reclaim()
    assert Image.load(zone, FIRST + 1).uid == ALICE.uid


def test_a_datastore_that_is_created_again_is_surveyed_but_not_awaited(zone):
    zone.write([zone_history.rebuilt(zone, now=2, token=lambda size: "ab" * size)])
    created = zone.admin("datastore.allocate", text(RESTIC.replace("=vault ", "=later ")), -1)
    assert unverified.load(zone, created)
    assert chains.awaited(zone) == []


def test_the_backups_of_another_vm_with_the_same_id_are_left_alone(zone):
    saved = zone.save()
    zone.back_up(zone.boot())
    zone.restore(saved)
    assert zone.boot() == 1
    assert zone.survey() == []


def test_a_silent_directory_holds_only_its_own_backups(zone):
    zone.back_up(zone.boot(INCREMENTAL))
    zone.restore(zone.save())
    zone.silent = {""}
    zone.survey()
    assert [awaited.error for awaited in chains.awaited(zone)] == ["no route"]
    zone.silent = {"0"}
    zone.survey()
    with zone.draft() as draft:
        chains.give_up(draft, VAULT)
    assert chains.awaited(zone) == []
    assert (shown_state(zone), shown_state(zone, FIRST + 1)) == (State.LOCKED, State.READY)
    zone.silent = set()
    assert zone.survey() == []
    assert shown_state(zone) is State.READY


def test_an_empty_mount_point_does_not_count_as_deleted_backups(zone):
    zone.restore(zone.save())
    shutil.rmtree(zone.directory / "0")
    assert zone.survey() == []
    assert "Is it mounted?" in chains.awaited(zone)[0].error


@pytest.mark.parametrize(("lost", "state"), [(0, State.ERROR), (1, State.READY)])
def test_a_chain_that_has_lost_files_is_not_continued(zone, lost, state):
    zone.restore(zone.save())
    shutil.rmtree(zone.directory / "0" / zone.files()[lost])
    zone.survey()
    zone.reclaim()
    assert shown_state(zone) is state
    assert Vm.load(zone, 0).backups.chain == -1


@pytest.mark.parametrize("damage", ["", "not base64", "PFZNLz4=", "PFZN", "/w=="])
def test_a_backup_with_a_damaged_description_is_left_alone(zone, damage):
    zone.configure("KEEP_LAST=9")
    lose_backups(zone)
    (zone.directory / "0" / zone.files()[-1] / "vm.xml").write_text(damage)
    assert zone.survey() == chains.awaited(zone) == []


def test_a_vm_from_a_record_does_not_bring_its_later_checkpoint(zone):
    saved, known = zone.save(), Vm.load(zone, 0).backups
    zone.back_up(reset=True)
    later = Vm.load(zone, 0)
    zone.restore(saved)
    with zone.draft() as draft:
        chains.relink(draft, later)
    assert later.backups == known


def test_backups_on_a_host_are_no_orphans(zone):
    zone.decide(reports.record, 0, REPORT | {"directories": ["0/9", f"{VAULT}/9", "777/9"]})
    assert zone.shown("TEMPLATE/ORPHANS", "host") == ["0/9, 777/9"]


def test_the_merge_of_an_ended_chain_is_found_and_stays_out_of_the_new_one(zone):
    zone.configure("KEEP_LAST=4")
    zone.back_up(), zone.back_up()
    saved = zone.save()
    zone.back_up(reset=True), zone.back_up()
    before = zone.listed()
    assert zone.chains() == [[2, 3], [0, 1]]
    zone.restore(saved)
    zone.survey(), zone.reclaim()
    assert zone.listed() == before


@pytest.mark.parametrize("is_given_later", [True, False])
def test_a_backup_that_is_found_goes_to_the_vms_later_owner(zone, is_given_later):
    saved = zone.save()
    if not is_given_later:
        zone.admin("vm.chown", 0, 3, -1)
    zone.back_up(reset=True)
    zone.restore(saved)
    zone.now += 100
    if is_given_later:
        zone.admin("vm.chown", 0, 3, -1)
    zone.survey()
    assert "add it for bob" in zone.admin("zone.reclaim", 0, 0, True, "")
    zone.reclaim()
    assert Image.load(zone, max(zone.backups())).uname == "bob"

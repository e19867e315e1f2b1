"""The archive of the log, with real databases and a directory. Time is the test's."""

import shutil

import pytest

from oned.base.constants import CREDENTIAL_MIGRATIONS
from oned.base.errors import ConfigError, StorageError
from oned.config import parse_config
from oned.model.accounts import protection
from oned.model.calls.data_migrations import PROGRESS, Progress
from oned.model.tables import attributes
from oned.model.tables.entry import Change, Stamp, Statement, decode, encode, stamp_of
from oned.storage.archive import appending, local_log, replay, timestamps, upkeep
from oned.storage.archive.catalog import Name
from oned.storage.archive.files import Archive
from oned.storage.archive.timestamps import SECOND
from tests.oned.storage.archiving import (
    INSERT,
    START,
    world,
)

__all__ = ["world"]  # a fixture

DAY = 86_400 * SECOND


@pytest.fixture
def zone(world):
    server = world.zone()
    server.lead()
    return server


def test_a_restore_has_exactly_the_writes_up_to_its_time_or_index(world, zone):
    times = [zone.write(name) for name in "ab"]
    zone.lead()
    times += [zone.write(name) for name in "cd"]
    zone.lead()
    assert [world.names(time_us=at - 1) for at in times] == ["", "a", "ab", "abc"]
    assert [world.names(time_us=at) for at in times[2:]] == ["abc", "abcd"]
    assert [world.names(index=at) for at in (1, 3, 4)] == ["", "ab", "abc"]
    assert world.names() == "abcd"


def test_a_target_outside_the_window_is_refused_with_the_window(world, zone):
    zone.write("a")
    until = zone.lead().until_us
    for target in ({"time_us": START}, {"time_us": until + 1}, {"index": 3}):
        with pytest.raises(
            StorageError, match=rf"outside(.|\n)* to {timestamps.show(until)}, entr"
        ):
            world.names(**target)


def test_an_idle_zone_extends_the_window_and_adds_no_files(world, zone):
    zone.write("a")
    for _ in range(3):
        world.time_us += 3600 * SECOND
        zone.lead()
    assert world.names(time_us=world.time_us - 60 * SECOND) == "a"
    assert (len(world.files("base")), len(world.files("log"))) == (1, 2)


def test_an_entry_of_a_leader_that_does_not_archive_is_never_restored_too_early(world, zone):
    before = zone.write("a")
    world.time_us += SECOND // 2
    zone.write("b", is_stamped=False)
    written = world.now()
    world.time_us += 2 * SECOND
    zone.lead()
    assert (world.names(time_us=before), world.names(time_us=written + SECOND)) == ("a", "ab")


def test_a_long_backlog_goes_in_bounded_segments(world, zone, monkeypatch):
    monkeypatch.setattr(local_log, "SEGMENT_BYTES", 1)
    monkeypatch.setattr(appending, "SEGMENTS_AT_ONCE", 2)
    middle = zone.write("abc")
    zone.write("de")
    first = zone.appender.append(world.now())
    assert (first.has_more, first.archived) == (True, 3)
    with pytest.raises(StorageError, match="outside"):
        world.names(time_us=middle)
    zone.lead()
    assert (world.names(time_us=middle), world.names()) == ("abc", "abcde")


def test_a_deposed_leader_that_goes_on_writing_forks_nothing(world, zone):
    other = zone.copy()
    zone.write("ab", also=[other])
    confirmed = world.now()
    other.write("c", term=2)
    other.lead()
    zone.appender.append(confirmed)
    assert zone.appender.append(confirmed, list_again=True).has_more
    assert (len(world.histories()), world.names(index=2), world.names()) == (1, "a", "abc")


def test_a_purged_log_leaves_a_reported_gap_that_a_new_base_ends(world, zone):
    zone.write("a")
    zone.lead()
    lost = zone.write("b")
    zone.write("c")
    zone.store.purge(retention=1, limit=10)
    found = zone.lead()
    later = zone.write("d")
    assert (found.gaps, found.gap_us, zone.lead().gaps) == (1, found.base_us, 1)
    assert (world.names(index=2), world.names(time_us=later)) == ("a", "abcd")
    for target in ({"time_us": lost}, {"index": 3}):
        with pytest.raises(StorageError, match="outside"):
            world.names(**target)


def test_a_follower_fills_what_a_leader_with_a_snapshot_lacks(world, zone):
    first = zone.write("a")
    zone.write("b")
    leader = zone.copy()
    leader.write("c", term=2, also=[zone])
    assert leader.lead().gaps == 1
    zone.appender.append(None)
    assert leader.lead().gaps == 0
    assert (world.names(time_us=first), world.names()) == ("a", "abc")


def test_a_base_ahead_of_the_archived_log_does_not_release_the_entries_before_it(world, zone):
    history = zone.lead().history
    world.time_us += 2 * DAY
    zone.write("a")
    zone.appender.append(world.now())
    zone.write("bc")
    zone.keep_up(history)
    assert zone.appender.append(world.now(), list_again=True).gaps == 0
    assert (len(world.files("base")), world.names(index=3)) == (2, "ab")


@pytest.mark.parametrize("rewritten", ["", "xy", "xyz"])
def test_a_database_that_went_back_unnoticed_gets_a_branch_of_its_own(world, zone, rewritten):
    reverted = zone.copy()
    last = zone.write("ab")
    before = zone.lead().history
    reverted.write(rewritten)
    assert reverted.lead().history == f"{before}.1"
    assert (world.names(time_us=last), world.names()) == ("ab", rewritten)


def test_two_copies_that_wrote_to_one_history_are_not_mixed(world, zone):
    clone = zone.copy()
    clone.lead()
    for server, names in ((zone, "ab"), (clone, "xy")):
        for name in names:
            server.write(name)
            server.appender.append(world.now())
    with pytest.raises(StorageError, match="two different entries 2"):
        world.names()
    (history,) = world.histories()
    assert list(replay.faults(Archive(str(world.root)), history, world.folder()))


def test_a_restored_zone_has_its_own_history_and_leaves_the_old_one(world, zone):
    first, second = zone.write("a"), zone.write("b")
    old = zone.lead().history
    kept = {path: path.read_bytes() for path in world.root.rglob("*.*")}
    restored = world.restored(time_us=first).rebuild()
    restored.lead()
    third = restored.write("x")
    new = restored.lead().history
    assert {path: path.read_bytes() for path in kept} == kept
    assert [world.names(time_us=at) for at in (second, third)] == ["ab", "ax"]
    assert world.names() == "ax"
    with pytest.raises(StorageError, match=rf"(?s)several histories have entry 3.*{old}.*{new}"):
        world.names(index=3)
    assert [world.names(index=3, history=it) for it in (old, new)] == ["ab", "ax"]
    with pytest.raises(StorageError, match="no history other"):
        world.names(history="other")


def test_zones_that_share_a_location_must_be_named(world, zone):
    copy = zone.copy().rebuild("bbbbbbbb-1")
    for server in (copy, zone):
        server.lead()
    with pytest.raises(StorageError, match="several histories have the latest state"):
        world.names()
    world.zone("cccccccc-1").lead()
    with pytest.raises(StorageError, match="several zones"):
        world.names(index=1)


def test_retention_keeps_every_point_of_its_window_and_no_more(world, zone):
    times = {}
    for name in "abcdefghijkl":
        world.time_us += DAY
        times[name] = zone.write(name)
        zone.lead()
        assert len(world.files("base")) <= 9
        assert len(world.files("log")) <= 9
    assert world.names(time_us=world.time_us - 7 * DAY) == "abcde"
    with pytest.raises(StorageError, match="outside"):
        world.names(time_us=times["c"])


@pytest.mark.parametrize("fails_over", [False, True])
def test_protected_credentials_get_one_base_that_outlasts_older_files(world, zone, fails_over):
    migration = Progress(f"{CREDENTIAL_MIGRATIONS}users", "", 0, 1)
    zone.write("a", statements=(*attributes.put(*protection.ON), PROGRESS.insert(migration)))
    zone.lead()
    assert len(world.files("base")) == 1
    zone.write("b", statements=(PROGRESS.delete((migration.name,)),))
    zone.appender.append(world.now())
    older = world.files("*")
    leader = zone.copy() if fails_over else zone
    leader.lead()
    leader.write("c")
    leader.lead()
    leader.copy().lead()
    assert [base.name.endswith(".protected.bck") for base in world.files("base")] == [False, True]
    world.time_us += 8 * DAY
    leader.lead()
    assert not any(path.exists() for path in older)
    assert world.names() == "abc"


def test_an_ended_history_expires_but_not_by_the_hand_of_a_copy(world, zone):
    old = zone.lead().history
    (world.root / "notes.txt").write_text("not ours")
    copy, successor = zone.copy().rebuild("bbbbbbbb-1"), zone.copy().rebuild()
    successor.keep_up(successor.lead().history)
    world.time_us += 8 * DAY
    copy.keep_up(copy.lead().history)
    assert (world.root / old).exists()
    successor.keep_up(successor.lead().history)
    assert not (world.root / old).exists()
    assert len(list(world.root.iterdir())) == 3


def test_damage_is_found_and_stops_only_the_restores_that_need_the_file(world, zone):
    first = zone.write("a")
    zone.lead()
    zone.write("b")
    zone.lead()
    segment = next(each for each in world.files("log") if "03-000000000003-" in each.name)
    segment.write_bytes(segment.read_bytes()[:-1] + b"x")
    with pytest.raises(StorageError, match=r"checksum is wrong\. Entries up to 2 can be restored"):
        world.names()
    assert world.names(time_us=first) == "a"
    (history,) = world.histories()
    (fault,) = replay.faults(Archive(str(world.root)), history, world.folder())
    assert segment.name in fault


def test_an_earlier_base_stands_in_for_a_damaged_one(world, zone):
    world.time_us += 2 * DAY
    zone.write("ab")
    zone.lead()
    _, newer = world.files("base")
    newer.write_bytes(b"")
    assert world.names() == "ab"


def test_a_missing_directory_is_not_created_and_an_emptied_one_is_refilled(world, zone):
    shutil.rmtree(world.root)
    zone.write("a")
    with pytest.raises(StorageError, match="no directory"):
        zone.lead()
    world.root.mkdir()
    zone.appender.append(world.now(), list_again=True)
    zone.lead()
    assert world.names() == "a"


def test_a_stamp_is_not_part_of_the_change_and_no_text_can_pass_for_one(zone):
    stamp = Stamp(2**62, 2**62)
    change = Change((Statement(INSERT, ("a",)),))
    stamped = encode(change, stamp)
    assert (decode(stamped), stamp_of(stamped)) == (change, stamp)
    assert stamp_of(encode(Change((Statement(INSERT, (stamped.decode(),)),)))) is None
    written = zone.write("a")
    zone.write("b", is_stamped=False)
    assert zone.store.last_stamp() == Stamp(written, 0)


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("2026-03-01T14:30:00Z", "14:30:00.000000"),
        (" 2026-03-01 15:30:00.25+01:00\n", "14:30:00.250000"),
        ("2026-03-01t14:30z", "14:30:00.000000"),
        ("2026-03-01 14:30:00,123456789 UTC", "14:30:00.123456"),
        ("2026-03-01 09:00:00 -0530", "14:30:00.000000"),
        ("2026-03-01 16:30:00+02", "14:30:00.000000"),
        ("@1772375400.5", "14:30:00.500000"),
    ],
)
def test_times_are_read_exactly(text, shown):
    assert timestamps.show(timestamps.parse(text)) == f"2026-03-01T{shown}Z"


@pytest.mark.parametrize(
    "text",
    [
        *("2026-03-01T14:30:00", "2026-03-01", "01/03/2026 14:30 Z", "2026-03-01 14:30 CST"),
        *("2026-02-30T14:30Z", "2026-03-01T14:30+25:00", "0001-01-01T00:00+01:00", "yesterday"),
        *("1772375400", "@1772375400000", "", "2026-03-01T14:30.5Z", "2026-03-01T14:30+01:75"),
    ],
)
def test_times_are_never_guessed(text):
    with pytest.raises(ValueError, match=r"is not a time|has no time zone"):
        timestamps.parse(text)


@pytest.mark.parametrize(
    "items",
    [
        *('LOCATION = "archive"', 'LOCATION = "s3://key:secret@bucket/a"', "INTERVAL = 10"),
        *('LOCATION = "https://example.com/a"', 'LOCATION = "/a", INTERVAL = 60'),
    ],
)
def test_settings_that_cannot_work_are_refused(items):
    with pytest.raises(ConfigError, match="ARCHIVE"):
        parse_config(f"ARCHIVE = [ {items} ]")


def test_files_from_the_future_spoil_neither_the_lag_nor_later_restores(world, zone):
    zone.write("a")
    zone.lead()
    world.time_us += 3 * DAY
    zone.write("b")
    zone.lead()
    zone.lead()
    world.time_us -= 3 * DAY - 60 * SECOND
    zone.write("c")
    found = zone.lead()
    assert max(found.until_us, found.base_us) <= world.time_us
    times = [zone.write(name) for name in "de"]
    zone.lead()
    assert [world.names(time_us=at) for at in times] == ["abcd", "abcde"]


def test_a_base_from_the_past_does_not_replace_those_before_it(world, zone):
    first = zone.write("a")
    zone.lead()
    world.time_us -= 400 * DAY
    zone.write("b")
    zone.lead()
    world.time_us += 400 * DAY
    zone.write("c")
    zone.lead()
    assert len(world.files("base")) == 3
    assert world.names(index=2) == "a"
    assert zone.lead().until_us > first


def test_nothing_expires_while_the_time_is_in_doubt(world, zone):
    for name in "ab":
        zone.write(name)
        history = Name.parse(zone.lead().history)
        world.time_us += 2 * DAY
    before = world.files("base")
    world.time_us += 400 * DAY
    upkeep.keep_up(zone.store.path, world.settings, history, zone.directory, may_delete=False)
    assert world.files("base") == before
    zone.lead()
    assert len(world.files("base")) < len(before)

"""``--schedule``, ``sched-*`` and charters as they are typed, and as pyone reads the result."""

import time

import pytest

from tests.oned.api.conftest import config, database, one, server, sources, typed

__all__ = ["config", "database", "one", "server", "sources", "typed"]  # fixtures


@pytest.fixture
async def actions(one):
    await one("vm.allocate", "CPU=1 MEMORY=64", True)

    async def read(*items):
        found = (await one("vm.info", 0)).TEMPLATE.get("SCHED_ACTION", [])
        return [
            tuple(it[name] for name in items)
            for it in (found if isinstance(found, list) else [found])
        ]

    return read


@pytest.fixture
def set_zone():
    with pytest.MonkeyPatch.context() as patch:
        yield lambda name: (patch.setenv("TZ", name), time.tzset())
    time.tzset()


async def test_an_action_is_added_changed_and_deleted(typed, actions, tmp_path, set_zone):
    set_zone("UTC")
    options = ("--schedule", "2040-01-01 8:00Z", "--weekly", "1,5", "--end", 3)
    assert await typed("onevm", "poweroff", 0, "--hard", *options) == (
        0,
        "VM 0: poweroff-hard scheduled\n",
        "",
    )
    (tmp_path / "lines").write_text('DAYS="2,3"\nACTION=snapshot-create\nARGS="a<b"')
    assert await typed("onevm", "sched-update", 0, 0, tmp_path / "lines") == (0, "", "")
    assert await actions("TIME", "DAYS", "ARGS") == [("2209017600", "2,3", "a<b")]
    assert "Weekly 2,3 (UTC) After 3 times Waiting" in (await typed("onevm", "show", 0))[1]
    assert await typed("onevm", "sched-delete", 0, 0) == (0, "", "")
    assert await actions() == []


@pytest.mark.parametrize("suffix", ["", "Z", "-11:00"])
async def test_a_time_of_day_is_the_next_one(typed, actions, set_zone, suffix):
    set_zone("Asia/Tokyo")
    earlier = int(time.time()) - 120
    offset = {"": 9, "Z": 0, "-11:00": -11}[suffix] * 3600
    start = time.strftime("%H:%M:%S", time.gmtime(earlier + offset)) + suffix
    await typed("onevm", "terminate", 0, "--schedule", start)
    assert await actions("TIME") == [(str(earlier + 86400),)]


async def test_a_date_in_the_past_is_refused(typed, actions):
    code, _, errors = await typed("onevm", "terminate", 0, "--schedule", "2020-01-01")
    assert (code != 0, "has passed" in errors, await actions()) == (True, True, [])


@pytest.mark.parametrize(
    ("setting", "name"), [("Asia/Tokyo", "Asia/Tokyo"), ("ABC-9", "Etc/GMT-9")]
)
async def test_a_series_gets_the_users_zone(typed, actions, set_zone, setting, name):
    set_zone(setting)
    await typed("onevm", "resume", 0, "--schedule", "8:00", "--weekly", 1)
    ((first, zone),) = await actions("TIME", "TIME_ZONE")
    assert (time.strftime("%w %H:%M", time.localtime(int(first))), zone) == ("1 08:00", name)
    assert f"Weekly 1 ({name})" in (await typed("onevm", "show", 0))[1]


async def test_a_series_from_a_skipped_hour_keeps_the_typed_time(typed, actions, set_zone):
    set_zone("Europe/Madrid")
    await typed("onevm", "resume", 0, "--schedule", "2026-03-29 02:30", "--hourly", 168)
    ((first,),) = await actions("TIME")
    shown = time.strftime("%m %w %H:%M", time.localtime(int(first)))
    assert shown.endswith("0 02:30") or shown == "03 0 03:30"  # The next run may be skipped too.


async def test_a_snapshots_arguments_are_kept(typed, actions):
    await typed("onevm", "disk-snapshot-create", 0, 1, "nightly", "--schedule", "+60")
    assert await actions("ACTION", "ARGS") == [("disk-snapshot-create", "1,nightly")]


@pytest.mark.parametrize(
    "options", ["--weekly 1", "--schedule soon", "--schedule=", "--schedule now --end 3"]
)
async def test_an_incomplete_schedule_does_nothing(typed, actions, one, options):
    assert (await typed("onevm", "terminate", 0, *options.split()))[0] != 0
    assert (await actions(), (await one("vm.info", 0)).ETIME) == ([], 0)


async def test_a_charter_is_added_whole_or_not_at_all(typed, actions, tmp_path):
    file = tmp_path / ".one/cli/onevm.yaml"
    file.parent.mkdir()
    charter = (
        ':charters:\n :stop:\n  :time: "+60"\n :{}:\n  :time: "+40"\n  :warning:\n   :time: 10'
    )
    file.write_text(charter.format("explode"))
    assert "ACTION must be" in (await typed("onevm", "create-chart", 0))[2]
    file.write_text(charter.format("terminate"))
    await typed("onevm", "create-chart", 0)
    (first, _), second = await actions("TIME", "WARNING")
    assert [int(each) - int(first) for each in second] == [40, 30]

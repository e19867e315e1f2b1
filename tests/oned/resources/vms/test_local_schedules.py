"""A series keeps the days and hours of its time zone."""

from datetime import datetime

import pytest

from oned.base import time_zones
from oned.model.calls.failures import Failure
from oned.model.tables import levels
from oned.resources.vms.schedules import reading, recurrence
from oned.resources.vms.schedules.model import ScheduledAction
from tests.oned.resources.support.decisions import ONEADMIN, Known, new_call

DAILY = {"REPEAT": "0", "DAYS": "0,1,2,3,4,5,6"}
MADRID = "Europe/Madrid"


def at(text, zone=MADRID):
    return int(datetime.fromisoformat(text).replace(tzinfo=time_zones.load(zone)).timestamp())


def vector(start, zone=MADRID, **items):
    return {"ACTION": "reboot", "TIME": str(at(start, zone)), "TIME_ZONE": zone, **items}


def series(*arguments, **items):
    return reading.read(ScheduledAction(0, 0), vector(*arguments, **items), 0)


def runs(action, count):
    times = []
    for _ in range(count):
        assert recurrence.latest(action, action.time + 60) == action.time
        local = datetime.fromtimestamp(action.time, time_zones.load(action.time_zone))
        times.append(f"{local:%a %d %H:%M%z}")
        action = recurrence.after_run(action, action.time)
    return times


def test_a_skipped_hour_runs_once_and_the_series_keeps_its_time():
    assert runs(series("2030-03-30 02:30", **DAILY), 3) == [
        *("Sat 30 02:30+0100", "Sun 31 03:30+0200", "Mon 01 02:30+0200")
    ]


def test_a_repeated_hour_runs_once():
    assert runs(series("2030-10-26 02:30", **DAILY), 3) == [
        *("Sat 26 02:30+0200", "Sun 27 02:30+0200", "Mon 28 02:30+0100")
    ]


def test_an_interval_of_hours_keeps_its_local_times():
    assert runs(series("2030-10-26 20:00", REPEAT="3", DAYS="12"), 2)[1] == "Sun 27 08:00+0100"
    hourly = series("2030-10-27 02:00", REPEAT="3", DAYS="1")
    assert recurrence.following(hourly, hourly.time) == hourly.time + 3600


def test_days_are_local_and_a_time_of_day_waits_for_one():
    items = {"REPEAT": "0", "DAYS": "1,5", "TIME_OF_DAY": "08:00"}
    action = series("2030-09-21 07:00", "Asia/Tokyo", **items)
    assert runs(action, 2) == ["Mon 23 08:00+0900", "Fri 27 08:00+0900"]
    assert "<DAYS>1,5</DAYS>" in action.to_xml().replace("<![CDATA[", "").replace("]]>", "")


def test_a_series_that_is_sent_back_on_the_day_of_a_skip_keeps_its_time():
    action = series("2030-03-30 12:00", TIME_OF_DAY="02:30", **DAILY)
    again = reading.read(action, {"TIME": str(action.time), **DAILY}, 0, action.time - 60)
    assert runs(again, 2) == ["Sun 31 03:30+0200", "Mon 01 02:30+0200"]


def test_a_stored_series_without_a_zone_follows_utc():
    action = ScheduledAction(0, 0, "reboot", time=at("2030-03-30 02:30"), period=0, days="6,0")
    assert recurrence.following(action, action.time) == action.time + 86400


@pytest.mark.parametrize("name", ["Mars/Olympus", "../zones", "Europe"])
def test_an_unknown_zone_is_refused(name):
    with pytest.raises(Failure, match="TIME_ZONE must be"):
        series("2030-01-01", **DAILY, TIME_ZONE=name)


def test_no_zone_is_stored_while_the_upgrade_can_be_rolled_back():
    known = Known(levels.FLOOR)
    call, blank = new_call(known, ONEADMIN), ScheduledAction(0, 0)
    assert reading.accept(call, blank, vector("2030-09-23 08:00", REPEAT="0", DAYS="1")).days == "1"
    with pytest.raises(Failure, match="days are not those of UTC"):
        reading.accept(call, blank, vector("2030-09-23 08:00", "Asia/Tokyo", REPEAT="0", DAYS="1"))


@pytest.mark.parametrize(
    ("repeat", "days", "first"),
    [("0", "1", "Mon 23"), ("0", "1,5", "Fri 20"), ("1", "25", "Wed 25"), ("3", "24", "Fri 20")],
)
def test_a_relative_time_waits_for_a_listed_day(repeat, days, first):
    now = at("2030-09-20 10:00")
    items = vector("2030-01-01", TIME="+600", REPEAT=repeat, DAYS=days)
    assert runs(reading.read(ScheduledAction(0, 0), items, now, now), 1) == [f"{first} 10:10+0200"]


def test_a_skipped_time_before_midnight_runs_after_it():
    items = {"REPEAT": "3", "DAYS": "48", "TIME_OF_DAY": "23:30"}
    action = series("2030-03-30 23:30", "America/Nuuk", **items)
    assert runs(action, 2) == ["Sun 31 00:30-0100", "Mon 01 23:30-0100"]

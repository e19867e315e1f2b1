"""Each of OpenNebula's methods has an effect that a client sees, and leaves the zone consistent."""

from pathlib import Path

import pytest

from oned.model.calls.failures import Code, Failure
from tests.oned.resources.support.method_effects import (
    CHANGES,
    COMMON,
    CREATIONS,
    ELSEWHERE,
    READS,
    REFUSED,
)
from tests.oned.resources.support.observed_zone import (
    having,
    zone,
)
from tests.oned.resources.support.opennebula_methods import OPENNEBULA

__all__ = ["zone"]  # a fixture


def last_method(lines):
    return lines.rpartition("; ")[2].split()[0]


@pytest.mark.parametrize(
    ("lines", "read", "xpath", "expected"), CHANGES, ids=[last_method(it[0]) for it in CHANGES]
)
def test_a_change_shows(zone, lines, read, xpath, expected):
    before, _, call = lines.rpartition("; ")
    if before:
        zone.type(before)
    zone.changes(call, read, xpath, expected)


@pytest.mark.parametrize(("read", "xpath", "expected"), READS)
def test_a_read_shows_the_zone(zone, read, xpath, expected):
    assert zone.read(read, xpath) == expected


@pytest.mark.parametrize("noun", CREATIONS)
def test_an_object_is_created_listed_cloned_and_deleted(zone, noun):
    assert zone.listed(noun, "new") == ""
    oid = zone.type(CREATIONS[noun])
    assert (zone.listed(noun, "new"), zone.read(f"{noun}.info {oid}", "NAME")) == (str(oid), "new")
    if f"one.{noun}.clone" in OPENNEBULA:
        zone.type(f"{noun}.update {oid} NOTE=noted 1")
        copy = zone.type(f"{noun}.clone {oid} copy")
        assert zone.read(f"{noun}.info {copy}", "concat(NAME, */NOTE)") == "copynoted"
    if f"one.{noun}.delete" in OPENNEBULA:
        zone.type(f"{noun}.delete {oid}")
        with pytest.raises(Failure) as failure:
            zone.type(f"{noun}.info {oid}")
        assert (failure.value.code, zone.listed(noun, "new")) == (Code.NO_EXISTS, "")
    assert zone.findings() == []


@pytest.mark.parametrize(("noun", "verb"), having(*COMMON))
def test_a_common_verb_changes_its_object(zone, noun, verb):
    oid, (parameters, xpath, expected) = zone.type(CREATIONS[noun]), COMMON[verb]
    zone.changes(f"{noun}.{verb} {oid} {parameters}", f"{noun}.info {oid}", xpath, expected)
    if verb == "lock":
        zone.changes(f"{noun}.unlock {oid}", f"{noun}.info {oid}", "count(LOCK)", "0")


def test_no_method_is_without_a_test_of_its_effect():
    common = having(*COMMON, "unlock", "allocate", "info", "clone", "delete")
    tested = {f"{noun}.{verb}" for noun, verb in common} | {f"{it}pool.info" for it in CREATIONS}
    tested |= {last_method(lines) for row in CHANGES for lines in row[:2]}
    tested |= {last_method(row[0]) for row in READS}
    for test, names in ELSEWHERE.items():
        file, name = test.split("::")
        assert f"def test_{name}" in (Path(__file__).parents[2] / file).read_text()
        tested.update(names.split())
    assert {name.removeprefix("one.") for name in OPENNEBULA} - tested == REFUSED.keys()


@pytest.mark.parametrize("name", REFUSED)
def test_a_refused_method_says_why(zone, name):
    with pytest.raises(Failure, match=REFUSED[name]):
        zone.call(name)

"""Each of OpenNebula's methods has an effect that a client sees, and leaves the zone consistent."""

import asyncio
import shlex
from itertools import zip_longest
from pathlib import Path

import pytest
from lxml import etree

from oned.config import parse_config
from oned.controller.drivers import dummy
from oned.model.calls.failures import Code, Failure
from oned.model.calls.registry import Type
from oned.model.common.lists import Listing, Stream
from oned.model.tables import orders
from oned.resources.reactions import results
from tests.oned.resources.all_methods.test_method_coverage import OPENNEBULA
from tests.oned.resources.support import busy_zone
from tests.oned.resources.support.decisions import METHODS
from tests.oned.resources.support.method_effects import (
    CHANGES,
    COMMON,
    CREATIONS,
    ELSEWHERE,
    READS,
    REFUSED,
)
from tests.oned.resources.support.scheduling_zone import parse

_READERS = {Type.INT: int, Type.BOOLEAN: "yes".__eq__}
_EVERYTHING = {"filter": -2, "start": -1, "end": -1, "state": -1, "query": "", "type": 0}


def _argument(parameter, word):
    if parameter.is_template:
        return parse(word or "")
    return parameter.default if word is None else _READERS.get(parameter.type, str)(word)


class Zone(busy_zone.Zone):
    def type(self, lines):
        """Make calls, let dummy hosts carry out their orders, and return the last answer."""
        answer = None
        for line in lines.split("; "):
            if line == "wait":
                self.known.now += 3600
                continue
            name, *words = shlex.split(line)
            method = METHODS.get(f"one.{name}")
            given = [
                _argument(parameter, word)
                for parameter, word in zip_longest(method.parameters, words)
            ]
            answer = self.call(name, *given)
            self._carry_out_orders()
        return answer

    def _carry_out_orders(self):
        while rows := orders.ROWS.find(self.known):
            sent = orders.OpenOrder.parse(rows[0].body)
            result = asyncio.run(dummy.DummyConnection("host").run(sent.order, print))
            self.known.decide(results.finish, sent, result)

    def read(self, line, xpath):
        answer = self.type(line)
        if isinstance(answer, Listing):
            answer = f"<POOL>{answer.show(self.known.rows(*answer.chosen.objects()))}</POOL>"
        elif isinstance(answer, Stream):
            answer = f"<POOL>{''.join(answer.parts())}</POOL>"
        return etree.fromstring(answer).xpath(f"string({xpath})")

    def listed(self, noun, name):
        words = (_EVERYTHING[it.name] for it in METHODS.get(f"one.{noun}pool.info").parameters)
        return self.read(shlex.join([f"{noun}pool.info", *map(str, words)]), f"*[NAME='{name}']/ID")

    def changes(self, call, read, xpath, expected):
        assert self.read(read, xpath) != expected
        self.type(call)
        assert self.read(read, xpath) == expected
        assert self.findings() == []


@pytest.fixture
def zone(known, monkeypatch):
    monkeypatch.setattr(dummy, "_REMOVE_SECONDS", 0)
    known.config = parse_config("FEDERATION = [ MODE = MASTER ]")
    return Zone(known)


def last_method(lines):
    return lines.rpartition("; ")[2].split()[0]


def having(*verbs):
    return [
        (noun, verb) for noun in CREATIONS for verb in verbs if f"one.{noun}.{verb}" in OPENNEBULA
    ]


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

"""A busy zone, and everything that a client sees of it."""

import asyncio
import shlex
from itertools import zip_longest

import pytest
from lxml import etree

from oned.config import parse_config
from oned.controller.drivers import dummy
from oned.model.calls.registry import Type
from oned.model.common.lists import Listing, Stream
from oned.model.tables import orders
from oned.resources.reactions import results
from tests.oned.resources.support import busy_zone
from tests.oned.resources.support.decisions import METHODS
from tests.oned.resources.support.method_effects import (
    CREATIONS,
)
from tests.oned.resources.support.opennebula_methods import OPENNEBULA
from tests.oned.resources.support.scheduling_zone import parse

_READERS = {Type.INT: int, Type.BOOLEAN: "yes".__eq__}
_EVERYTHING = {"filter": -2, "start": -1, "end": -1, "state": -1, "query": "", "type": 0}


def argument(parameter, word):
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
                argument(parameter, word)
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


def having(*verbs):
    return [
        (noun, verb) for noun in CREATIONS for verb in verbs if f"one.{noun}.{verb}" in OPENNEBULA
    ]

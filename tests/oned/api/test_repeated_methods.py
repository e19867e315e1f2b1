"""Every writing method, repeated with its key at the next leader, equals a single call.

The next leader is a new dispatcher on the old one's tables, with or without its last entry.
"""

import asyncio
import shlex
import xmlrpc.client
from contextlib import closing
from itertools import zip_longest

import pytest

from oned.api.dispatcher import Dispatcher
from oned.api.forwarding import Forwarder
from oned.api.services import Services
from oned.api.steps.request import Envelope
from oned.base.clock_and_rng import Sources
from oned.model.calls.replies import headers_of
from oned.resources.accounts.receipts import RECEIPTS
from oned.transactions.fair_scheduling import Account, Work
from tests.oned.api.conftest import Database
from tests.oned.resources.support import every_method
from tests.oned.resources.support.decisions import METHODS, Known
from tests.oned.resources.support.method_effects import CHANGES, COMMON, CREATIONS
from tests.oned.resources.support.observed_zone import argument, having, zone

__all__ = ["zone"]  # a fixture

WRITES = [it for it in METHODS.names() if it.startswith("one.") and METHODS.get(it).writes]


@pytest.fixture
def known():
    with closing(Known()) as made:
        yield made


class Killed(BaseException):
    pass


async def call(known, database, name, arguments, *, dies=""):
    """Send a call with a key to a new leader, which ``dies`` before or after the commit."""
    sources = Sources(wall=lambda: known.now, token=lambda size: "5e" * size)
    dispatcher = Dispatcher(Services(database, known.config, sources=sources), METHODS, Forwarder())

    async def ask(_target, query, _uid):
        return known.answers.get(query["query"], {"outcome": "failed", "message": "no host"})

    def propose(change, **_):
        if dies == "after":
            database.apply(change)
        raise Killed

    dispatcher.changes.ask = ask
    body = xmlrpc.client.dumps(("oneadmin:password", *arguments), name).encode()
    with pytest.MonkeyPatch.context() as patch:
        if dies:
            patch.setattr(database, "propose", propose)
        try:
            answer = await dispatcher.answer(Envelope(body, Work(Account()), key="order-17"))
        except Killed:
            return None
    return bytes(answer), headers_of(answer)


async def check(known, name, arguments):
    """Assert that repetitions change nothing, and return whether the call has a receipt."""
    known._connection.commit()
    content = known._connection.serialize()
    outcomes = []
    for dies in ("", "before", "after"):
        with closing(Database(content)) as database:
            if dies:
                await call(known, database, name, arguments, dies=dies)
            answer = await call(known, database, name, arguments)
            outcomes.append((answer, database.connection.serialize()))
            assert database.applied == len(RECEIPTS.find(database)) <= 1
    assert outcomes[0][0] == outcomes[1][0] == outcomes[2][0]
    assert len({tables for _, tables in outcomes}) == 1
    return bool(database.applied)


def check_line(known, line):
    name, *words = shlex.split(line)
    parameters = METHODS.get(f"one.{name}").parameters
    arguments = [
        (word or "") if parameter.is_template else argument(parameter, word)
        for parameter, word in zip_longest(parameters, words)
    ]
    assert asyncio.run(check(known, f"one.{name}", arguments))


@pytest.mark.parametrize("lines", [*(row[0] for row in CHANGES), *CREATIONS.values()])
def test_a_change_is_made_once(known, zone, lines):
    before, _, line = lines.rpartition("; ")
    if before:
        zone.type(before)
    check_line(known, line)


@pytest.mark.parametrize(("noun", "verb"), having(*COMMON))
def test_a_common_verb_is_carried_out_once(known, zone, noun, verb):
    check_line(known, f"{noun}.{verb} {zone.type(CREATIONS[noun])} {COMMON[verb][0]}")


@pytest.mark.parametrize("name", WRITES)
def test_any_write_answers_alike(known, name):
    known.fill(lambda: every_method.fill(known))
    method = METHODS.get(name)
    given = zip(method.parameters, every_method.arguments(method), strict=True)
    arguments = ["NAME=b" if it.is_template else value for it, value in given]
    if name == "one.vm.action":  # It has a hook, which runs for each refusal.
        arguments[0] = "hold"
    asyncio.run(check(known, name, arguments))

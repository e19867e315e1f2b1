"""No routine call and none of the leader's loops does work for terminated VMs."""

from contextlib import closing, suppress
from types import SimpleNamespace

import pytest

from oned.api import listings
from oned.config import parse_config
from oned.controller import retention
from oned.controller.drivers import dummy
from oned.model.calls.failures import Failure
from oned.model.common.lists import Listing, Stream
from oned.resources.zone.database import purging
from proof.sim.cloud.run import simulate
from tests.oned.resources.support.aged_zone import growing, record_queries
from tests.oned.resources.support.decisions import ALICE, METHODS, ONEADMIN, Known
from tests.oned.resources.support.method_effects import CHANGES, CREATIONS
from tests.oned.resources.support.observed_zone import Zone

_ABOUT_THE_PAST = ("accounting", "showback", "showbacktotals", "calculateshowback")
_LIVE_OBJECTS = {"filter": -2, "start": -1, "end": -1, "state": -1, "seconds": -1}


def read(known, caller, name, **given):
    given = _LIVE_OBJECTS | given
    arguments = [given.get(parameter.name, 0) for parameter in METHODS.get(name).parameters]
    if name.startswith("one.vmpool.info"):
        arguments = ["0,1", False] if name.endswith("set") else [*arguments[:-1], ""]
    answer = known(caller, name, *arguments)
    if isinstance(answer, Listing):
        known.rows(*answer.chosen.size())
        list(listings.read(answer, known))
    elif isinstance(answer, Stream):
        list(answer.parts())


@pytest.fixture
def known():
    with closing(Known()) as made:
        Zone(made)
        yield made


def test_only_a_list_that_asks_for_terminated_vms_visits_them(known, monkeypatch):
    queries = record_queries(monkeypatch)
    read(known, ONEADMIN, "one.vmpool.info", state=3)
    for name in METHODS.names():
        if "pool." in name and name.rpartition(".")[2] not in _ABOUT_THE_PAST:
            read(known, ONEADMIN, name)
            # A terminated VM keeps its samples. Fewer than lists.FEW of a tenant's are visited.
            if name != "one.vmpool.monitoring":
                with suppress(Failure):
                    read(known, ALICE, name)
    routine = set(queries)
    read(known, ONEADMIN, "one.vmpool.info", state=-2)
    costly = set(growing(queries))
    assert costly
    assert costly & routine == set()


def test_no_change_visits_them(monkeypatch):
    monkeypatch.setattr(dummy, "_REMOVE_SECONDS", 0)
    queries = record_queries(monkeypatch)
    for lines in (*CREATIONS.values(), *("; ".join(change[:2]) for change in CHANGES)):
        if not any(word in lines for word in _ABOUT_THE_PAST):
            with closing(Known()) as known:
                known.config = parse_config("FEDERATION = [ MODE = MASTER ]")
                Zone(known).type(lines)
    assert growing(queries) == []


def test_no_loop_of_the_leader_visits_them(monkeypatch):
    queries = record_queries(monkeypatch)
    simulate(1, keep=())
    assert any("vm_pool_live" in sql for sql in queries)
    assert growing(queries) == []


async def test_an_hourly_purge_looks_at_a_bounded_number_of_vms(known, monkeypatch):
    monkeypatch.setattr(purging, "VMS_MAX", 1)
    monkeypatch.setattr(retention, "IDLE_BATCHES_MAX", 3)

    async def decide(decision):
        known.decide(decision)

    changes = SimpleNamespace(decide=decide, services=SimpleNamespace(zone_disabled=False))
    assert await retention._purge(changes, "done", purging.Period(0, 1), 0) == 3
    assert await retention._purge(changes, "done", purging.Period(0, 1), 3) == 0

"""Everything that is stored is shared or local, and each method runs where it may write."""

from contextlib import closing, contextmanager

import pytest

from oned.config import parse_config
from oned.controller.drivers import dummy
from oned.model.federation import scopes
from oned.model.federation.membership import Epoch, Membership, MemberZone
from oned.model.tables import attributes, counters
from oned.model.tables.table import DECLARED
from oned.resources.catalogue import MODELS
from oned.resources.federation import shared
from oned.storage import tables
from tests.oned.resources.support.decisions import METHODS, Known
from tests.oned.resources.support.method_effects import CHANGES, COMMON, CREATIONS
from tests.oned.resources.support.observed_zone import Zone, having

PARTLY_SHARED = {"object_references", "pool_control", "system_attributes", "text_authors"}


@pytest.fixture
def known():
    yield (made := Known())
    made.close()


def test_every_table_declares_whether_it_is_shared():
    layouts = (*DECLARED.values(), *(model.KIND.rows for model in MODELS), counters.ROWS)
    declared = {each.name: each.shared for each in layouts if each.name in tables.REPLICATED}
    undecided = {name for name in tables.REPLICATED if declared.get(name) is None}
    assert undecided == {"db_versioning"}, "give its Table or Kind shared=True or shared=False"
    assert {part.table.name for part in shared.PARTS} == set(filter(declared.get, declared)), (
        "PARTS of oned.resources.federation.shared must have exactly the shared tables"
    )


def test_the_shared_tables_are_those_of_the_federations_level(known):
    whole = {part.table.name for part in shared.PARTS if part.only is None}
    assert whole == {
        *("acl", "federation_app_jobs", "federation_members", "group_pool", "marketplace_pool"),
        *("marketplaceapp_pool", "user_pool", "vdc_grants", "vdc_pool", "zone_pool"),
    }
    assert {part.table.name for part in shared.PARTS} - whole == PARTLY_SHARED
    assert whole & {name for (name,) in known.rows("SELECT tablename FROM pool_control")} == set(
        shared.COUNTERS
    )
    assert {part.model.KIND.type for part in shared.PARTS if part.model} == scopes.SHARED


class Slave(Zone):
    """Runs local methods as a slave, and the others as the master would."""

    is_checked = False

    def call(self, name, *arguments, **options):
        if not self.is_checked:
            return super().call(name, *arguments, **options)
        method = METHODS.get(f"one.{name}")
        self.is_local = not method.at_master
        master = MemberZone(100 if self.is_local else 0, 0, "certificate", "master:2638")
        epoch = Epoch(federation="f", number=1, promotions=0, master=master, branch="b")
        self.store(attributes.put(*Membership(epoch=epoch).row()))
        self.name = method.name
        return super().call(name, *arguments, **options)

    def check(self, statements):
        if shared.written(self.known, statements):
            assert not self.is_local, f"{self.name} writes shared rows"
            self.sharing.add(self.name)
        self.store(statements)


def test_no_local_method_writes_a_shared_row(monkeypatch):
    monkeypatch.setattr(dummy, "_REMOVE_SECONDS", 0)
    sharing = set()

    @contextmanager
    def zone():
        with closing(Known()) as known:
            known.config = parse_config("FEDERATION = [ MODE = MASTER ]")
            made = Slave(known)
            made.is_checked, made.store, made.sharing = True, known.write, sharing
            known.write = made.check
            yield made

    for lines, *_ in CHANGES:
        with zone() as slave:
            slave.type(lines)
    for noun, verb in having(*COMMON, "delete"):
        with zone() as slave:
            oid = slave.type(CREATIONS[noun])
            slave.type(f"{noun}.{verb} {oid} {COMMON[verb][0] if verb in COMMON else ''}")
    written = {name for name in METHODS._methods if METHODS.get(name).at_master}
    unproven = {name for name in written - sharing if not name.startswith("one.federation.")}
    # These need a second factor, which only a console's login can enrol.
    unproven -= {f"one.user.{verb}" for verb in ("enrollfactor", "spendcode", "resetfactor")}
    # No loop begins the copy here, so the app stays LOCKED, and enabling it changes nothing.
    assert unproven == {"one.marketapp.unlock", "one.marketapp.enable"}

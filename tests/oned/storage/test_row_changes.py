"""What is told of the rows that somebody follows is what happens to them."""

import pytest
from hypothesis import given
from hypothesis import strategies as some

from oned.model.tables import attributes, counters, rows
from oned.model.tables.entry import Change, Statement, encode
from oned.model.tables.row_changes import subject
from oned.raft.types import Configuration, Entry, Index, Member, ServerId, Term
from oned.raft.writes import Write
from oned.resources.catalogue import MODELS
from oned.storage.store import Store
from oned.storage.tables import REPLICATED

TABLE = attributes.TABLE
MEMBER = Member(ServerId(0), "server-0", "http://a:2633/RPC2", "a:2635", "disk", voter=True)
NAMES = some.sampled_from(["a", "A", "a ", "ü"])
STATEMENTS = some.one_of(
    some.builds(rows.insert(TABLE, "name", "body"), NAMES, some.text(max_size=3)),
    some.builds(rows.update(TABLE, "body", by="name"), some.text(max_size=3), NAMES),
    some.builds(rows.delete(TABLE, by="name"), NAMES),
    some.builds(counters.raise_to, some.just("user_pool"), some.integers(0, 9)),
)


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    made = Store(tmp_path_factory.mktemp("store") / "one.db")
    made.bootstrap(
        Change((counters.start("user_pool", 1),)),
        zone_uuid="zone",
        server_id=ServerId(0),
        configuration=Configuration((MEMBER,)),
    )
    yield made
    made.close()


@given(some.lists(some.lists(STATEMENTS, max_size=3), max_size=6))
def test_who_replays_the_changes_has_the_tables(store, changes):
    """An entry that the tables refuse tells nothing: none of it happened."""

    def table(name: str, key: str) -> dict:
        columns = [row[1] for row in store.rows(f"PRAGMA table_info({name})")]
        found = [
            dict(zip(columns, row, strict=True)) for row in store.rows(f"SELECT * FROM {name}")
        ]
        return {row[key]: row for row in found}

    store.followed = frozenset({TABLE, "pool_control"})
    replayed = {TABLE: table(TABLE, "name"), "pool_control": table("pool_control", "tablename")}
    index = store.state.applied
    for number, statements in enumerate(changes, index + 1):
        data = encode(Change(tuple(statements))) if statements else b""
        entry = Entry(Index(number), Term(1), data)
        for row in store.write(Write(None, None, (entry,), Index(number), ())).rows:
            assert row.before == replayed[row.table].pop(row.key, None)
            if row.after is not None:
                replayed[row.table][row.key] = row.after
    assert replayed[TABLE] == table(TABLE, "name")
    assert replayed["pool_control"] == table("pool_control", "tablename")


def test_every_statement_on_an_object_names_its_row():
    for model in MODELS:
        table = model.KIND.table
        for statement, parameter in (
            (rows.insert(table, "oid", "name")(7, "x"), 0),
            (rows.update(table, "name", "body", by="oid")("x", "", 7), 2),
            (rows.delete(table, by="oid")(7), 0),
        ):
            assert subject(statement.sql) == (table, "oid", parameter)


def test_what_no_release_has_written_is_about_no_row():
    for sql in ("DROP TABLE user_pool", "DELETE FROM acl", "UPDATE acl SET oid = 1", "", "INSERT"):
        assert subject(Statement(sql).sql) is None


def test_a_delete_by_the_start_of_a_key_reports_each_row(store):
    def apply(*statements):
        index = Index(store.state.applied + 1)
        entry = Entry(index, Term(1), encode(Change(statements)))
        return store.write(Write(None, None, (entry,), index, ())).rows

    columns = REPLICATED["lease_gaps"]
    insert = rows.insert("lease_gaps", *columns)
    store.followed = frozenset({"lease_gaps"})
    rest = [0] * (len(columns) - 3)
    added = apply(insert(1, 0, 5, *rest), insert(1, 2, 7, *rest), insert(2, 0, 5, *rest))
    deleted = apply(rows.delete("lease_gaps", by=columns[0])(1))
    assert deleted == [row._replace(before=row.after, after=None) for row in added[:2]]

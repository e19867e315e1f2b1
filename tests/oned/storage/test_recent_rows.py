"""The rows that a store keeps in memory are always those of its file."""

import random
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from oned.base.errors import StorageError
from oned.model.tables import attributes
from oned.model.tables.entry import Change, Statement, encode
from oned.model.tables.table import BY_KEY
from oned.raft.types import Configuration, Entry, Index, Member, ServerId, Term
from oned.raft.writes import Write
from oned.resources import catalogue  # noqa: F401  # declares all tables
from oned.resources.documents import KIND, Document
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Placement
from oned.storage import recent_rows, tables
from oned.storage.store import Store
from oned.template import Template

MEMBERS = Configuration(
    (Member(ServerId(0), "a", "http://a:2633/RPC2", "a:2635", "d", voter=True),)
)
ROWS = KIND.rows


def document(oid, text="", name="d"):
    return Document(oid=oid, name=name, type=7, template=Template.parse(f'A="{text}"'))


def new_body(oid, text):
    return ROWS.update(document(oid, text).row(), document(oid).row())


def apply(store, *changes):
    first = store.state.applied + 1
    entries = [
        Entry(Index(first + n), Term(1), encode(Change(tuple(it)))) for n, it in enumerate(changes)
    ]
    return store.write(Write(None, None, entries, entries[-1].index, ()))


def in_file(store, oid):
    return next(iter(list(store.scan(ROWS.select_one, (oid,)))), None)


@pytest.fixture
def store(tmp_path):
    made = Store(tmp_path / "one.db")
    first = Change((document(0).insert(),))
    made.bootstrap(first, zone_uuid="zone", server_id=ServerId(0), configuration=MEMBERS)
    yield made
    made.close()


@pytest.fixture
def selects(store):
    seen = []
    for connection in (store._reader, store._writer):
        connection.set_trace_callback(lambda sql: sql.startswith("SELECT") and seen.append(sql))
    return seen


def test_an_object_is_read_once_however_often_its_body_changes(store, selects):
    for text in "abc":
        ROWS.read(store, (0,))
        apply(store, [new_body(0, text)])
    assert Document.load(store, 0).template.get("A") == "c"
    assert len(selects) == 1


def test_large_and_old_rows_are_not_kept(store, selects):
    most = recent_rows.ROWS_MAX
    apply(store, [document(oid).insert() for oid in range(1, most + 1)])
    for oid in (*range(most + 1), most, 0):
        ROWS.read(store, (oid,))
    assert len(selects) == most + 2
    apply(store, [new_body(0, "x" * recent_rows.BODY_MAX)])
    assert ROWS.read(store, (0,)) == ROWS.read(store, (0,)) == in_file(store, 0)
    assert len(selects) == most + 4


def test_a_write_that_fails_leaves_the_row_as_it_was(store):
    before = ROWS.read(store, (0,))
    with pytest.raises(StorageError):
        apply(store, [new_body(0, "lost")], [Statement("DELETE FROM later WHERE oid = ?", (0,))])
    assert ROWS.read(store, (0,)) == before == in_file(store, 0)


def test_content_that_is_replaced_is_read_again(store):
    ROWS.read(store, (0,))
    change = Change((new_body(0, "rebuilt"),))
    store.force_bootstrap(change, zone_uuid="zone", server_id=ServerId(0), configuration=MEMBERS)
    assert Document.load(store, 0).template.get("A") == "rebuilt"
    store.abandon()
    store.reopen(put_aside=True)
    assert Document.load(store, 0) is None


def test_random_entries_leave_no_stale_row(store):
    rng = random.Random(1)

    def statement():
        oid, text = rng.randrange(4), str(rng.random())
        return rng.choice(
            [
                new_body(oid, text),
                new_body(oid, text),
                document(oid, text).insert(),  # if it exists, the whole entry is rejected
                replace(document(oid, text), name=text, uid=3).update(),
                document(oid).delete(),
                Statement(ROWS.update_body, (text, str(oid))),
                Statement(f"UPDATE {KIND.table} SET name = ? WHERE uid = ?", (text, 3)),
            ]
        )

    rejected = 0
    for _ in range(300):
        changes = [[statement() for _ in range(rng.randint(1, 3))] for _ in range(2)]
        rejected += len(apply(store, *changes).rejected)
        for oid in rng.sample(range(4), 3):
            assert ROWS.read(store, (oid,)) == in_file(store, oid)
    assert rejected


def test_a_followed_row_is_read_once_from_its_insertion_to_its_deletion(store, selects):
    store.followed = frozenset({KIND.table})
    first, renamed = document(1), document(1, name="renamed")
    names = []
    for statement in (first.insert(), renamed.update(), renamed.delete()):
        (change,) = apply(store, [statement]).rows
        names.append([row and row["name"] for row in (change.before, change.after)])
        assert ROWS.read(store, (1,)) == in_file(store, 1)
    assert names == [[None, "d"], ["d", "renamed"], ["renamed", None]]
    assert len(selects) == 1


@pytest.mark.parametrize("followed", [(), (PLACEMENTS.name, attributes.TABLE)])
def test_text_keys_wide_keys_and_converted_values_are_read_as_stored(store, followed):
    store.followed = frozenset(followed)
    rng = random.Random(2)

    def statement():
        vm, epoch, value = rng.randrange(2), rng.randrange(6), rng.choice(["a", "b", "7", 7])
        placement = Placement(vm, epoch, value, value, "", 0, "", 0, "", 0, 0, 0, 0)
        table, row = rng.choice([(PLACEMENTS, placement), (attributes.ROWS, (value, epoch or "x"))])
        key = row[: rng.randint(1, len(table.key))]
        return rng.choice(
            [table.insert(row), table.insert(row), table.update(row), table.delete(key)]
        )

    for _ in range(400):
        apply(store, [statement(), statement()], [statement()])
        for vm in range(2):
            stored = list(store.scan("SELECT * FROM placements WHERE vm = ? ORDER BY 2", (vm,)))
            assert PLACEMENTS.find(store, vm=vm, limit=1) == stored[:1]
            assert PLACEMENTS.find(store, vm=vm) == stored
        for name in ("a", "7", 7):
            select = attributes.ROWS.select_one, (name,)
            assert store.rows(*select) == list(store.scan(*select))


def test_another_thread_sees_no_uncommitted_row(store):
    before = ROWS.read(store, (0,))
    with ThreadPoolExecutor(1) as other, store._transaction():
        store._writer.execute(*new_body(0, "uncommitted"))
        store._recent.follow([new_body(0, "uncommitted")])
        assert other.submit(ROWS.read, store, (0,)).result() == before


def test_all_cached_statements_of_a_table_have_the_same_columns():
    for layout in set(BY_KEY.values()):
        assert layout.columns == tables.REPLICATED.get(layout.name, layout.columns)

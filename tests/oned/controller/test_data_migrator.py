"""The leader's data migrations, beside calls that change the same rows."""

import asyncio
from dataclasses import replace
from functools import partial

import pytest

from oned.api.services import Services
from oned.config.settings import DEFAULT_ENCRYPTED
from oned.controller import data_migrations as controller
from oned.controller.data_migrations import DataMigrator
from oned.controller.tasks import Tasks
from oned.conversion import accounts
from oned.model.accounts.users import User
from oned.model.calls import data_migrations
from oned.model.calls.data_migrations import BATCH_ROWS, PROGRESS, DataMigration
from oned.model.calls.draft import Draft
from oned.model.tables.entry import Change
from oned.resources.documents import Document
from oned.template import Template
from oned.transactions.changes import Changes
from tests.oned.api.conftest import config, database

__all__ = ["config", "database"]  # fixtures

DATA_MIGRATIONS = {}
COUNT = BATCH_ROWS + 8


@pytest.fixture
def key(tmp_path):
    path = tmp_path / "one_key"
    path.write_text("k" * 64)
    return path


@pytest.fixture
def changes(database, config, key, monkeypatch):
    """Return the changes of an open zone that has begun two data migrations of the next level."""
    monkeypatch.setattr(data_migrations, "DECLARED", DATA_MIGRATIONS)
    monkeypatch.setattr(controller, "DATA_MIGRATIONS", DATA_MIGRATIONS)
    for name, model in (("documents", Document), ("users", User)):
        DataMigration(name, model.KIND.rows, partial(accounts.encrypt, model))
    template = Template.parse("PROVISION_BODY=top-secret")
    documents = [Document(oid=oid, name="d", type=0, template=template) for oid in range(COUNT)]
    database.apply(Change(tuple(each.insert() for each in documents)))
    for migration in DATA_MIGRATIONS.values():
        database.apply(Change((PROGRESS.insert(migration.start(database)),)))
    config = replace(config, encrypted_attributes=DEFAULT_ENCRYPTED)
    return Changes(Services(database, config, keys=[key]))


def lead(changes) -> Tasks:
    DataMigrator(changes, tasks := Tasks()).resume()
    return tasks


def in_clear_text(database) -> int:
    return len(database.rows("SELECT oid FROM document_pool WHERE body LIKE '%top-secret%'"))


async def test_busy_rows_are_converted_and_lose_no_write(database, changes):
    def increment(call, oid):
        with Draft(call) as draft:
            draft.edit(Document, oid).type += 1

    async def write(oid):
        count = 0
        while PROGRESS.find(database):
            await changes.decide(increment, oid)
            count += 1
        return count

    tasks, busy = lead(changes), range(0, COUNT, 10)
    counts = await asyncio.gather(*map(write, busy))
    await tasks.ended()
    assert [each.type for each in Document.load_all(database, busy)] == counts
    assert in_clear_text(database) == 0


async def test_a_missing_key_blocks_one_migration_until_a_leader_has_it(database, changes, key):
    hidden = key.rename(key.with_name("hidden"))
    tasks = lead(changes)
    while PROGRESS.get(database, "users"):
        await asyncio.sleep(0)
    tasks.cancel_all()
    await tasks.ended()
    assert in_clear_text(database) == COUNT
    hidden.rename(key)
    await lead(changes).ended()
    assert in_clear_text(database) == 0
    assert not PROGRESS.find(database)

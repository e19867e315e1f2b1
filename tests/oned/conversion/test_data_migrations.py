"""Data migrations are bounded and resumable; the first ones encrypt the secrets of 0.1."""

from contextlib import closing
from dataclasses import replace

import pytest

from oned.config.settings import DEFAULT_ENCRYPTED
from oned.conversion.history import Level
from oned.conversion.migrations import MIGRATIONS
from oned.model.accounts.users import User
from oned.model.calls import data_migrations
from oned.model.calls.data_migrations import BATCH_CHARACTERS, BATCH_ROWS, PROGRESS, DataMigration
from oned.model.calls.failures import Failure
from oned.model.common import sealing
from oned.model.pools.encryption import AttributeCipher
from oned.resources.catalogue import DATA_MIGRATIONS
from oned.resources.documents import Document
from oned.template import Template
from tests.oned.resources.support.decisions import ONEADMIN, Known, new_call

DOCUMENTS = MIGRATIONS["document-secrets"]
KEY = AttributeCipher("k" * 32)


@pytest.fixture
def known():
    with closing(Known()) as zone:
        yield zone


@pytest.fixture(params=[Level.ACCOUNTS, Level.VMS])
def old(request):
    with closing(Known(level=int(request.param))) as zone:
        zone.cipher = KEY
        zone.config = replace(zone.config, encrypted_attributes=DEFAULT_ENCRYPTED)
        yield zone


def add_documents(zone, count, secret="top-secret"):
    template = Template.parse(f"A=1 PROVISION_BODY={secret} Z=2")
    zone.write(Document(oid=n, name="d", type=1, template=template).insert() for n in range(count))


def in_clear_text(zone):
    bodies = zone.rows("SELECT body FROM document_pool UNION ALL SELECT body FROM user_pool")
    return sum("top-secret" in body for (body,) in bodies)


def test_a_new_zone_has_nothing_to_migrate(known):
    assert all(known.decide(each.is_done) for each in DATA_MIGRATIONS.values())
    assert known(ONEADMIN, "one.zone.migrations", 0) == "<MIGRATIONS></MIGRATIONS>"


def test_secrets_are_encrypted_and_read_as_before(old):
    def answers():
        methods = ("one.user.info", "one.document.info")
        return [old(ONEADMIN, name, 1, clear) for name in methods for clear in (True, False)]

    add_documents(old, 2)
    with old.draft() as draft:
        draft.edit(User, 1).template.set("SSH_PASSPHRASE", "top-secret")
    before = answers()
    old.raise_level()
    assert not old.decide(DOCUMENTS.is_done)
    assert in_clear_text(old) == 3
    old.migrate()
    assert in_clear_text(old) == 0
    assert answers() == before


def test_an_encrypted_value_is_not_written_again(old):
    add_documents(old, 2, f'"{KEY.seal("top-secret")}"')
    old.raise_level()
    DOCUMENTS.advance(call := new_call(old, ONEADMIN))
    assert not [each for each in call.changes if "document_pool" in each.sql]


@pytest.mark.parametrize("cipher", [None, AttributeCipher("x" * 32)])
def test_a_leader_without_the_zones_key_skips_nothing(old, cipher):
    add_documents(old, 1)
    with old.draft() as draft:
        sealing.seal(draft, User.KIND, Template.parse("SSH_PASSPHRASE=x"), old=Template())
    old.raise_level()
    old.cipher = cipher
    with pytest.raises(Failure, match="one_key"):
        old.migrate()
    old.cipher = KEY
    old.migrate()
    assert in_clear_text(old) == 0


def test_progress_is_stored_with_each_batch(old):
    add_documents(old, BATCH_ROWS + 2)
    old.raise_level()
    old.decide(DOCUMENTS.advance)
    assert in_clear_text(old) == 2
    progress = f"document-secrets</NAME><DONE>{BATCH_ROWS}</DONE><TOTAL>{BATCH_ROWS + 2}<"
    assert progress in old(ONEADMIN, "one.zone.migrations", 0)
    old(ONEADMIN, "one.document.delete", BATCH_ROWS - 1)
    old.decide(DOCUMENTS.advance)
    assert in_clear_text(old) == 0
    assert old.decide(DOCUMENTS.is_done)


def test_a_row_above_the_limit_is_a_batch_of_its_own(old):
    add_documents(old, 2, "top-secret" + "x" * BATCH_CHARACTERS)
    old.raise_level()
    old.decide(DOCUMENTS.advance)
    assert in_clear_text(old) == 1


@pytest.fixture
def with_step(old, monkeypatch):
    monkeypatch.setattr(data_migrations, "DECLARED", {})
    add_documents(old, 8)
    old.raise_level()
    return lambda step: DataMigration(DOCUMENTS.name, DOCUMENTS.table, step)


def test_a_batch_that_writes_too_much_is_split(old, with_step):
    def grow(draft, oid):
        draft.edit(Document, oid).template.set("B", "x" * (BATCH_CHARACTERS // 3))

    old.decide(with_step(grow).advance)
    assert PROGRESS.get(old, DOCUMENTS.name).done == 2
    assert [it.oid for it in Document.load_all(old, range(8)) if "B" in it.template] == [0, 1]


def test_a_row_can_take_several_entries(old, with_step):
    def remove_one(draft, oid):
        template = draft.edit(Document, oid).template
        template.remove(next(iter(template.names())))
        return "Z" in template

    migration = with_step(remove_one)
    while not old.decide(migration.is_done):
        old.decide(migration.advance)
    assert not [it for it in Document.load_all(old, range(8)) if list(it.template)]


def test_a_key_of_two_columns_resumes_within_its_first(known, monkeypatch):
    monkeypatch.setattr(data_migrations, "DECLARED", {})
    visited = []
    migration = replace(
        DATA_MIGRATIONS["credentials-hook-log"], step=lambda _draft, key: visited.append(key)
    )
    keys = [(hook, execution) for hook in (1, 2) for execution in (0, 9, 10)]
    known.write(migration.table.insert((*key, 0, 0, "", "")) for key in keys)
    known.write([PROGRESS.insert(migration.start(known))])
    while PROGRESS.find(known):
        known.decide(migration.advance, 2)
    assert visited == keys

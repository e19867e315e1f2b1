"""The key of encrypted attributes: missing, late, too short, or that of another zone."""

from dataclasses import replace

import pytest

from oned.api.services import Services
from oned.config import Config
from oned.model.access.callers import Caller
from oned.model.accounts.users import User
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.common import sealing
from oned.model.tables.entry import Change
from oned.template import Template
from oned.transactions.readers import Current

CONFIG = replace(Config(), encrypted_attributes={"USER": ("SSH_PASSPHRASE",)})
ADMIN = Caller(0, 0, "oneadmin", "oneadmin", frozenset({0}), 0o177)
ALICE = Caller(2, 1, "alice", "users", frozenset({1}), 0o177)


class Server:
    """Users' templates as one server with its own file stores and shows them."""

    def __init__(self, database, path) -> None:
        self.database = database
        self.services = Services(database, CONFIG, keys=[path])

    def call(self, caller):
        return self.services.call("test", caller, Current(self.services))

    def store(self, passphrase, caller=ADMIN) -> None:
        user = User.load(self.database, 1)
        old, user.template = (
            user.template,
            Template.parse(f'SSH_PASSPHRASE="{passphrase}"' if passphrase else "A=1"),
        )
        with Draft(self.call(caller)) as draft:
            sealing.seal(draft, User.KIND, draft.update(user).template, old=old)
        self.database.apply(Change(draft.call.changes))

    def shown(self, *, clear: bool) -> str:
        body = User.load(self.database, 1).body()
        body = sealing.shown(self.call(ADMIN), User, body, clear=clear)
        return User.parse(body).template.get("SSH_PASSPHRASE")


@pytest.fixture
def key(tmp_path):
    path = tmp_path / "one_key"
    path.write_text("k" * 64 + "\n")
    return path


def test_without_a_key_nothing_is_stored_until_it_comes(database, tmp_path):
    path = tmp_path / "one_key"
    server = Server(database, path)
    for text in (None, "too short"):
        if text:
            path.write_text(text)
        with pytest.raises(Failure, match="the file one_key is missing on this server"):
            server.store("secret")
    server.store("")
    path.write_text("k" * 32)
    server.store("secret")
    assert server.shown(clear=True) == "secret"


def test_clear_text_of_an_older_release_is_shown_encrypted(database, key):
    user = User.load(database, 1)
    user.template.set("SSH_PASSPHRASE", "secret")
    database.apply(Change((user.update(),)))
    server = Server(database, key)
    sealed = server.shown(clear=False)
    assert "secret" not in sealed
    assert server.shown(clear=True) == "secret"
    server.store(sealed)
    assert server.shown(clear=True) == "secret"


def test_a_server_with_another_key_changes_nothing(database, key, tmp_path):
    server = Server(database, key)
    server.store("secret")
    path = tmp_path / "other"
    path.write_text("o" * 64)
    other = Server(database, path)
    sealed = server.shown(clear=False)
    assert other.shown(clear=False) == other.shown(clear=True) == sealed
    for caller in (ADMIN, ALICE):
        with pytest.raises(Failure, match="not the one that this zone's attributes"):
            other.store("new", caller)
    other.store(sealed, ALICE)
    assert server.shown(clear=True) == "secret"


def test_a_lost_key_is_replaced_once_its_values_are_gone(database, key, tmp_path):
    Server(database, key).store("secret")
    path = tmp_path / "other"
    path.write_text("o" * 64)
    other = Server(database, path)
    other.store("")
    with pytest.raises(Failure, match="not the one"):
        other.store("new", ALICE)
    other.store("new")
    assert other.shown(clear=True) == "new"
    other.store("newer", ALICE)

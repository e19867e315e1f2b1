"""A lone server knows its own database, whatever /etc/machine-id holds."""

from contextlib import closing

import pytest

from oned.config import Config, load_environment
from oned.model import activation
from oned.model.activation import Phase
from oned.server import copy_detection, database
from oned.storage.store import Store


@pytest.mark.parametrize("content", [None, "", "\n", "0123456789abcdef\n"])
def test_a_restart_is_no_copy_but_another_machine_is(tmp_path, monkeypatch, content):
    machine = tmp_path / "machine-id"
    monkeypatch.setattr(copy_detection, "_MACHINE", machine)
    if content is not None:
        machine.write_text(content)
    (tmp_path / "one_auth").write_text("oneadmin:secret\n")
    (tmp_path / "var").mkdir()
    names = {"ONE_LOCATION": str(tmp_path), "ONE_AUTH": str(tmp_path / "one_auth")}
    environment = load_environment(Config(), names)

    def start() -> Phase:
        with closing(Store(environment.var / "one.db")) as store:
            database.settle_identity(store, Config(), environment, None)
            return activation.phase(store)

    assert [start(), start(), start()] == [Phase.ACTIVE] * 3
    machine.write_text("fedcba9876543210\n")
    assert start() is Phase.ASKING
    with closing(Store(environment.var / "one.db")) as store:
        assert activation.moved_from(store)

"""How the keeper follows its inbox, with gateways that exist only in memory."""

from concurrent.futures import Future
from types import SimpleNamespace

import pytest

from oned.agent.linux.keeper import loop, mailbox


class Bench:
    """A keeper whose jobs run at once. ``built`` has the protected networks of each gateway."""

    def __init__(self, monkeypatch, root):
        for name in ("STATE", "WANTS_LEADER", "PROTECTED", "MARK", "HEARD", "WANTED", "INBOX"):
            path = root / getattr(mailbox, name).relative_to(mailbox.ROOT)
            monkeypatch.setattr(mailbox, name, path)
        monkeypatch.setattr(mailbox, "ROOT", root)
        mailbox.WANTED.mkdir(parents=True)
        monkeypatch.setattr(loop, "Instance", self._instance)
        monkeypatch.setattr(loop, "ThreadPoolExecutor", lambda _: self)
        self.built, self._marks, self._keeper = {}, 0, loop.Keeper()

    def submit(self, job):
        (future := Future()).set_result(job())
        return future

    def _instance(self, oid):
        return SimpleNamespace(
            probers=[],
            apply=lambda _, protected: self.built.update({oid: protected}),
            destroy=lambda: self.built.pop(oid, None),
            status=lambda: {
                "generation": "a" * (oid in self.built),
                "role": "active",
                "reason": "",
            },
            needs_care=lambda **_: False,
            supervise=lambda **_: None,
            withhold=lambda: None,
        )

    def tick(self, count=3):
        """Return the keeper's gateways after it has read its inbox."""
        self._marks += 1
        mailbox.write(mailbox.MARK, "x" * self._marks)
        self._keeper._mark = mailbox.Watched(mailbox.MARK)  # The clock of files is too coarse.
        for _ in range(count):
            self._keeper._tick(0)
        return mailbox.read(mailbox.STATE)["gateways"]


@pytest.fixture
def bench(monkeypatch, tmp_path):
    bench = Bench(monkeypatch, tmp_path)
    mailbox.write(mailbox.WANTED / "7", {"id": 7})
    return bench


@pytest.mark.parametrize("damage", ["[", '["nonsense"]', "[7]", "7"])
def test_damaged_protected_networks_neither_open_a_gateway_nor_end_the_keeper(bench, damage):
    mailbox.PROTECTED.write_text(damage)
    assert ("damaged" in bench.tick()["7"]["reason"], bench.built) == (True, {})
    mailbox.write(mailbox.PROTECTED, ["192.0.2.1"])
    bench.tick()
    mailbox.PROTECTED.write_text(damage)
    assert (bench.tick()["7"]["reason"], bench.built) == ("", {7: ["192.0.2.1/32"]})


def test_only_one_file_means_a_gateway(bench):
    mailbox.write(mailbox.PROTECTED, [])
    for name in ("007", "\N{ARABIC-INDIC DIGIT SEVEN}"):
        (mailbox.WANTED / name).touch()
    assert (list(bench.tick()), bench.built) == (["7"], {7: []})


def test_a_gateway_that_is_wanted_again_during_its_removal_is_not_forgotten(bench):
    mailbox.write(mailbox.PROTECTED, [])
    bench.tick()
    (mailbox.WANTED / "7").unlink()
    assert (list(bench.tick(1)), bench.built) == (["7"], {})
    mailbox.write(mailbox.WANTED / "7", {"id": 7})
    assert (list(bench.tick()), bench.built) == (["7"], {7: []})
    (mailbox.WANTED / "7").unlink()
    assert (bench.tick(), bench.built) == ({}, {})

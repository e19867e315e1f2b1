"""A restore finds later VMs in every replaced database, and in the archive of oned.conf."""

import shutil
import xmlrpc.client

import pytest

from tests.oned.processes.machines import Machine, until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(240)]

LATER = "<NAME>latecomer</NAME><KIND>later</KIND>"


def call(machine: Machine, method: str, *arguments: object):
    with xmlrpc.client.ServerProxy(machine.endpoint) as proxy:
        is_done, answer, *_ = getattr(proxy.one, method)("oneadmin:secret", *arguments)
    assert is_done, answer
    return answer


def test_each_way_to_restore_reads_the_lost_changes(tmp_path):
    lost, empty = Machine(tmp_path / "lost"), Machine(tmp_path / "empty")
    backup = tmp_path / "zone.bck"
    with lost.serving():
        lost.wait_until_at_work()
        call(lost, "host.allocate", "node", "dummy", "dummy", -1)
        lost.run("onedb", "backup", backup)
        call(lost, "vm.allocate", "NAME=latecomer CPU=1 MEMORY=16", True)
        until(lost.is_archived, "the VM is archived")
    for history in list(lost.archive.iterdir()):
        shutil.move(history, empty.archive)
    shutil.copy(lost.var / ".one/one_key", empty.var / ".one")
    assert "is newer" in empty.run("onedb", "restore", backup, "--first-server", "--force")
    with empty.serving():
        assert LATER in call(empty, "zone.differences", 0)

    lost.run("onedb", "restore", backup, "--force")  # A plain copy stores no differences.
    (lost.var / "one.db.replaced-damaged").write_text("no database")
    report = lost.run("onedb", "restore", backup, "--force", "--first-server", "--dry-run")
    assert "replaced-damaged cannot be searched" in report
    assert report.count("cannot be searched") == 1
    with lost.serving():
        assert LATER in call(lost, "zone.differences", 0)

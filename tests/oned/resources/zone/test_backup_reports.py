"""``one.zone.reportbackup``, and the problem that follows from it or from the nightly job."""

import pytest

from oned.model.calls.failures import Failure
from oned.model.tables import backup_report, zone_history
from oned.server.probes.backups import NIGHTLY_FILE, Backups
from tests.oned.resources.support.decisions import ALICE, ONEADMIN

METHOD = "one.zone.reportbackup"


@pytest.mark.parametrize(
    ("deadline", "failed", "nightly", "expected"),
    [
        ("", False, None, None),
        ("1970-01-01T00:02:00Z", False, "120\n", None),
        ("1970-01-01T01:01:00+01:00", False, None, "The scheduled backup of the zone is overdue"),
        ("", True, None, "The scheduled backup of the zone has failed"),
        ("", False, "60\n", "The nightly backup on fe0 is overdue"),
        ("", False, "", "The nightly backup on fe0 has failed"),
    ],
)
async def test_the_probe(inventory, tmp_path, *, deadline, failed, nightly, expected):
    inventory(ONEADMIN, METHOD, 0, deadline, failed)
    if nightly is not None:
        (tmp_path / NIGHTLY_FILE).write_text(nightly)
    probe = Backups("fe0", tmp_path, lambda: inventory, lambda: 100)
    await probe.step()
    assert [finding.detail for finding in probe.judge({})] == ([expected] if expected else [])


@pytest.mark.parametrize(
    "deadline", ["soon", "2030-01-01", "1969-01-01T00:00Z", "9999-12-31T23:00-05:00"]
)
def test_a_bad_deadline_is_refused(inventory, deadline):
    with pytest.raises(Failure, match="must be empty, or a time"):
        inventory(ONEADMIN, METHOD, 0, deadline, False)


def test_it_needs_an_administrator(inventory):
    with pytest.raises(Failure, match="ADMIN ZONE"):
        inventory(ALICE, METHOD, 0, "", True)


def test_a_restored_zone_forgets_the_report(inventory):
    inventory(ONEADMIN, METHOD, 0, "", True)
    assert backup_report.read(inventory).failed
    inventory.write([zone_history.rebuilt(inventory, 1, str)])
    assert not backup_report.read(inventory).failed

"""A collector misses nothing after a restore, whatever the clocks say."""

from contextlib import closing

import pytest

from oned.model.audit import histories, records
from oned.model.tables.entry import Change
from oned.raft.types import Configuration
from oned.storage.bootstrap import bootstrap_change, forced_bootstrap_change
from oned.storage.store import Store

NOW = 1_800_000_000
SOLO = {"zone_uuid": "", "server_id": -1, "configuration": Configuration(())}


def restored(path, *times):
    """Return a new zone's database that was restored at each of these times."""
    store = Store(path)
    logins = {"oneadmin": ("oneadmin", "secret"), "serveradmin_password": "secret"}
    store.bootstrap(bootstrap_change(**logins, zone_endpoint="", server=None, now=1), **SOLO)
    for now in times:
        record = Change(histories.begin(store, "backup", now))
        store.force_bootstrap(record + forced_bootstrap_change(store, None, now=now + 2), **SOLO)
    return closing(store)


@pytest.mark.parametrize("in_backup", [(), (NOW - 1,), (NOW + 10**8,)])
@pytest.mark.parametrize("later", [5, -86400], ids=["soon after", "with a slow clock"])
def test_the_feed_continues_when_a_backup_is_restored_a_second_time(tmp_path, in_backup, later):
    with restored(tmp_path / "first.db", *in_backup, NOW) as store:
        cursor = records.last_id(store) + 1000
    with restored(tmp_path / "second.db", *in_backup, NOW + later) as store:
        last = records.last_id(store)
        assert histories.resume_after(store, cursor) < last < 2**53
        assert histories.resume_after(store, last) == last
        assert histories.resume_after(store, last + 9) == last + 9, "a follower may lag"

"""A damaged database that was renamed is listed for a week."""

import time

from oned.server.probes.damage import LISTED_SECONDS, newest_damaged
from oned.storage.store import Store


def test_a_damaged_database_is_found_for_a_week_and_a_foreign_one_never(tmp_path):
    database = tmp_path / "one.db"
    database.touch()
    Store.put_aside(database, foreign=True)
    assert newest_damaged(database, time.time()) is None
    for name in ("one.db", "one.db-wal"):
        (tmp_path / name).touch()
    damaged = Store.put_aside(database)
    assert newest_damaged(database, time.time()) == damaged
    assert newest_damaged(database, time.time() + LISTED_SECONDS + 2) is None

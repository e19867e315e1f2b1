"""Checks that the rows to import are a complete OpenNebula database of a supported version."""

import re

from oned.importing.staging import TABLES, SourceError, Staging

SUPPORTED = "6.8, 6.10 and 7.x"
NEWEST_KNOWN = 7, 6

_VERSION = re.compile(r"([0-9]{1,3})\.([0-9]{1,3})\.[0-9]{1,3}")
_FIRST_ROWS = {
    "user_pool": "oneadmin",
    "group_pool": "the group oneadmin",
    "cluster_pool": "the default cluster",
    "zone_pool": "a zone",
}


def check(staging: Staging) -> str:
    """Return the version of the database, or raise ``SourceError``."""
    if "raft_state" in staging.others or "open_orders" in staging.others:
        raise SourceError("it is a database of OneZone: use 'onedb backup' and 'onedb restore'")
    if "db_versioning" not in staging.present:
        if len(staging.present) > 2:  # noqa: PLR2004
            raise SourceError("the database is incomplete: it lacks the table db_versioning")
        raise SourceError("it is no database of OpenNebula: it has no table db_versioning")
    shared, local = (_last(staging, table) for table in ("db_versioning", "local_db_versioning"))
    for version in filter(None, (local, shared)):
        if number(version) not in ((6, 8), (6, 10)) and number(version)[0] != NEWEST_KNOWN[0]:
            advice = "" if number(version) > NEWEST_KNOWN else ": run its 'onedb upgrade' first"
            raise SourceError(
                f"it is a database of OpenNebula {version[:32]}, and only {SUPPORTED} can be"
                f" imported{advice}"
            )
    missing = [it for it in TABLES if it not in staging.present and not TABLES[it].is_optional]
    if missing:
        raise SourceError(f"the database is incomplete: it lacks the tables {', '.join(missing)}")
    if not (local and shared):
        raise SourceError("the database is incomplete: it has no version")
    for table, what in _FIRST_ROWS.items():
        if 0 not in staging.keys(table):
            raise SourceError(f"the database is incomplete: it lacks {what}")
    return local


def number(version: str) -> tuple[int, int]:
    """Return the major and minor number; zeros if the text is not a version."""
    match = _VERSION.match(version)
    return (int(match[1]), int(match[2])) if match else (0, 0)


def _last(staging: Staging, table: str) -> str:
    """Return the version in the last row of a versioning table, or "" if it is empty."""
    return next((row[1] for row in reversed(list(staging.rows(table)))), "")

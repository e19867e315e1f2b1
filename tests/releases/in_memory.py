"""Loads a release's frozen backup into a zone without servers."""

import sqlite3
import tarfile
from contextlib import closing
from dataclasses import replace

from oned.config.settings import DEFAULT_ENCRYPTED
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables.entry import Statement
from oned.storage import snapshot, tables
from tests.oned.resources.support.decisions import Known
from tools.releases.frozen.zones import FROZEN


def rows_of(release):
    """Return the statements that insert all rows of a release's backup."""
    with closing(sqlite3.connect(":memory:")) as connection:
        for sql in tables.CREATE:
            connection.execute(sql)
        snapshot.restore(connection, FROZEN / release / "plain.bck")
        return [
            Statement(f"INSERT INTO {table} ({', '.join(columns)}) VALUES ({marks})", row)
            for table, columns in tables.REPLICATED.items()
            if (marks := ", ".join("?" * len(columns)))
            for row in connection.execute(f"SELECT {', '.join(columns)} FROM {table}")
        ]


def key_of(release):
    with tarfile.open(FROZEN / release / "zone.tar.xz") as archive:
        has_key = "./one_key" in archive.getnames()
        return archive.extractfile("./one_key").read().decode().strip() if has_key else "k" * 32


def restored(release):
    zone = Known()
    zone.write(
        [*(Statement(f"DELETE FROM {it}", ()) for it in tables.REPLICATED), *rows_of(release)]
    )
    zone.cipher = AttributeCipher(key_of(release))
    zone.config = replace(zone.config, encrypted_attributes=DEFAULT_ENCRYPTED)
    return zone

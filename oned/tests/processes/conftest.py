"""Lets the tests of this folder import the zone beside them, and run again with another backend."""

import os
import sys
from pathlib import Path

import pytest

from lab import mariadb

sys.path.insert(0, str(Path(__file__).parent))

from local_zone import LocalZone


@pytest.fixture(scope="session", autouse=True)
def backend():
    """With ONEZONE_BACKEND=mysql every zone has its tables in MariaDB: `make test-databases`."""
    if os.environ.get("ONEZONE_BACKEND") != "mysql":
        yield
        return
    with mariadb.in_memory() as server:
        LocalZone.databases = [server]
        yield

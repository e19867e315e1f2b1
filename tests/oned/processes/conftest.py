"""Lets the tests of this folder import the zone beside them, and run again with another backend."""

import os

import pytest

from lab import history, mariadb
from tests.oned.processes.local_zone import LocalZone


@pytest.fixture(scope="session", autouse=True)
def backend():
    """With ONEZONE_BACKEND=mysql every zone has its tables in MariaDB: `make test-databases`."""
    if os.environ.get("ONEZONE_BACKEND") != "mysql":
        yield
        return
    with mariadb.in_memory() as server:
        LocalZone.databases = [server]
        yield


@pytest.fixture(scope="module")
def last_release(tmp_path_factory):
    """The folder ``oned`` of the last release, from this repository's history."""
    directory = tmp_path_factory.mktemp("former")
    try:
        history.extract(history.LAST_RELEASE, directory, "oned/src", "oned/pyproject.toml")
    except history.UnknownCommit as error:
        pytest.skip(str(error))
    return directory / "oned"

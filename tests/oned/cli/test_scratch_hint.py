"""A full disk for temporary copies names the option that helps."""

import errno

import pytest

from oned.base.errors import DatabaseFull
from oned.cli.server.onedb.group import scratch_in


@pytest.mark.parametrize("error", [DatabaseFull("disk is full"), OSError(errno.ENOSPC, "is full")])
def test_a_full_disk_names_the_option(tmp_path, error):
    with pytest.raises(DatabaseFull, match=r"is full\. .* --scratch DIR"), scratch_in(tmp_path):
        raise error


def test_another_error_stays_as_it_is(tmp_path):
    with pytest.raises(FileNotFoundError), scratch_in(tmp_path):
        (tmp_path / "missing").read_bytes()

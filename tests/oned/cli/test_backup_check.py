"""The server that verifies a backup may add entries to it, but must not lack any."""

import pytest

from oned.cli.server.backup_check import BackupUnusable, _check_applied


@pytest.mark.parametrize("applied", [7, 8])
def test_the_server_may_have_raised_the_level_or_resumed_a_migration(applied):
    assert _check_applied(applied, 7) is None


@pytest.mark.parametrize("applied", [None, 6])
def test_a_server_without_the_last_entry_is_refused(applied):
    with pytest.raises(BackupUnusable, match=f"has entry {applied}, not 7"):
        _check_applied(applied, 7)

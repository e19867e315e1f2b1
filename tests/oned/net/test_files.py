"""Root follows a symbolic link of the server's user only to that user's own files."""

import os

import pytest

from oned.base.errors import PeerError
from oned.net.pki.files import PRIVATE, read_file, write

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root gives files away")

ONEADMIN = 9869


@pytest.fixture
def link(tmp_path):
    """From oneadmin's home to a directory of root's."""
    home, target = tmp_path / "home", tmp_path / "target"
    home.mkdir()
    os.chown(home, ONEADMIN, ONEADMIN)
    write(target / "key", b"old", PRIVATE)
    (home / ".ssh").symlink_to(target)
    return home / ".ssh"


def test_a_directory_of_another_user_is_neither_read_nor_written(link):
    with pytest.raises(PeerError, match="symbolic link"):
        read_file(link / "key")
    with pytest.raises(PeerError, match="symbolic link"):
        write(link / "key", b"new", PRIVATE)
    assert [path.read_bytes() for path in link.iterdir()] == [b"old"]


def test_a_directory_of_the_same_user_is(link):
    os.chown(link, ONEADMIN, ONEADMIN)
    write(link / "key", b"new", PRIVATE)
    assert read_file(link / "key") == b"new"
    assert (link / "key").stat().st_uid == ONEADMIN

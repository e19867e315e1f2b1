"""The SSH key with which all servers of a zone log in to hosts, and its related files."""

import os
from collections.abc import Mapping
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
)

from oned.base.errors import PeerError
from oned.net.pki.files import PRIVATE, read_file, write

KEY = "id_ed25519"
PUBLIC_KEY = "id_ed25519.pub"
KNOWN_HOSTS = "known_hosts"
CONFIG = "config"
FILES = (PUBLIC_KEY, KEY, KNOWN_HOSTS, CONFIG)
"""In write order, so that the private key never exists without the public key."""


def create_key(directory: Path) -> None:
    """Create the key, unless there is one.

    Raises:
        PeerError: it cannot be written.
    """
    if os.path.lexists(directory / KEY):
        return
    key = Ed25519PrivateKey.generate()
    private = key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption())
    public = key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH)
    install(directory, {KEY: private, PUBLIC_KEY: public + b" oneadmin\n"}, backup_suffix=".old")


def read(directory: Path) -> dict[str, bytes]:
    """Return the contents of the files that exist, by name.

    Raises:
        PeerError: one cannot be read.
    """
    paths = [directory / name for name in FILES]
    return {path.name: read_file(path) for path in paths if path.exists()}


def differing(directory: Path, files: Mapping[str, bytes]) -> list[str]:
    """Return the names of those SSH ``files`` that are missing or different in ``directory``."""
    own = read(directory)
    return [name for name in FILES if name in files and files[name] != own.get(name)]


def install(directory: Path, files: Mapping[str, bytes], *, backup_suffix: str) -> list[Path]:
    """Write the files that differ, and return the paths of the backups of replaced files.

    Raises:
        PeerError: one cannot be written.
    """
    own = read(directory)
    backups = []
    for name in differing(directory, files):
        _create_directory(directory)
        if name in own:
            backups.append(directory / f"{name}{backup_suffix}")
            write(backups[-1], own[name], PRIVATE)
        write(directory / name, files[name], PRIVATE)
    return backups


def _create_directory(directory: Path) -> None:
    """Create the directory. As root, give it to the owner of its parent, who runs the server."""
    if directory.is_dir():
        return
    try:
        directory.mkdir(mode=0o700, parents=True)
        if os.geteuid() == 0:
            owner = directory.parent.stat()
            os.chown(directory, owner.st_uid, owner.st_gid, follow_symlinks=False)
    except OSError as error:
        raise PeerError(f"{directory} cannot be created: {error.strerror}") from error

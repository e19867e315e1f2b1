"""Keeps a server's sealing key, and the deposits: files that root has encrypted for its backups.

Backups are taken by the server's user, who must not read the CA's key, and on servers that do not
have it. So root encrypts the CA to the recovery key, and the CA's port hands that to each member.
``authority`` is the CA's directory.
"""

import os
import stat
from pathlib import Path

from oned.net.pki.files import read_file
from oned.server.sealing import layout
from oned.server.sealing.collecting import Collector
from oned.server.sealing.layout import Layout
from oned.server.sealing.replacements import write_file
from oned.storage.sealed import backups, keys
from oned.storage.sealed.backups import File, Manifest
from oned.storage.sealed.keys import Keyring, SealingKey

AUTHORITY = f"authority{backups.DEPOSIT_SUFFIX}"
ROOTS_FILES = f"root{backups.DEPOSIT_SUFFIX}"
MODE = 0o640

_REFRESH = "run 'oned pki renew' on this server, as root"


def turn_on(machine: Layout, key: SealingKey, authority: Path) -> None:
    """Store ``key`` as this server's sealing key, and rewrite the deposits with it.

    A deposit of the CA for a former key is deleted. Raises ``OnedError`` if a file cannot be
    written.
    """
    path = _path(machine, keys.SEALING_KEY)
    if path.exists() and key.recipient.encode() not in read_file(path):
        _path(machine, AUTHORITY).unlink(missing_ok=True)  # The new key cannot open it.
    _write(machine, keys.SEALING_KEY, key.text().encode())
    refresh(machine, authority)


def refresh(machine: Layout, authority: Path) -> None:
    """Rewrite the deposit of files that only root can read, and the CA's if its key is readable.

    Do nothing without a sealing key, or without write access to its folder. Raises ``OnedError``.
    """
    keyring = Keyring.of(machine.config.path)
    if not keyring.seals() or not os.access(keyring.folder, os.W_OK):
        return
    key = keyring.sealing_key()
    if deposit := _authority_deposit(machine, authority, key):
        _write(machine, AUTHORITY, deposit)
    collector = Collector(machine)
    collector.add_server_files()
    _write(machine, ROOTS_FILES, backups.build_deposit(_roots_files(machine, collector), key))


def _roots_files(machine: Layout, collector: Collector) -> dict[str, File]:
    """Return those of the collected files that the server's user cannot read."""
    return {
        name: file
        for name, file in collector.files.items()
        if (file.is_roots and not file.mode & stat.S_IRGRP) or _is_hidden(machine, name)
    }


def _is_hidden(machine: Layout, name: str) -> bool:
    """Whether a file lies in a directory that the server's user cannot enter."""
    user, group = machine.owner()
    path = machine.path(name)
    if path is None or user == 0 or name.endswith(backups.DEPOSIT_SUFFIX):
        return False
    return any(
        status.st_uid != user
        and not status.st_mode & (stat.S_IXGRP if status.st_gid == group else stat.S_IXOTH)
        for status in (parent.stat() for parent in path.parents if parent.exists())
    )


def share(machine: Layout, authority: Path) -> dict[str, bytes]:
    """Return the files to send to a member, by name: the sealing key and the CA's deposit, if any.

    Raises ``OnedError``.
    """
    keyring = Keyring.of(machine.config.path)
    files = {}
    if keyring.seals():
        key = keyring.sealing_key()
        files[AUTHORITY] = _authority_deposit(machine, authority, key)
        files[keys.SEALING_KEY] = key.text().encode()
    return files


def accept(machine: Layout, shared: dict[str, bytes]) -> list[Path]:
    """Store the sealing key and the CA's deposit that the CA's server has sent, where they differ.

    Returns the key's path if it has changed. Raises ``OnedError`` if a file cannot be read or
    written.
    """
    changed = []
    for name in (AUTHORITY, keys.SEALING_KEY):
        path = _path(machine, name)
        content = shared.get(name)
        if content and not (path.exists() and read_file(path) == content):
            _write(machine, name, content)
            changed += [] if name == AUTHORITY else [path]
    return changed


def build_manifest(machine: Layout) -> Manifest:
    """Return a manifest with this server's keys, settings and scripts, for a backup.

    Its ``left_out`` lists, with reasons, the files that are neither included nor in a deposit.
    """
    collector = Collector(machine)
    collector.add_authority(machine.folders["ca"])
    collector.add_server_files()
    files = collector.files
    left_out = collector.left_out
    for name, path in collector.denied.items():
        if _is_deposited(machine, path):
            del left_out[name]
        else:
            left_out[name] += f"; if only root may read it, {_REFRESH}"
    has_authority = layout.AUTHORITY_KEY in files or f"etc/{keys.FOLDER}/{AUTHORITY}" in files
    if not (has_authority or machine.config.federation.solo or machine.environment.pod_name):
        left_out[layout.AUTHORITY_KEY] = f"seal on the CA's server too, and then {_REFRESH}"
    name = machine.environment.server_name
    return Manifest(
        server=name, etc=str(machine.etc), files=files, named=collector.named, left_out=left_out
    )


def build_servers_manifest(machine: Layout) -> Manifest:
    """Return the manifest of a backup that ``one_key`` opens, and so the server's user too.

    It has neither the CA nor another file that only root can read, even if root takes it.
    """
    collector = Collector(machine)
    collector.add_server_files()
    withheld = {*collector.denied, *(_roots_files(machine, collector) if os.geteuid() == 0 else ())}
    reason = "only root may read it, so the zone needs a recovery key: see 'onedb seal --help'"
    return Manifest(
        server=machine.environment.server_name,
        etc=str(machine.etc),
        files={
            name: file
            for name, file in collector.files.items()
            if name not in withheld and name != layout.AUTHORITY_KEY
        },
        named=collector.named,
        left_out=collector.left_out | dict.fromkeys(sorted(withheld), reason),
    )


def _is_deposited(machine: Layout, path: Path) -> bool:
    """Return True if ``path`` has not changed since the deposit of root's files was written."""
    try:
        return path.stat().st_ctime <= _path(machine, ROOTS_FILES).stat().st_mtime
    except OSError:
        return False


def _authority_deposit(machine: Layout, authority: Path, key: SealingKey) -> bytes:
    """Return the CA's files as an encrypted deposit; empty if the CA's key is not readable here."""
    collector = Collector(machine)
    collector.add_authority(authority)
    return backups.build_deposit(collector.files, key) if collector.files else b""


def _path(machine: Layout, name: str) -> Path:
    """Return the path of the file ``name`` in the sealing folder."""
    return machine.etc / keys.FOLDER / name


def _write(machine: Layout, name: str, content: bytes) -> None:
    """Write a file in the sealing folder, owned by root if possible, for the server's group to
    read.
    """
    write_file(_path(machine, name), File(content, MODE, is_roots=True), machine.owner())

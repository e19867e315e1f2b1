"""``onedb seal`` and ``onedb unseal``: give a zone a recovery key, and unpack a backup."""

import os
from pathlib import Path

import click
import msgspec

from oned.base.errors import StorageError
from oned.cli.command import argument
from oned.cli.server.backup_check import ends_in_order
from oned.cli.server.onedb.group import (
    onedb,
    open_backup,
    recovery_key_option,
    scratch_in,
    scratch_option,
)
from oned.cli.server.options import config_option
from oned.cli.settings import default_path, settings
from oned.cli.terminal import echo
from oned.net import pki
from oned.server.sealing import deposits
from oned.server.sealing.layout import Layout
from oned.server.sealing.replacements import Replacements
from oned.storage import locations
from oned.storage.sealed.backups import File
from oned.storage.sealed.keys import Keyring, RecoveryKey

_KEY_FILE = click.Path(path_type=Path, dir_okay=False)


@onedb.command("seal")
@config_option
@click.option("--new-key", type=_KEY_FILE, metavar="FILE", help="Create a recovery key here")
@click.option("--recovery-key", type=_KEY_FILE, metavar="FILE", help="Use this recovery key")
@click.option("-f", "--force", is_flag=True, help="Replace another key that the server seals for")
@click.option(
    "--ca",
    "authority",
    type=click.Path(path_type=Path, file_okay=False, exists=True),
    metavar="DIR",
    help="The zone's CA, if it is not beside oned.conf",
)
def seal(
    config_path: Path,
    new_key: Path | None,
    recovery_key: Path | None,
    authority: Path | None,
    *,
    force: bool,
) -> None:
    """Seal future backups for a recovery key, instead of the zone's one_key.

    No server can open them then, so they also hold the zone's CA and root's files. With the
    recovery key, "onedb restore" turns one into a working server.

    Run this as root on the server with the CA. It needs no restart. The other servers follow when
    they join, or at their next "oned pki renew", which runs daily. No server keeps the recovery
    key: store it elsewhere.
    """
    if bool(new_key) == bool(recovery_key):
        raise click.UsageError("Give either --new-key FILE or --recovery-key FILE")
    machine = Layout(*settings(config_path))
    keyring = Keyring.of(config_path)
    if not os.access(keyring.folder if keyring.seals() else machine.etc, os.W_OK):
        raise StorageError(f"{keyring.folder} cannot be written: run 'onedb seal' as root")
    if authority:
        pki.load_authority(authority)
    key = RecoveryKey.read(recovery_key) if recovery_key else RecoveryKey.generate()
    sealing_key = key.sealing_keys()[0]
    if keyring.seals() and not force and keyring.sealing_key() != sealing_key:
        raise StorageError(
            f"backups are already sealed for {keyring.sealing_key().recipient}. --force replaces"
            " that key, which you still need for the existing backups and archive"
        )
    if new_key:
        key.save(new_key)
        echo(f"The recovery key is in {new_key}. Store it away from the servers and their backups.")
    authority = authority or machine.folders["ca"]
    deposits.turn_on(machine, sealing_key, authority)
    echo(f"This server now seals its backups for {sealing_key.recipient}.")
    if os.access(authority / pki.AUTHORITY_KEY, os.R_OK):
        echo("The other servers follow within a day, or at once with 'oned pki renew' there.")
    elif any(machine.folders["peers"].glob("*.crt")):
        echo(
            "Warning: the zone's CA is not here. Run 'onedb seal --recovery-key FILE' on its"
            " server, from which all others take their key.",
            err=True,
        )


@onedb.command("unseal")
@argument("location")
@click.option(
    "--to",
    "folder",
    required=True,
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="A new or empty directory",
)
@recovery_key_option
@scratch_option
def unseal(location: str, folder: Path, recovery_key: Path | None, scratch: Path) -> None:
    """Verify a sealed backup, and unpack it: the plain zone.bck, and the zone's files."""
    if folder.exists() and any(folder.iterdir()):
        raise StorageError(f"{folder} is not empty")
    with ends_in_order(), scratch_in(scratch) as directory, Replacements() as changes:
        plain, manifest = open_backup(location, directory, Keyring.of(default_path(), recovery_key))
        if manifest is None:
            raise StorageError(f"{location} is not a sealed backup")
        summary = msgspec.structs.asdict(manifest) | {"files": sorted(manifest.files)}
        files = manifest.files | {"backup.json": File(msgspec.json.encode(summary) + b"\n")}
        for name, file in files.items():
            private = File(file.content, 0o600 | file.mode & 0o100)
            changes.put(folder.absolute() / name, private, (os.geteuid(), os.getegid()))
        locations.Directory(folder / f"zone{locations.SUFFIX}").put(plain, replace=False)
    echo(f"Unpacked the database and {len(manifest.files)} files into {folder}.")

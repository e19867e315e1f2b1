"""Verifies and seals a backup, for ``onedb backup`` and as a subprocess of a server."""

import os
import sys
from contextlib import suppress
from pathlib import Path

import msgspec

from oned.base.errors import OnedError, StorageError
from oned.cli.server.backup_check import ends_in_order, examine
from oned.cli.settings import settings
from oned.model.tables import attributes, zone_history
from oned.server.sealing import deposits, layout, verifying
from oned.server.sealing.layout import Layout
from oned.storage import backup, export, snapshot
from oned.storage.archive.catalog import Name
from oned.storage.inspection import frozen_table
from oned.storage.scratch import scratch_directory
from oned.storage.sealed import backups
from oned.storage.sealed.keys import KeyMissing, Keyring, RecoveryKey
from oned.storage.store import Store

_WARNINGS_MAX = 10


def seal(
    config_path: Path, plain: Path, target: Path, *, start: bool, is_trial: bool = False
) -> export.Export:
    """Verify the backup ``plain`` by a trial restore, and write it sealed to ``target``.

    It is sealed for the recovery key, or without one for ``one_key``. With ``start``, a temporary
    server must also run on it. Returns the backup's header, the sealed file's checksum and size,
    and any warnings. A failure raises ``OnedError``.

    With ``is_trial``, ``one_key`` opens the file in any case. It is opened again and restored, and
    must have the zone's ``one_key``. Such a file is not for keeping.
    """
    keyring = Keyring.of(config_path)
    machine = Layout(*settings(config_path))
    keys = [keyring.sealing_key()] if keyring.seals() else []
    if is_trial or not keys:
        keys += _derived_key(keyring, plain).sealing_keys()
        manifest = deposits.build_servers_manifest(machine)
    else:
        manifest = deposits.build_manifest(machine)

    def describe(store: Store) -> None:
        """Record in the backup's metadata (``manifest``) which data the restored ``store`` holds.

        That is the zone's UUID, the last applied log index, and the origin of the zone's history.
        Credentials that do not fit the data are listed as left out.
        """
        verifying.check_credentials(manifest, machine, store)
        manifest.zone_uuid = store.state.zone_uuid
        manifest.index = store.state.applied
        manifest.origin = Name.of(manifest.zone_uuid, zone_history.read(store)).origin

    with scratch_directory(target.parent) as directory:
        header = backup.restore(plain, Path(directory) / "one.db", finish=describe)
    if start:
        examine(plain, target.parent)
    backups.seal(plain, target, manifest, *keys)
    if is_trial:
        _open_again(target, keyring)
    warnings = manifest.warnings()
    if (further := len(warnings) - _WARNINGS_MAX) > 0:
        warnings[_WARNINGS_MAX:] = [f"the backup lacks {further} more files"]
    return export.Export(header, snapshot.checksum(target), target.stat().st_size, tuple(warnings))


def _derived_key(keyring: Keyring, plain: Path) -> RecoveryKey:
    """Derive a key from the ``one_key`` that fits the backup ``plain``, or else from the server's.

    A backup for a wrong key is better than none, and gets a warning. Raises ``KeyMissing``.
    """
    with suppress(KeyMissing), frozen_table(plain, attributes.TABLE) as zone:
        return keyring.derived_key(zone)
    return keyring.derived_key()


def _open_again(sealed: Path, keyring: Keyring) -> None:
    """Raise ``StorageError`` unless ``sealed`` opens, restores, and has the zone's ``one_key``."""
    with scratch_directory(sealed.parent) as directory:
        plain = Path(directory) / "zone.bck"
        manifest = backups.unseal(sealed, plain, keyring.opening_key(sealed.name))
        backup.restore(plain, Path(directory) / "one.db")
    if layout.ZONE_KEY in manifest.left_out or layout.ZONE_KEY not in manifest.files:
        reason = manifest.left_out.get(layout.ZONE_KEY, "the file was not found")
        raise StorageError(f"the backup lacks one_key: {reason}")


def main() -> int:
    """Seal a backup at low priority, print the result as JSON, and return the exit code.

    The command line has the paths of oned.conf, the plain backup and the sealed file to write. A
    further word "started" also tests the backup with a temporary server, and "trial" opens it
    again. The server that runs this reads the JSON in ``export.run``.
    """
    config_path, plain, target = map(Path, sys.argv[1:4])
    os.nice(export.NICE)
    try:
        with ends_in_order():
            start, is_trial = (word in sys.argv[4:] for word in ("started", "trial"))
            sealed = seal(config_path, plain, target, start=start, is_trial=is_trial)
    except (OnedError, OSError) as error:
        sys.stderr.write(f"{error}\n")
        return 1
    sys.stdout.buffer.write(msgspec.json.encode(sealed) + b"\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())

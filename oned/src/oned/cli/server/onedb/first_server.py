"""Turns this machine into the first server of a restored zone: its only member.

A *sealed* backup also brings the zone's keys, certificates and settings, in its *manifest*.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from oned import private
from oned.cli.settings import adopt_server_variables, settings
from oned.config import environment_file
from oned.errors import OnedError, StorageError
from oned.model.tables.entry import Change
from oned.server import forced_bootstrap, identity
from oned.server.enrolment import renewal
from oned.server.enrolment.zone import Zone
from oned.server.sealing import credentials, deposits, installing
from oned.server.sealing.layout import Layout
from oned.server.sealing.replacements import Replacements, content_of
from oned.storage import backup
from oned.storage.sealed import keys
from oned.storage.sealed.backups import File, Manifest
from oned.storage.sealed.keys import Keyring
from oned.storage.store import Store


def has_peers(database: Path) -> bool:
    """Whether a database belongs to a zone with further servers."""
    try:
        owner = identity.read(database)
    except StorageError:
        return Store.others_vote(database)
    return owner is not None and len(owner.configuration.members) > 1


class FirstServer:
    """The steps before, during and after the restore of a first server's database.

    Files are written through ``changes``, which rolls them back if the restore fails.
    """

    def __init__(self, config_path: Path, changes: Replacements, *, inactive: bool) -> None:
        """Prepare a restore on the machine whose oned.conf is at ``config_path``.

        Files are written through ``changes``, which can roll them back. With ``inactive``, the zone
        will contact no host until it is activated.
        """
        self._config_path = config_path.absolute()
        self._changes = changes
        self._inactive = inactive
        self._notes: list[str] = []
        self._author = ""
        self._is_new = False
        self._lost_hosts: set[str] = set()

    def machine(self) -> Layout:
        """Reload the server's settings, and return them with the locations of its files."""
        return Layout(*settings(self._config_path))

    def install(self, manifest: Manifest, *, force: bool, replace_files: bool) -> None:
        """Install a sealed backup's files, and load the resulting oned.env into ``os.environ``.

        A server of the same zone gets only the files that it lacks, unless ``replace_files``.

        Raises:
            OnedError: the server is running, has a database and ``force`` is off, or the
                installation fails.
        """
        self._author = manifest.server
        current = None
        with suppress(OnedError):  # An empty machine has no settings.
            current = self.machine()
        environ = dict(os.environ)
        install = installing.replace_files
        if current and installing.is_server_of(current, manifest):
            environ["ONED_SERVER_NAME"] = current.environment.server_name
            install = install if replace_files else installing.add_missing_files
        if install is installing.add_missing_files:
            machine = self.machine()
        else:
            machine = installing.adapt(manifest, self._config_path, environ, self._notes)
        _check_replaceable(machine.environment.var / "one.db", force=force)
        self._notes += install(manifest, machine, self._changes)
        self._notes += _misplaced_credentials(machine, self._changes)
        os.environ.update(environ)
        adopt_server_variables(self._config_path)

    def keep_recovery_key(self, keyring: Keyring) -> None:
        """Write the recovery key into the keyring's folder on this machine.

        A standby zone needs that key to decrypt the archived log of the zone that it follows.
        """
        path = Path(keyring.folder, keys.RECOVERY_KEY)
        key = File(keyring.recovery_key("the archive").text().encode(), deposits.MODE, True)
        self._changes.put(path, key, self.machine().owner())
        self._notes.append(f"The standby keeps the recovery key in {path}.")

    def rebuild(self, store: Store, also: Change) -> None:
        """Rewrite the restored database ``store`` so that this server is the zone's only member.

        ``also`` holds further database changes to apply. A server that is not solo and has no peer
        certificate at all first gets one, from a new CA if it has none, and a random one_auth if
        that is missing. oneadmin gets the password in one_auth, if that file exists.
        """
        machine = self.machine()
        machine = replace(machine, environment=credentials.locate(machine, store, self._author))
        config = machine.config
        environment = machine.environment
        members = store.configurations()[-1][1].members
        self._lost_hosts = {credentials.host_of(member.endpoint) for member in members}
        self._lost_hosts.discard(credentials.host_of(environment.server_endpoint))
        self._is_new = credentials.needs_certificate(machine)
        if self._is_new:
            self._notes += credentials.create_login(machine, store, self._changes)
            self._notes += credentials.create_certificate(machine, self._changes)
        oneadmin = None
        if environment.auth_file.exists():
            oneadmin = forced_bootstrap.read_credentials(environment.auth_file)
        else:
            self._notes.append(
                f"There is no {environment.auth_file}: write oneadmin:PASSWORD into it. If that"
                " password is lost, write a new one, and repeat the restore with --force."
            )
        forced_bootstrap.rebuild(
            store, config, environment, oneadmin=oneadmin, also=also, inactive=self._inactive
        )

    def finish(self, database: Path, zone_id: int) -> list[str]:
        """Complete the setup once the database is in place, and return the notes for the user.

        On a new machine or after a sealed backup, this renews certificates if the CA is here, and
        refreshes the files for sealing. A failure of either only adds a note. It also corrects the
        owner of the database's files.
        """
        machine = self.machine()
        notes = self._notes
        config = machine.config
        environment = machine.environment
        authority = machine.folders["ca"]
        if self._is_new or self._author:
            try:
                if not config.federation.solo and os.access(authority / "ca.key", os.R_OK):
                    source = renewal.Here(Zone(config, environment, authority))
                    renewal.renew(config, environment, source)
                deposits.refresh(machine, authority)
                if hosts := renewal.unnamed_hosts(config, environment):
                    notes.append(f"The HTTPS certificate does not name {', '.join(hosts)}.")
            except OnedError as error:
                notes.append(f"Warning: {error}. Run 'oned pki renew'.")
        endpoint = identity.zone_endpoint(database) if self._is_new else ""
        if credentials.host_of(endpoint) in self._lost_hosts:
            notes.append(
                f"The zone's ENDPOINT, {endpoint}, is a former server's: change it with"
                f" 'onezone update {zone_id}'."
            )
        if self._is_new and not self._author:
            notes.append(
                "Only a sealed backup has oned.conf, HTTPS certificates, hook scripts, one_key and"
                " the SSH files. Put your copies in place before you start the server."
            )
        if self._author:
            count = len(self._changes.written)
            notes.insert(0, f"The backup was sealed by {self._author}. Files written: {count}.")
        private.give_back(database)
        return [*notes, *(f"Kept: {path}" for path in self._changes.kept)]


def _misplaced_credentials(machine: Layout, changes: Replacements) -> Iterator[str]:
    """Yield a warning if ONE_AUTH sent restored credentials where the server may not look.

    The variable may be the server's, or the user's own. Only the server's oned.env proves which.
    """
    environment = machine.environment
    text = content_of(machine.etc / environment_file.NAME) or b""
    variables = environment_file.parse(text.decode(errors="replace"))[0]
    usual = Path(variables.get("ONE_AUTH") or machine.folders["credentials"] / "one_auth")
    is_written = not {environment.auth_file, environment.key_file}.isdisjoint(changes.written)
    if is_written and environment.auth_file.resolve() != usual.resolve():
        yield (
            f"Warning: ONE_AUTH is set, so one_auth and one_key are in"
            f" {environment.auth_file.parent}. Start the server with the same ONE_AUTH, or unset"
            " it and repeat the restore with --force."
        )


def _check_replaceable(database: Path, *, force: bool) -> None:
    """Raise ``StorageError`` if the server runs, or if its database exists and ``force`` is off.

    This is checked before any file is replaced.
    """
    try:
        with backup.claimed(database):
            if database.exists() and not force:
                raise StorageError(f"the database {database} exists: -f puts it aside")
    finally:
        with suppress(OSError):
            private.give_back(database)

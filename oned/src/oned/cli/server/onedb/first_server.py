"""Turns this machine into the first server of a restored zone: its only voter.

A sealed backup also brings the zone's keys, certificates and settings, in its manifest.
"""

import os
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

from oned.base import private
from oned.base.errors import OnedError, StorageError
from oned.cli.settings import adopt_server_variables, settings
from oned.config import Config, environment_file
from oned.model import activation, standby
from oned.model.activation import Phase
from oned.model.federation import membership
from oned.model.tables import zone_history
from oned.model.tables.entry import Change
from oned.net import pki
from oned.net.endpoint import is_own
from oned.raft.types import Configuration, Member
from oned.server import forced_bootstrap, identity
from oned.server.enrolment import lost_authority, renewal
from oned.server.sealing import credentials, installing
from oned.server.sealing.layout import VARIABLES, Layout
from oned.server.sealing.replacements import Replacements, content_of
from oned.storage.inspection import frozen
from oned.storage.sealed.backups import Manifest
from oned.storage.sealed.keys import Keyring
from oned.storage.store import Store


class FirstServer:
    """The steps before, during and after the restore of a first server's database.

    Files are written through ``changes``, which rolls them back if the restore fails.

    Attributes:
        author: the server that sealed the backup whose files were installed, or "".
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
        self.author = ""
        self._is_new = False
        self._kept = Configuration()
        self._history = Change()
        self._former: tuple[Member, ...] = ()

    def machine(self) -> Layout:
        """Reload the server's settings, and return them with the locations of its files."""
        return Layout(*settings(self._config_path))

    def keep_servers(self, origin: str) -> None:
        """Keep the members that the database here lists, and continue its history.

        A server gives its data up only for a history that continues its own, and the source may be
        of an earlier one.

        Raises:
            StorageError: this server is no member of a zone with that ``origin``.
        """
        machine = self.machine()
        self._kept = identity.members(machine.environment)
        if machine.config.federation.solo or not self._kept.named(machine.environment.server_name):
            raise StorageError("--keep-servers needs the database of a member: run it on one")
        with frozen(machine.environment.var / "one.db") as tables:
            if zone_history.read(tables).partition(".")[0] != origin:
                raise StorageError("--keep-servers needs a source of this server's own zone")
            self._history = Change(zone_history.copied(tables))

    def install(self, manifest: Manifest, *, replace_files: bool) -> None:
        """Install a sealed backup's files, and load the resulting oned.env into ``os.environ``.

        A server of the same zone gets only the files that it lacks, unless ``replace_files``.

        Raises:
            OnedError: the installation fails.
        """
        self.author = manifest.server
        machine, environ, keeps_own = self._plan(manifest, replace_files=replace_files)
        install = installing.add_missing_files if keeps_own else installing.replace_files
        self._notes += install(manifest, machine, self._changes)
        self._notes += _misplaced_credentials(machine, self._changes)
        os.environ.update(environ)
        adopt_server_variables(self._config_path)

    def foresee(self, manifest: Manifest, *, replace_files: bool) -> Layout:
        """Return the settings that ``install`` would leave, and load their oned.env as it does.

        No file is written.
        """
        machine, environ, keeps_own = self._plan(manifest, replace_files=replace_files)
        if not keeps_own and (file := manifest.files.get(VARIABLES)):
            variables = environment_file.parse(file.content.decode(errors="replace"))[0]
            os.environ.update(environment_file.merged(variables, environ))
        return machine

    def _plan(
        self, manifest: Manifest, *, replace_files: bool
    ) -> tuple[Layout, dict[str, str], bool]:
        """Return the settings and variables for an installation, and whether own files stay.

        If they do not, ``manifest`` is adapted to this machine in place.
        """
        current = None
        with suppress(OnedError):  # An empty machine has no settings.
            current = self.machine()
        environ = dict(os.environ)
        if current and installing.is_server_of(current, manifest):
            environ["ONED_SERVER_NAME"] = current.environment.server_name
            if not replace_files:
                return current, environ, True
        return installing.adapt(manifest, self._config_path, environ, self._notes), environ, False

    def rebuild(self, store: Store, also: Change) -> None:
        """Rewrite the restored database ``store`` so that this server is the zone's only voter.

        ``also`` holds further database changes to apply. A server that is not solo and has no peer
        certificate at all first gets one, from a new CA if it has none, and a random one_auth if
        that is missing. oneadmin gets the password in one_auth, if that file exists.
        """
        machine = self.machine()
        machine = replace(machine, environment=credentials.locate(machine, store, self.author))
        config = machine.config
        environment = machine.environment
        self._former = store.configurations()[-1][1].members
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
        if self._kept.members:
            store.force_bootstrap(
                self._history,
                zone_uuid=store.state.zone_uuid,
                server_id=store.state.server_id,
                configuration=store.configurations()[-1][1],
            )
        forced_bootstrap.rebuild(
            store,
            config,
            environment,
            oneadmin=oneadmin,
            also=also,
            inactive=self._inactive,
            kept=self._kept,
        )

    def take_authority(self, keyring: Keyring) -> None:
        """Restore the zone's CA from this server's sealed copy, unless the backup had it."""
        machine = self.machine()
        folder = machine.folders["ca"]
        try:
            if _lacks_authority(machine):
                lost_authority.recover(machine, keyring.recovery_key("its copy"))
        except OnedError as error:
            self._notes.append(f"The zone's CA cannot be restored: {error}.")
        else:
            self._notes.append(f"This server now has the zone's CA, in {folder}.")

    def notes(self, database: Path) -> list[str]:
        """Return what the user must know about the restored server, whose database is in place."""
        machine = self.machine()
        notes = self._notes
        config = machine.config
        zone_id = identity.zone_id(database)
        if _lacks_authority(machine) and not self._kept.members:
            notes.append(
                f"Warning: the zone's CA is not in {machine.folders['ca']}, and new machines need"
                " it to join. With the recovery key, 'oned invite --recovery-key FILE' restores it."
            )
        if hosts := renewal.unnamed_hosts(config, machine.environment):
            notes.append(f"The HTTPS certificate does not name {', '.join(hosts)}.")
        if self._is_dead(endpoint := identity.zone_endpoint(database), database, config):
            notes.append(
                f"Warning: the zone's ENDPOINT, {endpoint}, is not this server's. Unless it leads"
                f" here, change it with 'onezone update {zone_id}'."
            )
        if self._is_new and not self.author:
            notes.append(
                "Only a sealed backup has oned.conf, HTTPS certificates, hook scripts, one_key and"
                " the SSH files. Put your copies in place before you start the server."
            )
        if self.author:
            count = len(self._changes.written)
            notes.insert(0, f"The backup was sealed by {self.author}. Files written: {count}.")
        private.give_back(database)
        return [*notes, *(f"Kept: {path}" for path in self._changes.kept)]

    def _is_dead(self, endpoint: str, database: Path, config: Config) -> bool:
        """Return True if the zone's ``endpoint`` is a lost server's, or nothing brings it here."""
        owner = identity.read(database)
        assert owner is not None
        place = urlsplit(endpoint)
        if place.netloc in _addresses(owner.configuration.members) or not place.hostname:
            return False
        is_here = config.leader_hook is not None or is_own(place.hostname)
        return place.netloc in _addresses(self._former) or not is_here


def _lacks_authority(machine: Layout) -> bool:
    key = machine.folders["ca"] / pki.AUTHORITY_KEY
    return not (machine.config.federation.solo or os.path.lexists(key))


def _addresses(members: Iterable[Member]) -> set[str]:
    return {urlsplit(member.endpoint).netloc for member in members}


def next_step(database: Path) -> str:
    """Return what the administrator of the rebuilt zone in ``database`` is to do next."""
    with frozen(database) as tables:
        zone_id = membership.zone_id(tables)
        if standby.read(tables) is not None:
            return f"The zone is a read-only standby until you run 'onezone promote {zone_id}'."
        phase = activation.phase(tables)
        if phase is Phase.INACTIVE:
            advice = activation.advice(tables) or f"Next, run 'onezone activate {zone_id}'"
            return f"{advice}."
    caveat = f"If its original is alive, the zone stays inactive ('onezone show {zone_id}').\n"
    return f"{caveat if phase is Phase.ASKING else ''}Next, run 'onezone reclaim'."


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

"""Brings a zone back on this machine, for ``onedb restore`` and its short form ``onedb recover``.

It takes the newest source (see ``sources``), unless the user asks for an older one, and makes this
machine the zone's first server: its only voter.
"""

import asyncio
import os
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

import click

from oned.base import private
from oned.base.errors import DatabaseDamaged, OnedError, StorageError
from oned.cli.confirmation import agrees
from oned.cli.server import steps, units
from oned.cli.server.backup_check import ends_in_order
from oned.cli.server.onedb import sources
from oned.cli.server.onedb.archive import describe
from oned.cli.server.onedb.first_server import FirstServer, next_step
from oned.cli.server.onedb.group import (
    confirm_option,
    force_option,
    onedb,
    recovery_key_option,
    scratch_beside,
    settings_if_any,
)
from oned.cli.server.onedb.sources import Candidate, Kind
from oned.cli.server.options import config_option
from oned.cli.settings import settings
from oned.cli.terminal import echo
from oned.config import Config, load_environment
from oned.config.environment import DEFAULT_VAR
from oned.model.activation import Phase
from oned.server import identity, restoring, survivors
from oned.server.enrolment import plan
from oned.server.enrolment.machine import Database, observe
from oned.server.enrolment.plan import Plan, Step
from oned.server.restoring import Outcome, Rollback
from oned.server.sealing import installing
from oned.server.sealing.layout import AUTHORITY_KEY, Layout
from oned.server.sealing.replacements import Replacements
from oned.storage import backup
from oned.storage.archive.targets import Target
from oned.storage.sealed.backups import Manifest
from oned.storage.sealed.keys import KeyMissing, Keyring

_UNCHANGED = "Nothing was changed: "


@dataclass(frozen=True, slots=True)
class Options:
    """The options of ``onedb restore``. ``database`` is that of ``--sqlite``."""

    config_path: Path
    keyring: Keyring
    location: str | None = None
    target: Target | None = None
    database: Path | None = None
    rollback: Rollback = Rollback.NO
    force: bool = False
    confirm: bool = False
    first_server: bool = False
    keep_servers: bool = False
    inactive: bool = False
    standby: bool = False
    replace_files: bool = False
    without_archive: bool = False
    dry_run: bool = False

    @property
    def is_exact(self) -> bool:
        """Whether ``location`` is wanted even if another source is newer."""
        wants_the_past = self.inactive or self.rollback is not Rollback.NO
        is_point = self.target not in (None, Target())
        return bool(self.location) and (self.force or self.standby or wants_the_past or is_point)

    def place(self) -> Path:
        """Return the database's path. A sealed backup needs no oned.conf, as it brings one."""
        if self.database:
            return self.database
        if self.keyring.given and not self.target:
            environment = settings_if_any(self.config_path)[1] or load_environment(Config())
        else:
            environment = settings(self.config_path)[1]
        return environment.var / "one.db"


without_archive_option = click.option(
    "--without-archive",
    is_flag=True,
    help="Go on although the archive in oned.conf cannot be read; its newer changes are lost",
)


@onedb.command("recover")
@config_option
@confirm_option
@force_option("Go on although another server has a leader or a newer log, or a majority is left")
@without_archive_option
@recovery_key_option
def recover(config_path: Path, recovery_key: Path | None = None, **flags: Any) -> None:
    """Rebuild a zone that has lost its quorum for good: "onedb restore" without a location."""
    keyring = Keyring.of(config_path, recovery_key)
    bring_back(Options(config_path, keyring, **flags))


def bring_back(options: Options) -> None:
    """Rebuild the zone on this machine, start it if it is the packaged service, and report.

    Raises:
        OnedError: the rebuild failed, and changed nothing; or the rebuilt zone does not work.
    """
    path = options.config_path
    place = options.place()
    is_packaged = not (options.first_server or options.database or os.geteuid())
    has_unit = is_packaged and place.parent == DEFAULT_VAR and units.is_installed()
    # Until the database is in place, a failure undoes the files, and then restarts the server.
    with (
        ends_in_order(),
        scratch_beside(place) as directory,
        ExitStack() as service,
        ExitStack() as files,
    ):
        rebuild = _Rebuild(options, Path(directory), files.enter_context(Replacements()))
        chosen = rebuild.choose()
        outcomes = []

        def stop() -> None:
            if _is_in_use(place):
                service.callback(units.systemctl, "start", units.UNIT)
            units.systemctl("stop", units.UNIT)

        def restore() -> None:
            outcomes.append(rebuild.carry_out(chosen))
            files.pop_all()
            service.pop_all()

        def start() -> None:
            config = _require_startable(path)
            if not steps.start(
                config, lambda it: it.get("serving") and it.get("activation") != Phase.ASKING
            ):
                raise StorageError("This server has not become the leader. See its log")

        own: steps.Actions = {
            Step.STOP: stop,
            Step.RESTORE: restore,
            Step.RESTORE_WITH_NEW_AUTHORITY: restore,
            Step.RECOVER_AUTHORITY: lambda: rebuild.server.take_authority(options.keyring),
            Step.START: start,
        }
        try:
            steps.execute(rebuild.plan(is_rebuilt=not chosen, has_unit=has_unit), path, own)
        finally:
            for outcome in outcomes:
                for line in (*rebuild.server.notes(options.place()), *describe(outcome)):
                    echo(line)
                echo(f"{options.place()} restored up to entry {outcome.index}.")
    if not (options.first_server or has_unit):
        _require_startable(path)
    echo(f"{'The server leads' if has_unit else 'Start the server'}. {next_step(options.place())}")


def _require_startable(path: Path) -> Config:
    """Return the settings at ``path``. Raise ``StorageError`` if the server cannot start."""
    config, environment = settings(path)
    try:
        identity.check(config, environment)
    except OnedError as error:
        raise StorageError(f"The server cannot start: {error}") from None
    return config


def preview(options: Options) -> None:
    """Print what ``bring_back`` would do with a location, and change nothing.

    A refusal that ``--force`` overrules is only a warning, and the forced restore is tried instead.
    """
    with ends_in_order(), scratch_beside(options.place()) as directory:
        _Rebuild(options, Path(directory), Replacements()).preview()


def report_preview(outcome: Outcome, place: Path, *, needs_force: bool) -> None:
    """Print the result of a dry run."""
    for line in describe(outcome):
        echo(line)
    condition = "With --force, " if needs_force else ""
    echo(f"{condition}{place} would be restored up to entry {outcome.index}.")


def _is_in_use(database: Path) -> bool:
    """Return True if the database cannot be locked, as while its server runs."""
    try:
        with backup.claimed(database):
            private.give_back(database)
    except StorageError:
        return True
    return False


def _require_zones_key(keyring: Keyring) -> None:
    """Raise ``StorageError`` if the user's recovery key is not the one that is sealed for."""
    if keyring.given:
        keys = keyring.opening_key("the CA").sealing_keys()
        if keyring.seals() and keyring.sealing_key() not in keys:
            raise StorageError(f"{_UNCHANGED}{keyring.given} is another recovery key")


def _has_recovery_key(keyring: Keyring) -> bool:
    """Return True if a recovery key is at hand. A copy of one_key is none."""
    try:
        keyring.recovery_key("the CA")
    except KeyMissing:
        return False
    return True


class _Rebuild:
    """Chooses a source, and makes the first server's database of it."""

    def __init__(self, options: Options, scratch: Path, changes: Replacements) -> None:
        self._options = options
        self._scratch = scratch
        self._fetched: dict[Candidate, restoring.Source] = {}
        self._manifest: Manifest | None = None
        self.server = FirstServer(
            options.config_path, changes, inactive=options.inactive or options.standby
        )

    def _layout(self) -> Layout:
        """Return the present settings of the machine, which may have no oned.conf yet."""
        config, environment = settings_if_any(self._options.config_path)
        return Layout(config, environment or load_environment(config))

    def plan(self, *, is_rebuilt: bool, has_unit: bool) -> Plan:
        """Observe the machine and the chosen source, and return the steps of the restore."""
        options, manifest, layout = self._options, self._manifest, self._layout()
        machine = replace(observe(layout, os.environ), has_unit=has_unit)
        if manifest and (options.replace_files or not installing.is_server_of(layout, manifest)):
            machine = replace(machine, certificates=frozenset())  # They will be renamed.
        is_pending = manifest and not self.server.author
        return plan.restore(
            machine,
            is_rebuilt=is_rebuilt,
            keeps_servers=options.keep_servers,
            brings_authority=bool(is_pending and manifest and AUTHORITY_KEY in manifest.files),
            has_recovery_key=_has_recovery_key(options.keyring),
        )

    def choose(self) -> list[Candidate]:
        """List the sources, and return the one to take. With ``--force``, fallbacks may follow.

        There is none if an interrupted restore has rebuilt the database already.

        Raises:
            ClickException: a rebuild would lose data, or is needless, and is not forced.
            Exit: there is nothing to do, or the user has only asked for a preview.
        """
        options = self._options
        named = self._open_location()
        if not options.place().exists():
            self._install()  # A sealed backup's oned.conf and oned.env lead to the archive.
        config = settings_if_any(options.config_path)[0]
        found = sources.survey(named, options.place(), config, self._scratch, options.keyring)
        return self._select(named, found)

    def preview(self) -> None:
        """List the sources, restore the one to take into a temporary file, and print the result."""
        options = self._options
        named = self._open_location()
        assert named is not None
        place = options.place()
        config, environment = settings_if_any(options.config_path)
        if self._manifest and not place.exists():
            machine = self.server.foresee(self._manifest, replace_files=options.replace_files)
            config, place = machine.config, machine.environment.var / "one.db"
        found = sources.survey(named, place, config, self._scratch, options.keyring)

        def rehearse(chosen: Candidate) -> Outcome:
            if (source := self._source_of(chosen)) is None:
                return Outcome(index=chosen.position[1])
            return restoring.rehearse(
                source,
                config=config,
                former=place,
                environment=None if self._manifest else environment,
                rollback=options.rollback,
            )

        outcome = None
        try:
            if (chosen := self._select(named, found)[0]) != named:
                outcome = rehearse(chosen)
        except (click.ClickException, OnedError) as error:
            self._options = replace(options, force=True)
            self._select(named, found)
            reason = str(error).removeprefix(_UNCHANGED)
            echo(f"Warning: without --force, the restore would fail: {reason}", err=True)
        report_preview(outcome or rehearse(named), place, needs_force=self._options != options)

    def _select(self, named: Candidate | None, found: Sequence[Candidate]) -> list[Candidate]:
        """Choose among the ``found`` sources, and print the choice. See ``choose``."""
        options = self._options
        ranked = sources.newest_first(found)
        known = [source for source in found if source.history]
        if not known or (not named and known[0].kind is Kind.ARCHIVE and known != ranked):
            raise StorageError("No source here shows which zone to restore: name a backup")
        chosen = named if named and options.is_exact else ranked[0]
        if not (options.is_exact or options.target or options.without_archive):
            sources.require_archive(found)
        if (
            not (options.dry_run or options.database)
            and sources.was_rebuilt_from(chosen, named)
            and observe(self._layout(), os.environ).database is Database.UNUSED
            and (named or options.confirm or agrees("Finish the restore?"))
        ):
            self._install()
            return []
        if named and chosen.kind is Kind.DATABASE and chosen != named:
            raise click.ClickException(
                f"{_UNCHANGED}{chosen} is the newest source. To rebuild the zone from it,"
                f" give no location. To go back to {named}, -f puts it aside."
            )
        assert chosen.history is not None
        if options.keep_servers:
            self.server.keep_servers(chosen.history.origin)
        if chosen.kind is Kind.DATABASE and self._is_alone():
            echo("Nothing to recover: this server is its zone's only member. Start it if need be.")
            raise click.exceptions.Exit
        own = next((source for source in found if source.kind is Kind.DATABASE), None)
        if own and not options.force:
            is_spare = own in ranked or isinstance(own.fault, DatabaseDamaged)
            if options.is_exact or not is_spare:
                raise StorageError(f"the database {own.location} exists: -f puts it aside")
        if not options.is_exact and (own or not named):
            self._ask_servers(chosen, ranked)
        self._announce(chosen, ranked[0])
        if not (named or options.confirm):
            if not agrees("Rebuild the zone?"):
                echo("Nothing was changed. To rebuild the zone, add --confirm.")
                raise click.exceptions.Exit
            self._ask_servers(chosen, ranked)  # Servers may be back by now.
        return ranked if options.force and not named else [chosen]

    def _open_location(self) -> Candidate | None:
        """Fetch and describe the source that the user has named, if any.

        Without a location and a database, fetch the newest nightly backup for its files.
        """
        options = self._options
        place = options.place()
        if options.location is None:
            _require_zones_key(options.keyring)
            nightly = sources.of_nightly_backups(place.parent, self._scratch, options.keyring)
            for newest in [] if place.exists() else sources.newest_first(list(nightly))[:1]:
                self._fetch(newest.location, None)
            return None
        if options.database is None and Path(options.location).resolve() == place.resolve():
            if (own := next(sources.of_database(place), None)) is None or own.fault:
                raise own.fault if own and own.fault else StorageError(f"{place} has no zone")
            return own
        source = self._fetch(options.location, options.target)
        if options.replace_files and not self._manifest:
            mistake = "--replace-files needs a sealed backup, and no --sqlite"
            if not options.dry_run:
                raise click.UsageError(mistake)
            echo(f"Warning: {mistake}", err=True)
        named = sources.of_fetched(options.location, source)
        self._fetched[named] = source
        return named

    def _fetch(self, location: str, target: Target | None) -> restoring.Source:
        """Fetch a source. The files of the first sealed backup are kept for ``_install``."""
        directory = Path(mkdtemp(dir=self._scratch))
        source, manifest = sources.fetch(location, target, directory, self._options.keyring)
        if self._options.database is None:
            self._manifest = self._manifest or manifest
        return source

    def _install(self) -> None:
        """Install the keys and settings of the sealed backup, if there is one, once."""
        if self._manifest and not self.server.author:
            self.server.install(self._manifest, replace_files=self._options.replace_files)

    def _is_alone(self) -> bool:
        """Return True if the database here already is that of a zone without other servers."""
        if settings(self._options.config_path)[0].federation.solo:
            return True
        owner = identity.read(self._options.place())
        assert owner is not None
        return [member.server_id for member in owner.configuration.members] == [
            owner.state.server_id
        ]

    def _ask_servers(self, chosen: Candidate, ranked: Sequence[Candidate]) -> None:
        """Print which servers are left. Without ``--force``, raise if they are a better way."""
        assert chosen.history is not None
        own = next((source for source in ranked if source.kind is Kind.DATABASE), None)
        environment = settings_if_any(self._options.config_path)[1]
        servers = asyncio.run(
            survivors.find(
                next((source.members for source in ranked if source.members), ()),
                chosen.history,
                own_name=environment.server_name if environment else "",
                own_last=own.position if own and own.history == chosen.history else None,
            )
        )
        for server in servers:
            echo(str(server))
        if objection := survivors.objection(servers, chosen.position):
            if not self._options.force:
                raise click.ClickException(f"{_UNCHANGED}{objection}. --force overrules this.")
            echo(f"Warning: {objection}.", err=True)

    def _announce(self, chosen: Candidate, newest: Candidate) -> None:
        """Print which source is taken, and what that loses."""
        options = self._options
        if options.target not in (None, Target()):
            echo(f"The source is {chosen}, up to {options.target}.")
        elif chosen != newest:
            echo(f"The source is {chosen}, although {newest} is newer.")
        elif options.location in (None, chosen.location):
            echo(f"The source is {chosen}, the newest.")
        else:
            echo(f"The source is {chosen}, the newest. --force takes {options.location} instead.")
        if options.location is None:
            environment = settings(options.config_path)[1]
            echo(
                "Changes that only other servers had are lost. oneadmin gets the password in"
                f" {environment.auth_file}."
            )

    def carry_out(self, choices: Sequence[Candidate]) -> Outcome:
        """Rebuild the zone from the first of ``choices`` that needs no missing key."""
        if _is_in_use(self._options.place()):
            remedy = "Run this as root, or stop" if os.geteuid() else "Stop"
            raise StorageError(
                f"{_UNCHANGED}{self._options.place()} is in use, or cannot be written."
                f" {remedy} the server first"
            )
        *preferred, last = choices
        for source in preferred:
            try:
                return self._rebuild_from(source)
            except KeyMissing as error:
                echo(f"Warning: {source} is left out: {error}", err=True)
        return self._rebuild_from(last)

    def _source_of(self, chosen: Candidate) -> restoring.Source | None:
        """Return the backup or archive ``chosen``, fetched if need be; None for the database."""
        if chosen.kind is Kind.DATABASE or chosen in self._fetched:
            return self._fetched.get(chosen)
        end = Target(history=str(chosen.history)) if chosen.kind is Kind.ARCHIVE else None
        return self._fetch(chosen.location, end)

    def _rebuild_from(self, chosen: Candidate) -> Outcome:
        """Install the zone's files, and make the database from ``chosen``."""
        options = self._options
        source = self._source_of(chosen)
        self._install()
        place = options.place()
        config, environment = settings(options.config_path)
        rebuild = self.server.rebuild
        try:
            if source is None:
                return restoring.rebuild_in_place(place, rebuild, config, options.keyring)
            return restoring.restore(
                source,
                place,
                rebuild=rebuild,
                config=config,
                former=place,
                replace=True,
                environment=environment,
                as_standby=options.standby,
                rollback=options.rollback,
            )
        finally:
            private.give_back(place)

"""``onezone configure``: writes the settings and keys of FireEdge and OneFlow.

These two programs are OpenNebula's web interface and its service orchestrator. A ``Zone`` holds the
facts from which their settings are computed.
"""

import hashlib
import os
from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path

from oned.base import textfiles
from oned.cli.programs.onezone import serversync
from oned.cli.programs.onezone.companions import yaml_text
from oned.cli.programs.onezone.companions.programs import (
    EVERYWHERE,
    FIREEDGE_EVENT_PORT,
    PROGRAMS,
    Program,
    Zone,
)
from oned.cli.programs.onezone.shared_files import SERVICE_KEYS, Change, File
from oned.cli.programs.onezone.shared_files import services as services_of
from oned.cli.settings import default_path, key_directory, server_variables
from oned.cli.terminal import echo
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.session import Session
from oned.config import load_config
from oned.config.publisher import Arguments
from oned.model.accounts import services
from oned.server import service_files
from oned.template import with_attributes


def configure(
    session: Session, names: Iterable[str], config_path: Path, *, open_events: bool, dry_run: bool
) -> None:
    """Write the settings and keys of the programs ``names``, or of all if none is named.

    The settings and keys are computed before the first write. Unless ONE_LOCATION is set, the
    programs' running services are restarted if their files changed. ``open_events`` also opens the
    event port in oned.conf, but oned is not restarted. ``dry_run`` only prints the differences.

    Raises:
        OnedError: a file cannot be read or edited, or serveradmin's password is unknown.
    """
    etc = default_path().parent
    keys = key_directory()
    for directory in (etc, keys.parent):
        if not os.access(directory, os.W_OK):
            raise CommandError(f"{directory} is missing or cannot be written: run this as root")
    programs = [PROGRAMS[name] for name in dict.fromkeys(names)] or list(PROGRAMS.values())
    present = {name: file.content for name, file in serversync.read(keys, SERVICE_KEYS).items()}
    zone = _observe_zone(session, config_path, etc, present)
    oned_conf: list[Change] = []
    if open_events:
        zone, oned_conf = _with_open_events(zone, config_path)
    settings = _changes(
        etc, {k: v for program in programs for k, v in _files(program, zone, etc).items()}
    )
    secrets = {k: v for program in programs for k, v in program.keys(zone, present).items()}
    for program in programs:
        for warning in program.warnings(zone):
            echo(f"Warning: {warning}.", err=True)
    if dry_run:
        for change in (*settings, *oned_conf):
            echo("\n".join(change.difference()))
    else:
        _write(etc, settings)
        _write(config_path.parent, oned_conf)
        _write_forecasts(keys.parent, programs)
    changed = serversync.install_keys(keys, secrets, dry_run=dry_run)
    if dry_run:
        echo(f"Files that differ: {len(settings + oned_conf + changed)}. Nothing was changed.")
        return
    echo("The settings and keys are up to date.")
    if "ONE_LOCATION" not in os.environ:
        serversync.restart(services_of([*settings, *changed]))
    if oned_conf:
        echo("To open the event port: oned drain && systemctl restart opennebula")


def _observe_zone(session: Session, config: Path, etc: Path, keys: Mapping[str, bytes]) -> Zone:
    """Gather the facts about the zone from the API, oned.conf and the .conf files in ``etc``.

    ``config`` is the path of oned.conf. ``keys`` are the existing key files by name, which may hold
    serveradmin's password.
    """
    settings = load_config(config.absolute(), server_variables(config))
    zone_id = session.zone_id()
    zone = session.document("one.zone.info", zone_id)
    paths = {program.stem: etc / f"{program.stem}.conf" for program in PROGRAMS.values()}
    return Zone(
        settings,
        zone_id,
        zone.findtext("NAME") or "",
        zone.findtext("TEMPLATE/ENDPOINT") or "",
        tuple(endpoint.text or "" for endpoint in zone.iterfind("SERVER_POOL/SERVER/ENDPOINT")),
        _password(session, keys),
        {stem: yaml_text.load(_text(path), str(path)) for stem, path in paths.items()},
    )


def _password(session: Session, keys: Mapping[str, bytes]) -> str:
    """Return serveradmin's password: from the API, or else from one of the key files ``keys``.

    Raises:
        CommandError: no candidate matches the password hash that the zone has stored.
    """
    answer = session.document("one.serveradmin.info")
    candidates = [answer.findtext("PASSWORD") or ""]
    for content in keys.values():
        try:
            line = textfiles.first_line(textfiles.decode(content))
        except textfiles.NotText:
            continue
        candidates.append(line.removeprefix(f"{services.NAME}:"))
    for password in filter(None, candidates):
        if hashlib.sha256(password.encode()).hexdigest() == answer.findtext("PASSWORD_SHA256"):
            return password
    raise CommandError(
        "serveradmin's password was changed or imported, and the zone has only its hash. Write"
        f" serveradmin:PASSWORD into {key_directory() / 'sunstone_auth'}, and repeat this command."
        " If it is lost, set a new one with 'oneuser passwd serveradmin --sha256'"
    )


def _text(path: Path) -> str:
    """Read a text file. Return "" if it is missing, and raise ``CommandError`` if unreadable."""
    try:
        return textfiles.read_text(path)
    except FileNotFoundError:
        return ""
    except OSError as error:
        raise CommandError(f"{path} cannot be read: {error.strerror}") from None


def _files(program: Program, zone: Zone, etc: Path) -> dict[str, str]:
    """Return the new text of a program's settings files in ``etc``, by file name.

    That is its .conf file, and also its .env file if the API has a CA that the program must
    trust.
    """
    conf = etc / f"{program.stem}.conf"
    env = etc / f"{program.stem}.env"
    wanted = {k: v for k, v in program.defaults().items() if k not in zone.settings[program.stem]}
    wanted |= program.settings(zone)
    files = {conf.name: yaml_text.with_settings(_text(conf), wanted, str(conf))}
    tls = zone.config.api_tls
    if tls.authority and (zone.config.names_api_certificate or tls.authority.exists()):
        start = f"{program.authority_variable}="
        lines = [line for line in _text(env).splitlines() if not line.startswith(start)]
        files[env.name] = "\n".join([*lines, f'{start}"{tls.authority}"', ""])
    return files


def _with_open_events(zone: Zone, path: Path) -> tuple[Zone, list[Change]]:
    """Plan to publish oned's events on all addresses, at the port that FireEdge expects.

    Return a copy of ``zone`` with that setting, and the change to write to the oned.conf at
    ``path``. The list is empty if the setting is already in place.
    """
    events = zone.config.events
    address = "::" if ":" in zone.host else EVERYWHERE
    options = events.options._replace(address=address, port=FIREEDGE_EVENT_PORT)
    if options == events.options:
        return zone, []
    section = f'HM_MAD = [ ARGUMENTS = "{Arguments().format(options)}" ]'
    config = replace(zone.config, events=replace(events, options=options))
    text = with_attributes(_text(path), section, ["HM_MAD"])
    return replace(zone, config=config), _changes(path.parent, {path.name: text})


def _changes(directory: Path, texts: Mapping[str, str]) -> list[Change]:
    """Return a ``Change`` for each file in ``texts`` that is missing or differs in
    ``directory``.
    """
    old = serversync.read(directory, texts)
    new = {name: File(text.encode()) for name, text in texts.items()}
    return [
        Change(name, old.get(name), file)
        for name, file in new.items()
        if name not in old or old[name].content != file.content
    ]


def _write_forecasts(var: Path, programs: Iterable[Program]) -> None:
    """Create the missing settings files for usage forecasts below ``var``, and print their paths.

    This does nothing unless one of ``programs`` reads them, as FireEdge does.
    """
    if any(it.reads_forecasts for it in programs):
        for path, text in service_files.missing_forecasts(var):
            service_files.write(var, path, text)
            echo(f"{path} written")


def _write(directory: Path, changes: list[Change]) -> None:
    """Write the changed files into ``directory``, back up the old ones, and print the paths."""
    if changes:
        kept = serversync.write(directory, changes)
        for change in changes:
            echo(f"{directory / change.path} written")
        if kept.exists():
            echo(f"The files that were there are in {kept}.")

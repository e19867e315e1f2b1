"""``oned bootstrap``: makes this machine the first server of a new zone."""

import fcntl
import os
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

from oned.base import textfiles
from oned.base.constants import RPC_PORT
from oned.base.errors import JoinError
from oned.cli.client import Client, ClientError
from oned.cli.server import inviting, steps, units
from oned.cli.terminal import echo
from oned.config import default_text, kinds, load_environment, parse_config
from oned.leader_hooks.addresses import Floating
from oned.manual import cite
from oned.net import pki
from oned.net.api_certificates import member_context
from oned.net.endpoint import located
from oned.net.pki.files import load_certificate, write
from oned.server import identity
from oned.server.enrolment import joining, plan
from oned.server.enrolment.invitations import VALID_SECONDS
from oned.server.enrolment.machine import observe
from oned.server.enrolment.open_invitations import OpenInvitations
from oned.server.enrolment.plan import Step
from oned.server.installation import checks, network, settings
from oned.server.installation.choices import Choices
from oned.server.sealing import deposits
from oned.server.sealing.layout import Layout
from oned.storage.sealed.keys import Keyring, RecoveryKey

_ANSWER_SECONDS = 15.0


def bootstrap(
    floating_ip: str,
    config_path: Path,
    choices: Choices,
    *,
    names: Sequence[str],
    servers: int,
    key_file: Path | None,
) -> None:
    """Check this machine, create and start the zone, and print what its administrator needs.

    An interrupted run is continued. After a complete one, only the summary is printed again.

    Args:
        floating_ip: with or without its prefix length.
        config_path: oned.conf, which is completed, or created.
        choices: the options for this server.
        names: the zone's DNS names.
        servers: how many the zone is to have.
        key_file: has the recovery key, or gets a new one. Without it, a new one is printed.
    """
    path = config_path.absolute()
    try:
        names = kinds.Hosts().parse(" ".join(names))
    except ValueError as error:
        raise JoinError(f"--dns-name must be {error}") from None
    joining.require_writable(path, "bootstrap")
    has_unit = units.adopt(path)
    with _alone(path):
        text = _text(path)
        config = parse_config(text, path=path, environ=os.environ)
        layout = Layout(config, load_environment(config))
        machine = observe(layout, os.environ, has_unit=has_unit)
        chosen = plan.bootstrap(machine, delivers_key=bool(key_file) or _is_output_kept())
        if key_file:
            _require_usable(key_file, Keyring.of(path))
        if Step.SETTINGS in chosen:
            text, layout = _prepare(floating_ip, layout, choices, names)
        else:
            environment = replace(layout.environment, server_name=machine.name)
            _require_same(Layout(config, environment), floating_ip, choices, names)

        def write_settings() -> None:
            layout.environment.var.mkdir(parents=True, exist_ok=True)
            write(path, text.encode(), joining.SETTINGS_MODE)

        own: steps.Actions = {
            Step.SETTINGS: write_settings,
            Step.DATABASE: lambda: steps.create_database(layout),
            Step.START: lambda: _start(steps.load(path)),
            Step.RECOVERY_KEY: lambda: _seal(steps.load(path), key_file),
        }
        steps.execute(chosen, path, own)
        if Step.RECOVERY_KEY not in chosen:
            state = "made earlier. If you lack it" if machine.has_sealing_key else "none. For one"
            echo(f"\nRecovery key:  {state}, run 'onedb seal --force --new-key FILE'.")
        _summarize(steps.load(path), servers, has_unit=has_unit)


@contextmanager
def _alone(path: Path) -> Iterator[None]:
    """Wait until no other run uses the directory of oned.conf, or the closest one that exists."""
    descriptor = os.open(next(each for each in path.parents if each.exists()), os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def _text(path: Path) -> str:
    """Return the text of oned.conf, or the defaults with their files beside ``path``."""
    return textfiles.read_text(path) if path.exists() else default_text(path)


def _is_output_kept() -> bool:
    """Return False if what this command prints is thrown away, as a recovery key must not be."""
    with suppress(OSError):
        return not os.path.samestat(os.fstat(sys.stdout.fileno()), Path(os.devnull).stat())
    return True


def _require_usable(key_file: Path, keyring: Keyring) -> None:
    """Raise ``OnedError`` unless ``key_file`` has the zone's recovery key, or could get it."""
    key = RecoveryKey.read(key_file) if key_file.exists() else None
    if keyring.seals() and not (key and keyring.sealing_key() in key.sealing_keys()):
        raise JoinError(
            f"This zone already has a recovery key, which is not in {key_file}. Nothing was"
            " changed. 'onedb seal --force' replaces it"
        )
    if key is None and not os.access(key_file.absolute().parent, os.W_OK):
        raise JoinError(f"{key_file} cannot be written. Nothing was changed")


def _require_same(
    machine: Layout, floating_ip: str, choices: Choices, names: Sequence[str]
) -> None:
    """Raise ``JoinError`` if a repeated run asks for something else than the zone has."""
    config = machine.config
    name = machine.environment.server_name
    floating = settings.floating_of(config)
    own = identity.members(machine.environment).named(name)
    hosts = [urlsplit(own.endpoint).hostname] if own else []
    addresses = [str(form) for each in floating for form in (each.address, each.address.ip)]
    has: dict[str, tuple[Sequence[str | None], Sequence[str | None]]] = {
        "the floating IP": ([floating_ip.strip().strip("[]").lower()], addresses),
        "--interface": ([choices.interface], [each.interface for each in floating]),
        "--name": ([choices.name], [name]),
        "--address": ([choices.address and choices.host(machine.environment)], hosts),
        "--dns-name": (names, config.api_tls.names),
    }
    for option, (asked, present) in has.items():
        if differing := [value for value in asked if value and value not in present]:
            raise JoinError(
                f"This machine already has the database of a zone, which was created without"
                f" {option} {differing[0]}. Nothing was changed. To change a zone's addresses or"
                f" names, see {cite('change-addresses')}"
            )


def _prepare(
    floating_ip: str, present: Layout, choices: Choices, names: Sequence[str]
) -> tuple[str, Layout]:
    """Check the machine, and return the new zone's oned.conf and settings. Nothing is written."""
    path = present.config.path
    interfaces = network.observe_interfaces()
    floating = network.place_floating(floating_ip, choices.interface, interfaces)
    network.require_unassigned(floating, interfaces)
    host = _own_host(present, floating, choices, interfaces)
    needs_ipv6 = ":" in f"{host}{floating.address}"
    text = settings.for_first_server(_text(path), path, floating, names, needs_ipv6=needs_ipv6)
    config = parse_config(text, path=path, environ=os.environ)
    environment = replace(
        load_environment(config),
        server_name=choices.name or present.environment.server_name,
        server_endpoint=f"https://{network.with_port(host, config.port)}/RPC2",
        server_peer=os.environ.get("ONED_SERVER_PEER") or network.with_port(host, config.peer.port),
        zone_endpoint=f"https://{network.with_port(str(floating.address.ip), config.port)}/RPC2",
    )
    machine = Layout(config, environment)
    _check(machine, floating, host, choices)
    return text, machine


def _own_host(
    present: Layout, floating: Floating, choices: Choices, interfaces: network.Interfaces
) -> str:
    """Return the address for the other servers: the chosen one, or the likeliest of the machine."""
    listens = network.as_ip(present.config.peer.listen_address)
    return (
        choices.host(present.environment)
        or (str(listens) if listens and not listens.is_unspecified else "")
        or network.neighbour_of(floating, interfaces)
        or urlsplit(located(present.environment, present.config).server_endpoint).hostname
        or ""
    )


def _check(machine: Layout, floating: Floating, host: str, choices: Choices) -> None:
    """Raise ``JoinError`` unless the server could work here, and print warnings."""
    config = machine.config
    if variables := [name for name in ("ONED_BOOTSTRAP", "ONED_REBUILD") if os.environ.get(name)]:
        raise JoinError(f"{variables[0]} is set, so something else creates this zone: unset it")
    ports = checks.ports_of(config, has_authority=True)
    installed = datetime.fromtimestamp(Path(__file__).stat().st_ctime, UTC)
    faults = [
        *checks.of_ports(ports),
        *checks.of_link(floating),
        *checks.of_vacancy(floating),
        *checks.of_own_address(host),
        *checks.of_listener(config, floating),
        *checks.of_date(datetime.now(UTC), installed),
        *checks.of_disk(machine.environment.var),
    ]
    for warning in (*checks.require(faults, choices.ignored), *checks.doubts(config, ports)):
        echo(f"Warning: {warning}", err=True)


def _seal(machine: Layout, key_file: Path | None) -> None:
    """Hand the recovery key over, and only then seal the backups for it."""
    key = RecoveryKey.read(key_file) if key_file and key_file.exists() else RecoveryKey.generate()
    if key_file and not key_file.exists():
        key.save(key_file)
    echo(f"\nRecovery key:  {key_file or key.identities[0]}")
    advice = "Keep it off the servers" if key_file else "Save it now: it is shown only once"
    echo(f"               {advice}. No backup can be opened without it.")
    sys.stdout.flush()
    deposits.turn_on(machine, key.sealing_keys()[0], machine.folders["ca"])


def _start(machine: Layout) -> None:
    """Start the server, and wait until a login at the floating IP works and others can join."""
    if not steps.start(machine.config, lambda status: status.get("serving")):
        raise JoinError("The server does not serve. See its log, and repeat this command to go on")
    endpoint = identity.zone_endpoint(machine.environment.var / "one.db")
    context = member_context(machine.folders["peers"] / pki.AUTHORITY_CERTIFICATE)
    client = Client(endpoint, steps.login(machine), _ANSWER_SECONDS, context)
    client.wait_until_reachable(_ANSWER_SECONDS)
    try:
        client.call("one.system.version")
    except ClientError as error:
        raise JoinError(
            f"The server runs, but not at the floating IP: {error}. See 'onezone check', and repeat"
            " this command to go on"
        ) from None
    inviting.wait_for_authority(machine)


def _summarize(machine: Layout, servers: int, *, has_unit: bool) -> None:
    """Print the console's address, the login, and the commands for others."""
    config = machine.config
    environment = machine.environment
    url = urlsplit(identity.zone_endpoint(environment.var / "one.db"))
    authority = load_certificate(machine.folders["peers"] / pki.AUTHORITY_CERTIFICATE)
    place = url.hostname if url.port == RPC_PORT else url.netloc
    echo(f"\nThe zone is set up. This server is {environment.server_name}.\n")
    echo(f"Console:       {url.scheme}://{url.netloc}/console/")
    echo(f"Login:         oneadmin, with the password in {environment.auth_file}")
    echo(f"\nOn a client:\n  onezone connect {place} --fingerprint {pki.fingerprint(authority)}")
    if not has_unit:
        option = f"-c {config.path}"
        echo(
            f"\nThis machine lacks the package's units. Run 'oned serve {option}' and"
            f" 'oned pki serve {option}' as services,"
            " and 'oned pki renew' and 'onedb backup' daily."
        )
    missing = servers - len(identity.members(environment).members)
    if missing > 0 and (machine.folders["ca"] / pki.AUTHORITY_KEY).exists():
        invitations = OpenInvitations(machine.folders["ca"])
        now = time.time()
        usable = (each for each in invitations.usable(now) if each.free_seats == missing)
        invitation = next(usable, None) or invitations.create(missing, VALID_SECONDS, now)
        echo(f"\n{inviting.instructions(machine, invitation)}")

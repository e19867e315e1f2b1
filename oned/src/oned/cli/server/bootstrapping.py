"""``oned bootstrap``: makes this machine the first server of a zone with the production profile.

A marker beside oned.conf tells a repeated run from one on a machine with somebody else's zone.
"""

import fcntl
import os
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

from oned.agent.trust import client_context
from oned.base import textfiles
from oned.base.constants import CA_PORT, RPC_PORT
from oned.base.errors import JoinError
from oned.cli.client import Client, ClientError
from oned.cli.polling import attempts
from oned.cli.server import inviting, protecting, units
from oned.cli.settings import settings as load_settings
from oned.cli.terminal import echo
from oned.config import DEFAULT_PATH, default_text, kinds, load_environment, parse_config
from oned.leader_hooks.addresses import Floating
from oned.manual import cite
from oned.net import pki
from oned.net.endpoint import located
from oned.net.pki.files import API_CERTIFICATE, PUBLIC, load_certificate, write
from oned.server import identity
from oned.server.enrolment import first_server, joining
from oned.server.enrolment.invitations import VALID_SECONDS
from oned.server.enrolment.open_invitations import OpenInvitations
from oned.server.enrolment.zone import api_hosts
from oned.server.installation import checks, network, settings
from oned.server.installation.choices import Choices
from oned.server.sealing.layout import Layout
from oned.storage import durability_note
from oned.storage.sealed import keys

MARKER = ".bootstrap"
_BEGUN = b"begun\n"
_DONE = b"done\n"
_START_OVER = f"To start over, see {cite('uninstall#on-bare-metal')}"
_ANSWER_SECONDS = 15.0
_POLL_SECONDS = 0.1


def bootstrap(
    floating_ip: str, config_path: Path, choices: Choices, names: Sequence[str], servers: int
) -> None:
    """Check this machine, create and start the zone, and print what its administrator needs.

    An interrupted run is continued. After a complete one, only the summary is printed again.

    Args:
        floating_ip: with or without its prefix length.
        config_path: oned.conf, which is completed, or created.
        choices: the options for this server.
        names: the zone's DNS names.
        servers: how many the zone is to have.
    """
    path = config_path.absolute()
    try:
        names = kinds.Hosts().parse(" ".join(names))
    except ValueError as error:
        raise JoinError(f"--dns-name must be {error}") from None
    joining.require_writable(path, "bootstrap")
    is_packaged = units.adopt(path)
    marker = path.with_name(MARKER)
    with _alone(path):
        stage = marker.read_bytes() if marker.exists() else b""
        present = _present_settings(path)
        database = present.environment.var / "one.db"
        if stage and identity.read(database):
            machine = Layout(*load_settings(path))
            _require_same(machine, floating_ip, choices, names)
        else:
            if stage != _BEGUN:
                _require_empty(present)
            machine = _create(floating_ip, present, choices, names)
        if stage != _DONE:
            _certify_api(machine)
            protecting.seal(machine)
            _start(machine, is_packaged=is_packaged)
            write(marker, _DONE, PUBLIC)
        elif is_packaged:
            units.systemctl("start", units.UNIT)
        _summarize(machine, servers, is_packaged=is_packaged)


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
    if path.exists():
        return textfiles.read_text(path)
    return default_text().replace(f'"{DEFAULT_PATH.parent}/', f'"{path.parent}/')


def _present_settings(path: Path) -> Layout:
    """Return the machine's settings before any change: the defaults, if it has no oned.conf."""
    config = parse_config(_text(path), path=path, environ=os.environ)
    return Layout(config, load_environment(config))


def _require_empty(machine: Layout) -> None:
    """Raise ``JoinError`` if the machine has, or had, a zone: a new one would hide it."""
    database = machine.environment.var / "one.db"
    if database.exists():
        raise JoinError(
            f"This machine already has a database, {database}. Nothing was changed. 'onezone check"
            f" --all' says what its zone lacks for production, if anything. {_START_OVER}"
        )
    remains = [
        durability_note.path_of(database),
        machine.folders["ca"] / pki.AUTHORITY_KEY,
        *sorted(machine.folders["peers"].glob("*.crt")),
        machine.etc / keys.FOLDER / keys.SEALING_KEY,
    ]
    tls = machine.config.api_tls
    certificate = tls.certificate if tls else machine.etc / "tls" / API_CERTIFICATE
    if not joining.is_users_own(certificate):
        remains.append(certificate)
    if found := [str(path) for path in remains if path.exists()]:
        raise JoinError(
            f"This machine has files of a zone, but not its database: {', '.join(found)}. Nothing"
            " was changed. Join that zone again, or restore its backup."
            f" {_START_OVER}"
        )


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
        "--dns-name": (names, config.api_tls.names if config.api_tls else ()),
    }
    for option, (asked, present) in has.items():
        if differing := [value for value in asked if value and value not in present]:
            raise JoinError(
                f"This machine already has the database of a zone, which was created without"
                f" {option} {differing[0]}. Nothing was changed. To change a zone's addresses or"
                f" names, see {cite('change-addresses')}"
            )


def _create(floating_ip: str, present: Layout, choices: Choices, names: Sequence[str]) -> Layout:
    """Check the machine, and then write oned.conf, the login, the CA and the database."""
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
    authority = machine.folders["ca"]
    environment.var.mkdir(parents=True, exist_ok=True)
    write(path.with_name(MARKER), _BEGUN, PUBLIC)
    write(path, text.encode(), joining.SETTINGS_MODE)
    joining.retire_certificates(config.peer.directory, keep=environment.server_name)
    steps = first_server.decide(first_server.look(config, environment, authority, os.environ))
    first_server.make(steps, config, environment, authority, os.environ)
    return machine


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


def _certify_api(machine: Layout) -> None:
    """Issue the API's certificate for all names and addresses, unless there is one."""
    tls = machine.config.api_tls
    own = identity.members(machine.environment).named(machine.environment.server_name)
    if tls is None or own is None or tls.certificate.exists():
        return
    host = urlsplit(own.endpoint).hostname or own.name
    hosts = network.own_hosts(own.name, host, network.observe_interfaces())
    hosts = api_hosts(machine.config, machine.environment.var / "one.db", hosts)
    authority = pki.load_authority(machine.folders["ca"])
    key = pki.create_key()
    certificate = pki.sign_api(authority, hosts=hosts, key=key.public_key())
    joining.install_api_certificate(tls, key, certificate, authority.trusted_pem)


def _start(machine: Layout, *, is_packaged: bool) -> None:
    """Start the server, protect its credentials, and check it from a client's point of view.

    Without the package's unit, the server runs only for the protection.
    """
    with ExitStack() as stack:
        if is_packaged:
            units.systemctl("enable", units.UNIT)
            units.systemctl("restart", units.UNIT)
        else:
            stack.enter_context(_served(machine))
        protecting.protect_credentials(machine)
    if is_packaged:
        protecting.back_up()
        _require_answers(machine)


@contextmanager
def _served(machine: Layout) -> Iterator[None]:
    """Run the server during the block, as the owner of its state directory."""
    owner = machine.owner() if os.geteuid() == 0 else (None, None)
    server = subprocess.Popen(  # noqa: S603 (ourselves)
        [sys.executable, "-m", "oned", "serve", "-c", str(machine.config.path)],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        user=owner[0],
        group=owner[1],
    )
    try:
        yield
    finally:
        server.terminate()
        server.wait()


def _require_answers(machine: Layout) -> None:
    """Wait until a login through the floating IP works, and the CA's port is open."""
    config = machine.config
    assert config.api_tls is not None
    endpoint = identity.zone_endpoint(machine.environment.var / "one.db")
    context = client_context(config.api_tls.authority)
    client = Client(endpoint, protecting.login(machine), _ANSWER_SECONDS, context)
    client.wait_until_reachable(_ANSWER_SECONDS)
    try:
        client.call("one.system.version")
    except ClientError as error:
        raise JoinError(
            f"The server runs, but not at the floating IP: {error}. See 'onezone check', and repeat"
            " this command to go on"
        ) from None
    for _ in attempts(_ANSWER_SECONDS, _POLL_SECONDS):
        if not list(checks.of_reach(inviting.own_host(machine), [CA_PORT])):
            return
    raise JoinError("No machine can join yet: see 'journalctl -u opennebula-ca'")


def _summarize(machine: Layout, servers: int, *, is_packaged: bool) -> None:
    """Print the console's address, the login, the key's file, and the commands for others."""
    config = machine.config
    environment = machine.environment
    url = urlsplit(identity.zone_endpoint(environment.var / "one.db"))
    key = protecting.key_file(machine)
    authority = load_certificate(machine.folders["peers"] / pki.AUTHORITY_CERTIFICATE)
    place = url.hostname if url.port == RPC_PORT else url.netloc
    echo(f"The zone is set up. This server is {environment.server_name}.\n")
    echo(f"Console:       {url.scheme}://{url.netloc}/console/")
    echo(f"Login:         oneadmin, with the password in {environment.auth_file}")
    if key.exists():
        echo(f"Recovery key:  {key}")
        echo("               Move it off the servers. No backup can be opened without it.")
    else:
        echo("Recovery key:  already taken from this server")
    echo(f"\nOn a client:\n  onezone connect {place} --fingerprint {pki.fingerprint(authority)}")
    if not is_packaged:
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

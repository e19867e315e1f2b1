"""The commands of ``oned``, which set up and run a server, or a whole zone on this machine."""

import os
import sys
from collections.abc import Callable
from pathlib import Path

import click

from oned.base import advice
from oned.base.errors import ConfigError
from oned.cli import startup
from oned.cli.abbreviations import Group
from oned.cli.command import exit_code, run, version_text
from oned.cli.server import pki_commands
from oned.cli.server.options import config_option, default_ca
from oned.cli.settings import default_path, settings
from oned.cli.terminal import echo
from oned.config import (
    default_text,
    load_config,
    load_environment,
    retention,
)
from oned.config.installation import installation_of
lazy from oned.cli.server import (
    bootstrapping,
    draining,
    enrolment,
    inviting,
    joining,
    leading,
    local_commands,
    local_demo,
    moving,
    resetting,
)
lazy from oned.config import ldap
lazy from oned.server import daemon, identity, mysql_copy
lazy from oned.server.installation.choices import Choices

EXIT_FAILURE = 1

_HELP = {"help_option_names": ["-h", "--help"]}


@click.group(cls=Group, context_settings=_HELP)
@click.version_option(None, "-V", "--version", message=version_text("oned"), package_name="oned")
def oned() -> None:
    """OneZone's server: an OpenNebula front-end daemon, kept available by Raft."""


oned.add_command(pki_commands.certificates)


@oned.command()
@config_option
def serve(config_path: Path) -> int:
    """Run a server until SIGTERM or SIGINT."""
    with startup.fast_imports():
        config, environment = settings(config_path)
    startup.import_server()
    advice.declare(installation_of(config, environment))
    return daemon.run(config, environment)


@oned.command()
@config_option
def init(config_path: Path) -> None:
    """Create the database of a new zone, and exit.

    "serve" does this automatically, on a server alone or on the one named by ONED_BOOTSTRAP.
    """
    config, environment = settings(config_path)
    daemon.init(config, environment)
    echo(f"Database created: {environment.var / 'one.db'}")


@oned.command()
@config_option
@click.option("--config-only", is_flag=True, help="Check only oned.conf, as on another machine")
def check(config_path: Path, *, config_only: bool) -> None:
    """Check oned.conf, credentials, certificates and database, as 'serve' does when it starts.

    Warns of slips in oned.conf and of settings that have no effect. Fails on a slip that cuts a
    value, leaves a guard off or concerns what is kept, which 'serve' only logs.
    """
    config = load_config(config_path.absolute(), os.environ)
    hazards = set(config.hazards)
    for warning in config.warnings:
        if warning not in hazards:
            echo(warning, err=True)
    if errors := [*config.hazards, *retention.variable_hazards(os.environ)]:
        raise ConfigError("\n".join(errors))
    if config_only:
        echo(f"{config.path}: valid")
        return
    environment = identity.named(config, load_environment(config))
    advice.declare(installation_of(config, environment))
    identity.check(config, environment)
    if obstacle := mysql_copy.check(config, environment):
        echo(f"Warning: {obstacle}", err=True)
    for warning in identity.warnings(config, environment):
        echo(f"Warning: {warning}", err=True)
    if config.uses_ldap():
        try:
            ldap.load(config.ldap_file)
        except ConfigError as error:  # the server starts, and serves all other users
            echo(f"LDAP logins will fail: {error}", err=True)
    echo(f"{config.path}: valid (server name: {environment.server_name})")


@oned.command("config")
def print_config() -> None:
    """Print an oned.conf with the defaults, each explained."""
    echo(default_text(default_path()), nl=False)


@oned.command()
@config_option
@click.option(
    "--timeout",
    "seconds",
    default=600.0,
    show_default=True,
    type=click.FloatRange(0),
    help="Seconds to wait; then it fails",
)
def drain(config_path: Path, seconds: float) -> int:
    """Wait until this server can stop without harm to its zone, and transfer leadership.

    One server at a time may stop, once all other voters are healthy. Stop or restart it at once:
    "oned drain && systemctl restart opennebula". The Debian package does so when it is upgraded.
    """
    config, environment = settings(config_path)
    if draining.drain(config, environment, seconds):
        echo("This server can stop now")
        return 0
    show = draining.show_command(config.admin)
    echo(f"This server cannot stop without harm to its zone: see '{show}'", err=True)
    return EXIT_FAILURE


@oned.command("reset-admin")
@config_option
@click.option("--second-factor", is_flag=True, help="Also remove oneadmin's second factors")
def reset_admin(config_path: Path, *, second_factor: bool) -> None:
    """Give oneadmin the password in this server's one_auth, and delete its tokens.

    It needs no login. Run it on a running server, as that server's account or as root. In a
    federation without a working master, the password applies only in this zone, and may be replaced
    once there is a master again.
    """
    resetting.reset_admin(*settings(config_path), removes_factor=second_factor)


@oned.command("while-leading", context_settings={"allow_interspersed_args": False})
@config_option
@click.argument("command", nargs=-1, required=True)
def while_leading(config_path: Path, command: tuple[str, ...]) -> int:
    """Run COMMAND only while the server on this machine leads an active zone.

    Run this on every server, and COMMAND runs once in the zone. It is stopped when the server
    steps down or does not answer, and starts beside the next leader three seconds after its
    election. If COMMAND ends by itself, this ends with its exit code. The unit opennebula-flow runs
    OneFlow this way.
    """
    return leading.run_while_leading(load_config(config_path.absolute(), os.environ).admin, command)


@oned.command()
@config_option
def release(config_path: Path) -> None:
    """Remove the floating IP from this machine.

    A server that stops does so itself. The unit opennebula runs this after one that did not.
    """
    daemon.release(load_config(config_path.absolute(), os.environ))


@oned.command()
@config_option
def setup(config_path: Path) -> None:
    """Make this machine the first server of a new zone, unless it has one or has joined one.

    Credentials, the database, the zone's CA and a certificate are made where they are missing.
    Any server gets a certificate for HTTPS, and renews those that have expired or missed a rotation
    of the CA. The unit opennebula runs this before each start.
    """
    enrolment.setup(config_path)


_CHECKS = ("ports", "interface", "address", "clock", "disk", "release")


def _machine_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options of a new server, which override what is found on its machine."""
    for option in (
        click.option(
            "--ignore",
            "ignored",
            multiple=True,
            type=click.Choice(_CHECKS),
            help="Only warn if this check fails; may be repeated",
        ),
        click.option("--interface", metavar="NAME", help="The interface for the floating IP"),
        click.option(
            "--address",
            "own_address",
            metavar="ADDRESS",
            help="This machine's address, for the other servers",
        ),
        click.option("--name", metavar="NAME", help="This server's name (default: the host name)"),
    ):
        command = option(command)
    return command


@oned.command()
@click.argument("floating_ip")
@config_option
@click.option(
    "--servers",
    type=click.IntRange(1, 9),
    default=3,
    show_default=True,
    metavar="N",
    help="How many servers the zone will have",
)
@click.option(
    "--dns-name",
    "dns_names",
    multiple=True,
    metavar="NAME",
    help="A DNS name of the floating IP, for the certificates; may be repeated",
)
@click.option(
    "--recovery-key",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Use the recovery key in this file, or create it there, instead of printing a new one",
)
@_machine_options
def bootstrap(
    *,
    floating_ip: str,
    config_path: Path,
    servers: int,
    dns_names: tuple[str, ...],
    recovery_key: Path | None,
    name: str | None,
    own_address: str | None,
    interface: str | None,
    ignored: tuple[str, ...],
) -> None:
    """Make this machine the first server of a new zone.

    FLOATING_IP is an unused address in the servers' network, which the leader will hold.

    The command first checks the machine, and changes nothing if a check fails. It ends with the
    zone's recovery key, which it shows only once, and the command for the other machines. It is
    safe to repeat.
    """
    choices = Choices(name, own_address, interface, ignored)
    bootstrapping.bootstrap(
        floating_ip, config_path, choices, names=dns_names, servers=servers, key_file=recovery_key
    )


@oned.command()
@click.argument("address")
@config_option
@click.option("--force", is_flag=True, help="Give up a zone that this machine has; it is kept")
@click.option("--no-start", is_flag=True, help="Do not start the server")
@_machine_options
def join(
    address: str,
    config_path: Path,
    *,
    force: bool,
    no_start: bool,
    name: str | None = None,
    own_address: str | None = None,
    interface: str | None = None,
    ignored: tuple[str, ...] = (),
) -> None:
    """Make this machine a server of a zone.

    "oned bootstrap" and "oned invite" print the whole command: ADDRESS is the server that has the
    zone's CA, and a token is read from standard input. The machine is checked first. It then gets
    certificates, credentials, oned.conf and the hook scripts from there, and its data from the
    leader. It is safe to repeat.

    With a token of "onezone server-add", the server's name and address are those given there.
    """
    choices = Choices(name, own_address, interface, ignored)
    joining.join(enrolment.address(address), config_path, choices, force=force, start=not no_start)


@oned.command()
@config_option
@click.option(
    "--servers",
    type=click.IntRange(1, 8),
    metavar="N",
    help="How many machines it admits (default: what a zone of three lacks, or one)",
)
@click.option(
    "--valid-for",
    metavar="TIME",
    help="How long it works, such as 10min or 2d; at most a week (default: 1h)",
)
@click.option(
    "--recovery-key",
    type=click.Path(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="First bring the zone's CA to this server, because its own is lost",
)
@click.option("--revoke", is_flag=True, help="Revoke all tokens instead")
def invite(
    config_path: Path,
    servers: int | None,
    valid_for: str | None,
    recovery_key: Path | None,
    *,
    revoke: bool,
) -> None:
    """Print the command that joins further machines to this zone, with a new token.

    Run it as root on the server that has the zone's CA, which is the first one. Anyone with the
    token can take full control of the zone.
    """
    if revoke and (servers or valid_for or recovery_key):
        raise click.UsageError("--revoke takes no other option")
    if revoke:
        inviting.revoke(config_path)
    else:
        inviting.invite(config_path, servers, valid_for, recovery_key)


@oned.command()
@click.argument("addresses", nargs=-1, metavar="NAME=ADDRESS...")
@config_option
@click.option(
    "--peer",
    "peers",
    multiple=True,
    metavar="NAME=HOST:PORT",
    help="A server's new peer port, if that is not at the host of its API; may be repeated",
)
def move(addresses: tuple[str, ...], config_path: Path, peers: tuple[str, ...]) -> None:
    """Give servers of this zone new addresses. This needs no quorum.

    Stop the servers that move, run the same command on every server of the zone, and start them.
    ADDRESS is a host name, an IP address, or the whole URL of the API. The command can be repeated,
    also to correct an address.
    """
    moving.move(*settings(config_path), default_ca(), addresses, peers)


@oned.command()
@click.option(
    "--dir",
    "directory",
    type=click.Path(path_type=Path, file_okay=False),
    default="zone",
    show_default=True,
    help="Directory of the zone",
)
@click.option(
    "--zones",
    type=click.IntRange(1, 4),
    default=1,
    show_default=True,
    help="Federate this many zones; the others are in zone-2, zone-3 … of the directory",
)
@click.option(
    "--examples",
    is_flag=True,
    help="Also add groups, users, ISOs, networks and a backup datastore, to try the console",
)
def demo(directory: Path, zones: int, *, examples: bool) -> None:
    """Start a cloud on this machine: three servers, simulated hosts and running VMs.

    It needs no root, and listens on free loopback ports. Run it again to restart stopped servers;
    "oned zone down --dir zone" stops them.
    """
    local_demo.run(directory, zones, examples=examples)


@oned.group("zone", cls=Group, path="oned zone")
def zone() -> None:
    """Run a whole zone on this machine, for trials and tests."""


_directory_option = click.option(
    "--dir",
    "directory",
    type=click.Path(path_type=Path, file_okay=False),
    required=True,
    help="Directory of the zone",
)


@zone.command("up")
@_directory_option
@click.option(
    "--servers",
    type=click.IntRange(1, 9),
    metavar="N",
    help="How many servers (3 in a new zone)",
)
@click.option(
    "--base-port",
    type=click.IntRange(1024, 65000),
    metavar="PORT",
    help="Server i listens at PORT+10i (XML-RPC), +2 (peers), +3 (admin), and all at PORT+4;"
    " free ports unless given",
)
@click.option(
    "--election-timeout-ms",
    type=click.IntRange(10, 60000),
    metavar="MS",
    help="Raft timer of new servers, instead of the default",
)
@click.option("--tls", is_flag=True, help="Give new servers https:// endpoints")
def zone_up(
    *,
    directory: Path,
    servers: int | None,
    base_port: int | None,
    election_timeout_ms: int | None,
    tls: bool,
) -> None:
    """Create a zone, or start its stopped servers."""
    local_commands.up(
        directory,
        servers=servers,
        base_port=base_port,
        election_timeout_ms=election_timeout_ms,
        tls=tls,
    )


@zone.command("down")
@_directory_option
def zone_down(directory: Path) -> None:
    """Stop the servers of a zone; "up" starts them again."""
    local_commands.down(directory)


@zone.command("status")
@_directory_option
def zone_status(directory: Path) -> int:
    """Show the servers of a zone; fails unless all run and one leads."""
    return 0 if local_commands.show(directory) else EXIT_FAILURE


def main() -> None:
    """Run ``oned``."""
    if sys.argv[1:2] == ["serve"]:  # A server's log needs the traceback of a bug.
        sys.exit(exit_code(oned, "oned", failure=EXIT_FAILURE))
    run(oned, "oned", failure=EXIT_FAILURE)

"""``oned move``: records new addresses of servers on this machine."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

from oned.base.errors import ConfigError, OnedError
from oned.cli.terminal import echo
from oned.cli.toolkit.own_zone import local_status
from oned.config import Config, Environment
from oned.server import identity
from oned.server.enrolment import renewal
from oned.server.moves import displacement, plan


def move(
    config: Config,
    environment: Environment,
    authority: Path,
    addresses: Sequence[str],
    peers: Sequence[str],
) -> None:
    """Save servers' new addresses, renew the API's certificate if needed, and print the next steps.

    ``addresses`` and ``peers`` are NAME=ADDRESS words, for the API and for the peer port.

    Raises:
        OnedError: the move is refused, and nothing was changed.
    """
    if environment.pod_name:
        raise ConfigError("a pod keeps its DNS name, and needs no move when its address changes")
    if not addresses and not peers:
        raise ConfigError("name the servers that move, such as: oned move server-0=192.0.2.1")
    name = environment.server_name
    owner = identity.read(environment.var / "one.db")
    if owner is None or config.federation.solo:
        raise ConfigError(
            "this machine has no database of a zone with servers, and needs no move. If it is to"
            " join one, run this on the other servers"
        )
    pending = plan.read(environment.var)
    moves = plan.plan(owner.configuration, pending, _by_name(addresses), _by_name(peers))
    before, after = (plan.applied(owner.configuration, some) for some in (pending, moves))
    is_running = bool(local_status(config.admin))
    if is_running and before.named(name) != after.named(name):
        raise ConfigError(f"{name} itself moves: stop it first, with 'systemctl stop opennebula'")
    own = owner.configuration.named(name)
    if (
        not is_running
        and own
        and asyncio.run(displacement.answers(own, config.peer.directory, name))
    ):
        raise ConfigError(
            f"{name} still runs at {own.peer_endpoint}, so this machine is a copy of it. To move"
            " the server, stop the original for good. For a separate zone, restore a backup with"
            " 'onedb restore --first-server'"
        )
    if moves != pending:
        plan.save(environment.var, moves)
    for member in after.members:
        verb = "stays at" if member in owner.configuration.members else "moves to"
        echo(f"{member.name} {verb} {member.endpoint}, peer port {member.peer_endpoint}")
    if detail := plan.contradiction(after, environment):
        echo(f"Warning: {name} {detail}: correct it in oned.env", err=True)
    _renew_certificate(config, environment, authority)
    if after != owner.configuration:
        echo("Run the same command on every other server, and start those that are stopped.")


def _by_name(words: Sequence[str]) -> dict[str, str]:
    """Parse NAME=ADDRESS words into a dict. Raise ``ConfigError`` for bad or conflicting ones."""
    addresses: dict[str, str] = {}
    for word in words:
        name, _, address = word.partition("=")
        if not address:
            raise ConfigError(f'"{word}": must be NAME=ADDRESS, such as server-0=192.0.2.1')
        if addresses.setdefault(name, address) != address:
            raise ConfigError(f"{name} is given two addresses")
    return addresses


def _renew_certificate(config: Config, environment: Environment, authority: Path) -> None:
    """Renew the API's certificate if it lacks the new address, and warn if that fails.

    The peer certificate needs no change, because peers do not check its host names.
    """
    try:
        if renewal.unnamed_hosts(config, environment):
            source = renewal.find_source(config, environment, authority, None)
            for path in renewal.renew(config, environment, source):
                echo(f"Renewed: {path}")
    except OnedError as error:
        echo(f"Warning: {error}", err=True)
    if hosts := renewal.unnamed_hosts(config, environment):
        echo(
            f"Warning: the API's certificate does not name {', '.join(hosts)}. Run 'oned pki renew'"
            " once the server with the CA has moved and runs, or install one from your own CA",
            err=True,
        )

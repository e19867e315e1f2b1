"""Edits the text of oned.conf. Comments, and all that the user has set, stay as they are."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from oned.base.errors import JoinError
from oned.config import AUTO, Config, parse_config
from oned.leader_hooks.addresses import Floating, named_addresses
from oned.net import pki
from oned.net.pki.files import API_CERTIFICATE, API_KEY
from oned.server.installation import network
from oned.template import Template, Vector, with_attributes

_HOOKS = {"RAFT_LEADER_HOOK": "leader", "RAFT_FOLLOWER_HOOK": "follower"}
_ANY_IPV4 = "0.0.0.0"  # noqa: S104


def for_first_server(
    text: str, path: Path, floating: Floating, names: Sequence[str], *, needs_ipv6: bool
) -> str:
    """Return oned.conf for a new zone.

    Args:
        text: the machine's present oned.conf.
        path: where that is.
        floating: the zone's floating IP.
        names: the zone's DNS names.
        needs_ipv6: the server must listen at an IPv6 address.

    Raises:
        OnedError: ``text`` is invalid, or its leader hook does not move this floating IP.
    """
    config = parse_config(text, path=path)
    if config.leader_hook is None:
        text = _with_hooks(text, [floating], command="vip")
    elif floating.address.ip not in {each.address.ip for each in floating_of(config)}:
        raise JoinError(
            f"{path} has a RAFT_LEADER_HOOK that does not name {floating.address.ip}: remove it and"
            " RAFT_FOLLOWER_HOOK, or give that hook's floating IP"
        )
    text = _with_items(text, "FEDERATION", {"SERVER_ID": AUTO})
    if needs_ipv6:
        text = with_ipv6(text, config)
    if not config.names_api_certificate:
        folder = config.path.with_name("tls")
        files = {"CERTIFICATE": API_CERTIFICATE, "KEY": API_KEY, "CA": pki.AUTHORITY_CERTIFICATE}
        text = _with_items(text, "API_TLS", {key: folder / name for key, name in files.items()})
    return _with_items(text, "API_TLS", {"NAMES": " ".join(names)}) if names else text


def with_ipv6(text: str, config: Config) -> str:
    """Return ``text`` with each listener on all IPv4 addresses listening on IPv6 too."""
    if config.listen_address == _ANY_IPV4:
        text = with_attributes(text, 'LISTEN_ADDRESS = "::"', ["LISTEN_ADDRESS"])
    for name, section in (("PEER", config.peer), ("ADMIN", config.admin)):
        if section.listen_address == _ANY_IPV4:
            text = _with_items(text, name, {"LISTEN_ADDRESS": "::"})
    return text


def with_own_interfaces(
    text: str, config: Config, interfaces: network.Interfaces, given: str | None = None
) -> str:
    """Return another server's oned.conf with this machine's interfaces in the hooks.

    ``given`` replaces the interface of the first floating IP.

    Raises:
        JoinError: this machine has no interface for a floating IP, or ``given`` has no use.
    """
    theirs = floating_of(config)
    if given and not theirs:
        raise JoinError("--interface has no use here: the zone's hooks name no floating IP")
    own = [
        Floating(
            network.choose_interface(
                each.address,
                given if each.interface == theirs[0].interface else None,
                interfaces,
                each.interface,
            ),
            each.address,
        )
        for each in theirs
    ]
    if tuple(own) == theirs or config.leader_hook is None:
        return text
    return _with_hooks(text, own, command=config.leader_hook.command)


def floating_of(config: Config) -> tuple[Floating, ...]:
    """Return the floating IPs that the leader hook names."""
    return named_addresses(config.leader_hook.arguments.split() if config.leader_hook else [])


def _with_hooks(text: str, addresses: Sequence[Floating], *, command: str) -> str:
    """Return ``text`` with hooks that move ``addresses``. A missing hook gets ``command``."""
    pairs = " ".join(f"{each.interface} {each.address}" for each in addresses)
    for name, side in _HOOKS.items():
        items = {"COMMAND": _items(text, name).get("COMMAND", command)}
        text = _with_items(text, name, items | {"ARGUMENTS": f"{side} {pairs}"})
    return text


def _with_items(text: str, name: str, items: Mapping[str, object]) -> str:
    """Return ``text`` with these items in the vector ``name``, which is added if it is missing."""
    present = _items(text, name)
    wanted = present | {key: str(value) for key, value in items.items()}
    if wanted == present:
        return text
    source = Template()
    source.set(name, Vector(wanted))
    return with_attributes(text, source.to_text(), [name])


def _items(text: str, name: str) -> dict[str, str]:
    """Return the items of the vector ``name`` in oned.conf, or {} if it is missing."""
    vector = parse_config(text, path=Path("oned.conf")).attributes.vector(name)
    return dict(vector.items()) if vector else {}

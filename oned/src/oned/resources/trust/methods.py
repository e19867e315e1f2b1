"""The API methods for SSH keys of machines. OpenNebula has none of them.

A handler that asks the leader is interrupted, and runs again from its start with the answer.
"""

from collections.abc import Mapping
from typing import Any, TypedDict, cast

from oned.agent.protocol import Query
from oned.model.activation import SURVEY
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, unauthorized
from oned.model.calls.registry import Parameter, Registry, Type, string
from oned.model.pools import xml
from oned.model.tables import rows
from oned.model.tables.orders import SSH, Target
from oned.resources.datastores import Datastore
from oned.resources.hosts import outlines, ssh_keys
from oned.resources.hosts.model import OFFLINE, Host
from oned.resources.hosts.ssh_keys import HOST_KEYS, HostKey
from oned.resources.markets.model import Marketplace
from oned.resources.trust import scripts

SCAN = "scan-ssh"
"""The query that the leader answers with a ``Scan``, for the machine ``name``."""

NAMES_MAX = 100
"""The most machines that one call introduces."""

_RIGHTS = ("group oneadmin",)
_HOSTS = rows.loose(Host.KIND.table, "SELECT body FROM host_pool")
_DATASTORES = rows.loose(Datastore.KIND.table, "SELECT body FROM datastore_pool")
_MARKETS = rows.loose(Marketplace.KIND.table, "SELECT body FROM marketplace_pool")
_STORAGE_ATTRIBUTES = ("BRIDGE_LIST", "RESTIC_SFTP_SERVER", "RSYNC_HOST")


class Scan(TypedDict):
    """What the leader finds in its SSH files, and on a machine's SSH port.

    Attributes:
        zone_key: the public key with which the zone logs in.
        known: the machine's stored key, or else its keys in the leader's ``known_hosts``.
        offered: the host key that the machine shows; empty unless the query ``connects``.
    """

    zone_key: str
    known: list[str]
    offered: str


def register(registry: Registry) -> None:
    registry.write(
        "one.host.scan",
        _scan,
        Parameter("name", Type.STRING, ""),
        rights=_RIGHTS,
        summary="Show the zone's public SSH key as XML. With a name, also the host key that"
        " this machine offers, and whether the zone knows it (not in OpenNebula)",
    )
    registry.write(
        "one.host.introduce",
        _introduce,
        string("names"),
        rights=_RIGHTS,
        summary="Exchange the SSH keys of these machines and all others, and list"
        " the failures as XML. Spaces separate the names (not in OpenNebula)",
    )
    registry.write(
        "one.host.trust",
        _trust,
        *(string("name"), string("key"), Parameter("replace", Type.BOOLEAN, False)),
        rights=_RIGHTS,
        summary="Store a machine's SSH host key for all servers. Another key than the known"
        " one needs replace (not in OpenNebula)",
    )
    registry.write(
        "one.host.forget",
        _forget,
        string("name"),
        rights=_RIGHTS,
        summary="Remove a machine's SSH keys from the zone and from its other machines, and"
        " list the failures as XML (not in OpenNebula)",
    )


def _scan(call: Call, name: str) -> str:
    """Return ``HOST_SCAN`` XML. Refuse if the leader cannot reach the machine ``name``.

    Its STATE is NEW if the zone has no key for the name, KNOWN if it has the offered one, and
    otherwise CHANGED. CAN_STORE, always 1, tells clients that they can call ``one.host.trust``.
    """
    _authorize(call)
    name = name and _valid(name)
    scan = _ask_scan(call, name, connects=bool(name))
    fields: dict[str, object] = {"ZONE_KEY": scan["zone_key"]}
    if name:
        known = scan["known"]
        fields |= {
            "KEY": scan["offered"],
            "FINGERPRINT": ssh_keys.fingerprint(scan["offered"]),
            "STATE": "KNOWN" if scan["offered"] in known else "CHANGED" if known else "NEW",
            "CAN_STORE": 1,
        }
    return xml.record("HOST_SCAN", fields)


def _trust(call: Call, name: str, text: str, replace: bool) -> str:
    """Store a machine's host key, and return its fingerprint.

    Without ``replace``, refuse if the zone or the leader's ``known_hosts`` has another key for it.
    """
    _authorize(call)
    name = _valid(name)
    if (key := ssh_keys.parse(text)) is None:
        raise action_error(
            "This is no Ed25519, ECDSA or RSA public key. Give the content of a file such as"
            " /etc/ssh/ssh_host_ed25519_key.pub",
            attribute="key",
        )
    stored = _stored(call, name)
    if not replace:
        known = [stored] if stored else _ask_scan(call, name, connects=False)["known"]
        if known and key not in known:
            raise action_error(
                f"The zone knows another host key for {name}. Replace it only if you know why it"
                f" changed: onehost trust --replace {name}"
            )
    if not stored and HOST_KEYS.count(call.reader) >= ssh_keys.KEYS_MAX:
        raise action_error(
            f"A zone stores {ssh_keys.KEYS_MAX} host keys at most. Remove some: onehost forget NAME"
        )
    if key != stored:
        with Draft(call) as draft:
            draft.put(HOST_KEYS, HostKey(name, key))
    return ssh_keys.fingerprint(key)


def _introduce(call: Call, text: str) -> str:
    """Exchange the keys of the named machines with all machines, and return the failures as XML.

    Hypervisors accept only each other, and lose any keys of storage hosts that they have.
    A machine that fails is left out, and does not hold up the others.
    """
    _authorize(call)
    names = sorted({_valid(name) for name in text.split()})
    if not 0 < len(names) <= NAMES_MAX:
        raise action_error(f"Name 1 to {NAMES_MAX} machines", attribute="names")
    machines, failures = _contactable(call, names)
    outputs = _run(call, dict.fromkeys(machines, scripts.COLLECT), failures)
    keys = {name: scripts.collected(output) for name, output in sorted(outputs.items())}
    everyone = {name: found for name, found in keys.items() if found}
    failures |= {name: "It has printed no usable key." for name in keys if name not in everyone}
    if named := {name: everyone[name] for name in names if name in everyone}:
        barred = _storage_hosts(call, everyone)
        by_role = {
            (is_named, is_storage): scripts.distribute(
                everyone if is_named else named, barred=() if is_storage else sorted(barred)
            )
            for is_named in (False, True)
            for is_storage in (False, True)
        }
        _run(call, {name: by_role[name in named, name in barred] for name in everyone}, failures)
    return _document(failures)


def _forget(call: Call, name: str) -> str:
    """Remove a machine's keys from all other machines and the zone, and return the failures as XML.

    Refuses while the machine is a host, or is in a BRIDGE_LIST. It can be repeated.
    """
    _authorize(call)
    name = _valid(name)
    if name in _in_use(call):
        raise action_error(
            f"The zone still uses {name}. First delete that host, and take it out of every"
            " datastore's BRIDGE_LIST"
        )
    machines, failures = _contactable(call, [])
    script = scripts.distribute({}, [name])
    _run(call, {other: script for other in machines if other != name}, failures)
    if _stored(call, name):
        with Draft(call) as draft:
            draft.delete(HOST_KEYS, name)
    else:
        call.warn(f"The zone had no host key for {name}.")
    return _document(failures)


def _authorize(call: Call) -> None:
    """Refuse a caller outside the group oneadmin: a trusted machine may log in to all hosts."""
    if not call.caller.is_admin:
        raise unauthorized(call.caller.uid, "Only the group oneadmin may manage hosts' SSH keys")


def _valid(name: str) -> str:
    """Return a machine's name, or refuse it if it is invalid."""
    if not ssh_keys.NAME.fullmatch(name):
        raise action_error(
            "A machine is named by a host name or an IP address, of at most 128 characters",
            attribute="name",
        )
    return name


def _stored(call: Call, name: str) -> str:
    """Return a machine's stored host key, or ""."""
    row = HOST_KEYS.get(call.reader, name)
    return row.body if row else ""


def _ask_scan(call: Call, name: str, *, connects: bool) -> Scan:
    """Have the leader read its SSH files. With ``connects``, it also fetches the machine's key."""
    return cast("Scan", _ask(call, query=SCAN, name=name, connects=connects))


def _ask(call: Call, **query: object) -> Mapping[str, Any]:
    """Return the details of the leader's answer to a query, or refuse if it has none."""
    result = call.reader.ask(Target(SSH, ""), cast("Query", query))
    if result["outcome"] != "done":
        raise action_error(result["message"])
    return result["details"]


def _in_use(call: Call) -> dict[str, bool]:
    """Return the names of the real hosts and storage hosts, each with whether it is offline."""
    machines: dict[str, bool] = {}
    for (body,) in call.reader.rows(_DATASTORES.sql):
        if not (datastore := Datastore.parse(str(body))).is_dummy:
            machines |= dict.fromkeys(datastore.bridges, False)
    for (body,) in call.reader.rows(_HOSTS.sql):
        host = outlines.parse(str(body))
        if host.target and host.target.driver == SSH:
            machines[host.name] = host.state == OFFLINE
    return {name: is_off for name, is_off in machines.items() if ssh_keys.NAME.fullmatch(name)}


def _storage_hosts(call: Call, answers: Mapping[str, scripts.Keys]) -> set[str]:
    """Return the machines that may not log in to hypervisors.

    These are the machines, other than hosts, that a datastore or marketplace names or that lack
    libvirt. So a machine's own word counts only until the zone has a use for it.
    """
    names = {name for name, keys in answers.items() if not keys.has_libvirt}
    for pool, kind in ((_DATASTORES, Datastore), (_MARKETS, Marketplace)):
        for (body,) in call.reader.rows(pool.sql):
            template = kind.parse(str(body)).template
            names.update(*(template.get(key).split() for key in _STORAGE_ATTRIBUTES))
    hosts = {outlines.parse(str(body)).name for (body,) in call.reader.rows(_HOSTS.sql)}
    return set(filter(ssh_keys.NAME.fullmatch, names - hosts))


def _contactable(call: Call, named: list[str]) -> tuple[list[str], dict[str, str]]:
    """Return the ``named`` machines and all others, and a failure for each that is left out.

    Those are the offline hosts, which the zone contacts only if they are named.
    """
    in_use = _in_use(call)
    offline = {name for name, is_offline in in_use.items() if is_offline} - {*named}
    machines = {*named, *in_use, *ssh_keys.read_all(call.reader)} - offline
    return sorted(machines), dict.fromkeys(offline, "It is offline.")


def _run(call: Call, by_machine: Mapping[str, str], failures: dict[str, str]) -> dict[str, str]:
    """Run scripts on machines, and return the outputs of those that succeed.

    The others are added to ``failures``.
    """
    if not by_machine:
        return {}
    details = _ask(call, query=SURVEY, scripts=by_machine)
    failures |= details["errors"]
    outputs = {}
    for name, output in details["outputs"].items():
        if scripts.has_succeeded(output):
            outputs[name] = output
        else:
            failures[name] = f"Cannot update oneadmin's ~/.ssh: {' '.join(output[-300:].split())}"
    return outputs


def _document(failures: Mapping[str, str]) -> str:
    """Render the machines that were left out, with the reasons, as ``HOST_FAILURES`` XML."""
    records = (
        xml.record("FAILURE", {"NAME": name, "TEXT": xml.printable(text)})
        for name, text in sorted(failures.items())
    )
    return f"<HOST_FAILURES>{''.join(records)}</HOST_FAILURES>"

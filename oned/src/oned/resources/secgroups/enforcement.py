"""Builds each host's firewall rule set, and records how much of it the host has confirmed.

A ``Ports`` row has the filtered NICs of one VM on one host. A change of a group's rules, or of the
address ranges that they name, writes one row, however many VMs have the group.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from oned.agent.protocol.rulesets import Port, Ruleset
from oned.model import comparison
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.slices import QUERY, Steps
from oned.model.tables import rows
from oned.model.tables.entry import Reader
from oned.resources.networks import ranges
from oned.resources.secgroups import peers, shares
from oned.resources.secgroups.compiled import Compiler
from oned.resources.secgroups.model import (
    DEFAULT,
    ERROR,
    ERRORS,
    GENERATIONS,
    LOADED,
    OUTDATED,
    PORTS,
    UPDATED,
    WITHHELD,
    Generation,
    LoadError,
    Ports,
)

IP_KEYS = ranges.IP_KEYS

PAGE = 1024
"""Rows that are read in one step."""

_HOSTS = rows.search(
    PORTS.name,
    "SELECT DISTINCT host_id FROM firewall_ports UNION SELECT host_id FROM firewall_generations"
    " UNION SELECT host_id FROM firewall_errors ORDER BY 1",
)
_ON_HOST = rows.loose(
    PORTS.name,
    "SELECT vm, uid, ports.body, is_confirmed FROM firewall_ports AS ports"
    " CROSS JOIN vm_pool INDEXED BY vm_pool_access ON oid = vm"
    " WHERE host_id = ? AND vm > ? ORDER BY vm LIMIT 64",
)
_STATES = (
    "SELECT members.vm, ports.host_id, is_confirmed, ports.host_id IS NULL AND EXISTS"
    " (SELECT 1 FROM placements WHERE vm = members.vm AND placements.host_id >= 0),"
    " (SELECT digest FROM firewall_generations WHERE host_id = ports.host_id AND group_id = ?1),"
    " EXISTS (SELECT 1 FROM firewall_errors WHERE host_id = ports.host_id)"
    " FROM (SELECT vm FROM secgroup_vms"
    " WHERE group_id = ?1 AND vm > ?2{} ORDER BY vm LIMIT ?3) AS members"
    " LEFT JOIN firewall_ports AS ports ON ports.vm = members.vm AND instr(body, ?4) ORDER BY 1"
)
_MEMBERS = rows.loose(PORTS.name, _STATES.format(""))
_SOME_MEMBERS = rows.loose(
    PORTS.name, _STATES.format(" AND vm IN (SELECT value FROM json_each(?5))")
)


class Wanted(NamedTuple):
    """A host's rule set.

    Attributes:
        generations: of each of its groups.
        unconfirmed: the rows to store once the host has it: the new ones, and all withheld ones.
    """

    ruleset: Ruleset
    generations: dict[int, str]
    unconfirmed: list[Ports]


def hosts(reader: Reader) -> list[int]:
    """Return the hosts that have rules, or should have some."""
    return [int(oid or 0) for (oid,) in reader.rows(*_HOSTS())]


def build(
    call: Call, host_id: int, compiler: Compiler, left_out: set[int] | None = None
) -> Steps[Wanted]:
    """Return a host's rule set, with the generations and rows to store once the host has loaded it.

    VMs whose rules exceed the host's size limit get ports that block their traffic. After a restore
    of the zone, a host may have newer filters for a VM than the database. Such a VM is omitted, so
    that the host keeps its filters, and its ID is added to ``left_out``.
    """
    may_differ = _may_differ(call, host_id)
    port_rows = []
    by_user = dict[int, dict[int, dict[str, Port]]]()
    for uid, row in _on_host(call, host_id):
        if may_differ(row.vm):
            if left_out is not None:
                left_out.add(row.vm)
            continue
        port_rows.append(row)
        by_user.setdefault(uid, {})[row.vm] = ports_of(row)
        yield len(row.body) // 4
    admitted = yield from shares.admit(compiler, by_user)
    ports = {
        tap: port if vm in admitted else shares.closed(port)
        for vms in by_user.values()
        for vm, vm_ports in vms.items()
        for tap, port in vm_ports.items()
    }
    ruleset = Ruleset(ports=ports, groups={}, networks={})
    generations = {}
    for oid in _group_ids(ports.values()):
        generations[oid] = yield from compiler.generation(oid)
        group = yield from compiler.group(oid)
        ruleset["groups"][str(oid)] = group.rules
        for network_id in group.network_ids:
            ruleset["networks"][str(network_id)] = (yield from compiler.network(network_id)).ranges
    yield from _drop_detached(call, host_id, ports)
    for port in ports.values():
        if "peers" in port:  # Its key names the network, or a reservation's parent.
            served = yield from compiler.served(peers.network_of(port["peers"]))
            if served.gateway:
                port["gateway"] = served.gateway
        if key := (yield from shares.admitted_peers(compiler, port)):
            macs = (yield from compiler.peers(peers.network_of(key))).get(key)
            ruleset.setdefault("peers", {})[key] = macs
        else:
            port.pop("peers", None)
    unconfirmed = [
        row._replace(is_confirmed=LOADED if row.vm in admitted else WITHHELD)
        for row in port_rows
        if row.vm not in admitted or row.is_confirmed != LOADED
    ]
    return Wanted(ruleset, generations, unconfirmed)


def _may_differ(call: Call, host_id: int) -> Callable[[int], bool]:
    """Return a predicate that tells if the host may have newer settings of a VM than the zone.

    That happens only after a restore: the VM's record on the host differs, or is still unread.
    """
    reader = call.reader
    if not comparison.was_restored(reader):
        return lambda _vm_id: False
    awaited = comparison.awaited(reader) if comparison.is_open(reader) else []
    is_unread = any(source.is_shared or source.host_id == host_id for source in awaited)

    def may_differ(vm_id: int) -> bool:
        """Return True if the VM differs from the restored database, or that is not known yet."""
        standing = comparison.standing(reader, vm_id)
        return standing is comparison.Standing.DIFFERS or (is_unread and standing.is_undecided)

    return may_differ


def _on_host(call: Call, host_id: int) -> Iterator[tuple[int, Ports]]:
    """Yield (owner's ID, ``Ports`` row) for each VM with ports on a host, ordered by VM."""
    last = -1
    while page := call.reader.rows(*_ON_HOST(host_id, last)):
        for vm, uid, body, state in page:
            yield int(uid or 0), Ports(last := int(vm or 0), host_id, str(body), int(state or 0))


def _drop_detached(call: Call, host_id: int, ports: dict[str, Port]) -> Steps[None]:
    """Reread a host's rows, and remove from ``ports`` the groups that their NICs have lost.

    A group that left a NIC while ``build`` paused may have got rules that the NIC must never have.
    """
    for _, row in _on_host(call, host_id):
        for tap, now in ports_of(row).items():
            if tap in ports and ports[tap]["groups"] != now["groups"]:
                ports[tap]["groups"] = [it for it in ports[tap]["groups"] if it in now["groups"]]
        yield len(row.body) // 4


def ports_of(row: Ports) -> dict[str, Port]:
    """Decode a row's ports, by the name of their tap device."""
    ports: dict[str, Port] = json.loads(row.body)
    return ports


def _group_ids(ports: Iterable[Port]) -> list[int]:
    """Return the sorted IDs of all security groups of these ports."""
    return sorted(map(int, {oid for port in ports for oid in port["groups"]}))


def unconfirmed_groups(
    call: Call, host_id: int, generations: dict[int, str]
) -> list[tuple[int, str | None]]:
    """Return (group ID, generation) where ``generations`` differs from what a host confirmed.

    The generation is None for a group that the host no longer needs.
    """
    stored = {it.group_id: it.digest for it in GENERATIONS.find(call.reader, host_id=host_id)}
    differing = {oid for oid, _ in stored.items() ^ generations.items()}
    return [(oid, generations.get(oid)) for oid in sorted(differing)]


def confirm_generations(call: Call, host_id: int, loaded: Iterable[tuple[int, str | None]]) -> None:
    """Store the generations that a host has loaded, and clear its error.

    ``loaded`` comes from ``unconfirmed_groups``; None deletes a group's generation.
    """
    with Draft(call) as draft:
        draft.delete(ERRORS, host_id)
        for oid, digest in loaded:
            if digest is None:
                draft.delete(GENERATIONS, host_id, oid)
            else:
                draft.put(GENERATIONS, Generation(host_id, oid, digest))


def confirm_ports(call: Call, loaded: Iterable[Ports]) -> None:
    """Store the confirmation state of these rows, unless their ports have changed meanwhile."""
    with Draft(call) as draft:
        for row in loaded:
            if (stored := draft.get(PORTS, row.vm, row.host_id)) and stored.body == row.body:
                draft.put(PORTS, row)


def record_error(call: Call, host_id: int, message: str) -> None:
    """Store why a host could not load its rule set, unless that is stored already."""
    if ERRORS.get(call.reader, host_id) != (row := LoadError(host_id, message)):
        with Draft(call) as draft:
            draft.put(ERRORS, row)


def is_current(call: Call, row: Ports) -> bool:
    """Whether a host has confirmed a VM's ports and the present rules of their groups."""

    def compare(own: Call) -> Steps[bool]:
        """Return True if the host has confirmed the current generation of each of the VM's
        groups.
        """
        compiler = Compiler(own)
        for oid in _group_ids(ports_of(row).values()):
            expected = Generation(row.host_id, oid, (yield from compiler.generation(oid)))
            if GENERATIONS.get(own.reader, row.host_id, oid) != expected:
                return False
        return True

    return row.is_confirmed == LOADED and call.sliced("is current", compare)


def find_states(
    call: Call, oid: int, compiler: Compiler, among: Sequence[int] | None = None
) -> Steps[dict[int, str]]:
    """Return UPDATED, OUTDATED or ERROR for each VM of group ``oid``, by the VM's ID.

    ``among`` limits the VMs.

    A VM without a host is UPDATED. One that has the group only on unfiltered NICs is OUTDATED,
    except in ``default``, which such a network lists without asking for it.
    """
    reader = call.reader
    states = dict[int, str]()
    last = -1
    current = None
    query, ids = (_MEMBERS, ()) if among is None else (_SOME_MEMBERS, (str(among),))
    while page := reader.rows(*query(oid, last, PAGE, f'"{oid}"', *ids)):
        for vm, host_id, state, is_unfiltered, digest, has_failed in page:
            lacks_it = is_unfiltered and oid != DEFAULT
            states.setdefault(last := int(vm or 0), OUTDATED if lacks_it else UPDATED)
            if host_id is None:
                continue
            if current is None:
                current = yield from compiler.generation(oid)
            if has_failed or state == WITHHELD:
                states[last] = ERROR
            elif state != LOADED or digest != current:
                states[last] = OUTDATED
        yield len(page) * QUERY // 16
    yield QUERY // 2
    return states

"""The events of one server: messages, timers, disk, clients and crashes."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import NamedTuple
from unittest.mock import patch

from oned.raft import machine, types
from oned.raft.messages import AppendRequest, SnapshotOffer, VoteRequest
from oned.raft.progress import Flow
from oned.raft.types import Configuration, Index, Member, ServerId, Term
from proof.exhaust.bounds import Bounds, Cost
from proof.exhaust.disk import Disk
from proof.exhaust.mailbox import Mailbox, Snapshot, SnapshotEnded
from proof.exhaust.server import (
    AT_ELECTION,
    AT_HEARTBEAT,
    AT_ONCE,
    AT_TIMEOUT,
    LONG_AFTER,
    Server,
)
from proof.exhaust.values import Local, Seen


class Event(NamedTuple):
    """An event at a server.

    Attributes:
        act: applies it to the server.
        entry: for a proposal, the remaining budget at which it can be made.
    """

    label: str
    cost: Cost
    act: Callable[[Server], object]
    entry: int = 0


def arrivals(mailbox: Mailbox, number: int, bounds: Bounds) -> Iterator[Event]:
    """Yield the events that the arrival of a message can cause."""
    yield from _arrivals(mailbox, number)
    if not bounds.slow_disks:
        return
    # Only requests add to the replies that wait for a disk.
    match message := mailbox.messages[number]:
        case AppendRequest():
            begins = Event("arrives, first of its round", Cost.FREE, partial(_new_round, message))
            for event in (*_arrivals(mailbox, number), begins):
                yield from _waiting_for_disk(event)
        case VoteRequest():
            for event in _arrivals(mailbox, number):
                yield from _waiting_for_disk(event)
        case _:
            pass


def _new_round(request: AppendRequest, server: Server) -> None:
    """Deliver a request as the first of a heartbeat round. The mailbox keeps no rounds."""
    server.core.receive(AT_ONCE, replace(request, round=server.core.reads.heartbeat + 1))


def _waiting_for_disk(event: Event) -> Iterator[Event]:
    """Yield an event as it happens while the disk is slow, and while it is stuck."""
    for disk in (types.Disk.SLOW, types.Disk.STUCK):
        label = f"{event.label}, the disk {disk.value}"
        yield event._replace(label=label, act=partial(_act_with_disk, disk, event.act))


def _act_with_disk(disk: types.Disk, act: Callable[[Server], object], server: Server) -> None:
    """Run one input with the disk's state set, as ``oned.node.disk_watch`` sets it before each.

    A stuck server keeps only one waiting message here, so that a small zone reaches the limit.
    """
    server.core.disk = disk
    with patch.object(machine, "WAITING_MESSAGES", 1):
        act(server)
    server.core.disk = types.Disk.QUICK


def _arrivals(mailbox: Mailbox, number: int) -> Iterator[Event]:
    """Yield the events that the arrival of a message can cause while the disk is quick."""
    message = mailbox.messages[number]
    match message:
        case Snapshot():
            yield Event("arrives", Cost.FREE, partial(_take_snapshot, message, number))
        case SnapshotEnded():
            yield Event(
                "arrives",
                Cost.FREE,
                lambda s: s.core.snapshot_ended(message.sender, message.index),
            )
        case VoteRequest():
            # The receiver may or may not have heard from a leader recently.
            yield Event(
                "arrives, a leader heard lately",
                Cost.FREE,
                lambda s: s.core.receive(AT_ONCE, message),
            )
            yield Event(
                "arrives, no leader heard", Cost.FREE, lambda s: s.core.receive(LONG_AFTER, message)
            )
        case _:
            yield Event("arrives", Cost.FREE, lambda s: s.core.receive(AT_ONCE, message))


def happenings(local: Local, bounds: Bounds) -> Iterator[Event]:
    """Yield the events that need no message."""
    if bounds.batches:
        yield Event("has no more input for this write", Cost.FREE, Server.flush)
    if local.write is not None:
        yield Event("has its write on disk", Cost.FREE, Server.end_write)
    if bounds.crashes:
        for how, disk in _outcomes(local):
            yield Event(f"crashes and restarts{how}", Cost.CRASHES, partial(_crash, disk))
    if bounds.purges and local.write is None and local.disk.applied > local.disk.base[0]:
        yield Event("purges its log", Cost.PURGES, Server.purge)
    if local.leader_state is not None:
        yield from _leading(local, bounds)
        for seen in local.leader_state.seen:
            yield from _leading_peer(seen, bounds)
    elif local.core.may_campaign:
        timer = Event(
            "has heard no leader until its election timer",
            Cost.ELECTIONS,
            lambda s: s.core.tick(AT_ELECTION),
        )
        yield timer
        if bounds.slow_disks:  # It starts no election, so it needs no budget.
            yield from _waiting_for_disk(timer._replace(cost=Cost.FREE))


def _leading(local: Local, bounds: Bounds) -> Iterator[Event]:
    assert local.leader_state is not None
    if bounds.heartbeats:
        yield Event("has a heartbeat due", Cost.HEARTBEATS, lambda s: s.core.tick(AT_HEARTBEAT))
    if local.log.configurations[-1][1].voters != {local.core.server_id}:
        yield Event("has heard no quorum", Cost.FREE, lambda s: s.core.tick(LONG_AFTER))
    if local.leader_state.transfer is not None:
        yield Event("gives up its hand-over", Cost.FREE, lambda s: s.core.tick(AT_TIMEOUT))
    for entry in range(1, bounds.entries + 1):
        data = b"%d" % entry
        yield Event(f"takes proposal {entry}", Cost.ENTRIES, partial(_propose, data, None), entry)
    if bounds.changes:
        for label, configuration in _changes(local, bounds.servers):
            yield Event(label, Cost.CHANGES, partial(_propose, b"", configuration))


def _leading_peer(seen: Seen, bounds: Bounds) -> Iterator[Event]:
    peer = seen.peer
    if bounds.transfers:
        yield Event(
            f"hands over to s{peer}", Cost.TRANSFERS, lambda s: s.core.transfer(AT_ONCE, peer)
        )
    if bounds.breaks:
        yield Event(
            f"sees its connection to s{peer} break",
            Cost.BREAKS,
            lambda s: s.core.unreachable(peer),
        )
    if seen.flow is Flow.SNAPSHOT:
        yield Event(f"streams a snapshot to s{peer}", Cost.FREE, partial(_stream, peer))
        yield Event(
            f"sees its stream to s{peer} break",
            Cost.FREE,
            lambda s: s.core.snapshot_ended(peer, None),
        )


def _propose(data: bytes, configuration: Configuration | None, server: Server) -> None:
    server.core.propose([(data, configuration)])


def _crash(disk: Disk, server: Server) -> None:
    server.crash(disk)


def _outcomes(local: Local) -> list[tuple[str, Disk]]:
    """Return the disks that a crash can leave: any prefix of the unsynced transactions.

    A killed process loses nothing. A power failure may lose a suffix of what was not synced.
    """
    found: dict[Disk, str] = {}
    lost = ""
    if local.write is not None:
        found[local.disk.after(local.write)] = ", its write kept"
        lost = ", its write lost"
    found.setdefault(local.disk, lost)
    for image in reversed(local.images):
        found.setdefault(image, f"{lost}, with what it had at {image.applied} applied")
    return [(how, disk) for disk, how in found.items()]


def _stream(peer: ServerId, server: Server) -> None:
    """As ``oned.node.snapshots``: what is applied here, in one piece."""
    core, disk = server.core, server.disk
    if not core.serving:
        return
    at = disk.applied
    term = disk.base[1] if at == disk.base[0] else disk.entry(at).term
    configuration = [c for index, c in disk.configurations() if index <= at][-1]
    snapshot = Snapshot(core.term, core.server_id, peer, at, term, configuration, disk.tables)
    server.sent.append(server.mailbox.number(snapshot))


def _take_snapshot(snapshot: Snapshot, number: int, server: Server) -> None:
    """As ``oned.node.snapshots``: hear the leader first; install when no write is under way."""
    core = server.core
    if snapshot.term < core.term:
        return
    offer = SnapshotOffer(snapshot.term, snapshot.sender, snapshot.to, snapshot.index)
    if snapshot.term > core.term or server.write is not None:
        if snapshot.term > core.term:
            core.receive(AT_ONCE, offer)
        server.sent.append(number)  # it is still arriving
        return
    core.receive(AT_ONCE, offer)
    index = core.commit
    if snapshot.index >= core.commit:
        index = snapshot.index
        server.install(index, snapshot.index_term, snapshot.configuration, snapshot.tables)
    ended = SnapshotEnded(Term(0), snapshot.to, snapshot.sender, Index(index))
    server.sent.append(server.mailbox.number(ended))


def _changes(local: Local, servers: int) -> Iterator[tuple[str, Configuration]]:
    """Every change of one member."""
    now = local.log.configurations[-1][1]
    for server in map(ServerId, range(servers)):
        member = now.get(server)
        if member is None:
            learner = Member(server, "", "", "")
            yield f"adds s{server} as a learner", now.with_member(learner)
        elif member.voter:
            yield f"removes s{server}", now.without(server)
            yield f"makes s{server} a learner", now.demoted(server)
        else:
            yield f"removes s{server}", now.without(server)
            yield f"makes s{server} a voter", now.promoted(server, "")

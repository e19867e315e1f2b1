"""A round holds many operations at chosen moments, and injects one fault of the leader."""

import random
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import NamedTuple

from lab.cloudlab import gates
from lab.cloudlab.cloud import DATASTORES, Cloud, settle
from lab.cloudlab.gates import Gate, Moment
from lab.cloudlab.routes import Routes
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import records
from lab.hostlab.processes import LabError
from proof.cloud.operations import OPERATIONS, Operation, Subject, VmOperation, moments_of, step_of

ROUNDS = len(Fault) * len(Moment)
"""So many consecutive seeds give each operation every fault at every moment."""
ATTEMPTS = 3
ARRANGED_AT_ONCE = 3
HAND_OVER_SECONDS = 30
"""The promise is ten seconds; the rest is for a busy machine."""


class Case(NamedTuple):
    """``early``: its gate opens at the fault, so the former leader races with the election."""

    operation: Operation
    moment: Moment
    early: bool


class _Held(NamedTuple):
    case: Case
    subject: Subject
    gate: Gate


def plan(seed: int, operations: Sequence[Operation] = OPERATIONS) -> tuple[Fault, list[Case]]:
    chance = random.Random(seed)
    turn, fault = divmod(seed, len(Fault))
    cases = []
    for number, operation in enumerate(operations):
        moments = moments_of(operation)
        moment = moments[(turn + number) % len(moments)]
        cases.append(Case(operation, moment, early=chance.choice((True, False))))
    chance.shuffle(cases)
    return list(Fault)[fault], cases


def play(cloud: Cloud, servers: Servers, fault: Fault, cases: Sequence[Case]) -> None:
    """Raise LabError unless every operation ends as it must.

    A busy machine may elect another leader before the fault. Such an attempt must end well too,
    but does not count.
    """
    for _ in range(ATTEMPTS):
        if _attempt(cloud, servers, fault, cases):
            return
    raise LabError(f"the leader changed by itself in {ATTEMPTS} attempts: the machine is too busy")


def _attempt(cloud: Cloud, servers: Servers, fault: Fault, cases: Sequence[Case]) -> bool:
    with ThreadPoolExecutor(ARRANGED_AT_ONCE) as pool:
        requests = list(pool.map(lambda case: case.operation.arrange(cloud), cases))
    leader, term = servers.leader()
    cloud.client = servers.client(avoiding=leader)
    since, held = time.time(), []
    with ExitStack() as closed:
        closed.callback(servers.heal)
        with gates.hold_all(cloud.lab):
            for case, request in zip(cases, requests, strict=True):
                subject = request()
                gate = gates.hold(cloud.lab, term, subject.name, case.operation.action, case.moment)
                held.append(_Held(case, subject, closed.enter_context(gate)))
        settle(lambda: servers.leader()[1] == term and _not_at_moment(cloud, held, since))
        if is_hit := servers.leader()[1] == term:
            servers.inject(fault, leader)
            _fail_over(cloud, held, term)
    # Only now do the former leader's last orders arrive, and does it read its last replies.
    settle(lambda: _former_agents(cloud))
    _wait_for_results(held)
    _clear(cloud)
    if logged := servers.exceptions():
        raise LabError(f"a server logged an exception: {logged[0]}")
    return is_hit


def lose_hosts(cloud: Cloud, servers: Servers, seed: int) -> None:
    """Cut the leader alone off from one host, and the next one from all, as operations begin.

    Raises:
        LabError: unless each hands over once, and the operations end as they must.
    """
    routes, chance = Routes(servers, cloud.lab), random.Random(seed)
    servers.kill_all()  # so that the transfers of earlier rounds do not count against the limit
    servers.heal()
    for hosts in ([chance.choice(cloud.lab.hosts)], cloud.lab.hosts):
        requests = [it.arrange(cloud) for it in chance.sample(OPERATIONS, ARRANGED_AT_ONCE)]
        leader, _ = servers.leader()
        for host in hosts:
            routes.cut(leader, host)
        subjects = [request() for request in requests]
        _wait_for_successor(servers, leader)
        successor = servers.leader()
        for subject in subjects:
            settle(subject.problems)
        _clear(cloud)
        if (now := servers.leader()) != successor:
            raise LabError(f"{successor} has replaced {leader}, but now {now} leads")
        routes.heal()
        settle(lambda: _impairments(servers))
    if logged := servers.exceptions():
        raise LabError(f"a server logged an exception: {logged[0]}")


def _wait_for_successor(servers: Servers, leader: str) -> None:
    settle(lambda: servers.leader()[0] == leader and f"{leader} still leads", HAND_OVER_SECONDS)


def _impairments(servers: Servers) -> list[object]:
    view = servers.local.wait_for_leader()[1]["fitness"]["servers"]
    return [it for it in view if it["state"] != "fit"]


def _not_at_moment(cloud: Cloud, held: Sequence[_Held], since: float) -> list[str]:
    """Gate, journal and zone must agree on where each order is."""
    found = []
    for (operation, moment, _), subject, gate in held:
        entry = gates.journal_entry(cloud.lab, subject.name, operation.action, since)
        state = entry["state"] if entry else "absent"
        if state != moment.value or not gate.is_reached():
            found.append(f"{subject.name}: {operation.action} is {state}, not held {moment.name}")
        elif (
            isinstance(operation, VmOperation) and (at := step_of(cloud, subject)) != operation.step
        ):
            found.append(f"{subject.name} is at {at}, not at {operation.step}")
    return found


def _fail_over(cloud: Cloud, held: Sequence[_Held], term: int) -> None:
    for case, _, gate in held:
        if case.early:
            gate.open()
    settle(lambda: gates.lowest_term(cloud.lab) <= term and "no new leader has reached the hosts")
    for case, _, gate in held:
        if case.moment is Moment.DURING:
            gate.open()
    _wait_for_results(held)


def _wait_for_results(held: Sequence[_Held]) -> None:
    for case, subject, _ in held:
        try:
            settle(subject.problems)
        except LabError as error:
            raise LabError(f"{case.operation.command}, {case.moment.name}: {error}") from None


def _former_agents(cloud: Cloud) -> list[str]:
    return [
        f"the agent of a former leader still runs on {host.name}"
        for host in cloud.lab.hosts
        if host.run("ps", "-eo", "args").count("/proxy.py") > 1
    ]


def _clear(cloud: Cloud) -> None:
    """Delete all VMs and images: nothing may start meanwhile, and nothing may stay."""
    starts = len(cloud.lab.runs())
    cloud.clear()
    runs = cloud.lab.runs()
    found = {
        "domains that ran twice at once": records.overlaps(runs),
        "late starts": len(runs) - starts,
        "domains left": [run for run in runs if run.is_running],
        "files left": [
            one for host in cloud.lab.hosts for one in host.path(DATASTORES).glob("*/*")
        ],
        "leases left": sum(int(one.findtext("USED_LEASES", "")) for one in cloud.pool("vn")),
        "memory in use": sum(int(one.findtext(".//MEM_USAGE", "")) for one in cloud.pool("host")),
    }
    if problems := [f"{what}: {value}" for what, value in found.items() if value]:
        raise LabError("; ".join(problems))

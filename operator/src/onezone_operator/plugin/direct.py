"""Calls a zone's servers through the API server's pod proxy, without the operator.

The user must be allowed to read oneadmin's credentials.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from onezone_operator import naming
from onezone_operator.errors import (
    Forbidden,
    Invalid,
    NotFound,
    Unavailable,
    ZoneOutcomeUnknown,
    ZoneUnreachable,
)
from onezone_operator.kube import KubeReader
from onezone_operator.kube.apply import secret_data
from onezone_operator.models.observed import Fitness, ServerReport
from onezone_operator.models.zone_objects import Parameter
from onezone_operator.plugin.gather import read_report
from onezone_operator.plugin.view import Facts
from onezone_operator.reconcile import diagnose
from onezone_operator.reconcile.identity import zone_uuid
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.servers.fitness import (
    find_objection,
    qualify,
    read_fitness,
)
from onezone_operator.reconcile.steps import BEST_SERVER
from onezone_operator.zone.codec import decode_answer, encode_call
from onezone_operator.zone.failover import Failover


async def hand_over(
    kube: KubeReader, facts: Facts, server: str | None, despite: Sequence[str] = ()
) -> str:
    """Transfer leadership to a server, or to the best one, and return the new leader's name.

    That server stays the leader ``despite`` the named impairments.

    Raises:
        OperatorError: the transfer failed, or its outcome is unknown.
    """
    diagnosis = _diagnose(facts)
    if diagnosis.leader is None:
        raise ZoneUnreachable(f"the zone is {diagnosis.health}: leadership cannot be transferred")
    ids = {member.name: member.id for member in diagnosis.members}
    if server is not None and server not in ids:
        raise NotFound(f"{server} is not a member of the zone, which has: {', '.join(sorted(ids))}")
    if server is not None and despite:
        fitness = read_fitness(facts.observed, diagnosis)[server]
        if objection := find_objection(server, fitness, despite):
            raise Invalid(objection)
    parameters: list[Parameter] = [BEST_SERVER if server is None else ids[server]]
    if despite:
        parameters.append(",".join(despite))
    answer = await _call(kube, facts, diagnosis.leader, "one.zone.transferleader", *parameters)
    names = {number: name for name, number in ids.items()}
    return names.get(answer, "another server")


def describe_leader(facts: Facts, leader: str, despite: Sequence[str]) -> str:
    """Return the message after ``hand_over``: who leads, with any remark on its impairments."""
    diagnosis = _diagnose(facts)
    fitness = read_fitness(facts.observed, diagnosis).get(leader, Fitness("unknown"))
    if despite:
        fitness = replace(fitness, despite=tuple(despite))
    return f"{leader} leads{qualify(leader, fitness)}"


async def release(kube: KubeReader, facts: Facts) -> None:
    """Let an impaired leader step down again, after a user has told it to stay.

    Raises:
        OperatorError: there is no leader, the call failed, or its outcome is unknown.
    """
    diagnosis = _diagnose(facts)
    if diagnosis.leader is None:
        raise ZoneUnreachable(f"the zone is {diagnosis.health}: its leader cannot be released")
    await _call(kube, facts, diagnosis.leader, "one.zone.releaseleader")


async def call_leader(kube: KubeReader, facts: Facts, method: str, *parameters: Parameter) -> Any:
    """Call the leader as oneadmin, with the zone's ID before ``parameters``. Return the answer.

    Raises:
        OperatorError: the call failed, or its outcome is unknown.
    """
    diagnosis = _diagnose(facts)
    if diagnosis.leader is None and facts.unread:
        raise Forbidden(f"this needs what you may not read: {', '.join(sorted(facts.unread))}")
    if diagnosis.leader is None:
        raise ZoneUnreachable(f"the zone is {diagnosis.health}, and has no leader")
    return await _call(kube, facts, diagnosis.leader, method, *parameters)


def _diagnose(facts: Facts) -> Diagnosis:
    """Determine the zone's health, members and leader from the facts."""
    return diagnose(facts.observed, zone_uuid=zone_uuid(facts.zone, facts.observed))


async def _call(
    kube: KubeReader, facts: Facts, leader: ServerReport, method: str, *parameters: Parameter
) -> Any:
    """Call ``method`` on ``leader`` or its successor as oneadmin, and return its result.

    The session and the zone's ID are passed before ``parameters``.
    """
    zone = facts.zone
    body = encode_call(method, await _session(kube, facts), leader.zone_id, *parameters)
    failover = Failover(leader, facts.observed.reports)
    return await call_through_proxy(
        kube, zone.namespace, zone.api.scheme, failover, method=method, body=body
    )


async def call_through_proxy(
    kube: KubeReader, namespace: str, scheme: str, failover: Failover, *, method: str, body: bytes
) -> Any:
    """Send an encoded call to the leader, or to its successor, and return the result.

    Raises:
        ZoneError: the call failed, or got no answer.
        Forbidden: the user may not use the proxy.
    """

    async def send(pod: str, key: str) -> Any:
        try:
            return decode_answer(
                *await kube.send_call(namespace, pod, body, scheme=scheme, key=key)
            )
        except Unavailable as error:
            raise ZoneOutcomeUnknown(str(error)) from error

    async def read(pod: str) -> ServerReport | None:
        report = await read_report(kube, namespace, pod)
        return report if isinstance(report, ServerReport) else None

    return await failover.call(method, send, read)


async def _session(kube: KubeReader, facts: Facts) -> str:
    """Read oneadmin's ``user:password`` from the zone's Secret, or raise ``Forbidden``."""
    name = facts.zone.auth_secret_name
    try:
        secret = await kube.get("Secret", facts.zone.namespace, name)
    except NotFound as error:
        raise Forbidden(
            f"Secret {name} cannot be read: this command needs its credentials"
        ) from error
    return secret_data(secret).get(naming.AUTH_KEY, b"").decode(errors="replace").strip()

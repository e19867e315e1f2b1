"""Calls a zone's servers through the API server's pod proxy, without the operator.

The user must be allowed to read oneadmin's credentials.
"""

from __future__ import annotations

from onezone_operator import naming
from onezone_operator.errors import Forbidden, NotFound, ZoneUnreachable
from onezone_operator.kube import KubeReader
from onezone_operator.kube.apply import secret_data
from onezone_operator.plugin.view import Facts
from onezone_operator.reconcile import diagnose
from onezone_operator.reconcile.identity import zone_uuid
from onezone_operator.reconcile.steps import BEST_SERVER
from onezone_operator.zone.codec import decode_answer, encode_call


async def hand_over(kube: KubeReader, facts: Facts, server: str | None) -> str:
    """Transfer leadership to a server, or to the best one, and return the new leader's name.

    Raises:
        OperatorError: the transfer failed, or its outcome is unknown; the message says which.
    """
    zone, observed = facts.zone, facts.observed
    diagnosis = diagnose(observed, zone_uuid=zone_uuid(zone, observed))
    if diagnosis.leader is None:
        raise ZoneUnreachable(f"the zone is {diagnosis.health}: leadership cannot be transferred")
    ids = {member.name: member.id for member in diagnosis.members}
    if server is not None and server not in ids:
        raise NotFound(f"{server} is not a member of the zone, which has: {', '.join(sorted(ids))}")
    body = encode_call(
        "one.zone.transferleader",
        await _session(kube, facts),
        diagnosis.leader.zone_id,
        BEST_SERVER if server is None else ids[server],
    )
    answer = await kube.call_server(
        zone.namespace, diagnosis.leader.name, body, scheme=zone.spec.tls.scheme
    )
    names = {number: name for name, number in ids.items()}
    return names.get(decode_answer(answer), "another server")


async def _session(kube: KubeReader, facts: Facts) -> str:
    name = facts.zone.auth_secret_name
    try:
        secret = await kube.get("Secret", facts.zone.namespace, name)
    except NotFound as error:
        raise Forbidden(f"Secret {name} cannot be read: --direct needs its credentials") from error
    return secret_data(secret).get(naming.AUTH_KEY, b"").decode(errors="replace").strip()

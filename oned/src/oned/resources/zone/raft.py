"""The Raft methods of OpenNebula's API.

Servers replicate on the peer port, so OpenNebula's replication methods only return an error.
"""

from oned.model import activation, takeover
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error, unauthorized
from oned.model.calls.registry import WHOLE_REQUEST, Registry, integer, long, string
from oned.model.common import verbs
from oned.model.pools import xml
from oned.model.zones import LOCAL_ZONE, Zone
from oned.raft.types import RaftStatus, Role
from oned.resources.federation import status as federation

_REPLICATION = {
    "replicate": (
        *(integer("leader_id"), long("leader_commit"), integer("leader_term")),
        *(long("index"), integer("term"), long("prev_index"), integer("prev_term")),
        *(long("fed_index"), string("sql", secret=True, most=WHOLE_REQUEST)),
    ),
    "voterequest": (
        *(integer("term"), integer("server_id")),
        *(long("log_index"), integer("log_term")),
    ),
    "fedreplicate": (long("index"), long("prev"), string("sql", secret=True, most=WHOLE_REQUEST)),
    "updatedb": (integer("id"), string("xml", secret=True, most=WHOLE_REQUEST)),
}
_BETWEEN_ZONES = ("fedreplicate", "updatedb")


def register(registry: Registry) -> None:
    registry.read(
        "one.zone.raftstatus",
        _status,
        linearizable=False,
        rights=verbs.needed(Right.ADMIN, Zone.KIND),
        summary="This server's view of the zone's Raft, as XML",
    )
    for name, parameters in _REPLICATION.items():
        registry.read(
            f"one.zone.{name}",
            _refuse,
            *parameters,
            linearizable=False,
            summary="Refused: servers replicate on a port of their own",
        )


def _refuse(call: Call, *_parameters: object) -> int:
    """Raise the ``Failure`` that says that this port does not serve replication."""
    reason = "servers replicate over their own, mutually authenticated one"
    if call.method.rpartition(".")[2] in _BETWEEN_ZONES:
        reason += ", and so do the zones of a federation"
    raise action_error(f"{call.method} is not taken on this port: {reason}")


def _status(call: Call) -> str:
    """Handle ``one.zone.raftstatus``: return this server's Raft state as XML."""
    if Zone.load(call.reader, call.zone_id) is not None:
        call.load_authorized(Zone, call.zone_id, Right.ADMIN)
    elif not call.caller.is_admin:
        raise unauthorized(call.caller.uid, word=Zone.KIND.word)
    phase = activation.phase(call.reader)
    advice = activation.advice(call.reader)
    return status_xml(
        call.servers.status(),
        call.servers.troubles(),
        phase,
        advice,
        fed_index=federation.sequence(call.reader),
        zone_id=call.zone_id,
        standby_lag=call.reader.observed.standby(),
        takeover_advice=takeover.advice(call.reader),
    )


def status_xml(
    status: RaftStatus,
    troubles: list[str],
    phase: activation.Phase = activation.Phase.ACTIVE,
    advice: str = "",
    *,
    fed_index: int = -1,
    zone_id: int = LOCAL_ZONE,
    standby_lag: str = "",
    takeover_advice: str = "",
) -> str:
    """Render the answer of ``one.zone.raftstatus``.

    A solo server reports neither an ID nor a log.
    """
    solo = status.role is Role.SOLO
    values = {
        "SERVER_ID": -1 if solo else status.server_id,
        "STATE": int(status.role),
        "TERM": status.term,
        "VOTEDFOR": -1 if solo else status.voted_for,
        "COMMIT": 0 if solo else status.commit_index,
        "LOG_INDEX": -1 if solo else status.last_index,
        "LOG_TERM": -1 if solo else status.last_term,
        "FEDLOG_INDEX": fed_index,
    }
    inner = "".join(f"<{name}>{value}</{name}>" for name, value in values.items())
    if zone_id != LOCAL_ZONE:
        inner += f"<ZONE_ID>{zone_id}</ZONE_ID>"
    if troubles:
        inner += f"<TROUBLE>{xml.escape('; '.join(troubles))}</TROUBLE>"
    if phase is not activation.Phase.ACTIVE:
        inner += f"<ACTIVATION>{phase}</ACTIVATION>"
    if advice:
        inner += f"<ACTIVATION_ADVICE>{xml.escape(advice)}</ACTIVATION_ADVICE>"
    if standby_lag:
        inner += f"<STANDBY>{xml.escape(standby_lag)}</STANDBY>"
    if takeover_advice:
        inner += f"<TAKEOVER>{xml.escape(takeover_advice)}</TAKEOVER>"
    return f"<RAFT>{inner}</RAFT>"

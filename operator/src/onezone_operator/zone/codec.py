"""Encodes XML-RPC calls, and decodes their responses and ``/status``. Pure."""

import xmlrpc.client
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any
from xml.etree import ElementTree as ET
from xml.parsers.expat import ExpatError

from onezone_operator.errors import ZoneError
from onezone_operator.models.companions import ZoneAnswer
from onezone_operator.models.observed import (
    BackupReport,
    Fitness,
    Impairment,
    Member,
    PublicCertificate,
    ReportedArchive,
    ReportedCertificate,
    ReportedFederation,
    ReportedFitness,
    ReportedLevel,
    ReportedStandby,
    ServerReport,
)
from onezone_operator.models.status import ProblemStatus
from onezone_operator.models.zone_objects import Parameter
from onezone_operator.zone.failures import build_failure

_TEXT_MAX = 600
_LAG_SECONDS_MAX = 2**30


def encode_call(method: str, *parameters: Parameter) -> bytes:
    return xmlrpc.client.dumps(parameters, method).encode()


def decode_answer(body: bytes, headers: Mapping[str, str] | None = None) -> Any:
    """Return the value of an OpenNebula response, ``[success, value or message, code, …]``.

    Raises:
        ZoneFailure: the server returned an error, whose kind is in the HTTP ``headers``.
        ZoneError: the response is malformed.
    """
    try:
        (answer,), _ = xmlrpc.client.loads(body)
    except xmlrpc.client.Fault as error:
        raise build_failure(f"{error.faultString} ({error.faultCode})", 0, headers or {}) from error
    except (xmlrpc.client.Error, ExpatError, ValueError, TypeError, LookupError) as error:
        raise ZoneError("the server's answer is no XML-RPC") from error
    if not isinstance(answer, list) or len(answer) < 2 or not isinstance(answer[0], bool):  # noqa: PLR2004
        raise ZoneError("the server's answer is not one of OpenNebula")
    if not answer[0]:
        raise build_failure(str(answer[1]), next(iter(answer[2:]), 0), headers or {})
    return answer[1]


def build_server_template(*, name: str, endpoint: str, peer: str) -> str:
    """Return the text ``SERVER = [ ... ]`` that ``one.zone.addserver`` takes.

    Nothing is escaped, because the values are made of Kubernetes names.
    """
    return f'SERVER = [ NAME = "{name}", ENDPOINT = "{endpoint}", ENDPOINT_PEER = "{peer}" ]'


def parse_companion_access(zones: Any, user: Any, zone_id: int) -> ZoneAnswer:
    """Parse the zones' endpoints and serveradmin's credentials, which FireEdge and OneFlow need.

    ``zones`` is the XML from ``one.zonepool.info``, and ``user`` that from
    ``one.serveradmin.info``.

    Raises:
        ZoneError: a document is malformed, or ``zones`` lacks the server's own zone ``zone_id``.
    """
    try:
        pool, account = (ET.fromstring(xml) for xml in (zones, user))  # noqa: S314 - expat limits
        endpoints = {
            int(zone.findtext("ID", "")): (
                zone.findtext("NAME", ""),
                zone.findtext("TEMPLATE/ENDPOINT", ""),
            )
            for zone in pool.iterfind("ZONE")
        }
    except (ET.ParseError, TypeError, ValueError) as error:
        raise ZoneError("the server's list of zones or serveradmin is unreadable") from error
    if zone_id not in endpoints:
        raise ZoneError(f"the server does not list its own zone {zone_id}")
    return ZoneAnswer(
        endpoints, account.findtext("PASSWORD_SHA256", ""), account.findtext("PASSWORD", "")
    )


def parse_endpoint(zone: Any) -> str:
    """Read the ENDPOINT in the answer of ``one.zone.info``.

    Raises:
        ZoneError: it is malformed.
    """
    try:
        return ET.fromstring(zone).findtext("TEMPLATE/ENDPOINT", "")  # noqa: S314 - expat limits
    except (ET.ParseError, TypeError) as error:
        raise ZoneError("the server's description of its zone is unreadable") from error


def parse_data_migrations(answer: Any) -> tuple[str, ...]:
    """Read the names in the answer of ``one.zone.migrations``.

    Raises:
        ZoneError: it is malformed.
    """
    try:
        migrations = ET.fromstring(answer)  # noqa: S314 - expat limits
    except (ET.ParseError, TypeError) as error:
        raise ZoneError("the server's list of data migrations is unreadable") from error
    return tuple(_text(migration.findtext("NAME", "")) for migration in migrations)


def parse_report(data: Any) -> ServerReport:
    """Parse the JSON of a server's ``/status`` (docs/reference/admin-api.md).

    Only the fields about Raft are required, so that a zone of any release can be hibernated.

    Raises:
        ZoneError: something is missing or of another type.
    """
    try:
        return ServerReport(
            name=_typed(data["name"], str),
            zone_uuid=data.get("zone_uuid") or "",
            server_id=_optional(data.get("server_id"), int),
            state=_typed(data["state"], str),
            term=_typed(data["term"], int),
            leader_id=_optional(data.get("leader_id"), int),
            commit=_typed(data["commit"], int),
            serving=_typed(data["serving"], bool),
            initialised=_typed(data["initialised"], bool),
            configuration_committed=_typed(data["configuration_committed"], bool),
            members=tuple(_parse_member(member) for member in data.get("members") or ()),
            version=str(data.get("version") or ""),
            log_index=_typed(data.get("log_index") or 0, int),
            log_term=_typed(data.get("log_term") or 0, int),
            database=str(data.get("database") or ""),
            certificates={
                str(port): _parse_certificate(certificate)
                for port, certificate in (data.get("certificates") or {}).items()
            },
            level=_parse_level(data["level"]) if data.get("level") else None,
            archive=_parse_archive(data["archive"]) if data.get("archive") else None,
            activation=_typed(data.get("activation", "active") or "", str),
            activation_advice=_typed(data.get("activation_advice", ""), str),
            zone_id=_typed(data.get("zone_id") or 0, int),
            federation=_parse_federation(data["federation"]) if data.get("federation") else None,
            standby=_parse_standby(data["standby"]) if data.get("standby") else None,
            fitness=_parse_overview(data["fitness"]) if data.get("fitness") else None,
            time=_parse_time(data["time"]) if data.get("time") else None,
            history=_typed(data.get("history", ""), str)[:63],
            last_revert=_typed(data.get("last_revert", ""), str),
            takeover=_typed(data.get("takeover", ""), str)[:_TEXT_MAX],
            problems=_parse_problems(data.get("problems") or ()),
            backup=_parse_backup(data["backup"]) if data.get("backup") else None,
            credentials=_text(data.get("credentials") or ""),
            public_certificate=_parse_public(data.get("public_certificate")),
            keeps_receipts=_typed(data.get("keeps_receipts", False), bool),
            receivers=tuple(
                sorted(
                    (_text(name), _text(source))
                    for name, source in data.get("receivers", {}).items()
                )
            ),
            closed=_text(data.get("closed") or ""),
        )
    except (KeyError, TypeError, AttributeError, ValueError) as error:
        raise ZoneError(f"/status is not as agreed: {error}") from error


def _parse_time(data: Any) -> datetime:
    """Convert integer Unix seconds to a UTC time. Raise ``ValueError`` if they are out of range."""
    try:
        return datetime.fromtimestamp(_typed(data, int), UTC)
    except (OverflowError, OSError) as error:
        raise ValueError(f"time: {error}") from error


def _parse_problems(data: Any) -> tuple[ProblemStatus, ...]:
    return tuple(
        ProblemStatus(
            **{key: _text(entry[key]) for key in ("name", "severity", "server", "text", "remedy")},
            failover=_typed(entry["failover"], bool),
        )
        for entry in data
    )


def _parse_public(data: Any) -> PublicCertificate | None:
    if not data:
        return None
    return PublicCertificate(
        frozenset(_typed(each, str) for each in data["fingerprints"]),
        datetime.fromisoformat(data["not_after"]),
        is_refused=_typed(data["refused"], bool),
    )


def _parse_backup(data: Any) -> BackupReport:
    deadline = _parse_time(data["deadline"]) if data["deadline"] else None
    return BackupReport(deadline, _typed(data["failed"], bool))


def _parse_archive(data: Any) -> ReportedArchive:
    return ReportedArchive(
        history=data["history"] and _typed(data["history"], str),
        since=data["since"] and datetime.fromisoformat(data["since"]),
        first_index=_typed(data["first_index"] or 0, int),
        is_failing="log" in data["errors"],
    )


def _parse_federation(data: Any) -> ReportedFederation:
    return ReportedFederation(
        _typed(data["role"], str),
        _typed(data.get("lag") or 0, int),
        float(data.get("silence_seconds") or 0),
        is_in_step=_typed(data.get("is_in_step", False), bool),
        is_recovering=_typed(data.get("is_recovering", False), bool),
        waiting=_typed(data.get("waiting") or "", str)[:_TEXT_MAX],
        is_out=any(_typed(data.get(key, False), bool) for key in ("is_out", "is_replaced")),
    )


def _parse_standby(data: Any) -> ReportedStandby:
    return ReportedStandby(
        history=_typed(data["history"], str)[:_TEXT_MAX],
        lag_seconds=int(min(float(data["lag_seconds"]), _LAG_SECONDS_MAX)),
        is_handed_over=_typed(data["handed_over"], bool),
        error=_typed(data["error"], str)[:_TEXT_MAX],
        warning=_typed(data.get("warning", ""), str)[:_TEXT_MAX],
    )


def _parse_overview(data: Any) -> ReportedFitness:
    """Parse the section "fitness" of ``/status``: how fit each server is to lead."""
    return ReportedFitness(
        servers={_text(server["name"]): _parse_fitness(server) for server in data["servers"]},
        is_automatic=_typed(data["auto_transfer"], bool),
        leader_stays=_text(data["leader_stays"]),
    )


def _parse_fitness(data: Any) -> Fitness:
    """Parse one server's entry in the section "fitness": its state and its faults."""
    impairments = tuple(
        Impairment(*(_text(impairment[key]) for key in ("name", "severity", "detail", "remedy")))
        for impairment in data["impairments"]
    )
    return Fitness(_text(data["state"]), impairments, tuple(map(_text, data["despite"])))


def _text(value: Any) -> str:
    """Return a string cut to ``_TEXT_MAX``, with unprintable characters replaced by spaces.

    It may quote a user's input, and is shown in terminals. Any other type raises ``TypeError``.
    """
    text = _typed(value, str)[:_TEXT_MAX]
    return text if text.isprintable() else "".join(c if c.isprintable() else " " for c in text)


def _parse_member(data: Any) -> Member:
    seconds = data.get("last_contact_seconds")
    return Member(
        id=_typed(data["id"], int),
        name=_typed(data["name"], str),
        endpoint=_typed(data["endpoint"], str),
        voter=_typed(data["voter"], bool),
        lag=_optional(data.get("lag"), int),
        last_contact_seconds=None if seconds is None else float(seconds),
        refused=_optional(data.get("refused"), str),
    )


def _parse_level(data: Any) -> ReportedLevel:
    """Parse the section "level" of ``/status``: the current and the supported storage format."""
    return ReportedLevel(
        zone=_typed(data["zone"], int),
        known=_typed(data["known"], int),
        is_held=_optional(data.get("held"), bool),
    )


def _parse_certificate(data: Any) -> ReportedCertificate:
    return ReportedCertificate(
        fingerprint=_typed(data["fingerprint"], str),
        authorities=frozenset(_typed(authority, str) for authority in data["authorities"]),
        is_refused=_typed(data["refused"], bool),
    )


def _typed[T](value: Any, kind: type[T]) -> T:
    """Return ``value``, or raise ``TypeError`` unless it is a ``kind``.

    A bool is not an int here.
    """
    if not isinstance(value, kind) or (kind is int and isinstance(value, bool)):
        raise TypeError(f"{value!r} is no {kind.__name__}")
    return value


def _optional[T](value: Any, kind: type[T]) -> T | None:
    """Return ``value``, or raise ``TypeError`` unless it is None or a ``kind``."""
    return None if value is None else _typed(value, kind)

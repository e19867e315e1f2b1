"""The API method ``one.host.check``, which checks a host's setup. OpenNebula does not have it."""

from collections.abc import Sequence
from typing import TypedDict, cast

from oned.agent.protocol import Query
from oned.model.access.permissions import Right
from oned.model.calls.access import AccessCheck
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Parameter, Registry, Type, integer
from oned.model.common import verbs
from oned.model.pools import objects, xml
from oned.model.tables.orders import DUMMY, SSH, Target
from oned.resources.checks import guests
from oned.resources.hosts.model import OFFLINE, Host

CHECK_HOST = "check-host"


class Request(TypedDict):
    """A query that the leader answers itself. For a storage host, ``id`` is -1."""

    query: str
    id: int
    name: str


class Outcome(TypedDict):
    """The ``details`` of a check. For a host of the zone, the findings are in its template."""

    errors: list[str]
    warnings: list[str]
    skipped: list[str]


def register(registry: Registry) -> None:
    registry.write(
        "one.host.check",
        _check,
        *(integer("id"), Parameter("name", Type.STRING, "")),
        rights=verbs.needed(Right.ADMIN, Host.KIND),
        summary="Check a host now, and list its findings as XML. With the ID -1, the name is"
        " that of a host or a storage host (not in OpenNebula)",
    )


def _check(call: Call, oid: int, name: str) -> str:
    """Check a host now, and return its findings as XML. Refuse an offline host.

    If ``oid`` is negative, ``name`` selects a host, or a datastore's storage host.
    """
    if oid < 0 and name:
        if (named := objects.named(call.reader, Host.KIND, name)) is None:
            call.authorize(AccessCheck(Right.ADMIN, Host.KIND.type))
            return _document(-1, name, _ask(call, -1, name))
        oid = named
    host = call.load_authorized(Host, oid, Right.ADMIN)
    if host.state == OFFLINE:
        raise action_error(
            f"Host [{oid}] is offline, so the zone does not contact it. To check it without"
            f" giving it VMs, run: onehost disable {oid}"
        )
    notes = []
    if host.target and host.target.driver != DUMMY:
        skipped = _ask(call, oid, "")["skipped"]
        notes = guests.limits(call, host)
    else:
        note = ", so it is only simulated" if host.vm_mad == DUMMY else ""
        skipped = [f"the whole host, because its VM_MAD is {host.vm_mad}{note}"]
    errors, warnings = (host.template.get(it).splitlines() for it in ("ERROR", "WARNING"))
    outcome = Outcome(errors=errors, warnings=warnings, skipped=skipped)
    return _document(oid, host.name, outcome, notes)


def _ask(call: Call, oid: int, name: str) -> Outcome:
    """Have the leader check host ``oid``, or the storage host ``name``, and return the outcome.

    Refuses if the check cannot run. The API handler that calls this is interrupted, and runs again
    from its start when the answer has arrived. So it sees the findings that the check has stored.
    """
    request = Request(query=CHECK_HOST, id=oid, name=name)
    result = call.reader.ask(Target(SSH, ""), cast("Query", request))
    if result["outcome"] != "done":
        raise action_error(result["message"])
    return cast("Outcome", result["details"])


def _document(oid: int, name: str, outcome: Outcome, notes: Sequence[str] = ()) -> str:
    """Render a check's outcome as ``HOST_CHECK`` XML. ``notes`` are limits, not problems."""
    findings = "".join(
        xml.record("FINDING", {"SEVERITY": severity, "TEXT": xml.printable(line)})
        for severity, lines in (("ERROR", outcome["errors"]), ("WARNING", outcome["warnings"]))
        for line in lines
    )
    return (
        f"<HOST_CHECK><ID>{oid}</ID><NAME>{xml.escape(name)}</NAME>"
        f"<FINDINGS>{findings}</FINDINGS><SKIPPED>{_texts(outcome['skipped'])}</SKIPPED>"
        f"<NOTES>{_texts(notes)}</NOTES></HOST_CHECK>"
    )


def _texts(lines: Sequence[str]) -> str:
    return "".join(f"<TEXT>{xml.escape(xml.printable(line))}</TEXT>" for line in lines)

"""Implements ``one.zone.activate``, which lets an imported or restored zone control its hosts.

A zone that was imported from OpenNebula first surveys (checks) its machines, and then adopts (takes
over) each image and VM. A restored zone is a copy, which stays inactive while its original may be
alive.
"""

from typing import NamedTuple

from msgspec.structs import replace

from oned.config.kinds import is_host
from oned.model import activation, takeover
from oned.model.access.permissions import Right
from oned.model.activation import Copy, Import, Phase
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, unauthorized
from oned.model.calls.registry import WHOLE_REQUEST, Parameter, Registry, Type, boolean, integer
from oned.model.common import checks, verbs
from oned.model.pools import xml
from oned.model.tables import attributes, rows
from oned.model.zones import Zone
from oned.resources.images import Image, adoption
from oned.resources.vms.lifecycle import engine, store
from oned.resources.vms.model import Vm
from oned.resources.vms.operations import adopt
from oned.resources.zone.activation import survey
from oned.resources.zone.activation.survey import Verdict
from oned.resources.zone.restores import copies, takeovers
from oned.template import Template, types
from oned.template.schema import Schema

LINES_MAX = 100
"""The most problems, and notes, in one answer. Also the most VMs, and images, in one retry."""

_VMS = rows.loose(
    store.OPERATIONS.name,
    "SELECT vm, name FROM operations LEFT JOIN open_orders ON name = 'vm-' || vm WHERE kind = ?",
)
_OPEN_IMAGES = rows.loose(
    "open_orders", "SELECT COUNT(*) FROM open_orders WHERE name LIKE 'image-%' AND instr(body, ?)"
)


class _Machine(types.Type[str]):
    def parse(self, text: str) -> str:
        """Return the text if it is a host name or an IP address. Otherwise raise ``BadValue``."""
        if not is_host(text):
            raise types.BadValue("a host name or an IP address")
        return text


_NAMES = types.ListOf(_Machine(), " ", most=1024)
_FLAG = types.Boolean()
_OPTIONS = Schema({"FRONT_ENDS": _NAMES, "SKIP": _NAMES, "FORCE": _FLAG}, closed=True)


class _Status(NamedTuple):
    """The numbers of running adoptions, and the IDs of the VMs and images whose adoption failed."""

    open_vms: int
    open_images: int
    vms: list[int]
    images: list[int]


def register(registry: Registry) -> None:
    registry.write(
        "one.zone.activate",
        _activate,
        *(
            integer("id"),
            boolean("check_only"),
            Parameter("options", Type.STRING, default="", most=WHOLE_REQUEST),
        ),
        when_disabled=True,
        rights=verbs.needed(Right.ADMIN, Zone.KIND),
        summary="Activate an imported or restored zone, or only check, as XML (not in OpenNebula)",
    )


def _activate(call: Call, oid: int, check_only: bool, options: str) -> str:
    """Take the next step of activation, or with ``check_only`` just report.

    Return the report as XML.

    Depending on the zone's state, this activates a copy, overrules a host's report of a takeover,
    begins an import's activation, or retries failed adoptions. ``options`` is a template with
    FRONT_ENDS, SKIP and FORCE.
    """
    call.load_authorized(Zone, oid, Right.ADMIN)
    if oid != call.zone_id:
        raise action_error(
            f"A zone has to be activated through its own endpoints. This is zone {call.zone_id}"
        )
    parsed = Template.parse(options)
    checks.review(call, _OPTIONS, parsed)
    if copy := activation.inactive_copy(call.reader):
        return _take_hosts(call, copy, parsed, check_only=check_only)
    if report := takeover.read(call.reader):
        return _overrule(call, report, check_only=check_only)
    state = activation.read(call.reader)
    if state and state.phase is Phase.INACTIVE:
        return _begin(call, state, parsed, check_only=check_only)
    status = _status(call)
    if not check_only and (status.vms or status.images):
        return _answer(Phase.ACTIVE, Verdict(), _repeat(call, state or Import(), status))
    problems = [_error(call, Vm, object_id) for object_id in status.vms[:LINES_MAX]]
    problems += [_error(call, Image, object_id) for object_id in status.images[:LINES_MAX]]
    return _answer(activation.phase(call.reader), Verdict(problems), status)


def _require_admin(call: Call) -> None:
    if not call.caller.is_admin:  # It names machines that the zone's key logs in to.
        raise unauthorized(call.caller.uid, "Only the group oneadmin may activate a zone")


def _overrule(call: Call, word: takeover.Word, *, check_only: bool) -> str:
    """Discard a host's report that another zone has taken over, unless ``check_only``.

    Returns the call's answer as XML.
    """
    _require_admin(call)
    if check_only:
        return _answer(Phase.ACTIVE, Verdict([], [takeover.advice(call.reader)]))
    takeovers.withdraw(call, word.host)
    note = f"The zone fences hosts and restarts VMs again, until {word.host} repeats its refusal"
    return _answer(Phase.ACTIVE, Verdict([], [note]))


def _take_hosts(call: Call, copy: Copy, options: Template, *, check_only: bool) -> str:
    """Activate a copy, or with ``check_only`` just look for its original. Return the XML answer.

    Without the option FORCE, activation is refused while the original is alive.
    """
    _require_admin(call)
    if options.get("FRONT_ENDS") or options.get("SKIP"):
        raise action_error("--front-end and --skip are for an imported zone, and this is a copy")
    force = _FLAG.read(options.get("FORCE"), default=False)
    findings = copies.activate(call, copy, check_only=check_only, force=force)
    notes = [
        f"{host} does not answer, and is asked again before it is used" for host in findings.unasked
    ]
    return _answer(Phase.INACTIVE if check_only else Phase.ACTIVE, Verdict(findings.signs, notes))


def _begin(call: Call, state: Import, options: Template, *, check_only: bool) -> str:
    """Survey an imported zone, and start its activation unless ``check_only``.

    Return the XML answer.

    The start is refused if the survey finds problems.
    """
    _require_admin(call)
    if _FLAG.read(options.get("FORCE"), default=False):
        raise action_error("--force is for a copy of a zone, and this is an import: see --skip")
    named, skipped = (_NAMES.read(options.get(name), ()) for name in ("FRONT_ENDS", "SKIP"))
    front_ends = tuple(dict.fromkeys((*named, *state.front_ends)))
    verdict = survey.run(call, front_ends, skipped)
    if check_only:
        return _answer(state.phase, verdict)
    if verdict.problems:
        lines = "".join(f"\n  {line}" for line in _shortened(verdict.problems))
        raise action_error(f"Nothing was changed. The zone cannot be activated yet:{lines}")
    with Draft(call) as draft:
        reachable = tuple(name for name in front_ends if name not in skipped)
        draft.put(
            attributes.ROWS, replace(state, phase=Phase.ACTIVATING, front_ends=reachable).row()
        )
    return _answer(Phase.ACTIVATING, verdict)


def _status(call: Call) -> _Status:
    """Count the running adoptions, and list the VMs and images whose adoption has failed."""
    vms = call.reader.rows(*_VMS(adopt.NAME))
    parked = sorted(int(oid or 0) for oid, order in vms if order is None)
    ((images,),) = call.reader.rows(*_OPEN_IMAGES(f'"purpose":"{adoption.PURPOSE}"'))
    failed = adoption.list_failed(call.reader)
    return _Status(len(vms) - len(parked), int(images or 0), parked, failed)


def _repeat(call: Call, state: Import, status: _Status) -> _Status:
    """Retry the failed adoptions of up to ``LINES_MAX`` VMs, and as many images.

    Returns a status that counts them as running, and lists no failures.
    """
    vms = status.vms[:LINES_MAX]
    images = status.images[:LINES_MAX]
    with Draft(call) as draft:
        for oid in images:
            adoption.order(draft, call.load(Image, oid), state.front_ends)
        for oid in vms:
            cause = f"adoption repeated by {call.caller.uname}"
            with store.editing(draft, draft.edit(Vm, oid)) as run, engine.transition(run, cause):
                engine.retry(run)
    return _Status(status.open_vms + len(vms), status.open_images + len(images), [], [])


def _error(call: Call, model: type[Vm | Image], oid: int) -> str:
    """Return a line with an object's type, ID and ERROR attribute."""
    return f"{model.KIND.root} {oid}: {call.load(model, oid).template.get('ERROR')}"


def _shortened(lines: list[str]) -> list[str]:
    """Return the first ``LINES_MAX`` lines, and a line that counts the rest if there are more."""
    more = len(lines) - LINES_MAX
    return [*lines[:LINES_MAX], f"and {more} more"] if more > 0 else lines


def _answer(phase: Phase, verdict: Verdict, status: _Status | None = None) -> str:
    """Render the phase, running adoptions, problems and notes as the XML element ACTIVATION."""
    fields: list[tuple[str, object]] = [("PHASE", phase.value)]
    if status:
        fields += [("OPEN_VMS", status.open_vms), ("OPEN_IMAGES", status.open_images)]
    fields += [("PROBLEM", line) for line in _shortened(verdict.problems)]
    fields += [("NOTE", line) for line in _shortened(verdict.notes)]
    inner = "".join(f"<{tag}>{xml.escape(str(value))}</{tag}>" for tag, value in fields)
    return f"<ACTIVATION>{inner}</ACTIVATION>"

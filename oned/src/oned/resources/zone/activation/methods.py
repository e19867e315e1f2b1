"""``one.zone.activate``."""

from __future__ import annotations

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
from oned.model.pools import search, xml
from oned.model.tables import attributes, rows
from oned.model.tables.levels import Level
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
"""Of the problems, and of the notes, in one answer. So many adoptions are repeated in one call."""

_VMS = rows.loose(
    store.OPERATIONS.name,
    "SELECT vm, name FROM operations LEFT JOIN open_orders ON name = 'vm-' || vm WHERE kind = ?",
)
_OPEN_IMAGES = rows.loose(
    "open_orders", "SELECT COUNT(*) FROM open_orders WHERE name LIKE 'image-%' AND instr(body, ?)"
)


class _Machine(types.Type[str]):
    def parse(self, text: str) -> str:
        if not is_host(text):
            raise types.BadValue("a host name or an IP address")
        return text


_NAMES = types.ListOf(_Machine(), " ", most=1024)
_FLAG = types.Boolean()
_OPTIONS = Schema({"FRONT_ENDS": _NAMES, "SKIP": _NAMES, "FORCE": _FLAG}, closed=True)


class _Status(NamedTuple):
    """Adoptions whose orders are open, and those that have failed."""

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
    call.load_authorized(Zone, oid, Right.ADMIN)
    if oid != call.zone_id:
        raise action_error(
            f"A zone has to be activated through its own endpoints. This is zone {call.zone_id}"
        )
    given = Template.parse(options)
    checks.review(call, _OPTIONS, given)
    if copy := activation.inactive_copy(call.reader):
        return _take_hosts(call, copy, given, check_only=check_only)
    if word := takeover.read(call.reader):
        return _overrule(call, word, check_only=check_only)
    state = activation.read(call.reader)
    if not call.has(Level.OPERATIONS):  # too old to be an import
        return _answer(Phase.ACTIVE, Verdict())
    if state and state.phase is Phase.INACTIVE:
        return _begin(call, state, given, check_only=check_only)
    status = _status(call)
    if not check_only and (status.vms or status.images):
        return _answer(Phase.ACTIVE, Verdict(), _repeat(call, state or Import(), status))
    problems = [_error(call, Vm, it) for it in status.vms[:LINES_MAX]]
    problems += [_error(call, Image, it) for it in status.images[:LINES_MAX]]
    return _answer(activation.phase(call.reader), Verdict(problems), status)


def _require_admin(call: Call) -> None:
    if not call.caller.is_admin:  # It names machines that the zone's key logs in to.
        raise unauthorized(call.caller.uid, "Only the group oneadmin may activate a zone")


def _overrule(call: Call, word: takeover.Word, *, check_only: bool) -> str:
    _require_admin(call)
    if check_only:
        return _answer(Phase.ACTIVE, Verdict([], [takeover.advice(call.reader)]))
    takeovers.withdraw(call, word.host)
    note = f"The zone fences hosts and restarts VMs again, until {word.host} repeats its refusal"
    return _answer(Phase.ACTIVE, Verdict([], [note]))


def _take_hosts(call: Call, copy: Copy, given: Template, *, check_only: bool) -> str:
    _require_admin(call)
    if given.get("FRONT_ENDS") or given.get("SKIP"):
        raise action_error("--front-end and --skip are for an imported zone, and this is a copy")
    force = _FLAG.read(given.get("FORCE"), default=False)
    found = copies.activate(call, copy, check_only=check_only, force=force)
    notes = [f"{it} does not answer, and is asked again before it is used" for it in found.unasked]
    return _answer(Phase.INACTIVE if check_only else Phase.ACTIVE, Verdict(found.signs, notes))


def _begin(call: Call, state: Import, given: Template, *, check_only: bool) -> str:
    _require_admin(call)
    if _FLAG.read(given.get("FORCE"), default=False):
        raise action_error("--force is for a copy of a zone, and this is an import: see --skip")
    named, skipped = (_NAMES.read(given.get(it), ()) for it in ("FRONT_ENDS", "SKIP"))
    front_ends = tuple(dict.fromkeys((*named, *state.front_ends)))
    verdict = survey.run(call, front_ends, skipped)
    if check_only:
        return _answer(state.phase, verdict)
    if verdict.problems:
        lines = "".join(f"\n  {line}" for line in _shortened(verdict.problems))
        raise action_error(f"Nothing was changed. The zone cannot be activated yet:{lines}")
    with Draft(call) as draft:
        reachable = tuple(it for it in front_ends if it not in skipped)
        draft.put(
            attributes.ROWS, replace(state, phase=Phase.ACTIVATING, front_ends=reachable).row()
        )
    return _answer(Phase.ACTIVATING, verdict)


def _status(call: Call) -> _Status:
    vms = call.reader.rows(*_VMS(adopt.NAME))
    parked = sorted(int(oid or 0) for oid, order in vms if order is None)
    ((images,),) = call.reader.rows(*_OPEN_IMAGES(f'"purpose":"{adoption.PURPOSE}"'))
    found = search.matching(
        call.reader, Image, adoption.FAILED, adoption.has_failed, form=rows.loose
    )
    failed = [it.oid for it in found]
    return _Status(len(vms) - len(parked), int(images or 0), parked, failed)


def _repeat(call: Call, state: Import, status: _Status) -> _Status:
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
    return f"{model.KIND.root} {oid}: {call.load(model, oid).template.get('ERROR')}"


def _shortened(lines: list[str]) -> list[str]:
    more = len(lines) - LINES_MAX
    return [*lines[:LINES_MAX], f"and {more} more"] if more > 0 else lines


def _answer(phase: Phase, verdict: Verdict, status: _Status | None = None) -> str:
    fields: list[tuple[str, object]] = [("PHASE", phase.value)]
    if status:
        fields += [("OPEN_VMS", status.open_vms), ("OPEN_IMAGES", status.open_images)]
    fields += [("PROBLEM", line) for line in _shortened(verdict.problems)]
    fields += [("NOTE", line) for line in _shortened(verdict.notes)]
    inner = "".join(f"<{tag}>{xml.escape(str(value))}</{tag}>" for tag, value in fields)
    return f"<ACTIVATION>{inner}</ACTIVATION>"

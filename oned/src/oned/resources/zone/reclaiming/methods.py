"""Implements ``one.zone.reclaim``, which updates a restored database for one VM or gateway.

To *dismiss* a difference is to keep the database's version.
"""

from collections.abc import Iterable
from enum import StrEnum

from oned.model.access.permissions import Right
from oned.model.calls.call import AuditEvent, Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, wrong_parameter
from oned.model.calls.registry import Parameter, Registry, Type, boolean, integer
from oned.model.common import verbs
from oned.model.federation import log
from oned.model.tables.levels import Level
from oned.model.zones import Zone
from oned.resources.backups import chains
from oned.resources.vm_sets.vrouters import gateway_differences
from oned.resources.vms.model import Vm
from oned.resources.zone.reclaiming import decision, gateways, intake
from oned.resources.zone.restores import differences, holds
from oned.resources.zone.restores.differences import Difference
from oned.resources.zone.restores.gateways import reasons as gateway_reasons
from oned.resources.zone.restores.methods import authorize, build_element

_FORCE = "force"
_DISMISS = "dismiss"


class Result(StrEnum):
    """The RESULT of an answer."""

    NONE = "none"
    """Nothing differs, perhaps because an earlier call has succeeded."""
    READY = "ready"
    """Without ``check_only``, the call would change something."""
    BLOCKED = "blocked"
    PARTLY = "partly"
    """The call has taken in one difference, and the VM has more."""
    DONE = "done"


def register(registry: Registry) -> None:
    registry.write(
        "one.zone.reclaim",
        _reclaim,
        *(integer("id"), integer("vm_id"), boolean("check_only")),
        Parameter("mode", Type.STRING, default=""),
        rights=verbs.needed(Right.ADMIN, Zone.KIND),
        summary="Take in how a VM differs after a restore, or preview that, as XML"
        " (not in OpenNebula)",
    )
    with registry.since(Level.SAFE_DEFAULTS):
        registry.write(
            "one.zone.reclaimgateway",
            _reclaim_gateway,
            *(integer("id"), integer("router_id"), boolean("check_only")),
            Parameter("mode", Type.STRING, default=""),
            rights=verbs.needed(Right.ADMIN, Zone.KIND),
            summary="Take in how a gateway differs after a restore, or preview that, as XML"
            " (not in OpenNebula)",
        )


def _reclaim_gateway(call: Call, oid: int, router_id: int, check_only: bool, mode: str) -> str:
    """Handle ``one.zone.reclaimgateway``, whose modes and answer are those of ``one.zone.reclaim``.

    The ``mode`` "force" leaves out forwards to addresses that no VM has.
    """
    _check(call, oid, mode)
    result, lines = Result.NONE, []
    if row := gateway_differences.ROWS.get(call.reader, router_id):
        lines = [("REASON", it) for it in gateway_reasons(call, row)]
        try:
            with Draft(trial := call.again()) as draft:
                if mode == _DISMISS:
                    effects = gateways.dismiss(draft, row)
                else:
                    effects = gateways.reclaim(draft, row, is_forced=mode == _FORCE)
        except Failure as failure:
            result = Result.BLOCKED
            lines.append(("OBSTACLE", failure.text))
            if not check_only:
                call.audit_event = AuditEvent(call.author, error=result.name)
        else:
            result = Result.READY if check_only else Result.DONE
            lines += [("EFFECT", it) for it in effects]
            if not check_only:
                Draft(call).commit(*trial.changes)
                call.ids.update(trial.ids)
    return build_element("RECLAIM", [("GATEWAY_ID", router_id), ("RESULT", result.value), *lines])


def _reclaim(call: Call, oid: int, vm_id: int, check_only: bool, mode: str) -> str:
    """Handle ``one.zone.reclaim``: reclaim one difference of a VM, and return the result as XML.

    The VM's own difference comes first. If it has none, or that is blocked, its first differing
    backup chain is reclaimed. ``check_only`` previews, and changes nothing. The ``mode`` "dismiss"
    dismisses the VM's difference instead. The ``mode`` "force" accepts the definition stored on the
    VM's host although the guest or its files differ from it.
    """
    _check(call, oid, mode)
    if vm_id < 0:
        raise wrong_parameter("vm_id must be the ID of a VM: see one.zone.differences")
    difference = differences.load(call.reader, vm_id)
    if mode == _DISMISS:
        return _dismiss(call, vm_id, difference, check_only=check_only)
    backups = chains.differences(call.reader, vm_id)
    lines, trial = decision.Decision([])
    if difference:
        lines, trial = decision.decide(call, difference, is_forced=mode == _FORCE)
    effects, obstacles = (lines, []) if trial else ([], lines)
    waits = _waits(call, backups)
    obstacles += [text for text in waits if text not in obstacles]
    ready = [] if waits else backups
    drafted = trial.drafted if trial else ()
    reclaimed = next((it for it in drafted if isinstance(it, Vm) and it.oid == vm_id), None)
    effects += [line for chain in ready for line in chains.preview(call, chain, reclaimed)]
    if not (trial or ready):
        result = Result.BLOCKED if obstacles else Result.NONE
        if obstacles and not check_only:  # The audit trail must not call this a success.
            call.audit_event = AuditEvent(call.author, error=result.name)
    elif check_only:
        result = Result.READY
    elif trial:
        Draft(call).commit(*trial.changes)
        call.ids.update(trial.ids)
        result = Result.PARTLY if backups else Result.DONE
    else:  # A VM that stays locked must still be restorable from its backups.
        with Draft(call) as draft:
            chains.reclaim(draft, backups[0])
        result = Result.PARTLY if difference or backups[1:] else Result.DONE
    name = difference.name if difference else next((chain.vm_name for chain in backups), "")
    backup_reasons = ["its backups differ"] if backups else []
    reasons = difference.reasons if difference else backup_reasons
    return _answer(vm_id, name, result, reason=reasons, effect=effects, obstacle=obstacles)


def _waits(call: Call, backups: Iterable[chains.ChainDifference]) -> list[str]:
    """Return an obstacle for each owner of these backups that a federation may return."""
    if not log.is_catching_up(call.reader):
        return []
    names = {name for chain in backups for name in chains.unknown_accounts(call, chain)}
    return [intake.awaiting(name) for name in sorted(names)]


def _check(call: Call, oid: int, mode: str) -> None:
    """Raise ``Failure`` unless the caller and the arguments allow the call."""
    authorize(call, oid)
    if mode not in ("", _FORCE, _DISMISS):
        raise wrong_parameter(f'mode must be empty, "{_FORCE}" or "{_DISMISS}"')


def _dismiss(call: Call, vm_id: int, difference: Difference | None, *, check_only: bool) -> str:
    """Delete a VM's difference and unlock the VM, unless ``check_only``. Return the result as XML.

    A pending VM is put on hold, since it may be running already.
    """
    if difference is None:
        return _answer(vm_id, "", Result.NONE)
    is_stored = difference.is_managed and call.peek(Vm, vm_id) is not None
    if not check_only:
        with Draft(call) as draft:
            differences.dismiss(draft, vm_id)
            if is_stored:
                holds.keep_from_scheduler(draft, draft.edit(Vm, vm_id))
    effects = (
        "it is unlocked, and stays as the database has it" if is_stored else "it stays unmanaged",
        "it can no longer be reclaimed; addresses and images that are held for it stay held",
    )
    result = Result.READY if check_only else Result.DONE
    return _answer(vm_id, difference.name, result, reason=difference.reasons, effect=effects)


def _answer(vm_id: int, name: str, result: Result, **lines: Iterable[str]) -> str:
    """Render the XML element RECLAIM. Each text in ``lines`` is a child named after its keyword."""
    fields = [("VM_ID", str(vm_id)), ("NAME", name), ("RESULT", result.value)]
    fields += [(tag.upper(), text) for tag, texts in lines.items() for text in texts]
    return build_element("RECLAIM", fields)

"""Describes the VMs and templates that a form would create or change.

A dry run runs the form's API call without committing it, and leaves drafted objects. The *form
result* for such a VM or template says whose SSH keys it has, which traffic reaches it, and who owns
the objects that it uses. It tells the user nothing that the API would not.

A *result digest* is a hash of a form's results, without the IDs, addresses and names of new
objects.
"""

from collections.abc import Iterable
from hashlib import sha256

from oned.console import audience
from oned.console.forms import dependencies, exposure
from oned.console.forms.base import Form
from oned.console.views import vm_keys
from oned.console.views.base import Json
from oned.model.access.permissions import Right
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.pools.objects import PoolObject
from oned.model.vm_states import State
from oned.resources.templates.vm_templates import VmTemplate
from oned.resources.vms.contextualization import authorized_keys
from oned.resources.vms.model import Vm
from oned.template import ssh_keys
from oned.transactions.fair_scheduling import pause

type _Subject = Vm | VmTemplate

_SHOWN_MAX = 5
_DEVICE_ITEMS = ("IMAGE_ID", "NETWORK_ID", "SECURITY_GROUPS")


async def add_to(preview: Json, form: Form, drafted: Iterable[PoolObject]) -> None:
    """Add the first ``results`` to a form's preview, and count the others in ``more_results``.

    Also extends its ``warning`` if a network would ignore a chosen security group, and its
    ``notes`` if transferred objects are shared. Sets its ``digest`` if anything was added.
    """
    call = form.viewer.call()
    drafted = list(drafted)
    subjects = await _subjects(call, drafted, with_unchanged=form.SHOWS_RESULT)
    sharing = await _sharing_notes(call, drafted)
    preview["notes"] += sharing
    if subjects:
        await _add_results(preview, form, subjects, drafted)
    if subjects or sharing:
        preview["digest"] = await _digest(call, subjects, preview.get("results", []), sharing)


async def _sharing_notes(call: Call, drafted: list[PoolObject]) -> list[str]:
    """Return a note on who else may use the objects that get a new owner; none if nobody may.

    As on an object's page, only objects that the user may manage count, both before and after.
    """
    audiences = []
    for target in drafted:
        stored = call.peek(type(target), target.oid)
        if (
            stored
            and stored.uid != target.uid
            and all(
                call.may(access.needs(Right.MANAGE, version, target.KIND, lock=False))
                for version in (stored, target)
            )
        ):
            audiences.append(audience.describe(call, target))
        await pause()
    phrases = sorted({phrase for described in audiences for phrase in described})
    if others := phrases[audience.NAMED_MAX :]:
        phrases[audience.NAMED_MAX :] = [f"and {len(others)} more"]
    what = "it is" if len(audiences) == 1 else "some of these objects are"
    return [f"Afterwards, {what} shared with {'; '.join(phrases)}."] if phrases else []


async def _digest(
    call: Call, subjects: list[_Subject], results: list[Json], notes: list[str]
) -> str:
    """Hash the shown ``results`` and ``notes``, and the owners and keys of all ``subjects``."""
    facts: list[object] = [notes]
    for subject in subjects:
        keys = map(ssh_keys.read, authorized_keys.of_object(call, subject).values())
        facts += subject.uid, subject.gid, sorted(key.fingerprint if key else "" for key in keys)
        await pause()
    for result in results:
        owners = sorted((used["kind"], used["owner"]) for used in result["uses"])
        facts += result["keys"]["remarks"], result["nics"], owners, result["uses_others"]
    return sha256(repr(facts).encode()).hexdigest()


async def _add_results(
    preview: Json, form: Form, subjects: list[_Subject], drafted: list[PoolObject]
) -> None:
    """Set the preview's ``results`` and ``more_results``, and extend its ``warning``."""
    call = form.viewer.call()
    shown = subjects[:_SHOWN_MAX]
    traffic = exposure.Exposure(form.viewer)
    preview["more_results"] = len(subjects) - len(shown)
    preview["results"] = []
    for subject in shown:
        noun = "VM" if isinstance(subject, Vm) else "Template"
        preview["results"].append(
            {
                "title": f"{noun} {dependencies.label(subject, shown)}" if shown[1:] else "",
                "owner": f"{subject.uname} / {subject.gname}",
                "keys": vm_keys.describe(call, subject),
                "nics": await traffic.describe(subject),
                "survival": form.survival(subject) if isinstance(subject, Vm) else "",
                **await _used(call, subject, drafted),
            }
        )
        if isinstance(subject, Vm):
            warning = exposure.ignored_groups(subject, call.peek(Vm, subject.oid))
            preview["warning"] = f"{preview['warning']} {warning}".strip()


async def _subjects(
    call: Call, drafted: list[PoolObject], *, with_unchanged: bool
) -> list[_Subject]:
    """Return the drafted VMs and templates that the user may see, and whose result is new.

    With ``with_unchanged``, also return those whose result stays the same.
    """
    subjects: list[_Subject] = []
    for subject in drafted:
        if not isinstance(subject, (Vm, VmTemplate)):
            continue
        if isinstance(subject, Vm) and subject.lifecycle_state is State.DONE:
            continue
        stored = call.peek(type(subject), subject.oid)
        is_wanted = with_unchanged or stored is None or _inputs(stored) != _inputs(subject)
        needed = access.needs(Right.USE, stored or subject, subject.KIND, lock=False)
        if is_wanted and call.may(needed):
            subjects.append(subject)
        await pause()
    return subjects


def _inputs(subject: PoolObject) -> object:
    """Return the values of a VM or template whose change calls for a result, for comparison."""
    ownership = subject.uid, subject.gid, subject.permissions
    if not isinstance(subject, Vm):
        return ownership, subject.template
    devices = [
        [device.get(item) for item in _DEVICE_ITEMS]
        for name in ("DISK", "NIC", "NIC_ALIAS", "PCI")
        for device in subject.spec.vectors(name)
    ]
    return ownership, authorized_keys.context_text(subject.spec), devices


async def _used(call: Call, subject: _Subject, drafted: list[PoolObject]) -> Json:
    """Return ``uses``, with the kind, name and owner of each object that the subject refers to.

    ``uses_others`` says that some were left out, because they are missing, hidden or too many.
    """
    used, is_complete = await dependencies.used_by(call, subject, drafted)
    rows = [
        {
            "kind": dependencies.noun(target),
            "name": dependencies.label(target, used),
            "owner": target.uname,
        }
        for target in used
    ]
    return {"uses": rows, "uses_others": not is_complete}

"""Previews a console form, a dialog that ends in an API call, and submits it exactly once.

The browser gives each submit an idempotency key, and sends it again until it has an answer. With
the change, the leader stores a receipt that maps the key to the answer: see
``oned.resources.accounts.receipts``. An inquiry is a submit that only asks whether an earlier
attempt took effect.

A preview has a digest of its result: see ``forms.results``. A submit that sends it back is refused
if a new dry run gives another one. That check is not part of the call's transaction. The check
that a disk, snapshot or other part is still the one that was shown is: see ``seen_parts``.
"""

import hashlib
from contextlib import suppress
from importlib import import_module
from pkgutil import iter_modules
from typing import Annotated, Literal

from msgspec import Meta, Struct

from oned.api.channels.http_access import Refusal
from oned.base.errors import TemplateError
from oned.console import backup_obstacles, forms, seen_parts
from oned.console.forms import dry_runs, results
from oned.console.forms.base import FORMS, ApiCall, Form
from oned.console.forms.fields import Refused
from oned.console.viewer import Viewer, catch_up
from oned.console.views.base import Id, Json
from oned.model.calls import failures, wording
from oned.model.calls.failures import Code, Failure, FailureKind
from oned.resources.accounts import receipts

for _module in iter_modules(forms.__path__, f"{forms.__name__}."):
    import_module(_module.name)

_RESULT = "#result"
"""The name of the digest in ``seen``, and of its refusal's field."""


class Filled(Struct, forbid_unknown_fields=True):
    """A form for the object ``id`` and its part ``item``, with the arguments of ``Form``."""

    form: str
    id: Id = -1
    item: Id = -1
    values: dict[str, str] = {}
    seen: dict[str, str] = {}
    ids: Annotated[tuple[Id, ...], Meta(max_length=100)] = ()
    """Several objects to preview together, in place of ``id``."""


class Submit(Filled, kw_only=True):
    """A form to carry out.

    Attributes:
        attempt: ``repeat`` if an earlier one may have worked; ``inquiry`` only asks whether it has.
        level: ignored. Pages send the zone's level, because a server of release 0.7 stores no
            receipt without it.
    """

    key: Annotated[str, Meta(pattern=rf"^{receipts.KEY}\Z")]
    attempt: Literal["first", "repeat", "inquiry"] = "first"
    level: int = 0
    ids: Annotated[tuple[Id, ...], Meta(max_length=0)] = ()


def _open(viewer: Viewer, filled: Filled) -> Form:
    """Create the named form with the user's answers. Raise ``Refusal`` if it is unknown."""
    if filled.form not in FORMS:
        raise Refusal(404, "The console has no such form")
    return FORMS[filled.form](viewer, filled.id, filled.item, filled.values, filled.seen)


async def describe(viewer: Viewer, filled: Filled) -> Json:
    """Return a form's title and fields, and its submit's warning, notes, results and quota use.

    If the submit would be refused, ``refusal`` has the reason, unless a required field that is
    still empty may be the cause. Nothing is changed, but an authorization failure is audited.
    """
    form = _open(viewer, filled)
    shown: Json = {"title": form.TITLE, "fields": [], "warning": "", "notes": [], "quotas": []}
    shown["digest"] = ""
    try:
        if filled.ids:
            return shown | await form.describe_several(filled.ids)
        shown["parts"] = seen_parts.describe(viewer, form.owners())
        await form.load()
        shown["fields"] = [
            field.describe() | {"is_stored": field.name in form.stored}
            for field in form.asked.values()
        ]
        shown["warning"] = form.warning()
        shown["notes"] = form.notes()
        call = form.call()
        seen_parts.check(viewer, call.method, call.parameters, filled.seen)
        verdict = await dry_runs.decide(viewer, call) if form.REHEARSES else dry_runs.Verdict()
        shown["notes"] += map(wording.sentence, map(form.reworded, verdict.warnings))
        shown["quotas"] = dry_runs.quota_use(viewer, verdict.charges)
        if (failure := verdict.failure) is None:
            form.drafted = verdict.drafted
            effects = await form.forecast(call)
            await results.add_to(shown, form, verdict.drafted)
            shown["notes"] += await backup_obstacles.notes_on_change(viewer, verdict.drafted)
            shown["notes"] += effects
    except Failure as error:
        failure = error
    except TemplateError as error:
        failure = failures.from_template(error)
    if failure is None or _is_premature(failure, refused := form.explain(failure), form):
        return shown
    return shown | {"refusal": {"field": refused.field, "text": refused.text}}


def _is_premature(failure: Failure, refused: Refused, form: Form) -> bool:
    """Return True if ``failure`` may be due only to a required field that is still empty.

    ``refused`` is the same failure as the form explains it, with the field to blame, if known.
    """
    fields = vars(form).get("asked", {})
    empty = {
        name
        for name, field in fields.items()
        if field.is_required and field.choices is None and not form.typed.get(name, field.preset)
    }
    if refused.field:
        return refused.field in empty
    return bool(empty) and failure.code is not Code.AUTHORIZATION and not failure.attribute


async def carry_out(viewer: Viewer, submit: Submit) -> Json:
    """Submit a form's call and its follow-up calls, and return the result for the page.

    It has the ``id`` that the API answered and ``notes``, or else an ``error`` and its ``field``.

    ``at_best`` replaces the status "done" if a follow-up call failed, or began untracked work.

    With an error, ``is_unknown`` says that the form may have been carried out nevertheless, and
    ``can_retry`` that the page should send it again.
    """
    form = _open(viewer, submit)
    answer = None
    result: Json = {}

    async def send(call: ApiCall) -> int:
        """Send a follow-up call with a key of its own, and return the answered ID."""
        if call.method == "one.image.allocate":  # The page follows only the submit's key.
            result["at_best"] = "accepted"
        return await viewer.write(call.method, *call.parameters, key=_key_for(call, submit))

    try:
        answer = await _send_once(form, submit)
        result.update(id=answer, notes=await form.follow_up(answer, send))
        return result | {"page": form.page} if form.page else result
    except Failure as failure:
        # With the code ACTION, it is the receipt that is missing, and no repeat would find it.
        is_lost = failure.kind is FailureKind.UNKNOWN and failure.code is not Code.ACTION
        is_retryable = is_lost or failure.kind is FailureKind.TRANSIENT
        refused = form.explain(failure)
        if answer is not None and not is_retryable:
            note = f"It was done only in part. {refused.text}"
            return {"id": answer, "notes": [note], "at_best": "partial"}
        is_unknown = answer is not None or failure.kind is FailureKind.UNKNOWN
        problem = {"error": refused.text, "field": refused.field}
        return problem | {"is_unknown": is_unknown, "can_retry": is_retryable}


async def _send_once(form: Form, submit: Submit) -> int:
    """Validate the form, send its call, and return the ID that the API answered.

    A repeated submit returns the answer from its receipt, if there is one. An inquiry never sends
    the call.

    Raises:
        Failure: the form or the call failed, an inquiry found no receipt, or the outcome of an
            earlier attempt cannot be determined.
    """
    viewer = form.viewer
    is_slave = viewer.services.membership.is_slave
    is_current = await catch_up(viewer.api)
    if submit.attempt != "first":
        if not is_current:
            raise failures.transient(failures.NO_LEADER)
        if (answer := _earlier_answer(viewer, submit)) is not None:
            return answer
    try:
        call, parts = await viewer.charged(_checked_call(form, submit, is_current=is_current))
        if _RESULT in submit.seen and form.REHEARSES:
            await viewer.charged(_check_result(form, submit, is_current=is_current))
    except Failure as failure:
        if submit.attempt != "first" and (answer := _earlier_answer(viewer, submit)) is not None:
            return answer  # The first attempt was committed during the checks.
        form.note_refusal(failure)
        if submit.attempt != "first" and is_slave:
            raise _no_receipt() from None  # The first attempt may be the cause.
        raise
    at_master = viewer.api.registry.get(call.method).at_master
    may_be_at_master = is_slave and at_master and submit.attempt != "first"
    if may_be_at_master:  # Only the master has the receipt, and it shows that only to a repetition.
        if submit.attempt == "inquiry" or not viewer.services.keeps_receipts(at_master=True):
            raise _no_receipt()
    if submit.attempt == "inquiry":
        raise Refused("", "The zone had no leader for too long, and nothing was changed.")
    try:
        return await viewer.write(call.method, *call.parameters, key=submit.key, parts=parts)
    except Failure as failure:
        if may_be_at_master and failure.attribute == receipts.HEADER:
            raise _no_receipt() from None  # The first attempt has changed what the form sends.
        raise


def _key_for(call: ApiCall, submit: Submit) -> str:
    """Return a follow-up call's idempotency key, which is the same in each attempt at a submit."""
    digest = hashlib.sha256(ascii((submit.key, call.method, call.parameters)).encode())
    return receipts.dated(int(submit.key.partition("-")[0]), digest.hexdigest()[:16])


def _earlier_answer(viewer: Viewer, submit: Submit) -> int | None:
    """Return the ID in the receipt of an earlier attempt, or None if there is no receipt."""
    services = viewer.services
    return receipts.answer_to(services.database.reader, viewer.uid, submit.key, services.now())


async def _check_result(form: Form, submit: Submit, *, is_current: bool) -> None:
    """Raise ``Refused`` if the loaded form's result is not the one that the user saw.

    Raises a transient failure if there is a result, but this server has not caught up. A failed
    dry run raises nothing, so that the real call reports and audits the refusal.
    """
    preview: Json = {"warning": "", "notes": []}
    typed = {
        name: text for name, text in form.typed.items() if form.asked[name].control != "password"
    }
    with suppress(Failure, TemplateError):
        if typed != form.typed:  # Pages send no passwords for a preview.
            form = type(form)(form.viewer, form.id, form.item, typed, submit.seen)
            await form.load()
        verdict = await dry_runs.decide(form.viewer, form.call())
        if verdict.failure is None:
            await results.add_to(preview, form, verdict.drafted)
    seen, digest = submit.seen[_RESULT], preview.get("digest")
    if (seen or digest) and not is_current:
        raise failures.transient(failures.NO_LEADER)
    if digest and digest != seen:
        raise Refused(_RESULT, "The result has changed, so nothing was done")


def _no_receipt() -> Failure:
    """Build the failure that says that an earlier attempt's outcome cannot be determined."""
    text = "The answer was lost. Check whether it took effect before you try again."
    return Failure(Code.ACTION, text, kind=FailureKind.UNKNOWN)


async def _checked_call(form: Form, submit: Submit, *, is_current: bool) -> tuple[ApiCall, str]:
    """Load the form, validate its answers, and return its API call and its parts' fingerprint.

    Raises:
        Failure: an answer is unexpected, missing or invalid, or an edited value or a part was
            changed concurrently. A form that edits stored values also fails unless ``is_current``,
            which says that this server has caught up.
    """
    await form.load()
    if form.stored and not is_current:  # Old values would be written back.
        raise failures.transient(failures.NO_LEADER)
    if unknown := form.typed.keys() - form.asked.keys():
        raise Refused("", f"This form does not ask for {min(unknown)[:40]}")
    form.check_current()
    for name, field in form.asked.items():
        if field.is_required and not form.values[name]:
            raise Refused(name, "Fill in this field")
    try:
        call = form.call()
        return call, seen_parts.check(form.viewer, call.method, call.parameters, submit.seen)
    except TemplateError as error:
        raise failures.from_template(error) from None

"""Runs the button actions of release 0.3's web console, whose tabs may outlast an upgrade.

``viewer`` calls the API as the logged-in user. ``asked`` names the action and its object.
"""

from typing import Annotated

from lxml import etree
from msgspec import Meta, Struct

from oned.base.errors import TemplateError
from oned.console.forms.vm_inputs import check_unprivileged
from oned.console.viewer import Viewer
from oned.console.views.base import Id, Json
from oned.console.views.vms import user_inputs
from oned.model.calls.failures import wrong_parameter
from oned.resources.vms.methods import actions as vm_actions
from oned.template import Template

ENABLE = 0
DISABLE = 1
_RETRY = 2


class Action(Struct, forbid_unknown_fields=True):
    """A request to act on the object ``id``.

    Attributes:
        name: of a new VM or snapshot.
        target: a host, or a snapshot.
        inputs: the answers to a template's USER_INPUTS.
        since: when the action was sent, by a server's clock. Only ``outcomes`` uses it.
    """

    action: str
    id: Id
    name: Annotated[str, Meta(max_length=1024)] = ""
    target: Id = -1
    hold: bool = False
    inputs: dict[str, str] = {}
    since: int = 0


async def carry_out(viewer: Viewer, asked: Action) -> Json:
    """Run an action through the API, and return a dict with ``id`` and ``notes``.

    ``id`` is the ID that the API returned, such as a new VM's. ``notes`` is empty.

    Raises:
        Failure: the action is invalid, the API refused, or the outcome is unknown.
    """
    return {"id": await viewer.write(*_call(viewer, asked)), "notes": []}


def _call(viewer: Viewer, asked: Action) -> tuple[str, *tuple[str | int, ...]]:
    """Return the API method and parameters for an action. Raise ``Failure`` if it is invalid."""
    oid = asked.id
    target = asked.target
    match asked.action:
        case "create":
            extra = _answers(viewer, viewer.document("one.template.info", oid), asked.inputs)
            return "one.template.instantiate", oid, asked.name, asked.hold, extra
        case "migrate" | "live-migrate":
            return "one.vm.migrate", oid, target, asked.action == "live-migrate", True
        case "snapshot-create":
            return "one.vm.snapshotcreate", oid, asked.name
        case "snapshot-revert":
            return "one.vm.snapshotrevert", oid, target
        case "snapshot-delete":
            return "one.vm.snapshotdelete", oid, target
        case "retry":
            return "one.vm.recover", oid, _RETRY
        case "enable" | "disable":
            return "one.host.status", oid, ENABLE if asked.action == "enable" else DISABLE
        case "fenced" | "flush":
            return f"one.host.{asked.action}", oid
        case "transfer":
            return "one.zone.transferleader", viewer.services.zone_id, oid
        case name if name in vm_actions.names():
            return "one.vm.action", name, oid
        case name:
            raise wrong_parameter(f'The console has no action "{name[:40]}"')


def _answers(viewer: Viewer, template: etree._Element, given: dict[str, str]) -> str:
    """Validate the answers to a template's USER_INPUTS, and return them as template text.

    Raises:
        Failure: an answer is unexpected, invalid or not allowed.
    """
    questions = user_inputs(template)
    extra = Template()
    if unknown := given.keys() - questions.keys():
        raise wrong_parameter(f"The template has no user input {min(unknown)[:40]}")
    for name, question in questions.items():
        is_fixed = question.kind == "fixed"
        value = question.default if is_fixed else given.get(name, question.default)
        if not is_fixed and not question.accepts(value):
            raise wrong_parameter(f"{name} needs a value of this type: {question.expected}".strip())
        try:
            if value:
                check_unprivileged(viewer, template, name)
                extra.add(name, question.encode(value))
        except TemplateError as error:
            raise wrong_parameter(f"{name}: {error}") from None
    return extra.to_text()

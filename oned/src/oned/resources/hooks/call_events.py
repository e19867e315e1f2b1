"""Builds the event that tells hooks and subscribers about an API call, in OpenNebula's format.

For hooks, known secrets are masked or encrypted. Subscribers get only what ``public`` lists.
``view`` is a read-only call for rendering objects, and ``entry`` has the statements of the call's
change.
"""

import re
from collections.abc import Sequence
from itertools import chain
from typing import Any, NamedTuple

from oned.base.errors import TemplateError
from oned.config.settings import ALWAYS_ENCRYPTED
from oned.model.accounts.second_factors import SUNSTONE_SECRET
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, internal_error
from oned.model.calls.registry import Method, Parameter
from oned.model.calls.template_argument import TemplateArgument
from oned.model.pools import encryption, xml
from oned.model.pools.objects import MODELS
from oned.model.pools.paths import BodyPath
from oned.model.tables.entry import Statement
from oned.resources.hooks import bodies, public
from oned.resources.vms.model import Vm

HIDDEN = "****"

_ROOTS = {
    "vn": "VNET",
    "template": "VMTEMPLATE",
    "secgroup": "SECURITY_GROUP",
    "vmgroup": "VM_GROUP",
}
_URL = re.compile(r"://(?:[^/\s\"<]*@)?([^?#;\s\"<]*)(?:[?#;][^\s\"<\]]*)?")
_READY = BodyPath(Vm.KIND, "USER_TEMPLATE/READY")
_IS_READY = "READY=YES"
_SETS_READY = re.compile(r'READY[ "]*=[ "]*YES')
"""What OneFlow looks for in the template of ``one.vm.update``."""


class CallEvent(NamedTuple):
    """A finished call.

    Attributes:
        info: its CALL_INFO element, for hooks.
        inputs: its arguments, as subscribers may see them.
        outputs: its results, likewise.
        extra: the XML of the object that it has allocated or deleted, as hooks see it.
    """

    name: str
    succeeded: bool
    info: str
    inputs: Sequence[object] = ()
    outputs: Sequence[object] = ()
    extra: str = ""

    def topics(self) -> list[str]:
        """Return the topics under which the event is published."""
        return [topic(self.name, succeeded=self.succeeded)]

    def message(self, _view: Call) -> str:
        """Return the HOOK_MESSAGE for subscribers."""
        head = f"<HOOK_TYPE>API</HOOK_TYPE><CALL>{self.name}</CALL>"
        info = _info(self.inputs, self.outputs, public.shown(self.extra), succeeded=self.succeeded)
        return f"<HOOK_MESSAGE>{head}{info}</HOOK_MESSAGE>"


class Request(NamedTuple):
    """A call with its arguments: as they were sent, and with the templates parsed."""

    method: Method
    sent: Sequence[Any]
    parsed: Sequence[Any]

    def succeeded(self, view: Call, answer: object, entry: Sequence[Statement] = ()) -> CallEvent:
        """Build the event of a successful call, whose ``entry`` is not applied yet.

        An answer that is not an integer is masked, because it may be secret.
        """
        outputs = ("true", answer if isinstance(answer, int) else HIDDEN, 0)
        extra = self._extra(view, answer, entry)
        info = _info(self._inputs(view), outputs, extra, succeeded=True)
        return CallEvent(self.method.name, True, info, self._public_inputs(), outputs, extra)

    def failed(self, view: Call, error: Failure | TemplateError) -> CallEvent:
        """Build the event of a failed call. The error text is masked if it could quote a secret."""
        failure = error if isinstance(error, Failure) else internal_error(str(error))
        name = self.method.name
        inputs = self._inputs(view)
        text = failure.text if inputs == list(self.sent) else HIDDEN
        numbers = (int(failure.code), failure.object_id)
        info = _info(inputs, ("false", f"[{name}] {text}", *numbers), "", succeeded=False)
        outputs = ("false", f"[{name}] {HIDDEN}", *numbers)
        return CallEvent(name, False, info, self._public_inputs(), outputs)

    def _public_inputs(self) -> list[Any]:
        """Return the call's arguments for subscribers. Of a template, only READY=YES is kept."""
        arguments = zip(self.method.parameters, self.sent, strict=False)
        shown = [sent if public.shows(parameter, sent) else HIDDEN for parameter, sent in arguments]
        if self.method.name == "one.vm.update" and _SETS_READY.search(self.sent[1]):
            shown[1] = _IS_READY
        return shown

    def _inputs(self, view: Call) -> list[Any]:
        """Return the call's arguments, with secrets masked, encrypted or cut from image URLs."""
        arguments = zip(self.method.parameters, self.sent, self.parsed, strict=False)
        shown = [_shown(view, *argument) for argument in arguments]
        if self.method.name == "one.image.allocate":
            shown[0] = _URL.sub(r"://\1", shown[0])
        return shown

    def _extra(self, view: Call, oid: object, entry: Sequence[Statement]) -> str:
        """Return the XML of the object ``oid`` that this call allocates or deletes.

        Returns "" for any other method.
        """
        noun, _, verb = self.method.name.removeprefix("one.").partition(".")
        root = _ROOTS.get(noun, noun.upper())
        model = next((pool for pool in MODELS.values() if pool.KIND.root == root), None)
        if model is None or verb not in {"allocate", "delete"} or not isinstance(oid, int):
            return ""
        new = dict(bodies.written(model.KIND.rows, entry))
        body = bodies.stored(view, model, oid) or new.get(oid, "")
        return body and bodies.render(view, model, oid, body)


def has_event(name: str) -> bool:
    """Return True if calls of the method ``name`` produce events. The info methods do not."""
    return name.startswith("one.") and not name.endswith((".info", ".infoextended"))


def topic(name: str, *, succeeded: bool) -> str:
    """Return the topic under which calls of the method ``name`` with this result are published."""
    return f"EVENT API {name} {int(succeeded)}"


def ready_report(oid: int, before: str, after: str) -> CallEvent | None:
    """Return a ``one.vm.update`` event if a change sets READY to YES in VM ``oid``, and else None.

    ``before`` and ``after`` are the VM's stored XML. A new VM gives None. OneFlow waits for the
    call by which a guest reports READY. Only the leader sees that call, so its event is rebuilt
    from the change.
    """
    if not before or "YES" not in _READY.texts(after) or "YES" in _READY.texts(before):
        return None
    return CallEvent("one.vm.update", True, "", (oid, _IS_READY, 1), ("true", oid, 0))


def _shown(view: Call, parameter: Parameter, sent: Any, parsed: Any) -> Any:
    """Return one argument as a hook may see it.

    A secret parameter is masked. A template has its secret attributes encrypted, or is masked
    entirely if that is impossible or it has a second factor's secret.
    """
    if not isinstance(parsed, TemplateArgument):
        return HIDDEN if parameter.hides(sent) else sent
    # Use the secret attributes of all resources: one.template.instantiate, for example, carries a
    # VM's attributes.
    lists = (*view.config.encrypted_attributes.values(), *ALWAYS_ENCRYPTED.values())
    paths = {"TOKEN_PASSWORD", *chain(*lists)}
    text = sent.upper()
    if SUNSTONE_SECRET in text:
        return HIDDEN
    if not any(path.rpartition("/")[2] in text for path in paths):
        return sent
    try:
        template = parsed.read()
        if (cipher := view.reader.cipher) is None:
            return HIDDEN
        return template.to_text() if encryption.seal(template, paths, cipher) else sent
    except TemplateError:
        return HIDDEN


def _info(
    inputs: Sequence[object], outputs: Sequence[object], extra: str, *, succeeded: bool
) -> str:
    """Render a call's CALL_INFO element. ``extra`` is the XML of an object, or empty."""
    parameters = "".join(
        xml.record("PARAMETER", {"position": position, "type": direction, "value": _text(value)})
        for direction, values in (("IN", (HIDDEN, *inputs)), ("OUT", outputs))
        for position, value in enumerate(values, 1)
    )
    return (
        f"<CALL_INFO><RESULT>{int(succeeded)}</RESULT><PARAMETERS>{parameters}</PARAMETERS>"
        f"<EXTRA>{extra}</EXTRA></CALL_INFO>"
    )


def _text(value: object) -> str:
    """Format a parameter's value: a tuple with commas, and a boolean as 0 or 1."""
    if isinstance(value, tuple):
        return ",".join(map(str, value))
    return str(int(value) if isinstance(value, int) else value)

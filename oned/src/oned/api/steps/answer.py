"""Step 5 of an XML-RPC call: turns an error into its response, and records the call's outcome.

A ``Fault`` is an XML-RPC protocol error, and a ``Failure`` is an error in OpenNebula's result
array.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress

import structlog

from oned.api.services import Services
from oned.api.steps.request import Request, Response, SystemRequest
from oned.api.xmlrpc import write_failure, write_fault
from oned.base.errors import ProposalError, StorageError, TemplateError, without_frames
from oned.model.access.callers import Caller
from oned.model.calls import subjects
from oned.model.calls.failures import (
    NO_DATABASE,
    Code,
    Failure,
    FailureKind,
    from_proposal,
    from_template,
    lost,
    transient,
    wrong_parameter,
)
from oned.model.calls.registry import INTROSPECTION, Method
from oned.model.calls.replies import failed
from oned.model.calls.values import Fault, FaultCode

UNKNOWN_METHOD = "unknown"
"""Metric label for methods that do not exist, so that callers cannot create labels."""

_UNEXPECTED = "Internal error, see the log of this server"
_log = structlog.get_logger()


class Answering:
    """Builds error responses, and records the outcome of each call.

    Attributes:
        is_stopping: if set, cancelled calls still get an answer.
    """

    def __init__(self, services: Services) -> None:
        self._metrics = services.metrics
        self._now = services.sources.now
        self._logs_calls = services.logs_calls
        self._audit = services.audit
        self.is_stopping = False

    def success(
        self, request: Request | SystemRequest, response: Response, started: float
    ) -> Response:
        """Count a call as a success in the metrics, and return ``response`` unchanged.

        A forwarded call counts as a success whatever the leader answered.
        """
        self._metrics.call(request.name, "success", self._now() - started)
        return response

    def error(
        self,
        request: Request | SystemRequest | None,
        error: BaseException,
        started: float | None,
        caller: Caller | None = None,
    ) -> bytes:
        """Return the encoded response to an error, and count the call in the metrics.

        An authenticated call is also passed to the audit trail, which decides whether to record it.
        Two kinds of error are raised again instead: a cancellation outside shutdown, and any error
        other than a ``Fault`` if ``request`` is not a ``Request``.

        Args:
            request: the call, or None if it could not be parsed.
            error: the exception that is being handled.
            started: the call's start time. None, for a call refused before its body was read,
                counts as 0 s.
            caller: the user, or None if the call was not authenticated.
        """
        if isinstance(error, Fault):
            response = failed(write_fault(error), FailureKind.REFUSED)
            outcome = "fault"
            failure = wrong_parameter(str(error))
        elif isinstance(request, Request):
            failure = self._as_failure(error, request.method)
            if request.lost and _leaves_open(failure):
                cause = failure.text.removeprefix("Cannot process request, ")
                failure = lost(f"a leader did not answer, and then: {cause}", writes=True)
            attribute = subjects.in_call(request.method, failure.attribute)
            reason = "" if failure.reason == failure.text else failure.reason
            response = failed(self._write(failure, request), failure.kind, attribute, reason)
            outcome = failure.code.name.lower()
        else:
            raise error
        without_frames(error)  # A future or a task may still keep it.
        if caller and isinstance(request, Request):
            self._audit.refusal(caller, request.method, _arguments(request), failure)
        seconds = 0.0 if started is None else self._now() - started
        self._metrics.call(UNKNOWN_METHOD if request is None else request.name, outcome, seconds)
        return response

    def _as_failure(self, error: BaseException, method: Method) -> Failure:
        """Convert an exception into the failure for the client, and log it if it is unexpected.

        A cancellation is raised again, except at shutdown, when the task is uncancelled so that it
        can answer.
        """
        match error:
            case Failure():
                return error
            case ProposalError():
                return from_proposal(error)
            case StorageError() if not method.writes:
                return transient(NO_DATABASE)
            case TemplateError():
                return from_template(error)
            case asyncio.CancelledError() if self.is_stopping:
                _uncancel()
                return lost("this server stops", writes=method.writes)
            case asyncio.CancelledError():
                raise error
            case _:
                _log.exception("a call failed unexpectedly", method=method.name)
                kind = FailureKind.UNKNOWN if method.writes else FailureKind.REFUSED
                return Failure(Code.INTERNAL, _UNEXPECTED, kind=kind)

    def _write(self, failure: Failure, request: Request) -> bytes:
        """Encode a failure as a response, and log it if calls are logged.

        Introspection methods get an XML-RPC fault, and all others OpenNebula's result array.
        """
        name = request.method.name
        text = f"[{name}] {failure.text}"
        if self._logs_calls:
            _log.debug("call failed", method=name, code=failure.code.name, text=text)
        if request.name in INTROSPECTION:  # Clients of system.* do not expect OpenNebula's array.
            return write_fault(Fault(FaultCode.REFUSED, failure.text))
        return write_failure(text, failure.code, failure.object_id)


def _leaves_open(failure: Failure) -> bool:
    """Return True if a repetition has failed before it could look for the first one's receipt."""
    return failure.kind is FailureKind.TRANSIENT or failure.code is Code.AUTHENTICATION


def _arguments(request: Request) -> Sequence[object]:
    """Return the request's parameters as the method's arguments, or () if they are invalid."""
    with suppress(Fault, Failure):  # the parameters themselves may be what was refused
        return request.method.bind(request.parameters)
    return ()


def _uncancel() -> None:
    """Withdraw the current task's cancellation, so that it can still send an answer."""
    task = asyncio.current_task()
    assert task is not None
    task.uncancel()

"""One reconciliation of one zone: observe, plan, write the status, execute.

The status is written before the step is executed. It announces the step, and records since when the
route has been wrong. This module does not depend on kopf.
"""

import contextlib
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any

import structlog
from pydantic import ValidationError
from structlog.contextvars import bind_contextvars, bound_contextvars

from onezone_operator.config import Settings
from onezone_operator.errors import (
    Conflict,
    Forbidden,
    Invalid,
    KindUnknown,
    KubeError,
    NotWatched,
    OperatorError,
    Unavailable,
    VolumeRefused,
    ZoneFailure,
    ZoneRefused,
)
from onezone_operator.execute import Executor
from onezone_operator.execute.admission import check_admission
from onezone_operator.handlers.companions import observe_companions
from onezone_operator.handlers.data_migrations import observe_data_migrations
from onezone_operator.handlers.endpoint import observe_endpoint
from onezone_operator.handlers.memory import ZoneMemory
from onezone_operator.handlers.memos import MemoKeeper
from onezone_operator.handlers.metrics import (
    ERRORS,
    PASS_SECONDS,
    STATUS_WRITES,
    STEPS,
    note_backups,
    note_conditions,
)
from onezone_operator.handlers.polls import Poll, server_addresses
from onezone_operator.handlers.reads import Reads
from onezone_operator.kube.apply import patch_status, write_status
from onezone_operator.kube.events import create_event
from onezone_operator.kube.informer import Gap, describe
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.observe import Observation, observe_kubernetes, read_zone
from onezone_operator.kube.refusals import observe_refusals
from onezone_operator.kube.rights import observe_volume_right
from onezone_operator.models.observed import Manifest, ObservedZone
from onezone_operator.models.onezone import Metadata, OneZone
from onezone_operator.models.refusals import MESSAGE_MAX, RefusedStep
from onezone_operator.models.status import Condition
from onezone_operator.reconcile import build_status, plan
from onezone_operator.reconcile.refusals import holds_servers, split_step, step_key
from onezone_operator.reconcile.reporting.notices import notices_of_change
from onezone_operator.reconcile.reporting.status import (
    build_unobserved_status,
    build_unreadable_status,
)
from onezone_operator.reconcile.steps import (
    STEP_RETRIED,
    ExpandVolume,
    Nothing,
    Notice,
    Rest,
    Step,
    Wait,
    WaitForCatchUp,
)
from onezone_operator.zone.interface import ZoneApi

_AT_ONCE = 0.05
"""Seconds until the next reconciliation after a change, which observes its effect."""

_CONTEXT: dict[str, Any] = dict.fromkeys(("step", "leader", "term"))
"""Log fields that are bound during a reconciliation, and reset at its end."""

log = structlog.get_logger()


def _now() -> datetime:
    return datetime.now(UTC)


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a reconciliation.

    Attributes:
        retry_seconds: the time until the next one; None if the zone is gone.
        is_idle: a poll that replaces the next one for as long as it returns True.
    """

    sentence: str
    retry_seconds: float | None
    is_idle: Callable[[], Awaitable[bool]] | None = field(default=None, compare=False, repr=False)


@dataclass(slots=True)
class Reconciler:
    """Reconciles zones. ``Wakeups`` ensures that reconciliations of one zone do not overlap."""

    kube: KubeApi
    zone_api: ZoneApi
    settings: Settings
    clock: Callable[[], datetime] = _now
    memories: dict[tuple[str, str], ZoneMemory] = field(default_factory=dict)
    find_gaps: Callable[[str], list[Gap]] = lambda _: []

    async def run_pass(self, namespace: str, name: str) -> Outcome:
        """Reconcile a zone once, and return what was done and when to reconcile it again.

        Raises:
            OperatorError: the reconciliation failed, and should be retried.
        """
        with PASS_SECONDS.time(), bound_contextvars(**_CONTEXT, namespace=namespace, zone=name):
            reads = Reads()
            try:
                raw = await read_zone(reads.through(self.kube), namespace, name)
            except NotWatched as error:
                if error.last is not None:
                    with contextlib.suppress(KubeError):  # The status may be forbidden too.
                        await self._report_unobserved(error.last, str(error))
                raise
            if raw is None:
                self.memories.pop((namespace, name), None)
                return Outcome("The OneZone is gone", None)
            try:
                zone = self._parse(raw)
            except ValidationError as error:
                # The CRD is of another version, or cannot express one of the model's limits.
                text = f"the OneZone is unreadable: {_first_error(error)}"
                await self._report_unreadable(raw, text)
                raise OperatorError(text) from error
            try:
                observation = await self._observe(zone, reads)
            except (Forbidden, Invalid, NotWatched) as error:
                await self._report_unobserved(raw, str(error))
                raise
            failures = self.memories[namespace, name].memo_failures
            keeper = MemoKeeper(self.kube, zone, failures, self.clock())
            zone, observed = await keeper.update(observation.zone)
            return await self._run(zone, replace(observation, zone=observed), reads)

    async def _observe(self, zone: OneZone, reads: Reads) -> Observation:
        """Collect the planner's input from Kubernetes, the servers and the zone's retry state.

        Refused steps are forgotten if the spec or the credentials have changed. Each call except
        ``/status`` is recorded in ``reads``, and each poll of an idle zone repeats it.
        """
        kube, zone_api = reads.through(self.kube), reads.through(self.zone_api)
        observation = await observe_kubernetes(kube, zone)
        memory = self.memories.setdefault((zone.namespace, zone.name), ZoneMemory())
        silent = memory.take_silence(self.clock())
        addresses = server_addresses(observation.zone)
        reports = await self.zone_api.read_reports(
            {name: address for name, address in addresses.items() if address not in silent}
        )
        memory.refusals.note_inputs(zone, observation.zone)
        observed = replace(
            await observe_refusals(kube, zone, observation.zone),
            refused_steps=memory.refusals.steps,
            reports=reports,
            contested=memory.contested(self.clock()),
            asks_again=memory.may_ask_again(self.clock()),
            allowed=self.settings.allowed,
            default_image=self.settings.oned_image,
            unwatched=await reads.record(self._describe_gaps, zone.namespace),
        )
        observed = await observe_volume_right(kube, zone, observed)
        observed = await observe_companions(kube, zone_api, zone, observed, observation.credentials)
        observed = await observe_endpoint(zone_api, zone, observed, observation.credentials)
        observed = await observe_data_migrations(zone_api, zone, observed, observation.credentials)
        observation = replace(observation, zone=observed)
        # The login has its own interval, so polls do not repeat it.
        observed = await memory.keys.observe(self.zone_api, zone, observation, self.clock())
        return replace(observation, zone=observed)

    async def _describe_gaps(self, namespace: str) -> str:
        """Return which kinds cannot be watched in a namespace, and why; "" if all can."""
        return ". ".join(describe(self.find_gaps(namespace)))

    async def _run(self, zone: OneZone, observation: Observation, reads: Reads) -> Outcome:
        """Plan one step, write the status, execute the step, and update the retry state.

        If Kubernetes refuses the step, the outcome has its message. A ``ZoneFailure`` is written to
        the status and raised again.
        """
        observed = observation.zone
        memory = self.memories[zone.namespace, zone.name]
        planned = self._plan(zone, observed)
        retry = self._choose_retry(zone, observed, planned)
        if observed.refused_steps != memory.refusals.steps:
            observed = replace(observed, refused_steps=memory.refusals.steps)
            planned = self._plan(zone, observed)
        step = retry or planned
        bind_contextvars(step=type(step).__name__, leader=zone.status.leader, term=zone.status.term)
        if not zone.is_deleted:
            # Report a failed step until it succeeds or another one is planned.
            reported = _failed(memory) if planned == memory.failed_step else planned
            if isinstance(step, ExpandVolume):
                # Keep reporting a refused expansion during the retry, which may fail again.
                memory.asked_at = self.clock()
                reported = self._plan(zone, replace(observed, asks_again=False))
            zone = await self._report(zone, observed, reported)
        executor = Executor(
            self.kube, self.zone_api, zone, observed, observation.credentials, memory.keys.copies
        )
        try:
            refused = await self._execute(executor, step)
        except VolumeRefused as error:
            observed = replace(observed, refusal=str(error), asks_again=False)
            await self._report(zone, observed, self._plan(zone, observed))
            return Outcome(str(error), self.settings.progress_seconds)
        except ZoneFailure as error:
            memory.failed_step = step
            memory.failure = f"{step.sentence}: {error}"
            memory.is_failure_lasting = isinstance(error, ZoneRefused)
            await self._report(zone, observed, _failed(memory))
            raise
        if refused is not None:
            memory.note_step(Wait("StepFailed", refused.message), self.clock())
            return Outcome(refused.message, _AT_ONCE)
        if retry is not None:
            # The status has shown the refusal instead, so its history lacks the step.
            with contextlib.suppress(Conflict):
                observed = replace(observed, refused_steps=memory.refusals.steps)
                await self._report(zone, observed, step)
        memory.failed_step = None
        memory.note_step(step, self.clock())
        if not isinstance(step, Rest):
            STEPS.labels(type(step).__name__).inc()
            log.info("step done", outcome=step.sentence)
            if step.notice is not None:
                await self._record_event(zone, step.notice)
        outcome = Outcome(step.sentence, self._retry_seconds(step))
        if not isinstance(step, Nothing) or memory.has_retries(self.clock()):
            return outcome
        poll = Poll(
            zone,
            observed,
            step,
            reads=reads,
            zone_api=self.zone_api,
            memory=memory,
            clock=self.clock,
        )
        return replace(outcome, is_idle=poll.is_idle)

    def _choose_retry(self, zone: OneZone, observed: ObservedZone, planned: Step) -> Step | None:
        """Return a step that Kubernetes refused and whose retry is due, or None.

        A retry waits while ``planned`` is other useful work. Refused steps that the planner no
        longer wants are forgotten.
        """
        memory = self.memories[zone.namespace, zone.name]
        due = memory.refusals.due(self.clock())
        if not due or not (isinstance(planned, Rest) or planned == memory.failed_step):
            return None
        waiting = {key: step for key, step in observed.refused_steps.items() if key not in due}
        step = self._plan(zone, replace(observed, refused_steps=waiting))
        if any(step_key(part) in due for part in split_step(step)):
            return step
        memory.refusals.forget(*due)
        return None

    async def _execute(self, executor: Executor, step: Step) -> RefusedStep | None:
        """Execute the parts of a step in order. Return None if all of them succeed.

        If Kubernetes refuses a part, or has repeatedly given no usable answer to it, stop, remember
        the refusal for a retry, and return it. Other errors are raised.
        """
        zone = executor.zone
        observed = executor.observed
        refusals = self.memories[zone.namespace, zone.name].refusals
        for part in split_step(step):
            key = step_key(part)
            try:
                await check_admission(self.kube, zone, observed, part)
                await executor.execute(part)
            except (Forbidden, Invalid, KindUnknown, Unavailable) as error:
                message = f"{part.sentence}: {error.said}"[:MESSAGE_MAX]
                refused = RefusedStep(message, holds_servers(zone, observed, part))
                is_answered = not isinstance(error, Unavailable)
                if not refusals.note_failure(key, refused, self.clock(), is_answered=is_answered):
                    raise
                ERRORS.labels(type(error).__name__).inc()
                log.warning("step refused", reason=message)
                return refused
            except OperatorError:
                refusals.forget(key)  # It fails for another reason now.
                raise
            refusals.forget(key)
        return None

    def _plan(self, zone: OneZone, observed: ObservedZone) -> Step:
        """Return the zone's next step at the current time, without executing it."""
        return plan(zone, observed, self.clock())

    def _parse(self, raw: Manifest) -> OneZone:
        """Parse a OneZone, and fill in the operator's defaults."""
        zone = OneZone.model_validate(raw)
        return zone.completed(
            image=self.settings.oned_image,
            operator_namespace=self.settings.lease_namespace,
            address_type=self.settings.address_type,
            platform_assigns_users=self.settings.platform_assigns_users,
        )

    async def _report(self, zone: OneZone, observed: ObservedZone, step: Step) -> OneZone:
        """Write the status that announces ``step`` if it has changed, and return the updated zone.

        Also updates the zone's metrics, and records Events for changes of the status.
        """
        status = build_status(zone, observed, step, self.clock())
        note_conditions(zone.namespace, zone.name, status.conditions)
        note_backups(zone.namespace, zone.name, status.backup)
        written = await write_status(self.kube, zone, status)
        if written is None:
            return zone
        STATUS_WRITES.inc()
        log.info(
            "status",
            leader=status.leader,
            term=status.term,
            servers=status.ready_servers,
            plan=step.sentence,
        )
        for notice in notices_of_change(zone.status, status):
            await self._record_event(zone, notice)
        return self._parse(written)

    async def _report_unreadable(self, raw: Manifest, message: str) -> None:
        """Write ``message`` to the status of a OneZone that cannot be parsed, if it is new."""
        if (status := build_unreadable_status(raw, message, self.clock())) is not None:
            await patch_status(self.kube, Metadata.model_validate(raw["metadata"]), status)

    async def _report_unobserved(self, raw: Manifest, message: str) -> None:
        """Report in status and metrics that the zone cannot be observed, so its health is
        unknown.
        """
        metadata = Metadata.model_validate(raw["metadata"])
        if (status := build_unobserved_status(raw, message, self.clock())) is not None:
            conditions = map(Condition.model_validate, status["conditions"])
            note_conditions(metadata.namespace, metadata.name, conditions)
            await patch_status(self.kube, metadata, status)

    async def _record_event(self, zone: OneZone, notice: Notice) -> None:
        """Record an Event. A failure is only logged."""
        try:
            await create_event(
                self.kube,
                zone,
                kind=notice.type,
                reason=notice.reason,
                message=notice.message,
                now=self.clock(),
            )
        except KubeError as error:
            log.warning("event was not written", error=str(error))

    def _retry_seconds(self, step: Step) -> float:
        """Return the delay between this step and the next reconciliation."""
        match step:
            case Nothing() | Wait(is_slow=True):
                return self.settings.steady_seconds
            case Wait() | WaitForCatchUp():
                return self.settings.progress_seconds
            case _:
                return _AT_ONCE


def _failed(memory: ZoneMemory) -> Wait:
    """Return a ``Wait`` step that shows the last failed step's error in the status."""
    if memory.is_failure_lasting:
        return Wait("StepFailed", memory.failure, is_trouble=True)
    return Wait(STEP_RETRIED, memory.failure)


def _first_error(error: ValidationError) -> str:
    """Format the first validation error as "field.path: message", without the input value."""
    first = error.errors(include_url=False, include_input=False)[0]
    return f"{'.'.join(map(str, first['loc']))}: {first['msg']}"

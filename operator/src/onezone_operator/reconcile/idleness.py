"""Decides for how long an idle zone needs no new plan, and what in a server's report ends that.

A zone is *idle* while its step is ``Nothing``.
"""

import zlib
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from onezone_operator.models.observed import Fitness, Member, ObservedZone, ServerReport
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.plan import plan
from onezone_operator.reconcile.quorum import CATCH_UP_LAG, CONTACT_SECONDS
from onezone_operator.reconcile.reporting.fitness import without_figures
from onezone_operator.reconcile.reporting.status import build_status
from onezone_operator.reconcile.steps import Step, rounded_lag

REPLAN = timedelta(minutes=1)
"""An idle zone is planned this often. Every maintenance window is longer, so none is skipped."""

_EPOCH = datetime.fromtimestamp(0, UTC)


def find_next_turn(zone: OneZone, now: datetime) -> datetime:
    """Return when an idle zone is next planned, at most ``REPLAN`` after ``now``.

    Each zone has its own moment in the minute, so that they do not all come at once.
    """
    offset = timedelta(milliseconds=zlib.crc32(f"{zone.namespace}/{zone.name}".encode()))
    return now + REPLAN - (now - _EPOCH - offset) % REPLAN


def is_same_at(zone: OneZone, observed: ObservedZone, step: Step, later: datetime) -> bool:
    """Return True if these facts still give ``step`` and the zone's status at the time ``later``.

    Otherwise something falls due before then, such as a backup or the end of a TTL.
    """
    return (
        plan(zone, observed, later) == step
        and build_status(zone, observed, step, later) == zone.status
    )


def essence(report: ServerReport) -> ServerReport:
    """Return the report with its ever-changing figures rounded as in the status, to compare it.

    Every other field counts, also one that is added later.
    """
    federation, standby, fitness = report.federation, report.standby, report.fitness
    return replace(
        report,
        commit=0,
        log_index=0,
        members=tuple(map(_round_member, report.members)),
        federation=federation
        and replace(
            federation,
            lag=rounded_lag(federation.lag),
            silence_seconds=rounded_lag(int(federation.silence_seconds)),
        ),
        standby=standby and replace(standby, lag_seconds=rounded_lag(standby.lag_seconds)),
        fitness=fitness
        and replace(
            fitness,
            servers={name: _round_fitness(server) for name, server in fitness.servers.items()},
            leader_stays=without_figures(fitness.leader_stays),
        ),
        problems=tuple(
            problem.model_copy(update={"text": without_figures(problem.text)})
            for problem in report.problems
        ),
    )


def _round_member(member: Member) -> Member:
    """Round a member's lag and last contact, without crossing the limits of a healthy one."""
    lag, seconds = member.lag, member.last_contact_seconds
    if lag is None and seconds is None:
        return member
    if lag is not None:
        lag = rounded_lag(lag) if lag > CATCH_UP_LAG else min(rounded_lag(lag), CATCH_UP_LAG)
    if seconds is not None and seconds <= CONTACT_SECONDS:
        seconds = 0.0
    return replace(member, lag=lag, last_contact_seconds=seconds)


def _round_fitness(fitness: Fitness) -> Fitness:
    """Remove the figures from the texts of a server's impairments."""
    if not fitness.impairments:
        return fitness
    impairments = (
        replace(impairment, detail=without_figures(impairment.detail))
        for impairment in fitness.impairments
    )
    return replace(fitness, impairments=tuple(impairments))

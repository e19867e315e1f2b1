"""The operator's node has one clock. A wrong one breaks no certificate and stops no backups."""

from dataclasses import replace
from datetime import timedelta

import pytest

from onezone_operator.models.base import timestamp
from onezone_operator.models.status import BackupStatus
from onezone_operator.reconcile import build_status, plan
from onezone_operator.reconcile.backup.backup_status import build_backup_status, judge_backups
from onezone_operator.reconcile.steps import (
    CreateObject,
    DeleteObject,
    IssueApiCertificate,
    IssueCertificates,
    Nothing,
)
from tests.operator.support.backup_facts import NIGHTLY, build_taken, decide
from tests.operator.support.certificate_facts import ISSUED, OWN, observe, with_authority
from tests.operator.support.facts import NOW, build_observed, build_reports, build_zone

DAY = timedelta(days=1)
AHEAD = NOW + 400 * DAY


def telling(*times):
    reports = build_reports().items()
    return {name: replace(it, time=time) for (name, it), time in zip(reports, times, strict=True)}


@pytest.mark.parametrize("now", [AHEAD, NOW + 3000 * DAY, NOW - 400 * DAY])
def test_no_certificate_is_renewed_by_a_clock_that_the_servers_contradict(now):
    observed = with_authority(observe(reports=telling(NOW, now, NOW)), is_rotation_wanted=True)
    step = plan(OWN, observed, now)
    assert isinstance(step, Nothing)
    conditions = build_status(OWN, observed, step, now).conditions
    assert [it.reason for it in conditions if it.type == "CertificatesReady"] == ["ClockSkew"]


def test_one_servers_clock_does_not_stop_a_renewal():
    observed = observe(reports=telling(NOW, AHEAD, AHEAD))
    assert isinstance(plan(OWN, observed, AHEAD), IssueCertificates)


def test_certificates_from_the_future_are_replaced_once_the_servers_confirm_the_time():
    early = replace(ISSUED, not_before=AHEAD, not_after=AHEAD + 180 * DAY)
    ends = observe().certificates | {"zone-1": AHEAD + 1095 * DAY}
    assert isinstance(plan(OWN, observe(api_certificate=early, certificates=ends), NOW), Nothing)
    reports = telling(NOW, NOW, NOW)
    step = plan(OWN, observe(reports=reports, certificates=ends), NOW)
    assert step == IssueCertificates(("zone-1",))
    step = plan(OWN, observe(reports=reports, api_certificate=early), NOW)
    assert isinstance(step, IssueApiCertificate)


def test_a_backup_from_the_future_neither_stops_the_schedule_nor_hides_that_it_is_stale():
    zone, later = build_zone(backup=NIGHTLY), NOW + 3 * DAY
    zone = zone.model_copy(
        update={
            "status": zone.status.model_copy(
                update={"backup": BackupStatus(last_scheduled_time=timestamp(AHEAD))}
            )
        }
    )
    early = build_taken("early", timestamp(AHEAD))
    assert isinstance(decide(early, zone=zone, now=later), CreateObject)
    observed = build_observed(zone, backups=(early,))
    assert judge_backups(zone, observed, later).reason == "Stale"
    assert build_backup_status(zone, observed, later).last_scheduled_time == timestamp(NOW)


def test_a_backup_from_the_future_displaces_no_later_one():
    zone = build_zone(backup=NIGHTLY | {"retention": {"last": 1, "daily": 0, "weekly": 0}})
    later = NOW + DAY

    def deleted(zone_time=later, **early):
        backups = (
            build_taken("early", timestamp(AHEAD), **early),
            build_taken("good", timestamp(later)),
        )
        retained = [
            it.model_copy(update={"spec": it.spec.model_copy(update={"deletion_policy": "Retain"})})
            for it in backups
        ]
        step = decide(*retained, zone=zone, now=later, reports=telling(*[zone_time] * 3))
        return step.name if isinstance(step, DeleteObject) else None

    assert deleted() == "early"
    assert deleted(zone_time=NOW) is None  # the zone has not followed a leap
    assert deleted(created=400 * 86400) is None  # the API server's clock was wrong, too

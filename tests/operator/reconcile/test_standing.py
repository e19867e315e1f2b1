"""Reconciled, Reconciling and Stalled: whether a spec is in force, on its way, or refused."""

from dataclasses import replace
from datetime import timedelta

import pytest

from onezone_operator.config import Allowed
from onezone_operator.models.observed import (
    ObservedApiCertificate,
    ObservedStatefulSet,
    ObservedVolume,
    ReportedArchive,
    ReportedCertificate,
    ReportedStandby,
)
from onezone_operator.reconcile import build_status, plan
from onezone_operator.reconcile.objects.certificates import find_unused_certificate
from onezone_operator.reconcile.reporting.standing import PROGRESS_DEADLINE
from onezone_operator.reconcile.steps import Nothing, ReportBackup
from tests.operator.support.backup_facts import NIGHTLY, build_backup, build_taken
from tests.operator.support.facts import NOW, build_observed, build_pod, build_reports, build_zone
from tests.operator.support.standing_facts import (
    FENCED,
    IN_FORCE,
    OLD_LEADER,
    OLD_PODS,
    standing,
    window,
)

STANDBY = {"zoneName": "primary", "storage": {"volume": {"claimName": "archive"}}}


def judged(zone, observed, now=NOW):
    return standing(build_status(zone, observed, plan(zone, observed, now), now))


def leader_says(silent=(), **changes):
    reports = build_reports(silent=silent)
    return {"reports": reports | {"zone-0": replace(reports["zone-0"], **changes)}}


REFUSED = {
    "InvalidConfig": {"config": {"MAX_CONN": None}},
    "ShrinkRefused": {"storage": {"size": "1Mi"}},
    "BadSchedule": {"backup": NIGHTLY | {"schedule": "0 25 * * *"}},
    "WindowNeverOpens": window("0 25 * * *"),
    "FenceRefused": {"fencedServers": ["zone-7"]},
}


@pytest.mark.parametrize("reason", REFUSED)
@pytest.mark.parametrize(
    "facts", [{}, {"pods": OLD_PODS}, {"reports": {}}], ids=["at rest", "rolling", "down"]
)
def test_a_refusal_is_reported_whatever_else_the_operator_does(reason, facts):
    observed = build_observed(build_zone(), **facts)
    assert judged(build_zone(**REFUSED[reason]), observed) == ("Stalled", reason)


def test_a_refusal_leaves_the_zone_ready():
    zone, observed = build_zone(**REFUSED["InvalidConfig"]), build_observed(build_zone())
    status = build_status(zone, observed, plan(zone, observed, NOW), NOW)
    assert status.condition("Ready").status == "True"


def test_a_refused_upgrade():
    observed = build_observed(build_zone(image="oned:0.2.0"))
    assert judged(build_zone(image="oned:0.4.0"), observed) == ("Stalled", "UpgradeBlocked")


@pytest.mark.parametrize(
    ("spec", "facts", "expected"),
    [
        ({}, {}, IN_FORCE),
        (
            {"ldap": {"secretRef": {"name": "x"}}},
            {"allowed": Allowed(secrets=()), "missing_reference": "must not be revealed"},
            ("Stalled", "NotAllowed"),
        ),
        (
            {"credentialsSecretRef": {"name": "x"}},
            {"has_credentials": False},
            ("Stalled", "CredentialsMissing"),
        ),
        ({}, {"contested": frozenset({("Service", "zone")})}, ("Stalled", "ObjectsContested")),
        ({"replicas": 5}, {}, ("Reconciling", "RegisterMember")),
        ({}, {"reports": build_reports(leader=None)}, ("Reconciling", "NoLeader")),
        # Each moment of a roll.
        (
            {},
            {"statefulset": ObservedStatefulSet(3, "old", False), "pods": OLD_PODS},
            ("Reconciling", "StatefulSetNotObserved"),
        ),
        ({}, {"pods": OLD_PODS}, ("Reconciling", "ReplacePod")),
        ({}, {"pods": OLD_LEADER}, ("Reconciling", "HandOver")),
        (
            {},
            {"pods": (build_pod(0), build_pod(1), replace(OLD_PODS[2], is_terminating=True))},
            ("Reconciling", "ServerNotReady"),
        ),
        ({}, {"pods": (build_pod(0), build_pod(1))}, ("Reconciling", "ServerNotReady")),
        (window("0 3 * * *"), {}, IN_FORCE),
        (window("0 3 * * *"), {"pods": OLD_PODS}, ("Reconciling", "MaintenanceWindow")),
        (
            {"updateStrategy": {"leader": "Manual"}},
            {"pods": OLD_LEADER},
            ("Reconciling", "LeaderApproval"),
        ),
        ({"paused": True}, {}, IN_FORCE),
        ({"paused": True, "replicas": 5}, {}, ("Stalled", "Paused")),
        ({"paused": True} | window("0 3 * * *"), {"pods": OLD_PODS}, ("Stalled", "Paused")),
        ({"paused": True, "backup": NIGHTLY}, {}, IN_FORCE),
        ({"backup": NIGHTLY}, {}, IN_FORCE),
        ({"backup": NIGHTLY}, {"pods": OLD_PODS}, ("Reconciling", "ReplacePod")),
        ({"hibernated": True}, {}, ("Reconciling", "SetReplicas")),
        ({"hibernated": True}, {"servers": 0, "volumes": (ObservedVolume("a"),)}, IN_FORCE),
        ({"hibernated": True}, {"servers": 0}, ("Stalled", "VolumesLost")),
        ({"fencedServers": ["zone-2"]}, FENCED, IN_FORCE),
        (
            {"fencedServers": ["zone-2"]},
            {"pods": FENCED["pods"]},
            ("Reconciling", "ServerFenced"),
        ),
        (
            {"fencedServers": ["zone-2"]},
            FENCED | {"pods": (OLD_PODS[0], *FENCED["pods"][1:])},
            ("Stalled", "ServerFenced"),
        ),
        ({"fencedServers": ["zone-2"], "replicas": 1}, FENCED, ("Stalled", "ServerFenced")),
        ({"fencedServers": ["zone-1", "zone-2"]}, FENCED, ("Stalled", "FenceRefused")),
        (
            {"standby": STANDBY},
            leader_says(standby=ReportedStandby("h", 0, False), activation="inactive"),
            IN_FORCE,
        ),
        (
            {"standby": STANDBY | {"promote": "Planned"}},
            leader_says(standby=ReportedStandby("h", 0, False)),
            ("Reconciling", "HandoverAwaited"),
        ),
        (
            {"standby": STANDBY},
            leader_says(standby=ReportedStandby("h", 0, False, "no such bucket")),
            ("Stalled", "StandbyFailing"),
        ),
        (
            {"standby": STANDBY | {"promote": "Planned"}, "fencedServers": ["zone-2"]},
            FENCED | leader_says(silent=(2,), standby=ReportedStandby("h", 0, False)),
            ("Reconciling", "HandoverAwaited"),
        ),
        ({}, leader_says(activation="activating"), ("Reconciling", "Activating")),
        (
            {},
            leader_says(archive=ReportedArchive(None, None, 0, False)),
            ("Reconciling", "ArchiveStarting"),
        ),
        (
            {},
            leader_says(archive=ReportedArchive(None, None, 0, True)),
            ("Stalled", "ArchiveFailing"),
        ),
        ({}, leader_says(archive=ReportedArchive("h", NOW, 1, False)), IN_FORCE),
        ({"endpoint": {"type": "LoadBalancer"}}, {}, ("Reconciling", "AddressPending")),
    ],
)
def test_situations(spec, facts, expected):
    zone = build_zone(**spec)
    assert judged(zone, build_observed(zone, **facts)) == expected


def test_a_server_that_does_not_start_stalls_the_zone_after_the_deadline():
    zone = build_zone()
    pods = (build_pod(0), build_pod(1), build_pod(2, ready=False, trouble="ImagePullBackOff"))
    observed = build_observed(zone, pods=pods, reports=build_reports(silent=(2,)))
    status = build_status(zone, observed, plan(zone, observed, NOW), NOW)
    zone, end = zone.model_copy(update={"status": status}), NOW + PROGRESS_DEADLINE
    assert judged(zone, observed, end) == ("Reconciling", "ServerNotReady")
    assert judged(zone, observed, end + timedelta(seconds=1)) == ("Stalled", "ServerNotStarting")


def test_a_new_api_certificate_is_awaited_until_it_is_issued_and_used():
    def unused(fingerprint, observed_generation):
        ready = {"type": "Ready", "status": "True", "observedGeneration": observed_generation}
        request = {"metadata": {"generation": 2}, "status": {"conditions": [ready]}}
        observed = build_observed(
            build_zone(),
            objects={("Certificate", "zone-tls"): request},
            api_certificate=ObservedApiCertificate(fingerprint="new"),
            **leader_says(certificates={"api": ReportedCertificate(fingerprint)}),
        )
        return find_unused_certificate(observed)

    assert "cert-manager" in unused("new", 1)
    assert "zone-0" in unused("old", 2)
    assert unused("new", 2) is None


def test_a_restore_waits_for_a_running_backup_but_not_for_a_missing_one():
    restore = {"restore": {"backupRef": {"name": "one"}}}
    zone = build_zone(bootstrap=restore, status={"bootstrapped": False})
    observed = build_observed(zone, authority=None, reports={})
    assert judged(zone, observed) == ("Stalled", "BackupMissing")
    running = replace(observed, backups=(build_backup("one"),))
    assert judged(zone, running) == ("Reconciling", "BackupMissing")


def test_a_backup_that_failed_under_an_earlier_operator_becomes_stalled_without_an_event():
    zone, failed = build_zone(), build_taken("old", "2026-02-01T02:00:00Z", good=False)
    step = plan(zone, build_observed(zone, backups=(failed,)), NOW)
    assert isinstance(step, ReportBackup)
    assert standing(step.status)[0] == "Stalled"
    assert (step.status.completed_at, step.notice) == (failed.status.completed_at, None)
    restated = failed.model_copy(update={"status": step.status})
    assert isinstance(plan(zone, build_observed(zone, backups=(restated,)), NOW), Nothing)

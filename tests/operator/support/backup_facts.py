"""Builders of backups for tests, and the decision about them."""

from datetime import timedelta

from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.reconcile import plan
from tests.operator.support.facts import NOW, build_observed, build_zone

VOLUME = {"volume": {"claimName": "backups", "path": "front"}}
S3 = {
    "s3": {
        "bucket": "front-end",
        "prefix": "zones",
        "endpoint": "https://s3.example.org",
        "region": "eu-1",
        "credentialsSecretRef": {"name": "s3-keys"},
        "caSecretRef": {"name": "s3-ca"},
    }
}
NIGHTLY = {"schedule": "0 2 * * *", "storage": VOLUME, "retention": {"last": 2}}


def build_backup(name="one", *, created=0, scheduled=None, status=None, **spec):
    spec = {"zoneRef": {"name": "zone"}, **spec}
    moment = (NOW + timedelta(seconds=created)).strftime("%Y-%m-%dT%H:%M:%SZ")
    annotations = {} if scheduled is None else {"onezone.dev/scheduled-for": scheduled}
    return OneZoneBackup.model_validate(
        {
            "metadata": {
                "name": name,
                "namespace": "front",
                "uid": f"uid-{name}-0123456789",
                "generation": 1,
                "creationTimestamp": moment,
                "annotations": annotations,
            },
            "spec": spec,
            "status": status or {},
        }
    )


def build_taken(name, moment, *, good=True, verified=True, **spec):
    """A finished scheduled backup."""
    condition = {
        "type": "Succeeded",
        "status": "True" if good else "False",
        "reason": "Done",
        "lastTransitionTime": moment,
    }
    status = {
        "observedGeneration": 1,
        "startedAt": moment,
        "completedAt": moment,
        "location": f"file:///backups/zone/{name}.bck",
        "storage": VOLUME,
        "verified": verified,
        "message": "no space left" if not good else "",
        "conditions": [condition],
    }
    return build_backup(name, scheduled=moment, status=status, deletionPolicy="Delete", **spec)


def decide(*backups, jobs=(), zone=None, servers=3, now=NOW, **changes):
    zone = zone or build_zone(replicas=servers)
    observed = build_observed(zone, servers, backups=backups, jobs=jobs, **changes)
    return plan(zone, observed, now)

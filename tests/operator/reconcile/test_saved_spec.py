"""What a new zone takes from the spec in its sealed backup."""

import json

import pytest

from onezone_operator.errors import Invalid
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.sealing import Bundle, Unsealed
from onezone_operator.reconcile.bootstrap.saved_spec import complete, inherit
from tests.operator.support.sealing import BUCKET, KEY_REFERENCE, SPEC

VOLUME = {"volume": {"claimName": "onezone-backups"}}
ISSUED = {"enabled": True, "issuerRef": {"name": "old"}}
OWN = {"enabled": True, "secretRef": {"name": "new"}}


def manifest(name="zone", **restore):
    source = {"location": "s3://backups/a.sealed.bck", "storage": BUCKET, **KEY_REFERENCE}
    return {
        "metadata": {"name": name, "namespace": "front", "uid": "1"},
        "spec": {"bootstrap": {"restore": source | restore}},
    }


def inherited(saved, live, **options):
    bundle = Bundle(zone="zone", spec=saved, own={}, objects=[])
    return inherit(OneZone.model_validate(live), live, bundle, **options)


@pytest.mark.parametrize(
    ("field", "saved", "stated", "expected"),
    [
        ("replicas", 5, 1, 1),
        ("tls", ISSUED, {"dnsNames": ["a"]}, ISSUED | {"dnsNames": ["a"]}),
        ("tls", ISSUED, OWN, OWN),
        ("tls", ISSUED, {"enabled": False}, ISSUED | {"enabled": False}),
        ("endpoint", SPEC["endpoint"], {"type": "ClusterIP"}, {"type": "ClusterIP"}),
        ("backup", SPEC["backup"], {"storage": VOLUME}, SPEC["backup"] | {"storage": VOLUME}),
        ("config", {"A": 1, "B": {"X": 1}}, {"B": {"Y": 2}}, {"A": 1, "B": {"Y": 2}}),
        ("tenantNamespaces", ["a"], [], []),
    ],
)
def test_what_is_stated_wins(field, saved, stated, expected):
    live = {"spec": {field: stated}}
    applied = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(live)}
    live["metadata"] = {"annotations": applied}
    assert complete(live, {field: saved}) == {field: expected}


@pytest.mark.parametrize(("operation", "expected"), [("Apply", 3), ("Update", 5)])
def test_a_default_wins_only_if_it_was_applied(operation, expected):
    entry = {"operation": operation, "fieldsV1": {"f:spec": {"f:replicas": {}}}}
    live = {"metadata": {"managedFields": [entry]}, "spec": {"replicas": 3}}
    assert complete(live, {"replicas": 5}) == {"replicas": expected}


@pytest.mark.parametrize("live", [manifest("copy"), manifest(inactive=True)])
def test_a_copy_never_gets_addresses_or_the_schedule(live):
    exposed = {"console": {"ingress": {"host": "a"}}, "federation": {"address": "a:1"}}
    result = inherited(SPEC | exposed, live)
    assert not result.when_active
    assert "endpoint" not in result.spec
    assert result.spec["console"] == result.spec["federation"] == {}
    assert result.spec["backup"] == {"storage": BUCKET}
    assert "spec.backup.schedule: the zone is a copy of zone" in result.left_out


def test_ignored_fields_passing_state_and_missing_claims_are_left_out():
    saved = SPEC | {"paused": True, "archive": {"storage": VOLUME}}
    live = manifest(ignore=["ldap", "config.DB", "lpad"])
    result = inherited(saved, live, missing_claims=[("archive", "onezone-backups")])
    assert not result.spec.keys() & {"ldap", "paused", "archive"}
    assert result.spec["config"] == {}
    assert result.left_out == [
        "spec.lpad: to be ignored, but not in the backup",
        "spec.archive: PVC onezone-backups does not exist",
    ]


@pytest.mark.parametrize("saved", [{"replicas": 11}, {"tls": {"ofNewerRelease": 1}}])
def test_an_invalid_or_unknown_field_is_refused(saved):
    with pytest.raises(Invalid, match=rf"spec\.{next(iter(saved))}.*restore\.ignore"):
        inherited(saved, manifest())


def test_the_record_in_a_saved_manifest_does_not_count():
    live = manifest()
    live["metadata"]["annotations"] = Unsealed(uid="of the lost one").annotations()
    assert OneZone.model_validate(live).is_unsealing

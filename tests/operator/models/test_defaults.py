"""The effective spec of a OneZone."""

import pytest
from pydantic import ValidationError

from onezone_operator.kube.compaction import compacted
from onezone_operator.models.onezone import OneZone
from tests.operator.support.profiles import CLAIM, PROFILE, SECRET, defaulted, record
from tests.operator.support.sealing import BUCKET


def stored(spec, how="server", **status) -> OneZone:
    metadata = {"name": "zone", "namespace": "cloud", "uid": "1", **record(how, spec)}
    live = {"kind": "OneZone", "metadata": metadata, "spec": defaulted(spec), "status": status}
    return OneZone.model_validate(compacted(live))


def test_every_zone_has_a_key_and_nightly_backups_and_deletes_no_records():
    spec = stored({}).with_defaults().spec
    assert (spec.sealing.secret_ref.name, spec.backup.storage.volume.claim_name) == (SECRET, CLAIM)
    assert (spec.backup.schedule, spec.backup.retention.last) == ("0 2 * * *", 7)
    assert spec.retention is None
    with_bucket = stored({"backup": {"storage": BUCKET}}).with_defaults().spec.backup
    assert with_bucket.model_copy(update={"storage": spec.backup.storage}) == spec.backup


def test_the_profile_adds_only_the_retention():
    plain, production = (stored(spec).with_defaults().spec for spec in ({}, PROFILE))
    assert production.model_copy(update={"profile": None, "retention": None}) == plain
    assert [days for _, days in production.retention][:3] == [90, 365, 730]


def test_the_status_of_0_7_keeps_its_profile_and_its_key():
    status = {"name": "Production", "turnedOff": ["tls.enabled"], "recoveryKey": "Taken"}
    zone = stored({}, profile=status).with_defaults()
    assert (zone.spec.retention.done_vm_days, zone.status.key_state) == (90, "Taken")


def test_the_api_server_fills_in_no_switch():
    filled = defaulted({"archive": {}})
    assert not {"enabled", "allowHttp"} & filled["tls"].keys()
    assert "protectCredentials" not in filled
    assert "encrypted" not in filled["archive"]


@pytest.mark.parametrize("proxy", ["10.0.0.300", "10.0.0.0/33", "abc"])
def test_a_proxy_must_be_an_address_or_a_prefix(proxy):
    with pytest.raises(ValidationError, match=proxy):
        stored({"tls": {"proxies": [proxy]}})


def test_the_users_sections_win():
    own = {
        "retention": {"doneVmDays": 0},
        "sealing": {"secretRef": {"name": "onezone-mine"}},
        "backup": {"schedule": "0 5 * * *", "storage": BUCKET, "retention": {"last": 1}},
    }
    zone = stored(PROFILE | own, "create")
    effective = zone.with_defaults()
    assert [getattr(effective.spec, name) for name in own] == [
        getattr(zone.spec, name) for name in own
    ]
    assert not effective.has_default_key
    assert not effective.has_default_volume

"""The effective spec of a OneZone with spec.profile."""

import re
from pathlib import Path

import pytest

from onezone_operator.kube.compaction import compacted
from onezone_operator.models.onezone import OneZone
from tests.operator.support.profiles import CLAIM, PROFILE, SECRET, defaulted, record
from tests.operator.support.sealing import BUCKET

CONTRACTS = Path(__file__).parents[3] / "docs/development/contracts.md"
OFF = {"tls": {"enabled": False}, "protectCredentials": False}


def stored(spec, how="server", **status) -> OneZone:
    metadata = {"name": "zone", "namespace": "cloud", "uid": "1", **record(how, spec)}
    live = {"kind": "OneZone", "metadata": metadata, "spec": defaulted(spec), "status": status}
    return OneZone.model_validate(compacted(live))


def switches(zone: OneZone) -> tuple[bool, bool]:
    spec = zone.with_profile().spec
    return spec.tls.enabled, spec.protect_credentials


def test_the_profile_is_the_table_in_the_contracts():
    section = CONTRACTS.read_text().partition("## The production profile")[2].partition("\n## ")[0]
    table = {
        name: {key: int(value) for key, value in re.findall(r"`(\w+) = (\d+)`", values)}
        for name, values in re.findall(r"(?m)^\| `(\w+)` \|(.*?)\|", section)
    }
    spec = stored(PROFILE).with_profile().spec
    hour = re.fullmatch(r"0 (\d+) \* \* \*", spec.backup.schedule)[1]
    assert table == {
        "https": {} if spec.tls.target.protocols == "HTTPS" else None,
        "credentials": {} if spec.protect_credentials else None,
        "sealing": {} if spec.sealing.secret_ref.name == SECRET else None,
        "backups": {"hour": int(hour), "kept": spec.backup.retention.last},
        "retention": {name.upper(): days for name, days in spec.retention},
        "tokens": {} if spec.strict_token_expiry else None,
    }
    assert spec.backup.storage.volume.claim_name == CLAIM
    with_bucket = stored(PROFILE | {"backup": {"storage": BUCKET}}).with_profile().spec.backup
    assert with_bucket.model_copy(update={"storage": spec.backup.storage}) == spec.backup


def test_a_zone_without_the_field_is_left_as_it_is():
    zone = stored({"replicas": 3})
    assert zone.with_profile() is zone


@pytest.mark.parametrize("how", ["create", "client", "server"])
def test_the_api_servers_defaults_do_not_win(how):
    assert switches(stored(PROFILE | {"tls": {"dnsNames": ["a.example"]}}, how)) == (True, True)


@pytest.mark.parametrize("how", ["client", "server"])
def test_an_applied_false_wins(how):
    assert switches(stored(PROFILE | OFF, how)) == (False, False)
    assert switches(stored(PROFILE | {"protectCredentials": False}, how)) == (True, False)


def test_a_true_that_was_patched_in_wins_over_an_applied_false():
    zone = stored(PROFILE | OFF, "client")
    spec = zone.spec.model_copy(update={"protect_credentials": True})
    assert switches(zone.model_copy(update={"spec": spec})) == (False, True)


@pytest.mark.parametrize("how", ["create", "client", "server"])
@pytest.mark.parametrize("turned_off", [[], ["tls.enabled"]])
def test_an_exported_manifest_changes_nothing(how, turned_off):
    status = {"name": "Production", "turnedOff": turned_off}
    assert switches(stored(defaulted(PROFILE), how, profile=status)) == (not turned_off, True)


def test_a_false_that_leaves_the_manifest_ends():
    status = {"name": "Production", "turnedOff": ["tls.enabled"]}
    assert switches(stored(PROFILE, profile=status)) == (True, True)


def test_the_users_sections_win():
    own = {
        "retention": {"doneVmDays": 0},
        "sealing": {"secretRef": {"name": "onezone-mine"}},
        "backup": {"schedule": "0 5 * * *", "storage": BUCKET, "retention": {"last": 1}},
    }
    zone = stored(PROFILE | own, "create")
    effective = zone.with_profile()
    assert [getattr(effective.spec, name) for name in own] == [
        getattr(zone.spec, name) for name in own
    ]
    assert not effective.has_profile_key
    assert not effective.has_profile_volume

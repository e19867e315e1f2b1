"""On an IPv6 cluster, servers listen on IPv6 and Services route to it."""

import pytest

from onezone_operator.config import Allowed, Settings
from onezone_operator.models.backups import BackupStorage
from onezone_operator.reconcile.allowlist import find_refused_storage
from tests.operator.support.facts import build_observed, build_zone


@pytest.mark.parametrize(("address", "family"), [("fd00::5", "IPv6"), ("10.0.0.5", "IPv4")])
def test_the_family_follows_the_operators_pod_unless_it_is_set(monkeypatch, address, family):
    monkeypatch.setenv("ONEZONE_POD_IP", address)
    assert Settings().address_type == family
    monkeypatch.setenv("ONEZONE_ADDRESS_TYPE", "IPv4")
    assert Settings().address_type == "IPv4"


def test_no_object_of_a_zone_assumes_ipv4():
    zone = build_zone(networkPolicy={"enabled": True})
    zone = zone.completed(image="oned:1", operator_namespace=None, address_type="IPv6")
    objects = build_observed(zone).objects
    assert objects["ConfigMap", "zone-config"]["data"]["oned.conf"].count('ADDRESS = "::"') == 3
    for name in ("zone", "zone-any", "zone-servers"):
        assert objects["Service", name]["spec"]["ipFamilies"] == ["IPv6"]
    assert objects["EndpointSlice", "zone-leader"]["addressType"] == "IPv6"
    assert ".0.0" not in repr(objects)


def test_a_store_with_an_ipv6_address_can_be_allowed():
    url = "https://[2001:db8::1]"
    store = {"bucket": "old", "endpoint": url, "credentialsSecretRef": {"name": "onezone-s3"}}
    storage = BackupStorage.model_validate({"s3": store})
    assert find_refused_storage(storage, Allowed(buckets=(f"{url}/old",))) is None

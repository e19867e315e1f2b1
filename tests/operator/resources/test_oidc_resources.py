"""spec.oidc mounts a Secret, names the provider in oned.conf and opens its ports."""

from dataclasses import replace

import pytest
from pydantic import ValidationError

from oned.config import parse_config
from oned.config.oidc import OidcSettings
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.configuration import build_oned_conf
from onezone_operator.resources.pod import build_pod_template
from onezone_operator.resources.policies import build_policies

OIDC = {"issuer": "https://localhost:8443/realms/staff"}


def zone_with(**spec) -> OneZone:
    return OneZone.model_validate(
        {"metadata": {"name": "zone", "namespace": "team", "uid": "1"}, "spec": spec}
    ).completed(image="oned:1", operator_namespace=None)


def test_the_server_reads_every_field_and_finds_the_secret():
    texts = {"clientId": "a", "scopes": "b c", "userClaim": "d", "groupsClaim": "e.f"}
    texts |= {"defaultGroup": "g", "label": "Örg #1, [x] $y", "requiredClaim": "h.i=j=k, l|東"}
    zone = zone_with(oidc=OIDC | texts | {"secretRef": {"name": "onezone-oidc"}})
    pod, config = build_pod_template(zone)["spec"], parse_config(build_oned_conf(zone))
    expected = OidcSettings(OIDC["issuer"], "a", None, None, *[*texts.values()][1:])
    assert (replace(config.oidc, client_secret_file=None), config.slips) == (expected, ())
    path = config.oidc.client_secret_file
    mounts = {each["mountPath"]: each["name"] for each in pod["containers"][0]["volumeMounts"]}
    (secret,) = [it["secret"] for it in pod["volumes"] if it["name"] == mounts[str(path.parent)]]
    assert secret["secretName"] == "onezone-oidc"
    assert secret["items"] == [{"key": "clientSecret", "path": path.name}]


def test_an_empty_groups_claim_reaches_the_server():
    zone = zone_with(oidc=OIDC | {"groupsClaim": ""})
    assert parse_config(build_oned_conf(zone)).oidc.groups_claim == ""


def test_a_public_client_has_no_secret_and_other_zones_keep_their_pods():
    public = zone_with(oidc=OIDC)
    assert parse_config(build_oned_conf(public)).oidc == OidcSettings(OIDC["issuer"])
    assert "oidc" not in str(build_pod_template(public))
    assert "oidc" not in f"{build_pod_template(zone_with())}{build_oned_conf(zone_with())}".lower()


@pytest.mark.parametrize(
    "change",
    [
        {"label": 'a", CA_FILE = "/x'},
        {"label": "a\\"},
        {"label": "a\n"},
        {"issuer": "http://localhost"},
        *({"requiredClaim": text} for text in ("hd", "hd=", "=a", "hd= | ", 'hd=a"', "hd=a\\")),
    ],
)
def test_no_field_can_add_a_setting_or_leave_out_tls(change):
    with pytest.raises(ValidationError):
        zone_with(oidc=OIDC | change)


def test_the_policy_opens_only_the_providers_ports():
    def egress(**spec) -> set[int]:
        policy = build_policies(zone_with(networkPolicy={"enabled": True}, **spec))[0]
        return {each["port"] for rule in policy["spec"]["egress"] for each in rule["ports"]}

    assert egress(oidc=OIDC) - egress() == {8443}
    assert egress(oidc=OIDC | {"ports": [9000]}) - egress() == {8443, 9000}

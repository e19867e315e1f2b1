"""spec.ldap mounts a Secret, points oned.conf at it and opens the directory's ports."""

import pytest

from oned.config import parse_config
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.configuration import build_oned_conf
from onezone_operator.resources.pod import build_pod_template
from onezone_operator.resources.policies import build_policies

LDAP = {"secretRef": {"name": "onezone-ldap"}}


def zone_with(**spec) -> OneZone:
    return OneZone.model_validate(
        {"metadata": {"name": "zone", "namespace": "team", "uid": "1"}, "spec": spec}
    ).completed(image="oned:1", operator_namespace=None)


def test_the_secret_is_mounted_where_the_server_looks():
    zone = zone_with(ldap=LDAP)
    pod, path = build_pod_template(zone)["spec"], parse_config(build_oned_conf(zone)).ldap_file
    mounts = {each["mountPath"]: each["name"] for each in pod["containers"][0]["volumeMounts"]}
    (volume,) = [it for it in pod["volumes"] if it["name"] == mounts[str(path.parent)]]
    assert (volume["secret"]["secretName"], path.name) == ("onezone-ldap", "ldap_auth.conf")


@pytest.mark.parametrize(
    ("spec", "default_auth"),
    [
        ({"ldap": LDAP}, "ldap"),
        ({"ldap": LDAP | {"createUsers": False}}, "default"),
        ({"ldap": LDAP, "config": {"DEFAULT_AUTH": "default"}}, "default"),
    ],
)
def test_default_auth_is_set_at_most_once(spec: dict, default_auth: str):
    config = parse_config(build_oned_conf(zone_with(**spec)))
    assert (config.default_auth, config.slips) == (default_auth, ())


def test_the_policy_opens_only_the_directorys_ports():
    def egress(**spec) -> set[int]:
        policy = build_policies(zone_with(networkPolicy={"enabled": True}, **spec))[0]
        return {each["port"] for rule in policy["spec"]["egress"] for each in rule["ports"]}

    assert egress(ldap=LDAP) - egress() == {389, 636}
    assert egress(ldap=LDAP | {"ports": [3269]}) - egress() == {3269}


def test_other_zones_keep_their_pods():
    assert "ldap" not in f"{build_pod_template(zone_with())}{build_oned_conf(zone_with())}".lower()

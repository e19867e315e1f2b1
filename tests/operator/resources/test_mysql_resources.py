"""spec.database.mysql names the server in oned.conf, mounts its Secrets and opens its port."""

import pytest
from pydantic import ValidationError

from oned.config import parse_config
from onezone_operator.models.observed import ObservedZone
from onezone_operator.reconcile.allowed_fields import ZONE_RULES, evaluate
from onezone_operator.reconcile.objects.configuration import choose_config
from onezone_operator.resources.configuration import build_oned_conf
from onezone_operator.resources.pod import build_pod_template
from onezone_operator.resources.policies import build_policies
from tests.operator.support.facts import build_zone


def database(**changes):
    secrets = {"passwordSecretRef": {"name": "login"}, "caSecretRef": {"name": "ca"}}
    return {"backend": "mysql", "mysql": {"host": "::1", "port": 3307} | secrets | changes}


def test_the_server_reads_every_field_and_finds_its_files():
    zone = build_zone(database=database(user="one@db", schemaPrefix="east"))
    config = parse_config(build_oned_conf(zone))
    settings = config.database
    assert (config.slips, settings.backend, settings.is_shared) == ((), "mysql", True)
    assert (settings.server, settings.port) == ("::1", 3307)
    assert (settings.user, settings.schema) == ("one@db", "east")

    pod = build_pod_template(zone)["spec"]
    mounts = {mount["name"]: mount["mountPath"] for mount in pod["containers"][0]["volumeMounts"]}
    (volume,) = [volume for volume in pod["volumes"] if volume["name"] == "mysql"]
    files = {
        f"{mounts['mysql']}/{item['path']}": (secret["name"], item["key"], secret["optional"])
        for secret in (source["secret"] for source in volume["projected"]["sources"])
        for item in secret["items"]
    }
    assert files == {
        str(settings.password_file): ("login", "password", True),
        str(settings.ca_file): ("ca", "ca.crt", True),
    }


def test_zones_without_it_keep_their_pods():
    assert "mysql" not in f"{build_pod_template(build_zone())}{build_oned_conf(build_zone())}"


@pytest.mark.parametrize(
    "invalid",
    [
        {"backend": "mysql"},
        database() | {"backend": "sqlite"},
        database(user='a", SHARED = "NO'),
        database(host="/socket"),
        database(schemaPrefix="a`b"),
        database(schemaPrefix="a\n"),
    ],
)
def test_invalid_fields_are_refused(invalid):
    with pytest.raises(ValidationError):
        build_zone(database=invalid)


@pytest.mark.parametrize(
    "item", [{"PORT": 1}, {"db_name": "other"}, {"USER": "root"}, {"INSECURE": "YES"}]
)
def test_config_cannot_contradict_it(item):
    assert choose_config(build_zone(config={"DB": item}), ObservedZone())[1] is None
    _, refusal = choose_config(build_zone(config={"DB": item}, database=database()), ObservedZone())
    assert "use spec.database.mysql" in refusal.sentence


def test_the_server_and_both_secrets_must_be_allowed():
    def needs(zone):
        return {(name, kind) for _, name, kind in evaluate(ZONE_RULES, zone)}

    added = needs(build_zone(database=database())) - needs(build_zone())
    assert added == {("[::1]:3307", "databases"), ("login", "secrets"), ("ca", "secrets")}


def test_the_policy_opens_only_its_port():
    def egress(**spec):
        policy = build_policies(build_zone(networkPolicy={"enabled": True}, **spec))[0]
        return {port["port"] for rule in policy["spec"]["egress"] for port in rule["ports"]}

    assert egress(database=database()) - egress() == {3307}


def test_only_the_field_insecure_gives_up_verified_tls():
    def is_insecure(**changes):
        zone = build_zone(database=database(caSecretRef=None, **changes))
        return parse_config(build_oned_conf(zone)).database.is_insecure

    assert (is_insecure(), is_insecure(insecure=True)) == (False, True)

"""spec.cloudMetrics turns the metrics on in oned.conf, and mounts their token."""

from oned.config import parse_config
from oned.config.cloud_metrics import CloudMetricsSettings
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.configuration import build_oned_conf
from onezone_operator.resources.pod import build_pod_template
from onezone_operator.resources.policies import build_policies


def zone_with(**spec) -> OneZone:
    return OneZone.model_validate(
        {"metadata": {"name": "zone", "namespace": "team", "uid": "1"}, "spec": spec}
    ).completed(image="oned:1", operator_namespace=None)


def test_the_server_finds_the_token():
    zone = zone_with(cloudMetrics={"tokenSecretRef": {"name": "onezone-scrapes"}})
    pod, config = build_pod_template(zone)["spec"], parse_config(build_oned_conf(zone))
    assert (config.cloud_metrics.access, config.slips) == ("token", ())
    path = config.cloud_metrics.token_file
    mounts = {each["mountPath"]: each["name"] for each in pod["containers"][0]["volumeMounts"]}
    (secret,) = [it["secret"] for it in pod["volumes"] if it["name"] == mounts[str(path.parent)]]
    assert secret["secretName"] == "onezone-scrapes"
    assert secret["items"] == [{"key": "token", "path": path.name}]


def test_they_are_open_without_a_secret_and_other_zones_keep_their_pods():
    opened, plain = zone_with(cloudMetrics={}), zone_with()
    assert parse_config(build_oned_conf(opened)).cloud_metrics == CloudMetricsSettings("open")
    assert build_pod_template(opened)["spec"] == build_pod_template(plain)["spec"]
    assert "metrics" not in f"{build_pod_template(plain)}{build_oned_conf(plain)}".lower()


def test_the_policy_admits_prometheus_to_their_port():
    peer = {"podSelector": {"matchLabels": {"app": "prometheus"}}}
    zone = zone_with(cloudMetrics={}, networkPolicy={"enabled": True, "metricsFrom": [peer]})
    rules = build_policies(zone)[0]["spec"]["ingress"]
    ports = [it["port"] for rule in rules if peer in rule.get("from", ()) for it in rule["ports"]]
    assert ports == [parse_config(build_oned_conf(zone)).admin.port]

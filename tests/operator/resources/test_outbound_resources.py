"""spec.outbound: how servers and Jobs reach marketplaces and S3."""

from urllib.request import proxy_bypass_environment

import pytest
from pydantic import ValidationError

from onezone_operator import naming
from onezone_operator.resources.backup_job import build_delete_job
from onezone_operator.resources.importing import build_dry_run_job
from onezone_operator.resources.pod import build_pod_template
from onezone_operator.resources.policies import build_policies
from tests.operator.support.backup_facts import S3, build_backup
from tests.operator.support.facts import build_zone


def pod_with(**outbound):
    spec = build_pod_template(build_zone(outbound=outbound))["spec"]
    (container,) = spec["containers"]
    return spec, container, {each["name"]: each.get("value") for each in container["env"]}


def test_the_proxy_is_not_used_inside_the_cluster():
    *_, variables = pod_with(proxy="http://proxy:3128", noProxy=[".corp.example"])
    assert variables["HTTPS_PROXY"] == variables["HTTP_PROXY"] == "http://proxy:3128"
    proxies = {"no": variables["NO_PROXY"]}
    for host in ("localhost", naming.server_host("zone", "front", "zone-0"), "apps.corp.example"):
        assert proxy_bypass_environment(host, proxies)
    assert not proxy_bypass_environment("apps.example", proxies)


def test_a_proxy_with_a_password_is_refused():
    with pytest.raises(ValidationError):
        pod_with(proxy="http://user:secret@proxy:3128")


def test_the_ca_is_where_its_variable_says():
    spec, container, variables = pod_with(caSecretRef={"name": "onezone-ca"})
    (mount,) = [each for each in container["volumeMounts"] if each["name"] == "outbound"]
    (volume,) = [each["secret"] for each in spec["volumes"] if each["name"] == "outbound"]
    assert variables["SSL_CERT_FILE"] == f"{mount['mountPath']}/{volume['items'][0]['path']}"


@pytest.mark.parametrize(
    ("outbound", "ports"),
    [({}, set()), ({"ports": [8080], "proxy": "http://[fd00::1]:3128"}, {8080, 3128})],
)
def test_policies_open_its_ports(outbound, ports):
    servers, _ = build_policies(build_zone(outbound=outbound, networkPolicy={"enabled": True}))
    opened = {each["port"] for rule in servers["spec"]["egress"] for each in rule["ports"]}
    assert opened & {80, 3128, 8080} == ports


def test_whatever_reads_s3_takes_the_way_that_the_archive_was_written():
    outbound = {"proxy": "http://proxy:3128", "caSecretRef": {"name": "onezone-ca"}}
    source = {"storage": S3, "file": "one.db", "oneKeySecretRef": {"name": "onezone-old"}}
    zone = build_zone(
        status={"bootstrapped": False},
        outbound=outbound,
        bootstrap={"import": source},
        networkPolicy={"enabled": True},
    )
    backup = build_backup(status={"storage": S3, "location": "s3://front-end/one.bck"})
    for template in (
        build_pod_template(zone, import_digest="approved"),
        build_dry_run_job(zone, zone.pending_import)["spec"]["template"],
        build_delete_job(zone, backup)["spec"]["template"],
    ):
        pod = template["spec"]
        assert [each["name"] for each in pod["volumes"]].count("outbound") == 1
        for container in (*pod.get("initContainers", ()), *pod["containers"]):
            assert {"name": "HTTPS_PROXY", "value": outbound["proxy"]} in container["env"]
            assert "outbound" in [each["name"] for each in container["volumeMounts"]]
    _, jobs = build_policies(zone)
    assert 3128 in {each["port"] for rule in jobs["spec"]["egress"] for each in rule["ports"]}

"""spec.pods, affinity, spread constraints and web identity reach the pods that need them."""

from typing import Any

import pytest

from onezone_operator import naming
from onezone_operator.kube.backups import _termination_message
from onezone_operator.models.backups import BackupStorage
from onezone_operator.resources.drift import template_difference
from onezone_operator.resources.importing import dry_run_name
from onezone_operator.resources.pod import build_pod_template
from onezone_operator.resources.policies import build_policies
from onezone_operator.resources.services import build_access
from tests.operator.support.facts import build_observed, build_zone
from tests.operator.support.pods import (
    AFFINITY,
    IDENTITY,
    IMPORT,
    PODS,
    ROLE,
    SPREAD,
    build_templates,
    containers,
)

CHANGES = [
    *({"pods": {field: value}} for field, value in PODS.items()),
    *({"scheduling": {"affinity": {kind: terms}}} for kind, terms in AFFINITY.items()),
    {"scheduling": {"topologySpreadConstraints": SPREAD}},
]


def variables(container: dict[str, Any]) -> dict[str, Any]:
    return {each["name"]: each.get("value") for each in container["env"]}


def build_storage_templates(*arguments, **spec):
    """The templates of the servers and the Jobs. FireEdge and OneFlow use no storage."""
    templates = build_templates(*arguments, **spec)
    return {name: each for name, each in templates.items() if name not in {"fireedge", "oneflow"}}


def test_every_pod_and_container_gets_the_settings():
    for template in build_templates(pods=PODS).values():
        assert template["metadata"]["labels"].items() > PODS["labels"].items()
        assert template["metadata"]["annotations"].items() >= PODS["annotations"].items()
        volumes = {each["name"]: each for each in template["spec"]["volumes"]}
        assert volumes["extra-keys"]["secret"] == {"secretName": "keys", "defaultMode": 0o440}
        for container in containers(template):
            assert container["env"][-len(PODS["env"]) :] == PODS["env"]
            mounts = {each["mountPath"]: each for each in container["volumeMounts"]}
            assert mounts["/mnt/keys"]["name"] == "extra-keys"
            assert mounts["/mnt/shared/images"]["readOnly"]


@pytest.mark.parametrize("spec", CHANGES, ids=str)
def test_adding_and_removing_a_setting_changes_the_template(spec: dict[str, Any]):
    plain, adapted = build_zone(), build_zone(**spec)
    assert build_pod_template(plain) != build_pod_template(adapted)
    for before, after in ((plain, adapted), (adapted, plain)):
        live = build_observed(before).objects["StatefulSet", "zone"]
        assert template_difference(before, live) is None
        assert template_difference(after, live) is not None


def test_empty_settings_restart_nothing():
    empty = {"affinity": {}, "topologySpreadConstraints": []}
    for pods in ({}, {"labels": {}, "env": []}, {"runAsUser": 10001}):
        zone = build_zone(pods=pods, scheduling=empty)
        assert build_pod_template(zone) == build_pod_template(build_zone())


def test_the_account_has_its_annotations_and_a_change_reaches_the_pods():
    first, second = (build_zone(pods={"serviceAccountAnnotations": {"a": it}}) for it in "12")
    assert build_access(first)[0]["metadata"]["annotations"] == {"a": "1"}
    assert build_pod_template(first) != build_pod_template(second)


def test_jobs_follow_node_affinity_but_not_the_rules_between_servers():
    templates = build_storage_templates(
        scheduling={"affinity": AFFINITY, "topologySpreadConstraints": SPREAD}
    )
    server = templates.pop("server")["spec"]
    assert server["affinity"] == AFFINITY
    own, added = server["topologySpreadConstraints"]
    assert added == own | SPREAD[0]
    assert added["labelSelector"] == {"matchLabels": naming.selector_labels("zone")}
    for job in templates.values():
        assert job["spec"]["affinity"] == {"nodeAffinity": AFFINITY["nodeAffinity"]}
        assert "topologySpreadConstraints" not in job["spec"]


@pytest.mark.parametrize(
    ("is_assigned", "pods", "expected"),
    [
        (False, {}, {"runAsUser": 10001, "runAsGroup": 10001, "fsGroup": 10001}),
        (False, {"runAsUser": 7, "runAsGroup": 0}, {"runAsUser": 7, "runAsGroup": 0, "fsGroup": 7}),
        (True, {}, {}),
        (True, {"runAsUser": 7}, {"runAsUser": 7, "runAsGroup": 7, "fsGroup": 7}),
    ],
)
def test_user(*, is_assigned: bool, pods: dict[str, int], expected: dict[str, int]):
    for template in build_templates(pods=pods, platform_assigns_users=is_assigned).values():
        context = template["spec"]["securityContext"]
        ids = context.keys() & {"runAsUser", "runAsGroup", "fsGroup"}
        assert {name: context[name] for name in ids} == expected
        assert context["runAsNonRoot"]


def test_a_pod_names_a_pvc_once():
    claim = {"claimName": "shared"}
    volumes = [
        {"name": it, "mountPath": f"/mnt/{it}", "persistentVolumeClaim": claim} for it in "ab"
    ]
    for template in build_templates({"volume": claim}, pods={"volumes": volumes}).values():
        spec = template["spec"]
        (name,) = [it["name"] for it in spec["volumes"] if it.get("persistentVolumeClaim")]
        mounts = {it["mountPath"]: it["name"] for it in spec["containers"][0]["volumeMounts"]}
        assert mounts["/mnt/a"] == mounts["/mnt/b"] == name


@pytest.mark.parametrize("second", [False, True])
def test_a_pvc_is_read_only_if_all_of_its_mounts_are(*, second: bool):
    source = {"persistentVolumeClaim": {"claimName": "shared"}}
    volumes = [
        {"name": name, "mountPath": f"/mnt/{name}", "readOnly": read_only, **source}
        for name, read_only in (("a", True), ("b", second))
    ]
    built = build_pod_template(build_zone(pods={"volumes": volumes}))["spec"]["volumes"]
    (claim,) = filter(None, (each.get("persistentVolumeClaim") for each in built))
    assert claim["readOnly"] == second


def test_every_container_that_uses_s3_gets_a_token_for_it_and_no_keys():
    for template in build_storage_templates({"s3": IDENTITY}).values():
        spec = template["spec"]
        assert (spec["serviceAccountName"], spec["automountServiceAccountToken"]) == ("zone", False)
        volumes = {each["name"]: each for each in spec["volumes"]}
        assert len(volumes) == len(spec["volumes"])
        for container in containers(template):
            given = variables(container)
            assert len(given) == len(container["env"])
            assert "AWS_ACCESS_KEY_ID" not in given
            assert given["AWS_ROLE_ARN"] == ROLE
            assert given["AWS_ENDPOINT_URL_STS"] == "https://sts.example.org:8443"
            folder, _, file = given["AWS_WEB_IDENTITY_TOKEN_FILE"].rpartition("/")
            (mount,) = [it for it in container["volumeMounts"] if it["mountPath"] == folder]
            assert "subPath" not in mount, "the kubelet must be able to renew the token"
            (source,) = volumes[mount["name"]]["projected"]["sources"]
            token = source["serviceAccountToken"]
            assert (token["path"], token["audience"]) == (file, "sts.amazonaws.com")


def test_without_a_role_the_variables_are_left_to_the_webhook():
    """EKS's webhook injects nothing into a container that defines them."""
    for template in build_storage_templates(
        {"s3": {"bucket": "backups", "webIdentity": {}}}
    ).values():
        assert template["spec"]["serviceAccountName"] == "zone"
        for container in containers(template):
            assert not [name for name in variables(container) if name.startswith("AWS_")]


def test_network_policies_let_the_token_service_through():
    storage = BackupStorage.model_validate({"s3": IDENTITY})
    zone = build_zone(networkPolicy={"enabled": True}, archive={"storage": {"s3": IDENTITY}})
    for policy in build_policies(zone, backup_storages=[storage]):
        ports = {port["port"] for rule in policy["spec"]["egress"] for port in rule["ports"]}
        assert ports >= {9000, 8443}


def test_a_dry_run_is_repeated_for_new_settings_but_not_for_a_new_operator():
    def name(s3: dict[str, Any], **spec: Any) -> str:
        zone = build_zone(bootstrap={"import": IMPORT | {"storage": {"s3": s3}}}, **spec)
        return dry_run_name(zone, zone.spec.bootstrap.import_)

    keys = {"bucket": "old", "credentialsSecretRef": {"name": "s3"}}
    assert name(keys) == "zone-import-98d6ae0e"
    assert name(keys, pods={"runAsUser": 7}) != name(keys)
    assert name(IDENTITY) != name(IDENTITY | {"webIdentity": {"roleArn": f"{ROLE}2"}})


def test_an_injected_sidecar_does_not_hide_a_jobs_result():
    statuses = [
        {"name": name, "state": {"terminated": {"message": f"from {name}"}}}
        for name in ("istio-proxy", naming.BACKUP_CONTAINER)
    ]
    assert _termination_message({"status": {"containerStatuses": statuses}}) == "from onedb"

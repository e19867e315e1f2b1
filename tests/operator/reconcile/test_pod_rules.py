"""No setting of pods gets around the allowlist, or changes what the operator sets."""

from typing import Any

import pytest

from onezone_operator.config import Allowed
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.memo import NOT_SAVED_LABELS
from onezone_operator.models.observed import ObservedZone
from onezone_operator.reconcile.allowlist import find_refused_storage, plan_not_allowed
from tests.operator.support.facts import build_zone
from tests.operator.support.pods import (
    AFFINITY,
    IDENTITY,
    PODS,
    REQUIRED,
    ROLE,
    SPREAD,
    build_templates,
    containers,
)

ALWAYS = "whatever the chart allows"


def refusal(spec: dict[str, Any], **narrowed: tuple[str, ...]) -> str:
    """The message for a spec, if everything but the given lists is allowed."""
    allowed = Allowed.everything().model_copy(update=narrowed)
    step = plan_not_allowed(build_zone(**spec), ObservedZone(allowed=allowed))
    return step.message if step else ""


def volume(path: str = "/mnt/a", name: str = "a", **source: Any) -> dict[str, Any]:
    return {"name": name, "mountPath": path, **(source or {"emptyDir": {}})}


def test_every_setting_can_be_allowed():
    scheduling = {"affinity": AFFINITY, "topologySpreadConstraints": SPREAD}
    assert refusal({"pods": PODS, "scheduling": scheduling}) == ""


def test_nothing_that_the_operator_sets_can_be_set():
    outbound = {"proxy": "http://proxy:3128", "caSecretRef": {"name": "ca"}}
    for storage in (None, {"s3": IDENTITY}):
        for template in build_templates(storage, outbound=outbound, tls={"enabled": True}).values():
            for field, entries in template["metadata"].items():
                # Users may give all pods Velero's label. On Jobs, the operator's value wins.
                for key in entries.keys() - NOT_SAVED_LABELS:
                    assert ALWAYS in refusal({"pods": {field: {key: "a"}}}), key
            for container in containers(template):
                for variable in container["env"]:
                    assert ALWAYS in refusal({"pods": {"env": [{"name": variable["name"]}]}})
                assert not [it for it in container["volumeMounts"] if "/mnt" in it["mountPath"]]
            assert not [it for it in template["spec"]["volumes"] if "extra-" in it["name"]]


@pytest.mark.parametrize(
    "name",
    ["LD_PRELOAD", "PYTHONPATH", "PATH", "BASH_ENV", "NODE_OPTIONS", "RUBYOPT", "https_proxy"],
)
def test_variables_that_load_code_or_redirect(name: str):
    assert ALWAYS in refusal({"pods": {"env": [{"name": name, "value": "/mnt/a"}]}})


@pytest.mark.parametrize(
    ("pods", "message"),
    [
        ({"labels": {"controller-revision-hash": "a"}}, "Kubernetes sets it"),
        ({"labels": {"cost center": "a"}}, "'cost center' is not a valid key"),
        ({"labels": {"team=cloud": "a"}}, "is not a valid key"),
        ({"labels": {"team\n": "a"}}, "is not a valid key"),
        ({"labels": {"team": "Cloud team"}}, "the value of team is not valid"),
        ({"annotations": {"onezone.dev/fenced": "true"}}, "belongs to the operator"),
        ({"serviceAccountAnnotations": {"onezone.dev/desired": ""}}, "belongs to the operator"),
        (
            {"annotations": {"container.apparmor.security.beta.kubernetes.io/oned": "unconfined"}},
            "confinement",
        ),
        ({"volumes": [volume(secret={"secretName": "zone-ca"})]}, "stays with the operator"),
        ({"volumes": [volume(secret={"secretName": "onezone-operator-token-x7k2p"})]}, "token"),
        ({"volumes": [volume(persistentVolumeClaim={"claimName": "data-zone-1"})]}, "database"),
        ({"volumes": [volume("/mnt/a/b"), volume("/mnt/a", "b")]}, "a and b overlap"),
        ({"volumes": [volume(), volume(name="b")]}, "a and b overlap"),
    ],
)
def test_refused_although_everything_is_allowed(pods: dict[str, Any], message: str):
    assert message in refusal({"pods": pods})


def test_similar_names_are_not_refused():
    volumes = [volume(secret={"secretName": "onezone-token-vault"}), volume("/mnt/ab", "b")]
    assert refusal({"pods": {"volumes": volumes, "labels": {"app": ""}}}) == ""


@pytest.mark.parametrize(
    ("kind", "names"),
    [
        ("secrets", ("hook", "keys")),
        ("config_maps", ("site", "files")),
        ("persistent_volume_claims", ("images",)),
        ("roles", (f"front/{ROLE}",)),
        ("token_audiences", ("store",)),
    ],
)
def test_the_other_lists_apply_too(kind: str, names: tuple[str, ...]):
    assert refusal({"pods": PODS}, **{kind: names}) == ""
    for missing in names:
        others = tuple(each for each in names if each != missing)
        assert f": {missing} is not allowed" in refusal({"pods": PODS}, **{kind: others})


def test_a_role_is_allowed_for_one_namespace():
    allowed = Allowed.everything().model_copy(update={"roles": (f"front/{ROLE}",)})
    storage = BackupStorage.model_validate({"s3": IDENTITY})
    assert find_refused_storage(storage, allowed, namespace="front") is None
    assert f"other/{ROLE} is not" in find_refused_storage(storage, allowed, namespace="other")


def test_the_store_is_the_token_service_unless_another_is_named():
    spec = {"archive": {"storage": {"s3": IDENTITY | {"webIdentity": {}}}}}
    message = refusal(spec, token_services=Allowed().token_services)
    assert "https://s3.example.org:9000 is not allowed" in message


def test_affinity_within_the_namespace_needs_no_entry():
    term = {"labelSelector": {}, "topologyKey": "rack", "namespaces": ["front"]}
    scheduling = {"affinity": {"podAntiAffinity": {REQUIRED: [term]}}}
    assert refusal({"scheduling": scheduling}, affinity_namespaces=()) == ""


def test_what_kubernetes_would_refuse_after_a_pod_was_deleted():
    again = {"topologySpreadConstraints": [{"topologyKey": "kubernetes.io/hostname"}]}
    assert "constrained twice" in refusal({"scheduling": again})
    assert refusal({"scheduling": again | {"spread": "Off"}}) == ""
    for constraint in (
        {"topologyKey": "a rack"},
        {"topologyKey": "rack", "labelSelector": {"matchLabels": {"an app": "a"}}},
    ):
        spec = {"scheduling": {"topologySpreadConstraints": [constraint]}}
        assert "is not a valid key" in refusal(spec)

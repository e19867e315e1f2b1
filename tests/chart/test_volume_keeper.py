"""Every way to install grants all that the operator uses, and confines the right on volumes."""

import pytest
import yaml

from onezone_operator import rbac
from onezone_operator.kube.interface import KINDS
from tests.chart.rendering import CHART, helm, needs_helm
from tests.publishing import samples

POLICY = "ValidatingAdmissionPolicy"
SERVED = f"--api-versions=admissionregistration.k8s.io/v1/{POLICY}"
"""`helm install` learns this from the cluster, and `helm template` does not."""


def template(*options):
    done = helm("template", "here", CHART, "--kube-version=1.35", *options)
    assert done.returncode == 0, done.stderr
    return list(filter(None, yaml.safe_load_all(done.stdout)))


def rights(rules):
    return {
        (group, resource, verb)
        for rule in rules
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }


def assert_all_is_granted(objects):
    bound = {(it["roleRef"]["kind"], it["roleRef"]["name"]) for it in objects if "roleRef" in it}
    roles = [it for it in objects if (it["kind"], it["metadata"]["name"]) in bound]
    granted = rights(rule for role in roles for rule in role["rules"])
    needed = (*rbac.RBAC_RULES, *rbac.CLUSTER_RULES, *rbac.VOLUME_RULES, *rbac.LEASE_RULES)
    assert granted == rights(needed)
    assert {kind.plural for kind in KINDS.values()} <= {resource for _, resource, _ in granted}


@needs_helm
@pytest.mark.parametrize(
    "options",
    [
        [],
        [SERVED],
        ["--kube-version=v1.30.2-eks-1552ad0"],
        ["--set=watchNamespaces={one,two}"],
        ["--set=watchNamespaces={*}"],
    ],
)
def test_helm_grants_what_any_field_of_a_spec_needs(options):
    assert_all_is_granted(template(*options))


@needs_helm
def test_install_yaml_grants_what_any_field_of_a_spec_needs(tmp_path):
    text = (samples.with_chart(tmp_path / "dist").folder / "install.yaml").read_text()
    objects = list(yaml.load_all(text, yaml.CSafeLoader))
    assert_all_is_granted(objects)
    assert POLICY in {manifest["kind"] for manifest in objects}


@needs_helm
@pytest.mark.parametrize(
    ("options", "is_granted", "is_confined"),
    [
        ([], True, True),
        (["--kube-version=1.29"], False, False),
        (["--set=rbac.keepVolumes=false"], False, False),
        (["--set=rbac.aggregate=false"], False, False),
        (["--set=rbac.aggregate=false", "--set=rbac.keepVolumes=true"], True, True),
        (["--set=watchNamespaces={*}"], True, False),
        (["--set=rbac.keepVolumes=true", "--kube-version=1.29"], True, False),
    ],
)
def test_the_right_to_keep_volumes(options, is_granted, is_confined):
    objects = template(*options)
    assert (list(rbac.VOLUME_RULES) in [role.get("rules") for role in objects]) == is_granted
    assert (POLICY in {manifest["kind"] for manifest in objects}) == is_confined

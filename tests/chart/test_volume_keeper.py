"""By default, an operator for some namespaces may patch volumes only under an admission policy."""

import pytest
import yaml

from onezone_operator import naming
from tests.chart.rendering import CHART, helm, needs_helm

POLICY = "ValidatingAdmissionPolicy"
SERVED = f"--api-versions=admissionregistration.k8s.io/v1/{POLICY}"


@needs_helm
@pytest.mark.parametrize(
    ("options", "is_granted", "is_confined"),
    [
        ([], False, False),
        ([SERVED], True, True),
        ([SERVED, "--set=rbac.keepVolumes=false"], False, False),
        ([SERVED, "--set=rbac.aggregate=false"], False, False),
        (["--set=watchNamespaces={*}"], True, False),
        (["--set=rbac.keepVolumes=true"], True, True),
        (["--set=rbac.keepVolumes=true", "--kube-version=1.29"], True, False),
    ],
)
def test_the_right_to_keep_volumes(options, is_granted, is_confined):
    done = helm("template", "here", CHART, "--kube-version=1.35", *options)
    assert done.returncode == 0, done.stderr
    objects = list(filter(None, yaml.safe_load_all(done.stdout)))
    assert (list(naming.VOLUME_RULES) in [role.get("rules") for role in objects]) == is_granted
    assert (POLICY in {manifest["kind"] for manifest in objects}) == is_confined

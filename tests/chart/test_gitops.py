"""The chart as Flux and Argo CD render it: with a changed version, and without a cluster."""

import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.chart.rendering import CHART, helm, needs_helm

pytestmark = needs_helm

EVERYTHING = (
    "--set=connectionCleaner.enabled=true,networkPolicy.enabled=true",
    "--set=monitoring.monitors=true,monitoring.alerts=true,monitoring.dashboards=true",
)
LABEL_VALUE = re.compile(r"[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?")
IMAGE = re.compile(r"[a-z/]+:\w[\w.-]{0,127}")


class StrictLoader(yaml.SafeLoader):
    """Refuses a repeated key, as Kustomize does, through which Flux passes each chart."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> Any:
        keys = [key.value for key, _ in node.value]
        assert len(keys) == len(set(keys)), f"a key is repeated: {keys}"
        return super().construct_mapping(node, deep)


def template(*options: str, chart: Path = CHART, namespace: str = "there") -> list[dict[str, Any]]:
    common = ("--namespace", namespace, "--kube-version=1.35", *EVERYTHING)
    done = helm("template", "here", chart, *common, *options)
    assert done.returncode == 0, done.stderr
    return [each for each in yaml.load_all(done.stdout, StrictLoader) if each]


def values_of(key: str, tree: Any) -> list[Any]:
    """Return the values of a key at any depth."""
    if isinstance(tree, dict):
        return ([tree[key]] if key in tree else []) + values_of(key, list(tree.values()))
    is_list = isinstance(tree, list)
    return [value for each in tree for value in values_of(key, each)] if is_list else []


@pytest.mark.parametrize(
    "version",
    [
        "1.2.3+0123456789ab",
        f"1.2.3-dev+{'f' * 64}.1",
        # The chart's label is cut after the "+", a "." and a "-".
        f"1.2.3-{'a' * 39}+b",
        f"1.2.3+{'a' * 39}.b",
        f"1.2.3+{'a' * 38}--b",
    ],
)
def test_a_version_with_a_plus_gives_valid_labels_and_images(version: str, tmp_path: Path):
    done = helm("package", CHART, "--version", version, "--app-version", version, "-d", tmp_path)
    assert done.returncode == 0, done.stderr
    objects = template(chart=next(tmp_path.iterdir()))
    charts = set(values_of("helm.sh/chart", objects))
    assert [each[:22] for each in charts] == ["onezone-operator-1.2.3"]
    labels = {value for each in values_of("labels", objects) for value in each.values()}
    assert [each for each in labels if not LABEL_VALUE.fullmatch(each)] == []
    assert {bool(IMAGE.fullmatch(each)) for each in values_of("image", objects)} == {True}


def test_each_rendering_is_the_same_also_as_an_upgrade():
    """A random value, or one from `lookup`, would keep Argo CD out of sync."""
    known = "--api-versions=onezone.dev/v1alpha1/OneZone"
    assert template() == template(known) == template(known, "--is-upgrade")


def test_the_only_hook_is_the_test():
    """Argo CD skips tests, and gives the other hooks another meaning."""
    assert values_of("helm.sh/hook", template()) == ["test"]


@pytest.mark.parametrize("namespace", ["there", "1234", "yes"])
def test_every_object_names_its_namespace(namespace: str):
    objects = template('--set-json=watchNamespaces=["*"]', namespace=namespace)
    elsewhere = {
        each["kind"]: each["metadata"].get("namespace")
        for each in objects
        if each["metadata"].get("namespace") != namespace
    }
    assert elsewhere.pop("DaemonSet") == "kube-system"
    assert elsewhere == {"ClusterRole": None, "ClusterRoleBinding": None}

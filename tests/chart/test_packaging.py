"""A release's install.yaml has the chart's objects, and nothing of Helm."""

import json
from pathlib import Path

import yaml

from tests.chart.rendering import CHART, needs_helm, render
from tests.publishing import samples

ANNOTATIONS_MAX_BYTES = 256 * 1024
"""Kubernetes' limit. `kubectl apply` copies each object into one of its annotations."""


@needs_helm
def test_plain_manifests(tmp_path: Path):
    folder = samples.with_chart(tmp_path / "dist").folder
    text = (folder / "install.yaml").read_text()
    objects = list(yaml.load_all(text, yaml.CSafeLoader))
    crds = ["CustomResourceDefinition" for _ in (CHART / "crds").iterdir()]
    kinds = [each["kind"] for each in render() if each["kind"] != "Pod"]
    assert [each["kind"] for each in objects] == [*crds, "Namespace", *kinds]
    assert text.startswith((folder / "crds.yaml").read_text())
    assert "helm" not in json.dumps(objects[len(crds) :]).lower()
    for each in objects:
        assert len(json.dumps(each, separators=(",", ":"))) < ANNOTATIONS_MAX_BYTES, each[
            "metadata"
        ]

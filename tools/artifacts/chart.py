"""Packages the chart for a registry, and renders it as plain manifests for `kubectl apply`."""

import re
import tempfile
from pathlib import Path
from typing import Any

import yaml

from tools import commands
from tools.artifacts import images, tarballs
from tools.artifacts.dist import Release

NAME = "onezone-operator"
SOURCE = commands.ROOT / "charts" / NAME
NAMESPACE = "onezone-system"
KUBERNETES = "1.30.0"
"""The oldest version for install.yaml: the first that can confine the right to keep volumes."""
HELM_LABELS = ("app.kubernetes.io/managed-by", "helm.sh/chart")
REPOSITORY = re.compile(rf"^( +repository: )\S+/({'|'.join(images.TARGETS)})$", re.MULTILINE)
"""An image's line in values.yaml. The file is edited as text, to keep its comments."""


def build(release: Release) -> None:
    """Package the repository's chart, which names the images as they are built."""
    commands.run("helm", "package", SOURCE, "--destination", release.folder, quiet=True)
    relocate(release.chart, images.REPOSITORY, release)


def relocate(package: Path, registry: str, release: Release) -> None:
    """Write a chart whose images are in ``registry`` to the release, with its plain manifests."""
    with tempfile.TemporaryDirectory() as scratch:
        commands.run("tar", "-xzf", package, "-C", scratch, quiet=True)
        folder = Path(scratch, NAME)
        values, found = REPOSITORY.subn(
            rf"\g<1>{registry}/\2", (folder / "values.yaml").read_text()
        )
        assert found == len(images.TARGETS), "values.yaml does not name each image once"
        (folder / "values.yaml").write_text(values)
        tarballs.pack(folder, release.chart, release.source.time)
        crds = "".join(f"---\n{path.read_text()}" for path in sorted(folder.glob("crds/*.yaml")))
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}
        objects = yaml.safe_dump_all(
            [namespace, *_render(folder)], explicit_start=True, sort_keys=False
        )
    (release.folder / "crds.yaml").write_text(crds)
    (release.folder / "install.yaml").write_text(crds + objects)


def _render(folder: Path) -> list[dict[str, Any]]:
    """Return the objects of the default values, without the test and without Helm's labels."""
    options = ("--namespace", NAMESPACE, "--no-hooks", "--kube-version", KUBERNETES)
    text = commands.output("helm", "template", NAME, folder, *options)
    objects = [each for each in yaml.safe_load_all(text) if each]
    templates = [each["spec"]["template"] for each in objects if "template" in each.get("spec", {})]
    for each in (*objects, *templates):
        for label in HELM_LABELS:
            each["metadata"].get("labels", {}).pop(label, None)
    return objects

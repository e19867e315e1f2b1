"""Releases with the real chart and tiny images, which take no Docker engine to build."""

import hashlib
import json
import shutil
import tarfile
import tempfile
from pathlib import Path

import yaml

from lab.goprograms import HELM, NotBuilt
from tools import commands
from tools.artifacts import chart, images, oci
from tools.artifacts.checkout import Checkout
from tools.artifacts.dist import Release
from tools.envs import clusters

VERSION = yaml.safe_load((chart.SOURCE / "Chart.yaml").read_text())["version"]
SOURCE = Checkout(VERSION, "a" * 40, 1_700_000_000)


def with_chart(folder: Path, source: Checkout = SOURCE) -> Release:
    """Return a release that has only the chart and its manifests."""
    clusters.find_programs()
    if shutil.which("helm") is None:
        HELM.binary()
    folder.mkdir()
    release = Release(folder, source)
    chart.build(release)
    return release


def build(folder: Path, architecture: str, source: Checkout = SOURCE) -> Release:
    """Return a release whose images have one file, which tells them apart."""
    if shutil.which("skopeo") is None:
        raise NotBuilt("skopeo is not installed: make prepare")
    release = with_chart(folder, source)
    for target in images.TARGETS:
        _write_image(release.image(target, architecture), architecture)
    (folder / f"onezone_{architecture}.deb").write_text(architecture)
    release.seal()
    return release


def _write_image(archive: Path, architecture: str) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch)
        with tarfile.open(folder / "layer.tar", "w") as layer:
            layer.addfile(tarfile.TarInfo(f"{archive.parent.name}-{archive.name}"))
        layers = [f"sha256:{hashlib.sha256((folder / 'layer.tar').read_bytes()).hexdigest()}"]
        rootfs = {"type": "layers", "diff_ids": layers}
        config = {"architecture": architecture, "os": "linux", "rootfs": rootfs, "config": {}}
        (folder / "config.json").write_text(json.dumps(config))
        manifest = [{"Config": "config.json", "Layers": ["layer.tar"]}]
        (folder / "manifest.json").write_text(json.dumps(manifest))
        saved = folder / "saved.tar"
        commands.run("tar", "-cf", saved, "-C", folder, "manifest.json", "config.json", "layer.tar")
        commands.run(*oci.COPY, f"docker-archive:{saved}", f"oci-archive:{archive}:sample")

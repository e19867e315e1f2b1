"""Writes images as OCI archives, and joins those of several architectures under one index."""

import hashlib
import json
import tempfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from tools import commands

INDEX = "application/vnd.oci.image.index.v1+json"
COPY = ("skopeo", "--insecure-policy", "copy", "--quiet")
"""The source is always a file of our own, for which skopeo needs no signature policy."""


def export(image: str, archive: Path, name: str) -> None:
    """Write an image of the Docker engine to an archive, in which it has the given name."""
    with tempfile.TemporaryDirectory() as scratch:
        # Through a file, because skopeo and the engine may have no API version in common.
        commands.run("docker", "save", "--output", f"{scratch}/image.tar", image)
        commands.run(*COPY, f"docker-archive:{scratch}/image.tar", f"oci-archive:{archive}:{name}")


def join(archives: Iterable[Path], layout: Path, annotations: Mapping[str, str]) -> str:
    """Create an OCI layout with one index of all archives' images, and return its digest."""
    layout.mkdir()
    manifests = []
    for archive in archives:
        commands.run("tar", "-xf", archive, "-C", layout)
        (entry,) = json.loads((layout / "index.json").read_text())["manifests"]
        config = _read(layout, _read(layout, entry)["config"])
        platform = {key: config[key] for key in ("architecture", "os", "variant") if key in config}
        descriptor = {key: entry[key] for key in ("mediaType", "digest", "size")}
        manifests.append(descriptor | {"platform": platform})
    index = {"schemaVersion": 2, "mediaType": INDEX, "manifests": manifests}
    content = json.dumps(index | {"annotations": annotations}).encode()
    digest = digest_of(content)
    _blob(layout, digest).write_bytes(content)
    top = {"mediaType": INDEX, "digest": digest, "size": len(content)}
    (layout / "index.json").write_text(json.dumps({"schemaVersion": 2, "manifests": [top]}))
    return digest


def digest_of(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def _blob(layout: Path, digest: str) -> Path:
    return layout / "blobs" / digest.replace(":", "/")


def _read(layout: Path, descriptor: Mapping[str, Any]) -> Any:
    return json.loads(_blob(layout, descriptor["digest"]).read_bytes())

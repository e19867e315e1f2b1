"""Pushes the images and the chart in dist/ to a registry, and signs them if a key is given.

Afterwards the chart and install.yaml in dist/ name the pushed images, and dist/ also has the files
of the merged architectures. A run that fails leaves dist/ as it was, and can be repeated.
"""

import argparse
import shutil
import tempfile
from collections.abc import Sequence
from pathlib import Path

from tools import commands
from tools.artifacts import chart, dist, images, oci
from tools.artifacts.dist import Release
from tools.artifacts.registries import Registry
from tools.artifacts.signing import Signer
from tools.envs import clusters


def publish(
    release: Release,
    others: Sequence[Release],
    registry: Registry,
    signer: Signer | None,
    *,
    replace: bool,
) -> None:
    """Publish a release together with its builds for other architectures."""
    version = release.source.version
    with tempfile.TemporaryDirectory(prefix=".publish-", dir=release.folder.parent) as scratch:
        result = Release(Path(scratch, "dist"), release.source)
        _merge([release, *others], result)
        chart.relocate(release.chart, registry.name, result)
        result.seal()
        annotations = {
            "org.opencontainers.image.version": version,
            "org.opencontainers.image.revision": release.source.commit,
        }
        digests = {
            target: oci.join(result.images(target), Path(scratch, target), annotations)
            for target in images.TARGETS
        }
        for target, digest in digests.items():
            if not replace and registry.digest(f"{target}:{version}") not in (None, digest):
                commands.fail(
                    f"{registry.name}/{target}:{version} exists with other content, which nodes "
                    "that have pulled it would keep",
                    next_command="raise the version, or overwrite it with REPLACE=1",
                )
        for target in digests:
            commands.say(f"pushing {registry.name}/{target}:{version}")
            registry.push_image(Path(scratch, target), f"{target}:{version}")
        # The chart comes last, so that nobody installs it before its images exist.
        commands.say(f"pushing {registry.name}/{chart.NAME}:{version}")
        digests[chart.NAME] = registry.push_chart(result.chart, f"{chart.NAME}:{version}")
        references = [f"{registry.name}/{name}@{digest}" for name, digest in digests.items()]
        if signer:
            for reference in references:
                signer.sign_manifest(reference, is_local=registry.is_local)
            signer.sign_file(result.folder / dist.CHECKSUMS, result.folder / dist.SIGNATURE)
        (release.folder / dist.SIGNATURE).unlink(missing_ok=True)
        for path in result.folder.iterdir():
            shutil.move(path, release.folder / path.name)
    outcome = "published and signed:" if signer else "published without signatures (no COSIGN_KEY):"
    commands.say("\n  ".join([outcome, *references]))


def _merge(releases: Sequence[Release], result: Release) -> None:
    """Copy the files of all releases. Of a file that several have, the first one's is kept."""
    result.folder.mkdir()
    for release in releases:
        if release.source != result.source:
            commands.fail(
                f"{release.folder} is a build of commit {release.source.commit}, but "
                f"{releases[0].folder} of {result.source.commit}"
            )
        for path in release.files():
            copy = result.folder / path.name
            if not copy.exists():
                shutil.copy2(path, copy)
            elif path.name.endswith(dist.IMAGE_SUFFIX) and dist.sha256(path) != dist.sha256(copy):
                commands.fail(f"{path} is a second build for the same architecture")


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--registry", required=True, help="<host>[:<port>][/<path>]")
    parser.add_argument("--dist", type=Path, default=dist.DIST, help="the release")
    parser.add_argument("--merge", type=Path, nargs="*", default=[], help="other architectures")
    parser.add_argument("--key", default="", help="cosign's key; COSIGN_PASSWORD unlocks it")
    parser.add_argument("--replace", choices=("", "0", "1"), help="1 overwrites a version")
    given = parser.parse_args(arguments)
    registry = Registry.parse(given.registry)
    clusters.find_programs()
    commands.require("tar", "skopeo", "helm")
    signer = Signer(given.key) if given.key else None
    if signer:
        signer.check()
    release, *others = (dist.verify(folder.resolve()) for folder in (given.dist, *given.merge))
    publish(release, others, registry, signer, replace=given.replace == "1")


if __name__ == "__main__":
    main()

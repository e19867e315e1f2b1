"""Builds a release for this machine's architecture from a clean checkout, and replaces dist/."""

import argparse
import shutil
import tempfile
from pathlib import Path

from tools import commands
from tools.artifacts import chart, checkout, images, oci, packages, plugin, sbom, wheels
from tools.artifacts.dist import DIST, Release
from tools.envs import clusters
from tools.test_status import Record

PROGRAMS = ("git", "tar", "docker", "skopeo", "helm", "dpkg")


def build(release: Release) -> None:
    """Write all files of a release to its folder."""
    folder, version = release.folder, release.source.version
    architecture = commands.output("dpkg", "--print-architecture")
    for target, image in images.build().items():
        commands.say(f"exporting the image {target}")
        name = f"{images.REPOSITORY}/{target}:{version}"
        oci.export(image, release.image(target, architecture), name)

    commands.say("building the wheels and the plugin")
    wheels.build("oned", folder)
    archive = folder / f"kubectl-onezone-{version}-linux-{architecture}.tar.gz"
    plugin.build(wheels.build("operator", folder), archive, release.source.time)

    commands.say("building the .deb and the .rpm")
    for package in packages.build(folder=folder).values():
        # GitHub renames an attachment with a tilde, which would then not match its checksum.
        package.rename(package.with_name(package.name.replace("~", ".")))

    commands.say("packaging the chart and the examples")
    chart.build(release)
    examples = folder / f"examples-{version}.tar.gz"
    commands.run("git", "archive", "--output", examples, "HEAD", "examples")
    sbom.write(folder)
    release.seal()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tag", default="", help="a Git tag that this commit must have")
    tag = parser.parse_args().tag
    source = checkout.check(commands.ROOT, tag)
    clusters.find_programs()
    commands.require(*PROGRAMS)
    packages.fetch()  # First, because it says which of its own tools are missing.
    with tempfile.TemporaryDirectory(prefix="release-", dir=wheels.CACHE) as scratch:
        release = Release(Path(scratch, "dist"), source)
        release.folder.mkdir()
        build(release)
        if checkout.check(commands.ROOT, tag) != source:
            commands.fail("another commit was checked out during the build")
        if DIST.exists():
            shutil.rmtree(DIST)
        shutil.move(release.folder, DIST)
    commands.say("\n  ".join([f"{DIST} has:", *sorted(path.name for path in DIST.iterdir())]))
    if source.version.endswith("-dev"):
        commands.say(f"warning: {source.version} is a development build, not a release")
    if images.base_image() == images.LAB_BASE_IMAGE:
        commands.say(
            f"note: the images are based on {images.LAB_BASE_IMAGE}, which trusts this machine's "
            "CAs and is meant for tests. Set BASE_IMAGE for a release that others will run."
        )
    if due := Record().due():
        commands.say(f"warning: these parts of `make test-all` are due: {', '.join(due)}")
    commands.say("next: make publish REGISTRY=<host>/<path>")


if __name__ == "__main__":
    main()

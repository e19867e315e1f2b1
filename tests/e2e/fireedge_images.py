"""Builds images with examples/fireedge/Containerfile, from a FireEdge that was built elsewhere."""

import shutil
import tempfile
from pathlib import Path

from tests.e2e import kube
from tools.artifacts import images

CONTAINERFILE = kube.ROOT / "examples/fireedge/Containerfile"
NODE_IMAGE = f"{images.REPOSITORY}/node:test"
BUILD_SECONDS = 900
CONTROL = (
    "Package: opennebula-fireedge\nVersion: 0\nArchitecture: all\n"
    "Maintainer: nobody <nobody@example.org>\nDescription: packed by a test\n"
)


def build(context: Path) -> str:
    """Build the image from a directory, with this machine's Node.js, and return its name."""
    with tempfile.TemporaryDirectory() as folder:
        shutil.copy2(str(shutil.which("node")), folder)
        Path(folder, "Dockerfile").write_text("FROM scratch\nCOPY node /usr/local/bin/node\n")
        kube.run("docker", "build", "-qt", NODE_IMAGE, folder, seconds=BUILD_SECONDS)
    digest = kube.run(
        "docker", "build", "-qf", CONTAINERFILE, "--force-rm",
        "--build-arg", f"ONED_IMAGE={images.build()['oned']}",
        "--build-arg", f"NODE_IMAGE={NODE_IMAGE}",
        context, seconds=BUILD_SECONDS,
    ).strip()  # fmt: skip
    name = f"{images.REPOSITORY}/fireedge:{digest.removeprefix('sha256:')[:12]}"
    kube.docker("tag", digest, name)
    return name


def pack(built: Path, folder: Path) -> None:
    """Write a .deb into ``folder``, with the files where OpenNebula's install.sh puts them.

    Only their owner may read the settings, which the image has to correct.
    """
    with tempfile.TemporaryDirectory(dir=folder) as root:
        program, settings = Path(root, "usr/lib/one/fireedge"), Path(root, "etc/one/fireedge")
        for each in (program, settings, Path(root, "DEBIAN")):
            each.mkdir(parents=True)
        parts = (built / "dist", built / "node_modules")
        kube.run("cp", "-a", *parts, program, seconds=BUILD_SECONDS)
        shutil.rmtree(program / "node_modules/.cache", ignore_errors=True)
        shutil.copytree(built / "etc/sunstone", settings / "sunstone")
        shutil.copy(built / "etc/fireedge-server.conf", settings.parent)
        kube.run("chmod", "-R", "go=", settings.parent)
        Path(root, "DEBIAN/control").write_text(CONTROL)
        kube.run("dpkg-deb", "-Znone", "--build", root, folder, seconds=BUILD_SECONDS)


def contents(image: str) -> list[str]:
    """Return the checksum and path of each of FireEdge's files, as an arbitrary user reads them."""
    script = "find /usr/lib/one /etc/one -type f -exec md5sum {} +"
    options = ("--rm", "--network=none", "--user=12345:0", "--entrypoint=sh")
    listed = kube.run("docker", "run", *options, image, "-c", script, seconds=BUILD_SECONDS)
    return sorted(listed.splitlines())

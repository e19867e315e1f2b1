"""The two images, built when what they are made of has changed.

An image's tag is a digest of its sources, so that a tag never means two things, a node that has it
needs no pull, and a workload that names it is rolled when the code changed.
"""

from __future__ import annotations

import functools
import hashlib
import os
import shutil
import subprocess
from pathlib import Path

from tools import commands
from tools.artifacts import wheels

DEFAULT_BASE_IMAGE = "python:3.13-slim"
LAB_BASE_IMAGE = "localhost/python:base"
REPOSITORY = "localhost/onezone"
"""Where local images live: a name that no engine and no node tries to pull from elsewhere."""
TARGETS = ("oned", "operator")
WHEELS = commands.ROOT / "dist" / "wheels"
DEBS = commands.ROOT / "dist" / "debs"
KINDLAB = commands.ROOT / "lab" / "kindlab" / "kindlab"
PULL_SECONDS = 300


@functools.cache
def has_default_base() -> bool:
    """Whether the default base image is here, or a registry has it for us."""
    if commands.answers("docker", "image", "inspect", DEFAULT_BASE_IMAGE):
        return True
    if commands.answers("docker", "image", "inspect", LAB_BASE_IMAGE):
        return False  # none had it before
    return commands.answers("docker", "pull", DEFAULT_BASE_IMAGE, seconds=PULL_SECONDS)


def base_image() -> str:
    """BASE_IMAGE if set; else the default where a registry answers, else a Debian base made from
    packages.
    """
    if chosen := os.environ.get("BASE_IMAGE"):
        return chosen
    if has_default_base():
        return DEFAULT_BASE_IMAGE
    if commands.answers("docker", "image", "inspect", LAB_BASE_IMAGE):
        return LAB_BASE_IMAGE
    if not shutil.which("mmdebstrap"):
        commands.fail(
            f"no registry has {DEFAULT_BASE_IMAGE} for us, and mmdebstrap, which makes a base "
            "image, is missing",
            next_command="BASE_IMAGE=<a Debian image with python3 and python3-venv> make image",
        )
    commands.say(f"no registry answers: making the base image {LAB_BASE_IMAGE} from packages")
    commands.run(KINDLAB, "base", LAB_BASE_IMAGE)
    return LAB_BASE_IMAGE


def sources(target: str) -> list[Path]:
    """The files that an image is made of."""
    root = commands.ROOT
    files = [root / "Dockerfile", root / "requirements" / "build.txt"]
    files += [root / "requirements" / f"{target}.txt"]
    files += [root / target / name for name in ("pyproject.toml", "README.md", "LICENSE")]
    files += [path for path in (root / target / "src").rglob("*") if path.is_file()]
    return sorted(path for path in files if path.suffix != ".pyc" and ".egg-info" not in str(path))


def tag(target: str, base: str) -> str:
    """The name of the image of these sources on this base."""
    digest = hashlib.sha256(
        commands.output("docker", "image", "inspect", "-f", "{{.Id}}", base).encode()
    )
    for path in sources(target):
        digest.update(str(path.relative_to(commands.ROOT)).encode() + b"\0")
        digest.update(hashlib.sha256(path.read_bytes()).digest())
    return f"{REPOSITORY}/{target}:{digest.hexdigest()[:12]}"


def collect_wheels(base: str) -> None:
    """Put every locked dependency into dist/wheels, for the base image's Python.

    They are fetched outside of the build: this machine's pip knows how to reach a package index, a
    build container does not, and nothing of that belongs into an image.
    """
    version = commands.output(
        "docker", "run", "--rm", "--entrypoint", "python3", base, "-c",
        "import sys; print('%d.%d' % sys.version_info[:2])",
    )  # fmt: skip
    names = ("build.txt", "oned.txt", "operator.txt")
    wheels.collect(version, [commands.ROOT / "requirements" / name for name in names], WHEELS)


def collect_novnc() -> None:
    """Put Debian's package of noVNC into dist/debs, for the same reason as the wheels.

    On other systems, or if this fails, the build downloads it itself.
    """
    if any(DEBS.glob("novnc_*.deb")) or not Path("/etc/debian_version").exists():
        return
    DEBS.mkdir(parents=True, exist_ok=True)
    subprocess.run(["apt-get", "download", "-qq", "novnc"], cwd=DEBS, check=False)


def build() -> dict[str, str]:
    """Build what is not there, and return the name of each target's image."""
    if not commands.answers("docker", "info"):
        commands.fail(
            "no Docker engine answers", next_command=f"{KINDLAB.relative_to(commands.ROOT)} engine"
        )
    base = base_image()
    names = {target: tag(target, base) for target in TARGETS}
    missing = [
        t for t, name in names.items() if not commands.answers("docker", "image", "inspect", name)
    ]
    if missing:
        collect_wheels(base)
        collect_novnc()
    for target in missing:
        commands.say(f"building {names[target]} on {base}")
        commands.run(
            "docker", "build", "--quiet", "--target", target, "--build-arg", f"BASE_IMAGE={base}",
            "-t", names[target], ".", quiet=True,
        )  # fmt: skip
        subprocess.run(
            ["docker", "tag", names[target], f"{REPOSITORY}/{target}:latest"], check=True
        )
    return names


if __name__ == "__main__":
    print(*build().values(), sep="\n")

"""Builds the images whose sources have changed, and prints their names.

A tag is a digest of the image's sources. So a tag is never reused, a node that has it needs no
pull, and a change of the code rolls the pods.
"""

import functools
import hashlib
import os
import shutil
import subprocess
from pathlib import Path

from oned.manual import attachments
from tools import commands
from tools.artifacts import wheels

DEFAULT_BASE_IMAGE = f"python:{commands.PYTHON_VERSION}-slim"
LAB_BASE_IMAGE = f"localhost/python:{commands.PYTHON_VERSION}"
REPOSITORY = "localhost/onezone"
"""Under localhost/, so that no engine or node tries to pull these images."""
TARGETS = ("oned", "operator")
WHEELS = wheels.CACHE / "wheels"
DEBS = wheels.CACHE / "debs"
KINDLAB = commands.ROOT / "lab" / "kindlab" / "kindlab"
PULL_SECONDS = 300


@functools.cache
def has_default_base() -> bool:
    """Return whether the default base image is present or can be pulled."""
    if commands.answers("docker", "image", "inspect", DEFAULT_BASE_IMAGE):
        return True
    if commands.answers("docker", "image", "inspect", LAB_BASE_IMAGE):
        return False  # The lab base exists, so an earlier pull failed.
    return commands.answers("docker", "pull", DEFAULT_BASE_IMAGE, seconds=PULL_SECONDS)


def base_image() -> str:
    """Return BASE_IMAGE, else the default if it can be pulled, else one built with mmdebstrap.

    Exit with an error if BASE_IMAGE is neither present nor can be pulled.
    """
    if chosen := os.environ.get("BASE_IMAGE"):
        if not commands.answers("docker", "image", "inspect", chosen):
            commands.run("docker", "pull", "--quiet", chosen, quiet=True)
        return chosen
    if has_default_base():
        return DEFAULT_BASE_IMAGE
    if commands.answers("docker", "image", "inspect", LAB_BASE_IMAGE):
        return LAB_BASE_IMAGE
    if not (shutil.which("mmdebstrap") and shutil.which("micromamba")):
        commands.fail(
            f"no registry has {DEFAULT_BASE_IMAGE} for us, and making a base image needs "
            "mmdebstrap and micromamba",
            next_command=f"BASE_IMAGE=<Debian with Python {commands.PYTHON_VERSION}> make image",
        )
    commands.say(f"no registry answers: making the base image {LAB_BASE_IMAGE} from packages")
    commands.run(KINDLAB, "base", LAB_BASE_IMAGE)
    return LAB_BASE_IMAGE


def sources(target: str) -> list[Path]:
    """Return the files that go into an image."""
    root = commands.ROOT
    files = [root / "Dockerfile", root / "requirements" / "build.txt"]
    files += [root / "requirements" / f"{target}.txt"]
    files += [root / target / name for name in ("pyproject.toml", "README.md", "LICENSE")]
    files += [path for path in (root / target / "src").rglob("*") if path.is_file()]
    if target == "oned":
        pages = set(root.glob("docs/**/*.md")) - set(root.glob("docs/development/**/*.md"))
        files += [root / "oned" / "hatch_build.py", *pages]
        files += [path for path in attachments.collect(root).values() if path.is_file()]
    return sorted(path for path in files if path.suffix != ".pyc" and ".egg-info" not in str(path))


def tag(target: str, base: str) -> str:
    """Return the image's name for the current sources on this base."""
    digest = hashlib.sha256(
        commands.output("docker", "image", "inspect", "-f", "{{.Id}}", base).encode()
    )
    for path in sources(target):
        digest.update(str(path.relative_to(commands.ROOT)).encode() + b"\0")
        digest.update(hashlib.sha256(path.read_bytes()).digest())
    return f"{REPOSITORY}/{target}:{digest.hexdigest()[:12]}"


def python_version(image: str) -> str:
    """Return the version of an image's Python, such as 3.15."""
    code = "import sys; print('%d.%d' % sys.version_info[:2])"
    return commands.output("docker", "run", "--rm", "--entrypoint", "python3", image, "-c", code)


def collect_wheels(base: str) -> None:
    """Download every locked dependency to build/wheels, for the base image's Python.

    This happens outside the build: the local pip is configured to reach a package index, and that
    configuration must stay out of the image.
    """
    names = ("build.txt", "oned.txt", "operator.txt")
    locks = [commands.ROOT / "requirements" / name for name in names]
    wheels.collect(python_version(base), locks, WHEELS)


def collect_novnc() -> None:
    """Put Debian's package of noVNC into build/debs, for the same reason as the wheels.

    On other systems, or if this fails, the build downloads it itself.
    """
    if any(DEBS.glob("novnc_*.deb")) or not Path("/etc/debian_version").exists():
        return
    DEBS.mkdir(parents=True, exist_ok=True)
    subprocess.run(["apt-get", "download", "-qq", "novnc"], cwd=DEBS, check=False)


def build() -> dict[str, str]:
    """Build the missing images, and return each target's image name."""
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

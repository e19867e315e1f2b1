"""Checks that a checkout can be released: it is clean, and its versions and tags agree."""

import re
from dataclasses import dataclass
from pathlib import Path

from tools import commands

PYTHON_VERSIONS = {
    "oned/src/oned/__init__.py": r'^__version__ = "(.*)"',
    "pyproject.toml": r'^version = "(.*)"',
    "oned/pyproject.toml": r'^version = "(.*)"',
    "operator/pyproject.toml": r'^version = "(.*)"',
}
"""File -> where it states the version in Python's form, such as 1.2.0.dev0."""
IMAGE_VERSIONS = (
    ("charts/onezone-operator/Chart.yaml", r"^version: (.*)"),
    ("charts/onezone-operator/Chart.yaml", r"^appVersion: (.*)"),
    ("operator/src/onezone_operator/config.py", r'^ +oned_image: str = ".*:(.*)"'),
)
"""The same for the form of images, charts and tags, such as 1.2.0-dev."""
VERSION = re.compile(r"\d+\.\d+\.\d+(-dev)?")
VERSION_TAG = re.compile(r"v?\d+\.\d")


@dataclass(frozen=True)
class Checkout:
    """What a release is built from."""

    version: str
    commit: str
    time: int
    """Of the commit, in seconds since the epoch. Archives use it, so that they are reproducible."""


def check(root: Path, tag: str = "") -> Checkout:
    """Describe a checkout, or exit with the reason why it cannot be released.

    Args:
        root: the repository.
        tag: a tag that must name this commit. Version tags on it are checked in any case.
    """

    def git(*words: str) -> str:
        return commands.output("git", "-C", root, *words)

    if not (root / ".git").exists():
        commands.fail(f"{root} is not a Git checkout, and a release records its commit")
    if changes := git("status", "--porcelain", "--untracked-files=normal"):
        commands.fail(
            f"a release needs a clean checkout, and these files have changed:\n{changes}",
            next_command="commit them, or git stash --include-untracked",
        )
    version = _agreed_version(root)
    tags_here = git("tag", "--points-at", "HEAD").split()
    for version_tag in [tag] if tag else filter(VERSION_TAG.match, tags_here):
        if version_tag.removeprefix("v") != version:
            commands.fail(f"the tag is {version_tag}, but the sources have the version {version}")
        if version.endswith("-dev"):
            commands.fail(
                f"the tag {version_tag} names a development version, which cannot be a release",
                next_command="set the final version, as in docs/development/releases.md",
            )
    if tag and tag not in tags_here:
        commands.fail(f"this commit does not have the tag {tag}", next_command=f"git tag {tag}")
    if git("tag", "--list", f"v{version}") and f"v{version}" not in tags_here:
        commands.fail(
            f"the sources have the version {version}, but the tag v{version} is on another commit",
            next_command=f"git checkout v{version}, or raise the version",
        )
    commit, time = git("show", "--no-patch", "--no-show-signature", "--format=%H %ct").split()
    return Checkout(version, commit, int(time))


def _agreed_version(root: Path) -> str:
    def stated(file: str, pattern: str) -> str:
        found = re.search(pattern, (root / file).read_text(), re.MULTILINE)
        return found[1].strip("\"' ") if found else "no version"

    python = [(file, stated(file, pattern)) for file, pattern in PYTHON_VERSIONS.items()]
    images = [(file, stated(file, pattern)) for file, pattern in IMAGE_VERSIONS]
    reference, first = python[0]
    version = re.sub(r"\.dev0$", "-dev", first)
    if not VERSION.fullmatch(version):
        commands.fail(f"{reference} has {first}, which is neither X.Y.Z nor X.Y.Z.dev0")
    wrong = [
        f"  {file} has {found} instead of {expected}"
        for places, expected in ((python, first), (images, version))
        for file, found in places
        if found != expected
    ]
    if wrong:
        commands.fail("\n".join([f"the versions disagree with {reference}:", *wrong]))
    return version

"""`make release` refuses a checkout that is dirty, or whose versions and tags disagree."""

import os
import subprocess
from pathlib import Path

import pytest

from oned import __version__
from tools.artifacts import checkout
from tools.commands import ROOT

FILES = sorted({*checkout.PYTHON_VERSIONS, *dict(checkout.IMAGE_VERSIONS)})


def git(root: Path, *words: str) -> str:
    identity = ("-c", "user.name=Test", "-c", "user.email=test@example.org")
    environment = os.environ | {"GIT_CONFIG_GLOBAL": os.devnull}
    command = ["git", "-C", root, *identity, *words]
    return subprocess.check_output(command, env=environment, text=True).strip()


def commit(root: Path, python: str = "1.2.3", image: str = "1.2.3", files=FILES) -> None:
    """Commit this repository's files with another version."""
    for file in files:
        text = (ROOT / file).read_text()
        is_python = file in checkout.PYTHON_VERSIONS
        ours = __version__ if is_python else __version__.replace(".dev0", "-dev")
        (root / file).parent.mkdir(parents=True, exist_ok=True)
        (root / file).write_text(text.replace(ours, python if is_python else image))
    git(root, "add", "--all")
    git(root, "commit", "--allow-empty", "--message=Change")


@pytest.fixture
def root(tmp_path: Path) -> Path:
    git(tmp_path, "init", "--initial-branch=main")
    commit(tmp_path)
    return tmp_path


def test_a_clean_checkout_is_described(root: Path):
    found = checkout.check(root)
    assert (found.version, found.commit) == ("1.2.3", git(root, "rev-parse", "HEAD"))
    git(root, "tag", "--annotate", "--message=Release", "v1.2.3")
    git(root, "tag", "reviewed")
    assert checkout.check(root) == checkout.check(root, "v1.2.3") == found


def test_a_development_version_has_the_form_of_a_chart(root: Path):
    commit(root, "1.3.0.dev0", "1.3.0-dev")
    assert checkout.check(root).version == "1.3.0-dev"


@pytest.mark.parametrize("given", ["", "v1.3.0-dev"])
def test_a_development_version_cannot_be_tagged_as_a_release(root: Path, given: str):
    commit(root, "1.3.0.dev0", "1.3.0-dev")
    git(root, "tag", "v1.3.0-dev")
    with pytest.raises(SystemExit, match="names a development version"):
        checkout.check(root, given)


@pytest.mark.parametrize("file", ["pyproject.toml", "new.py"])
def test_a_changed_or_new_file_is_named(root: Path, file: str):
    git(root, "config", "status.showUntrackedFiles", "no")
    (root / file).write_text("")
    with pytest.raises(SystemExit, match=f"(?s)needs a clean checkout.*{file}"):
        checkout.check(root)


@pytest.mark.parametrize("file", FILES)
def test_a_file_with_another_version_is_named(root: Path, file: str):
    commit(root, "1.2.4", "1.2.4", [file])
    with pytest.raises(SystemExit, match=f"(?s)versions disagree.*{file}"):
        checkout.check(root)


def test_an_unknown_form_of_version_is_refused(root: Path):
    commit(root, "1.2.3rc1", "1.2.3rc1")
    with pytest.raises(SystemExit, match=r"1\.2\.3rc1, which is neither"):
        checkout.check(root)


@pytest.mark.parametrize("given", ["", "v1.2.4"])
def test_a_tag_of_another_version_is_refused(root: Path, given: str):
    git(root, "tag", "v1.2.4")
    with pytest.raises(SystemExit, match=r"tag is v1\.2\.4, but .* version 1\.2\.3"):
        checkout.check(root, given)


def test_the_tag_must_be_on_this_commit(root: Path):
    with pytest.raises(SystemExit, match="does not have the tag"):
        checkout.check(root, "v1.2.3")
    git(root, "tag", "v1.2.3")
    commit(root)
    with pytest.raises(SystemExit, match="is on another commit"):
        checkout.check(root)


def test_a_folder_without_git_is_refused(tmp_path: Path):
    with pytest.raises(SystemExit, match="not a Git checkout"):
        checkout.check(tmp_path)

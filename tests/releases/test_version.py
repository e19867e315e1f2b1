"""All parts of a release declare the same version, and carry the licence."""

import re
import subprocess
import tomllib
import zipfile
from functools import cache
from pathlib import Path

import pytest
import yaml
from hatchling.builders.sdist import SdistBuilder
from hatchling.builders.wheel import WheelBuilder

from lab import history
from oned import __version__
from oned.manual import attachments, pages
from oned.model.tables.levels import FLOOR, LATEST
from onezone_operator.config import Settings
from onezone_operator.models.version import Version
from onezone_operator.reconcile.servers.upgrade import ZONE_LEVELS

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "charts" / "onezone-operator"
TAG = __version__.replace(".dev0", "-dev")
MINOR = ".".join(__version__.split(".")[:2])
MISNAMED = {"0.2": "0.1.0", "0.3": "0.3.0.dev0", "0.4": "0.4.0.dev0", "0.5": "0.5.0.dev0"}
"""The releases that report another version than their own. Add none."""


@pytest.mark.parametrize("folder", [".", "oned", "operator"])
def test_python_projects(folder):
    project = tomllib.loads((ROOT / folder / "pyproject.toml").read_text())["project"]
    assert project["version"] == __version__


def test_installing_the_repository_installs_both_programs():
    needed = WheelBuilder(str(ROOT)).metadata.core.dependencies
    assert [it.rpartition("@")[2].strip() for it in needed] == [
        (ROOT / folder).as_uri() for folder in ("oned", "operator")
    ]


def test_chart_and_default_image():
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == TAG
    repository = yaml.safe_load((CHART / "values.yaml").read_text())["onedImage"]["repository"]
    assert Settings.model_fields["oned_image"].default == f"{repository}:{TAG}"


def test_the_changelog_calls_only_a_final_version_released():
    headings = re.findall(r"^## (\d+\.\d+)(.*)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    newest, remark = headings[0]
    assert newest == MINOR
    assert ("in development" in remark) == (".dev" in __version__)
    assert {minor for minor, _ in headings} <= {MINOR, *history.RELEASES}


@pytest.mark.skipif(not history.is_available(), reason="needs the commits of the releases")
@pytest.mark.parametrize("release", history.RELEASES)
def test_a_recorded_release_has_its_final_version(release, tmp_path):
    history.extract(history.RELEASES[release], tmp_path, "oned/pyproject.toml")
    project = tomllib.loads((tmp_path / "oned/pyproject.toml").read_text())["project"]
    assert project["version"] == MISNAMED.get(release, f"{release}.0")


def test_the_security_policy_supports_the_latest_release():
    latest = list(history.RELEASES)[-1] if ".dev" in __version__ else MINOR
    assert f"latest minor version, {latest}," in (ROOT / "SECURITY.md").read_text()


@pytest.mark.parametrize("page", ["README.md", "docs/how-to/install.md", "docs/how-to/upgrade.md"])
def test_pages_install_this_version(page):
    text = (ROOT / page).read_text()
    assert set(re.findall(r"(?:--version |VERSION=|/oned:)(\d[\w.-]*)", text)) == {TAG}


def test_the_table_of_stored_formats_has_these_levels():
    assert f"| {LATEST:d} | {FLOOR:d}; " in (ROOT / "docs/reference/versions.md").read_text()


def test_the_operator_knows_this_release():
    version = Version.parse(__version__)
    assert ZONE_LEVELS[version.major, version.minor] == LATEST


def test_tests_upgrade_from_the_release_that_the_operator_supports():
    assert tuple(map(int, history.LAST_RELEASE.split("."))) == min(ZONE_LEVELS)


@pytest.fixture(scope="module")
def wheel_of(tmp_path_factory):
    """Return the path of a project's wheel, which is built once."""

    @cache
    def build(project):
        directory = str(tmp_path_factory.mktemp("wheel"))
        (path,) = WheelBuilder(str(project)).build(directory=directory, versions=["standard"])
        return path

    return build


@pytest.mark.parametrize("folder", ["oned", "operator"])
def test_wheels_contain_the_licence(folder, wheel_of):
    with zipfile.ZipFile(wheel_of(ROOT / folder)) as wheel:
        (name,) = (each for each in wheel.namelist() if each.endswith("/licenses/LICENSE"))
        assert wheel.read(name) == (ROOT / "LICENSE").read_bytes()


def test_wheels_contain_the_manual_also_if_built_from_the_sdist(tmp_path, wheel_of):
    (sdist,) = SdistBuilder(str(ROOT / "oned")).build(directory=str(tmp_path))
    subprocess.run(["tar", "-xf", sdist, "-C", tmp_path], check=True)
    source = Path(sdist.removesuffix(".tar.gz"))
    for project in (ROOT / "oned", source):
        with zipfile.ZipFile(wheel_of(project)) as wheel:
            names = [it for it in wheel.namelist() if re.match(r"oned/manual/(?!\w+\.py$)", it)]
        wanted = [f"docs/{page}.md" for page in pages.paths()]
        wanted += [name for name, file in attachments.installed().items() if file.is_file()]
        assert sorted(names) == sorted(f"oned/manual/{name}" for name in wanted)

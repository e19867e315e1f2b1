"""All parts of a release declare the same version, and carry the licence."""

from __future__ import annotations

import tomllib
import zipfile
from pathlib import Path

import pytest
import yaml
from hatchling.builders.wheel import WheelBuilder

from oned import __version__
from oned.model.tables.levels import LATEST
from onezone_operator.config import Settings
from onezone_operator.reconcile.servers.upgrade import LOG_FORMATS, ZONE_LEVELS, Version

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "charts" / "onezone-operator"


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
    tag = __version__.replace(".dev0", "-dev")
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == tag
    repository = yaml.safe_load((CHART / "values.yaml").read_text())["onedImage"]["repository"]
    assert Settings.model_fields["oned_image"].default == f"{repository}:{tag}"


def test_the_operator_knows_this_release():
    version = Version.parse(__version__)
    assert (version.major, version.minor) in LOG_FORMATS
    assert ZONE_LEVELS[version.major, version.minor] == LATEST


@pytest.mark.parametrize("folder", ["oned", "operator"])
def test_wheels_contain_the_licence(folder, tmp_path):
    (path,) = WheelBuilder(str(ROOT / folder)).build(directory=str(tmp_path), versions=["standard"])
    with zipfile.ZipFile(path) as wheel:
        (name,) = (each for each in wheel.namelist() if each.endswith("/licenses/LICENSE"))
        assert wheel.read(name) == (ROOT / "LICENSE").read_bytes()

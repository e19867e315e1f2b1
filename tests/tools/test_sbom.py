"""A bill of materials names exactly what the images install, with hashes and licences."""

import importlib.metadata
import re
from pathlib import Path

import pytest

from tools.artifacts import interpreter, sbom

ROOT = Path(__file__).resolve().parents[2]


@pytest.mark.parametrize("distribution", sbom.LOCKS)
def test_every_locked_package_is_in_the_bill(distribution: str):
    bill = sbom.build(distribution)
    lock = (ROOT / "requirements" / f"{sbom.LOCKS[distribution]}.txt").read_text()
    pinned = re.findall(r"^([^\s#]+)==([^\s;\\]+)", lock, re.MULTILINE)
    assert [(each["name"], each["version"]) for each in bill["components"]] == pinned
    hashes = [
        found["content"]
        for each in bill["components"]
        for found in each["externalReferences"][0]["hashes"]
    ]
    assert hashes == re.findall(r"sha256:([0-9a-f]{64})", lock)
    assert bill == sbom.build(distribution), "the same sources give the same bill"


@pytest.mark.parametrize("machine", interpreter.PLATFORMS)
def test_the_packages_bill_adds_the_interpreter_of_the_images_and_its_libraries(machine: str):
    listed = {each["name"]: each for each in sbom.build_for_packages(machine)["components"]}
    assert all(listed[each["name"]] == each for each in sbom.build("oned")["components"])
    minor = listed["python"]["version"].rpartition(".")[0]
    assert f"ARG BASE_IMAGE=python:{minor}-slim" in (ROOT / "Dockerfile").read_text()
    assert minor == interpreter.VERSION
    licences = sbom.licences()
    for name in ("python", "openssl", "libsqlite", "libexpat", "libzlib"):
        assert re.fullmatch("[0-9a-f]{64}", listed[name]["hashes"][0]["content"])
        licence = listed[name]["licenses"][0]["license"]["name"]
        assert re.search(rf"^{name} {listed[name]['version']} +{licence}$", licences, re.MULTILINE)


@pytest.mark.parametrize("name", [*sbom.LOCKS, *interpreter.PLATFORMS])
def test_everything_is_needed_by_something(name: str):
    bill = sbom.build(name) if name in sbom.LOCKS else sbom.build_for_packages(name)
    root = bill["metadata"]["component"]["bom-ref"]
    edges = {each["ref"]: each["dependsOn"] for each in bill["dependencies"]}
    reached, waiting = set(), [root]
    while waiting:
        each = waiting.pop()
        if each not in reached:
            reached.add(each)
            waiting += edges[each]
    assert reached == {root, *(each["bom-ref"] for each in bill["components"])}


def test_licences_of_what_is_installed_are_known_and_allow_its_use():
    """No package whose licence would bind those who distribute the images to publish their own."""
    for line in sbom.licences().splitlines():
        package, _, text = line.partition("  ")
        name = package.split()[0]
        try:
            importlib.metadata.version(name)
        except importlib.metadata.PackageNotFoundError:
            continue
        assert text.strip() != sbom.UNKNOWN, line
        choices = text.split(" OR ")
        assert any(not re.search(r"\b(AGPL|GPL)", each) or "LGPL" in each for each in choices), line

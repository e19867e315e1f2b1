"""Writes a CycloneDX bill of materials for each distribution and package, and a list of licences.

Names, versions, hashes and dependents come from the lock files. Licences come from the installed
packages, which are the locked ones, and for the interpreter and its libraries from their lock file.
"""

import argparse
import importlib.metadata
import json
import re
import tomllib
import uuid
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tools import commands
from tools.artifacts import interpreter

LOCKS = {"oned": "oned", "onezone-operator": "operator"}
"""Distribution -> its folder, and the name of its lock file."""
PIN = re.compile(r"^([A-Za-z0-9._-]+)==([^ ;\\]+)(?: *; *([^\\]+))?")
HASH = re.compile(r"--hash=sha256:([0-9a-f]{64})")
VIA = re.compile(r"^ +#(?: via)? +([A-Za-z0-9._-]+)(?: \(.*\))?$")
UNKNOWN = "not said"


@dataclass(slots=True)
class Package:
    """An entry of a lock file."""

    name: str
    version: str
    marker: str = ""
    hashes: list[str] = field(default_factory=list)
    via: list[str] = field(default_factory=list)

    @property
    def reference(self) -> str:
        """The package URL."""
        return f"pkg:pypi/{self.name.lower().replace('_', '-')}@{self.version}"


def read_lock(path: Path) -> list[Package]:
    found: list[Package] = []
    for line in path.read_text().splitlines():
        if match := PIN.match(line):
            found.append(Package(match[1], match[2], (match[3] or "").strip()))
        elif found:
            found[-1].hashes += HASH.findall(line)
            if (via := VIA.match(line)) and not line.lstrip(" #").startswith("-c"):
                found[-1].via.append(via[1])
    return found


def licence(package: Package) -> str:
    """Return the package's SPDX expression, else its classifiers, else its licence's title."""
    try:
        metadata = importlib.metadata.metadata(package.name)
    except importlib.metadata.PackageNotFoundError:
        # It is locked for another platform.
        return UNKNOWN
    if expression := metadata.json.get("license_expression"):
        return str(expression)
    classifiers = [
        each.rpartition(" :: ")[2]
        for each in metadata.get_all("Classifier") or []
        if each.startswith("License :: ") and each.count("::") > 1
    ]
    text = importlib.metadata.distribution(package.name).read_text("licenses/LICENSE")
    words = str(metadata.json.get("license") or text or "").strip().splitlines()
    return " AND ".join(classifiers) or (words[0] if words else UNKNOWN)


def build(distribution: str) -> dict[str, Any]:
    """Return a distribution's bill of materials. The result is reproducible."""
    folder = LOCKS[distribution]
    project = tomllib.loads((commands.ROOT / folder / "pyproject.toml").read_text())["project"]
    lock = commands.ROOT / "requirements" / f"{folder}.txt"
    packages = read_lock(lock)
    root = f"pkg:pypi/{distribution}@{project['version']}"
    references = {each.name.lower(): each.reference for each in packages}
    needs: dict[str, list[str]] = {root: []}
    for each in packages:
        needs.setdefault(each.reference, [])
    for each in packages:
        for user in each.via:
            needs.setdefault(references.get(user.lower(), root), []).append(each.reference)
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "serialNumber": f"urn:uuid:{uuid.uuid5(uuid.NAMESPACE_URL, root + lock.read_text())}",
        "version": 1,
        "metadata": {
            "component": {
                "type": "application",
                "bom-ref": root,
                "name": distribution,
                "version": project["version"],
                "purl": root,
            }
        },
        "components": [_component(each) for each in packages],
        "dependencies": [
            {"ref": reference, "dependsOn": sorted(set(used))} for reference, used in needs.items()
        ],
    }


def build_for_packages(machine: str) -> dict[str, Any]:
    """Return the bill of the .deb and the .rpm of an architecture: oned's, and their Python."""
    bill, pins = build("oned"), interpreter.pins(machine)
    oned = bill["metadata"]["component"]
    root = f"pkg:generic/onezone@{oned['version']}?arch={machine}"
    references = {pin.name: pin.reference for pin in pins}
    needs = {root: [oned["bom-ref"], references["python"]]}
    needs |= {pin.reference: [references[name] for name in pin.needs] for pin in pins}
    serial = uuid.uuid5(uuid.NAMESPACE_URL, f"{bill['serialNumber']} {pins}")
    return bill | {
        "serialNumber": f"urn:uuid:{serial}",
        "metadata": {"component": oned | {"bom-ref": root, "name": "onezone", "purl": root}},
        "components": [oned, *bill["components"], *map(_conda_component, pins)],
        "dependencies": [
            *({"ref": reference, "dependsOn": used} for reference, used in needs.items()),
            *bill["dependencies"],
        ],
    }


def _conda_component(pin: interpreter.Pin) -> dict[str, Any]:
    return {
        "type": "platform" if pin.name == "python" else "library",
        "bom-ref": pin.reference,
        "name": pin.name,
        "version": pin.version,
        "purl": pin.reference,
        "licenses": [{"license": {"name": pin.licence}}],
        "hashes": [{"alg": "SHA-256", "content": pin.sha256}],
    }


def _component(package: Package) -> dict[str, Any]:
    component: dict[str, Any] = {
        "type": "library",
        "bom-ref": package.reference,
        "name": package.name,
        "version": package.version,
        "purl": package.reference,
        "licenses": [{"license": {"name": licence(package)}}],
        # A lock covers several platforms, so any of these hashes may match.
        "externalReferences": [
            {
                "type": "distribution",
                "url": package.reference,
                "hashes": [{"alg": "SHA-256", "content": each} for each in package.hashes],
            }
        ],
    }
    if package.marker:
        component["properties"] = [{"name": "python:marker", "value": package.marker}]
    return component


def licences() -> str:
    """Return a readable list of all packages and their licences."""
    found = {
        (each.name, each.version, licence(each))
        for folder in LOCKS.values()
        for each in read_lock(commands.ROOT / "requirements" / f"{folder}.txt")
    }
    found |= {
        (pin.name, pin.version, pin.licence)
        for machine in interpreter.PLATFORMS
        for pin in interpreter.pins(machine)
    }
    width = max(len(f"{name} {version}") for name, version, _ in found)
    lines = [f"{f'{name} {version}':<{width}}  {text}" for name, version, text in sorted(found)]
    return "\n".join(lines) + "\n"


def write(folder: Path) -> list[Path]:
    """Write the bills and the list of licences, and return the files."""
    bills = {name: build(name) for name in LOCKS}
    bills |= {f"onezone-{each}": build_for_packages(each) for each in interpreter.PLATFORMS}
    texts = {f"{name}.cdx.json": json.dumps(bill, indent=2) + "\n" for name, bill in bills.items()}
    texts["licences.txt"] = licences()
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in texts.items():
        (folder / name).write_text(text)
    return [folder / name for name in texts]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--output", type=Path, default=commands.ROOT / "dist" / "sbom")
    for path in write(parser.parse_args().output):
        commands.say(f"wrote {path}")


if __name__ == "__main__":
    main()

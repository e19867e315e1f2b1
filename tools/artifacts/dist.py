"""The folder of a release: the names of its files, its description and its checksums.

The folder is flat, so that each file can be attached to a release on GitHub.
"""

import dataclasses
import hashlib
import json
from dataclasses import dataclass
from pathlib import Path

from tools import commands
from tools.artifacts.checkout import Checkout

DIST = commands.ROOT / "dist"
DESCRIPTION = "release.json"
CHECKSUMS = "SHA256SUMS"
SIGNATURE = "SHA256SUMS.sigstore.json"
IMAGE_SUFFIX = ".oci.tar"


@dataclass(frozen=True)
class Release:
    """A folder, and the checkout that it was built from."""

    folder: Path
    source: Checkout

    @property
    def chart(self) -> Path:
        return self.folder / f"onezone-operator-{self.source.version}.tgz"

    def image(self, target: str, architecture: str) -> Path:
        return self.folder / f"{target}-{self.source.version}-linux-{architecture}{IMAGE_SUFFIX}"

    def images(self, target: str) -> list[Path]:
        """Return an image's archives, one for each architecture."""
        return sorted(self.folder.glob(self.image(target, "*").name))

    def files(self) -> list[Path]:
        """Return the files that the checksums cover."""
        return sorted(it for it in self.folder.iterdir() if it.name not in (CHECKSUMS, SIGNATURE))

    def seal(self) -> None:
        """Write the description and the checksums. A signature of older checksums is removed."""
        description = json.dumps(dataclasses.asdict(self.source), indent=2)
        (self.folder / DESCRIPTION).write_text(description + "\n")
        lines = [f"{sha256(path)}  {path.name}\n" for path in self.files()]
        (self.folder / SIGNATURE).unlink(missing_ok=True)
        (self.folder / CHECKSUMS).write_text("".join(lines))


def sha256(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def verify(folder: Path) -> Release:
    """Return the release in a folder, or exit if its files are not those of its checksums."""
    if not all((folder / name).is_file() for name in (CHECKSUMS, DESCRIPTION)):
        commands.fail(f"there is no release in {folder}", next_command="make release")
    lines = (line.partition("  ") for line in (folder / CHECKSUMS).read_text().splitlines())
    listed = {name: digest for digest, _, name in lines}
    present = {path.name for path in folder.iterdir()} - {CHECKSUMS, SIGNATURE}
    problems = [f"  {name} is missing" for name in listed.keys() - present]
    problems += [f"  {name} is not part of the release" for name in present - listed.keys()]
    problems += [
        f"  {name} has changed"
        for name in present & listed.keys()
        if sha256(folder / name) != listed[name]
    ]
    if problems:
        commands.fail("\n".join([f"{folder} differs from its {CHECKSUMS}:", *sorted(problems)]))
    return Release(folder, Checkout(**json.loads((folder / DESCRIPTION).read_text())))

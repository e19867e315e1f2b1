"""Adds the manual's pages to the wheel and the sdist, from docs/ of the repository."""

from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

TARGET = "oned/manual/docs"


class ManualHook(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Include every page but the developers'. Raise ``FileNotFoundError`` if there are none."""
        project = Path(self.root)
        # An editable installation reads docs/ itself, and an unpacked sdist already has the pages.
        if version == "editable" or (project / "src" / TARGET).is_dir():
            return
        docs = project.parent / "docs"
        if not (docs / "README.md").is_file():
            raise FileNotFoundError(f"{docs} is missing: build oned in the whole repository")
        target = TARGET if self.target_name == "wheel" else f"src/{TARGET}"
        for page in sorted(docs.rglob("*.md")):
            name = page.relative_to(docs)
            if name.parts[0] != "development":
                build_data["force_include"][str(page)] = f"{target}/{name.as_posix()}"

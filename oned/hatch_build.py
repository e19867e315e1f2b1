"""Adds the manual's pages, and the files that they link to, to the wheel and the sdist."""

import runpy
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

TARGET = "oned/manual"


class ManualHook(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Include every page but the developers', and their attachments.

        Raises ``FileNotFoundError`` if there are no pages.
        """
        project = Path(self.root)
        # An editable installation reads docs/ itself, and an unpacked sdist already has the pages.
        if version == "editable" or (project / "src" / TARGET / "docs").is_dir():
            return
        docs = project.parent / "docs"
        if not (docs / "README.md").is_file():
            raise FileNotFoundError(f"{docs} is missing: build oned in the whole repository")
        target = TARGET if self.target_name == "wheel" else f"src/{TARGET}"
        for page in sorted(docs.rglob("*.md")):
            name = page.relative_to(docs)
            if name.parts[0] != "development":
                build_data["force_include"][str(page)] = f"{target}/docs/{name.as_posix()}"
        collect = runpy.run_path(str(project / "src" / TARGET / "attachments.py"))["collect"]
        for linked, file in collect(project.parent).items():
            if file.is_file():
                build_data["force_include"][str(file)] = f"{target}/{linked}"

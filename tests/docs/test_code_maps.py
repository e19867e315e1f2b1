"""The pages that lead into the code stay true: the table of features, and the recipes."""

import os
import re
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = {"oned": "oned/src/oned", "operator": "operator/src/onezone_operator"}
RECIPES = ROOT / "docs/development/extending.md"

SPAN = re.compile(r"`([^`\n]+)`")
PATH = re.compile(r"[\w./-]*(/[\w-]*|\.(py|js|txt|toml|yaml))")
NAME = re.compile(r"[A-Za-z_][\w.]*")
NAME_IN_FILE = re.compile(r"`(\w+)` (?:\(|in )`([\w/]+\.py)`")
DEFINITION = re.compile(r"\n *(?:(?:async |export )*(?:def|class|function) )?(\w+)(?:[(:[]| =)")
FOREIGN_NAMES = {"CamelCase", "NamedTuple", "ONEZONE_REWRITE", "TypedDict"}
"""What the recipes write as code, although the project's Python source does not define it."""


def paths_of_features(program: str) -> list[Path]:
    """Return the paths in the program's column of ARCHITECTURE.md's table of features."""
    section = (ROOT / "ARCHITECTURE.md").read_text().split("\n## Features\n")[1].split("\n## ")[0]
    rows = [line.split("|") for line in section.splitlines() if line.startswith("|")][2:]
    column = 2 + list(PROGRAMS).index(program)
    return [ROOT / PROGRAMS[program] / path for row in rows for path in SPAN.findall(row[column])]


@pytest.mark.parametrize("program", PROGRAMS)
def test_every_module_of_a_feature_exists(program: str) -> None:
    assert [path for path in paths_of_features(program) if not path.exists()] == []


@pytest.mark.parametrize("program", PROGRAMS)
def test_every_package_belongs_to_a_feature(program: str) -> None:
    named = set(paths_of_features(program))
    shared = {parent for path in named for parent in path.parents}
    packages = [path.parent for path in (ROOT / PROGRAMS[program]).rglob("__init__.py")]
    forgotten = [
        package
        for package in packages
        if package not in shared and named.isdisjoint([package, *package.parents])
    ]
    assert forgotten == []


@cache
def project_paths() -> list[str]:
    """Return the project's files and folders, each with a leading slash."""
    paths = []
    for top in ("oned", "operator", "charts", "docs", "lab", "proof", "tests", "tools"):
        for folder, subfolders, files in os.walk(ROOT / top):
            subfolders[:] = [name for name in subfolders if not name.startswith(("_", "."))]
            relative = folder.removeprefix(str(ROOT))
            paths += [relative, *(f"{relative}/{name}" for name in files)]
    return paths


def find(path: str) -> list[str]:
    """Return the files or folders whose path ends with ``path``, as a recipe abbreviates them."""
    ending = f"/{path.rstrip('/')}"
    return [candidate for candidate in project_paths() if candidate.endswith(ending)]


def defined_in(files: list[str]) -> set[str]:
    """Return the functions, classes, variables and fields that these files define."""
    source = "\n".join((ROOT / file.lstrip("/")).read_text() for file in files)
    return set(DEFINITION.findall(source))


def spans_of_recipes() -> set[str]:
    """Return the recipes' inline code, without the arguments of calls and assignments."""
    return {re.split(r"\(| ?=", span)[0] for span in SPAN.findall(RECIPES.read_text())}


def test_the_files_of_the_recipes_exist() -> None:
    paths = [span for span in spans_of_recipes() if PATH.fullmatch(span)]
    assert "console/tasks.py" in paths
    assert [path for path in paths if not find(path)] == []


def test_a_name_is_in_the_file_that_its_recipe_gives() -> None:
    pairs = NAME_IN_FILE.findall(RECIPES.read_text())
    assert ("RBAC_RULES", "rbac.py") in pairs
    assert [(name, file) for name, file in pairs if name not in defined_in(find(file))] == []


def test_the_names_of_the_recipes_exist() -> None:
    sources = [path for path in project_paths() if path.endswith((".py", ".js"))]
    names = {span for span in spans_of_recipes() if NAME.fullmatch(span)}
    names -= {name for name in names if PATH.fullmatch(name)} | FOREIGN_NAMES
    tests = [path for path in sources if path.startswith("/tests/oned/resources/")]
    known = defined_in([path for path in sources if "/src/" in path] + tests)
    known |= {Path(path).stem for path in project_paths()}
    assert [name for name in names if not known.issuperset(name.split("."))] == []

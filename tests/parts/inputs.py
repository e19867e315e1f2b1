"""Finds the files on which a part's result depends, and computes digests of their content.

A part declares the product's source by ``groups``. Three more groups are derived from the text of
its code, without importing it: its ``tests``, the ``support`` code that they use, and the ``pages``
of the manual that they name. Imports of the product are not followed, because a server imports
nearly all of it.
"""

import hashlib
import re
import subprocess
from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from posixpath import basename, dirname

from tests.parts import PARTS, PREPARATIONS, SUITES, Part, may_have
from tests.parts.groups import EVERY_PART, INPUT_GROUPS

_PACKAGES = ("tests", "proof", "lab", "tools", "benchmarks")
_MODULE = rf"(?:{'|'.join(_PACKAGES)})\b[\w.]*"
_FROM_IMPORT = re.compile(rf"from ({_MODULE}) import (\([^)]*|.*)")
_NAMED_MODULE = re.compile(rf'(?:import |-m |"-m",\s*")({_MODULE})')
_NAMED_PAGE = re.compile(r'"([a-z0-9/-]+\.md)["#]')
_NAMED_SIBLING = re.compile(r'__file__\)\.with_name\("([\w.-]+)"')
_DISCOVERED_PACKAGE = re.compile(r'modules_of\("([\w.]+)"')
_NOT_PROSE = re.compile(rb"```.*?```|`[^`]*`|<!--.*?-->|^[#|][^\n]*", re.DOTALL | re.MULTILINE)
"""What tests read of a page: code, comments, headings and tables."""

_PREFIXES = sorted(
    ((prefix, group) for group, prefixes in INPUT_GROUPS.items() for prefix in prefixes),
    reverse=True,
)


def group_of(file: str) -> str:
    """Return the declared group with the longest prefix of a path, or "" if there is none."""
    return next((group for prefix, group in _PREFIXES if file.startswith(prefix)), "")


class Inputs:
    """The inputs of parts in a work tree. It caches what it reads: after an edit, create a new one.

    Attributes:
        files: the paths that git does not ignore, committed or not, except recorded results.
            It is empty outside a git repository.
    """

    def __init__(self, root: Path) -> None:
        self.files = {file for file in _list_files(root) if "/results/" not in file}
        self._read = cache(lambda file: (root / file).read_bytes())
        self._used_by = cache(lambda file: self.files.intersection(self._find_used(file)))
        self._hash = cache(self._hash_file)
        self._groups: dict[str, set[str]] = defaultdict(set)
        self._data: dict[str, set[str]] = defaultdict(set)
        self._markers: dict[str, list[str]] = {}
        code_folders = {dirname(file) for file in self.files if file.endswith(".py")}
        for file in self.files:
            self._groups[group_of(file)].add(file)
            if not file.endswith(".py"):
                self._data[next((f for f in _parents(file) if f in code_folders), "")].add(file)
            elif file.startswith(SUITES) and basename(file).startswith("test_"):
                self._markers[file] = re.findall(r"mark\.(\w+)", self._read(file).decode())

    def of(self, part: Part) -> dict[str, set[str]]:
        """Return the paths of a part's inputs, by the name of their group."""
        groups = {name: self._groups[name] for name in (*part.inputs, *EVERY_PART)}
        declared = set().union(*groups.values())
        paths = () if part.command else tuple(part.paths)
        tests = {
            file
            for file, markers in self._markers.items()
            if file.startswith(paths) and may_have(part, file, markers)
        }
        commands = " ".join([part.command, *(PREPARATIONS[name] for name in part.needs)])
        used = self._follow({*declared, *tests, *_named_modules(commands)}) - declared - tests
        pages = {file for file in used if file.endswith(".md")}
        return groups | {"tests": tests, "support": used - pages, "pages": pages}

    def digests(self, part: Part) -> dict[str, str]:
        """Return a digest of the paths and content of each group of a part that has files.

        The digest ``selection`` covers the declarations that decide what the part runs.
        """
        groups = self.of(part)
        selectors = [
            f"{other.name} {selector}"
            for other in PARTS.values()
            for selector in other.tests
            if selector.partition("::")[0] in groups["tests"]
        ]
        return {
            name: _digest(map(self._hash, files)) for name, files in groups.items() if files
        } | {"selection": _digest([part.command, str(part.kind_workers), *selectors])}

    def _hash_file(self, file: str) -> str:
        """Return a file's path with a hash of its content, ignoring the prose of a page."""
        content = self._read(file)
        if file.endswith(".md"):
            content = b"\n".join(_NOT_PROSE.findall(content))
        return f"{file} {hashlib.sha256(content).hexdigest()}"

    def _follow(self, roots: set[str]) -> set[str]:
        """Return those of the paths that exist, and every file that they use, also indirectly."""
        reached: set[str] = set()
        new = roots & self.files
        while new:
            reached |= new
            new = set().union(*map(self._used_by, new)) - reached
        return reached

    def _find_used(self, file: str) -> Iterator[str]:
        """Yield the paths that a module outside the product may use directly; not all exist.

        A module is assumed to use the scripts and data in its folder, and in the folders below
        that have no Python code.
        """
        if not (file.startswith(_PACKAGES) and file.endswith(".py")):
            return
        text = self._read(file).decode()
        folder = dirname(file)
        # The plugin imports all declarations, of which the digest "selection" has those that count.
        yield from (path for path in _named_modules(text) if not path.startswith("tests/parts/"))
        yield from self._data[folder]
        yield from (f"{parent}/__init__.py" for parent in _parents(file))
        if file in self._markers:
            yield "tests/pytest_plugin.py"
            yield from (f"{parent}/conftest.py" for parent in _parents(file))
        prefixes = [f"{folder}/{name}" for name in _NAMED_SIBLING.findall(text)]
        prefixes += [f"{name.replace('.', '/')}/" for name in _DISCOVERED_PACKAGE.findall(text)]
        if basename(file) == "__init__.py" and "import_module(" in text:
            prefixes.append(f"{folder}/")
        for prefix in prefixes:
            yield from (path for path in self.files if path.startswith(prefix))
        for name in _NAMED_PAGE.findall(text):
            yield from (page for page in self._groups["manual"] if f"/{page}".endswith(f"/{name}"))


def _named_modules(text: str) -> Iterator[str]:
    """Yield the possible paths of each module that a text imports, or runs with ``-m``."""
    modules = _NAMED_MODULE.findall(text)
    yield from (f"{module.replace('.', '/')}/__main__.py" for module in modules)
    for package, names in _FROM_IMPORT.findall(text):
        modules += [package, *(f"{package}.{name}" for name in re.findall(r"\w+", names))]
    for module in modules:
        path = module.replace(".", "/")
        yield from (f"{path}.py", f"{path}/__init__.py")


def _parents(path: str) -> Iterator[str]:
    """Yield the folders of a relative path, the innermost first."""
    while path := dirname(path):
        yield path


def _digest(lines: Iterable[str]) -> str:
    return hashlib.sha256("\n".join(sorted(lines)).encode()).hexdigest()[:8]


def _list_files(root: Path) -> list[str]:
    """Return the existing files that git tracks or would add; none if git fails."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    try:
        listing = subprocess.run(command, cwd=root, capture_output=True, text=True, check=True)
    except OSError, subprocess.CalledProcessError:
        return []
    return [file for file in listing.stdout.split("\0") if (root / file).is_file()]

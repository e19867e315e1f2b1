"""Outside Ceph's folders, no shipped code names Ceph, or asks for it under another name."""

import ast
import re
from pathlib import Path

import pytest

import oned
import onezone_operator

ROOTS = [Path(package.__file__).parent for package in (oned, onezone_operator)]
OWN = (
    "oned/agent/protocol/disk_types/ceph.py",
    "oned/agent/storage/ceph/",
    "oned/resources/datastores/backends/ceph/",
)
EXCEPTIONS = {
    ("oned/agent/formats/mount_table.py", "ceph"): "a kernel's name for a network file system",
    ("oned/agent/formats/mount_table.py", "ceph-fuse"): "the same",
}

WORDS = re.compile(
    r"ceph(?:-fuse)?|rbd|rados|pooled|has_pool|in_pool|is_central|pool_name", re.IGNORECASE
)
LOWER_CASE_WORDS = re.compile(WORDS.pattern)
"""Searches several times faster than a pattern that ignores case."""


def sources():
    for root in ROOTS:
        for path in root.rglob("*.py"):
            name = str(path.relative_to(root.parent))
            if not name.startswith(OWN) and not re.search(r"/compat[/.]", name):
                yield name, path.read_text()


def words_in_code(text):
    """Return the ``WORDS`` outside of docstrings and comments, where Ceph may be an example."""
    if not LOWER_CASE_WORDS.search(text.lower()):
        return []
    tree = ast.parse(text)
    for node in ast.walk(tree):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            node.value.value = ""
    return WORDS.findall(ast.unparse(tree))


def disguises(text):
    """Yield tests for an order's key ``volume``, and comparisons with a backend's identity."""
    if not re.search(r"volume['\"]|(backend|disk_type)[\s)]*\.\s*(name|title|backend)", text):
        return  # Parsing every file would take seconds.
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Compare):
            sides = [ast.unparse(it) for it in (node.left, *node.comparators)]
            is_key = sides[0] == "'volume'" and isinstance(node.ops[0], (ast.In, ast.NotIn))
            names = (re.search(r"(backend|disk_type)\.(name|title|backend)$", it) for it in sides)
            is_literal = any(re.match(r"[(\[{]?'", it) for it in sides)
            if is_key or (any(names) and is_literal):
                yield ast.unparse(node)


def test_only_its_own_folders_name_ceph():
    found = {(name, it.lower()) for name, text in sources() for it in words_in_code(text)}
    assert found == EXCEPTIONS.keys()


def test_code_asks_for_capabilities():
    assert [(name, it) for name, text in sources() for it in disguises(text)] == []


@pytest.mark.parametrize(
    "code",
    ['"volume" not in disk', 'it.backend.name == "lvm"', 'backend.disk_type.name in ("A", "B")'],
)
def test_a_disguise_is_found(code):
    assert list(disguises(code))

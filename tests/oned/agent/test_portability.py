"""Hosts have Python 3.9 or later, and no packages for it."""

import ast
import sys
from pathlib import Path

import oned.agent


def test_the_agent_needs_only_the_standard_library_and_the_syntax_of_python_3_9() -> None:
    imported = set()
    for path in Path(oned.agent.__file__).parent.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text(), path, feature_version=(3, 9))):
            if isinstance(node, ast.Import):
                imported |= {alias.name for alias in node.names}
            elif isinstance(node, ast.ImportFrom):
                imported.add(node.module)
    packages = {name.partition(".")[0] for name in imported if not name.startswith("oned.agent")}
    assert {"asyncio"} < packages <= sys.stdlib_module_names

"""Code decides by a failure's kind, code or attribute. Only the fallback reads its wording."""

import ast
import re
from pathlib import Path

import pytest

import oned

SOURCE = Path(oned.__file__).parent
WORDING = re.compile(r"(failure|refusal|error)\.(text|message)|str\((failure|refusal|error)\)")
SEARCHES = {"startswith", "endswith", "find", "index", "match", "fullmatch", "search"}
ALLOWED = {
    "cli/command.py": "click's errors have only their text",
    "cli/server/draining.py": "it prints a reason once",
    "node/recovery.py": "it logs a reason once",
    "node/transport/peers.py": "it logs a reason once",
    "resources/vms/methods/due_actions.py": "it logs a reason once",
    "storage/engine.py": "this error of sqlite3 has only its text",
}


def decisions(source):
    """Yield the expressions that compare or search an error's text."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Compare():
                operands = [node.left, *node.comparators]
            case ast.Call(func=ast.Attribute(attr=name, value=owner)) if name in SEARCHES:
                operands = [owner, *node.args]
            case _:
                continue
        texts = [ast.unparse(it) for it in operands]
        is_with_itself = all(it.startswith("failure.") for it in texts) and len(texts) > 1
        if any(map(WORDING.match, texts)) and not is_with_itself:
            yield ast.unparse(node)


def test_no_code_decides_by_wording():
    found = {}
    for path in SOURCE.rglob("*.py"):
        name = path.relative_to(SOURCE).as_posix()
        if name.startswith("agent/"):  # It reads the errors of other programs, not failures.
            continue
        if WORDING.search(source := path.read_text()) and (lines := list(decisions(source))):
            found[name] = lines
    assert {name: it for name, it in found.items() if name not in ALLOWED} == {}


@pytest.mark.parametrize(
    "line",
    [
        '"no leader" in str(error)',
        "failure.text == BUSY",
        'failure.text.lower().startswith("cannot")',
        "PATTERN.match(error.message)",
    ],
)
def test_such_a_decision_is_found(line):
    assert len(list(decisions(line))) == 1

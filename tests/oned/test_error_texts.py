"""No handler reports only the text of an error that may have none, such as a timeout."""

import ast
import re
from pathlib import Path

from oned.base.errors import describe

ROOT = Path(__file__).parents[2]
MAY_BE_EMPTY = r"\b(TimeoutError|ConnectionError|aiohttp\.ClientError|Exception)\b"


def test_error_without_text_is_described_by_its_kind():
    errors = (TimeoutError(), ConnectionResetError(), OSError("text"))
    assert list(map(describe, errors)) == ["timed out", "ConnectionResetError", "text"]


def test_handlers_of_such_errors_do_not_rely_on_their_text():
    careless = []
    for path in ROOT.glob("*/src/**/*.py"):
        source = path.read_text()
        if not re.search(rf"except [^:]*{MAY_BE_EMPTY}[^:]* as ", source):
            continue
        for handler in ast.walk(ast.parse(source)):
            if isinstance(handler, ast.ExceptHandler) and handler.name:
                head, _, body = ast.unparse(handler).partition("\n")
                bare = re.search(rf"str\({handler.name}\)(?! or)|{{{handler.name}}}", body)
                if bare and re.search(MAY_BE_EMPTY, head) and "__name__" not in body:
                    careless.append(f"{path}:{handler.lineno}")
    assert not careless, "use oned.base.errors.describe"

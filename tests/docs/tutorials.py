"""Runs the commands of a page, and compares their output with what the page shows.

A ``text`` block directly after an ``sh`` block shows some lines of that block's output. Their
order, spacing, numbers and ages may differ, except for counts such as 3/3. "…" stands for any text.
"""

import re
from collections.abc import Callable

_BLOCKS = r"```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```)?"
_NUMBER = re.compile(r"\b(\d/\d)\b|(?:\d+[dhms])+\b|\d+")
_END_OF_BLOCK = "--- end of block ---"


def steps(page: str) -> dict[int, str]:
    """Return the text of each section with a heading such as "## 1. Start", by its number."""
    return {int(text.partition(".")[0]): text for text in re.split(r"\n## (?=\d)", page)[1:]}


def _shape(line: str) -> str:
    """Return the line with single spaces, and with 0 for each number or age."""
    return _NUMBER.sub(lambda match: match[1] or "0", " ".join(line.split()))


def assert_shown(shown: str, output: str, commands: str) -> None:
    """Fail unless the ``output`` of some ``commands`` has each line that a page shows."""
    printed = "\n".join(map(_shape, output.splitlines()))
    for line in filter(None, shown.splitlines()):
        pattern = ".*".join(map(re.escape, _shape(line).split("…")))
        assert re.search(f"^{pattern}$", printed, re.MULTILINE), (
            f"the page shows\n{line}\nbut\n{commands}printed\n{output}"
        )


def follow(text: str, shell: Callable[[str], str], marker: str = "") -> str:
    """Run the ``sh`` blocks of ``text`` as one script, check their output, and return it.

    With a ``marker``, only the blocks that directly follow it run. A line "COMMAND # until: TEXT"
    becomes "repeat TEXT COMMAND", which ``shell`` must define.
    """
    blocks = re.findall(f"^{re.escape(marker)}{_BLOCKS}", text, re.DOTALL | re.MULTILINE)
    assert blocks
    script = f"echo '{_END_OF_BLOCK}'\n".join(commands for commands, _ in blocks)
    script = re.sub(r"(.*) # until: (.*)", r"repeat '\2' \1", script)
    outputs = shell(script).split(f"{_END_OF_BLOCK}\n")
    for (commands, shown), output in zip(blocks, outputs, strict=True):
        assert_shown(shown, output, commands)
    return "".join(outputs)

"""Escapes the characters that control a terminal or reorder the text around them."""

import re
from typing import Final

CONTROLS: Final = re.compile(
    r"[\x00-\x08\x0b-\x1f\x7f-\x9f"  # C0 except tab and newline, DEL, C1
    r"\u061c\u200e\u200f\u202a-\u202e\u2066-\u206f"  # bidirectional formatting
    r"\u2028\u2029\ufeff"  # line and paragraph separators, byte order mark
    r"\ud800-\udfff]"  # bytes of arguments and file names that could not be decoded
)


def printable(text: str) -> str:
    r"""Replace each control character but newline and tab with its escape, such as ``\u009b``."""
    return CONTROLS.sub(lambda match: f"\\u{ord(match[0]):04x}", text)


def one_line(text: str) -> str:
    """Escape all control characters, including newlines and tabs, which could forge table cells."""
    return printable(text).replace("\n", "\\n").replace("\t", "\\t")

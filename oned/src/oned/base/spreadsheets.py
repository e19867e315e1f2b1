"""Keeps a spreadsheet from evaluating users' text in a CSV file."""

import re

_FORMULA = re.compile(r"\s*[=+@\uff1d\uff0b\uff20\uff0d-]")
_AMOUNT = re.compile(r"\s*(?:-|[+-][0-9]+(?:\.[0-9]+)?[KMGT%]?)")


def without_formula(text: str) -> str:
    """Put an apostrophe before a cell that a spreadsheet would evaluate as a formula.

    Signed numbers and a lone "-" are returned unchanged.
    """
    return f"'{text}" if _FORMULA.match(text) and not _AMOUNT.fullmatch(text) else text

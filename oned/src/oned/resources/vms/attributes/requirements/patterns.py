"""Shell patterns as C's ``fnmatch`` reads them, matched within a budget of steps.

Users write these patterns. Python's ``fnmatch`` compiles and caches a regular expression for each,
which takes seconds for a few hundred wide character classes.
"""

from typing import NamedTuple

_NAMED_CLASSES = {
    "[:alnum:]": ("09", "AZ", "az"),
    "[:alpha:]": ("AZ", "az"),
    "[:blank:]": ("\t\t", "  "),
    "[:cntrl:]": ("\x00\x1f", "\x7f\x7f"),
    "[:digit:]": ("09",),
    "[:graph:]": ("!~",),
    "[:lower:]": ("az",),
    "[:print:]": (" ~",),
    "[:punct:]": ("!/", ":@", "[`", "{~"),
    "[:space:]": ("\t\r", "  "),
    "[:upper:]": ("AZ",),
    "[:xdigit:]": ("09", "AF", "af"),
}
_NAME_MAX = max(map(len, _NAMED_CLASSES))


class TooExpensive(Exception):
    """The budget is used up."""


class Budget:
    """Counts steps, each about as costly as comparing one character."""

    def __init__(self, limit: int) -> None:
        """Start with no steps spent, and allow ``limit`` of them."""
        self.spent = 0
        self._limit = limit

    def spend(self, steps: int) -> None:
        """Count steps before they are taken; raises ``TooExpensive`` beyond the limit."""
        self.spent += steps
        if self.spent > self._limit:
            raise TooExpensive


class _Class(NamedTuple):
    """Matches one character. Each range is a string of its first and last character."""

    ranges: tuple[str, ...]
    is_negated: bool = False

    def accepts(self, character: str, budget: Budget) -> bool:
        """Return True if the character class matches ``character``, and charge the budget."""
        budget.spend(1 + len(self.ranges))
        for bounds in self.ranges:
            if bounds[0] <= character <= bounds[1]:
                return not self.is_negated
        return self.is_negated


_ANY = _Class((), is_negated=True)


class Pattern:
    """A pattern with ``*``, ``?``, ``[a-z]``, ``[!a-z]``, ``[[:digit:]]`` and backslash escapes."""

    def __init__(self, text: str) -> None:
        """Parse the shell pattern ``text``. An unclosed ``[`` is an ordinary character."""
        is_plain = not any(special in text for special in "?[\\")
        self._pieces = text.split("*") if is_plain else []
        self._items = [] if is_plain else _parse(text)

    def matches(self, text: str, budget: Budget) -> bool:
        """Return True if all of ``text`` matches. Raise ``TooExpensive`` if the budget runs out."""
        if self._pieces:
            budget.spend(len(self._pieces))
            return _has_pieces(text, self._pieces)
        items = self._items
        item = 0
        at = 0
        after_star = 0
        star_end = 0
        budget.spend(len(items))
        while at < len(text):
            wanted = items[item] if item < len(items) else _Class(())
            if wanted is None:
                item = after_star = item + 1
                star_end = at
            elif wanted.accepts(text[at], budget):
                item = item + 1
                at = at + 1
            elif after_star:  # only the last star ever needs to take more
                star_end += 1
                item = after_star
                at = star_end
            else:
                return False
        return not any(items[item:])


def _has_pieces(text: str, pieces: list[str]) -> bool:
    """Return True if ``text`` matches the pattern ``"*".join(pieces)``, whose pieces are
    literal.
    """
    if len(pieces) == 1:
        return text == pieces[0]
    at = len(pieces[0])
    end = len(text) - len(pieces[-1])
    if at > end or not (text.startswith(pieces[0]) and text.endswith(pieces[-1])):
        return False
    for piece in pieces[1:-1]:
        if (at := text.find(piece, at, end)) < 0:
            return False
        at += len(piece)
    return True


def _parse(text: str) -> list[_Class | None]:
    """Return a character class for each position of a pattern, with None for a star."""
    items: list[_Class | None] = []
    at = 0
    may_close = True
    while at < len(text):
        if text[at] in "*?":
            items.append(None if text[at] == "*" else _ANY)
            at += 1
        elif text[at] == "[" and may_close and (bracket := _bracket(text, at + 1)):
            items.append(bracket[0])
            at = bracket[1]
        else:
            may_close = may_close and text[at] != "["  # searching again would be quadratic
            character, at = _character(text, at)
            items.append(_Class((2 * character,)))
    return items


def _bracket(text: str, at: int) -> tuple[_Class, int] | None:
    """Parse the character class that starts at index ``at``, just after its ``[``.

    Returns the class and the index after its ``]``, or None if it is never closed.
    """
    is_negated = text.startswith(("!", "^"), at)
    if is_negated:
        at += 1
    ranges: list[str] = []
    while at < len(text):
        if text[at] == "]" and ranges:
            return _Class(tuple(ranges), is_negated), at + 1
        if (name := text[at : text.find("]", at, at + _NAME_MAX) + 1]) in _NAMED_CLASSES:
            ranges += _NAMED_CLASSES[name]
            at += len(name)
            continue
        first, at = _character(text, at)
        last = first
        if text.startswith("-", at) and text[at + 1 : at + 2] not in ("", "]"):
            last, at = _character(text, at + 1)
        ranges.append(first + last)
    return None


def _character(text: str, at: int) -> tuple[str, int]:
    """Return the character at index ``at``, resolving a backslash escape, and the next index."""
    if text[at] == "\\" and at + 1 < len(text):
        at += 1
    return text[at], at + 1

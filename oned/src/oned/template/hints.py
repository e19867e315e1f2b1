"""Says what to type after a syntax error in a template, in oned.conf or in an expression.

A hint never quotes a value, which may be a secret. It names an attribute only if that is in upper
case and begins a line or an item, since the parser also takes the words of a value for names.
"""

import re
from typing import NamedTuple

SINGLE_QUOTES = "'\u2018\u2019\u201a\u201b\u2039\u203a"
DOUBLE_QUOTES = "\u201c\u201d\u201e\u201f\u00ab\u00bb\uff02"
"""The typographic ones."""
USE_QUOTES = 'put the value in straight double quotes (")'

_NEARBY = 200
"""The characters that are examined before and after a position."""
_OWNER = re.compile(r"[\n\[,][ \t]*([A-Z][A-Z0-9_]{0,31})[ \t]*=[ \t]*\Z")
_ASSIGNMENT = re.compile(r"\s*\w+\s*=")
_BRACKET = re.compile(r"[\[\]]")
_OTHER_QUOTES = re.compile(rf"\A[{SINGLE_QUOTES}{DOUBLE_QUOTES}]|[{DOUBLE_QUOTES}] *(?:[\n,\]]|\Z)")
_ESCAPED_END = re.compile(r'\\"[\s,\]]')
_OPENS_NEXT_VALUE = re.compile(r'\w[ \t]*=[ \t]*"\Z')
_SEMICOLON = re.compile(r";[A-Z_]*\Z")
_FORM = 'NAME = "value"'
_VECTOR_FORM = 'NAME = [ A = "1", B = "2" ]'

_OF_EXPRESSIONS = (
    (re.compile('"'), 'Close each value with a double quote, which a template writes as \\"'),
    (
        re.compile(f"[{SINGLE_QUOTES}{DOUBLE_QUOTES}]"),
        'Put values in straight double quotes, which a template writes as \\"',
    ),
    (re.compile(r"&&|\|\||\b(?:and|or)\b", re.IGNORECASE), "Join conditions with a single & or |"),
    (re.compile("=="), "Compare with a single ="),
    (re.compile("[<>]=|=[<>]|<>"), "Compare with =, !=, < or >. For A >= 4, write A > 3"),
    (re.compile("[,;]"), "Join conditions with & or |, as in ID = 1 | ID = 2"),
)
"""Mistakes in a requirement, from which the quoted values were removed."""


class Mistake(NamedTuple):
    """A syntax error in ``text``, with what the parser had read before it.

    Attributes:
        at: the offset of the unexpected token.
        expected: the names of the tokens that may stand there, as in the error's message.
        name: the offset of the name that lacks its "=" or its value, or else ``at``.
        value: the last value that was read, with its quotes. It is empty if there is none.
        vector: the offset of the "[" that is still open, or -1.
    """

    text: str
    at: int
    expected: str
    name: int
    value: slice
    vector: int

    @property
    def rest(self) -> str:
        """The text from the unexpected token on, as far as it matters."""
        return self.text[self.at : self.at + _NEARBY]

    @property
    def owner(self) -> str:
        """The name to which the last value belongs, if it is safe to show. Otherwise "NAME"."""
        start = self.value.start
        before = self.text[max(start - _NEARBY, 0) : start]
        match = _OWNER.search(before if start > _NEARBY else f"\n{before}")
        return match[1] if match else "NAME"

    def line(self, offset: int) -> int:
        """Return the number of the line that has this offset."""
        return self.text.count("\n", 0, offset) + 1

    def place(self, offset: int) -> str:
        """Return "In line N" for this offset, and say so if the error names a later line."""
        line = self.line(offset)
        lead = "The cause is on an earlier line. " if line < self.line(self.at) else ""
        return f"{lead}In line {line}"


def of_template(mistake: Mistake) -> str:
    """Return a sentence, without a full stop, that says how to correct the likeliest mistake."""
    for guess in (_of_quotes, _of_other_formats, _of_unquoted_value, _of_vector, _of_assignment):
        if hint := guess(mistake):
            return hint
    return f"Write each attribute as {_FORM}, with only letters, digits and _ in its name"


def of_unterminated(mistake: Mistake) -> str:
    """Return the hint for a value whose opening quote, at ``mistake.at``, has no partner."""
    return (
        _of_quote_characters(mistake.text[mistake.at :])
        or _of_unclosed_quote(mistake)
        or 'End the value with a straight double quote (")'
    )


def of_requirement(text: str) -> str:
    """Return a sentence, without a full stop, on how to correct a malformed requirement."""
    unquoted = re.sub('"[^"]*"', " ", text)
    for pattern, hint in _OF_EXPRESSIONS:
        if pattern.search(unquoted):
            return hint
    if unquoted.count("(") != unquoted.count(")"):
        return 'Give each "(" its ")"'
    return (
        'Write comparisons such as ID = 1 & NAME = "web *", with quotes around a value that has'
        ' spaces or *. A template writes these quotes as \\"'
    )


def _of_quote_characters(value: str) -> str:
    """Recognize quotes of the wrong kind, or an escaped closing one, in a value's source text."""
    if _OTHER_QUOTES.search(value):
        return f"A value has single or typographic quotes: {USE_QUOTES}"
    if _ESCAPED_END.search(value):
        return 'A backslash escapes the quote after it: write a final one as NAME:="C:\\\\dir\\\\"'
    return ""


def _of_unclosed_quote(mistake: Mistake) -> str:
    """Recognize a value that ended only at the opening quote of a later one."""
    value = mistake.text[mistake.value]
    if value.startswith('"') and _OPENS_NEXT_VALUE.search(value[-_NEARBY:]):
        place = mistake.place(mistake.value.start)
        return f'{place}, end the value with a double quote: {mistake.owner} = "…"'
    return ""


def _of_quotes(mistake: Mistake) -> str:
    """Recognize a last value that did not end where its author meant it to."""
    value = mistake.text[mistake.value]
    if "\n" in mistake.text[mistake.value.stop : mistake.name] and "\n" not in value:
        return ""  # The value and its line have ended properly.
    if hint := _of_quote_characters(value) or _of_unclosed_quote(mistake):
        return hint
    is_attached = mistake.value.stop == mistake.at and mistake.rest[:1] not in ",;[]"
    if value.startswith('"') and is_attached and not _ASSIGNMENT.match(mistake.rest):
        return 'Write \\" for a quote inside a value'
    return ""


def _of_other_formats(mistake: Mistake) -> str:
    """Recognize the punctuation of JSON, YAML and programming languages."""
    rest = mistake.rest
    value = mistake.text[mistake.value]
    if rest.startswith(("{", "---")) and not value:
        return f"This is not a JSON or YAML file: write one {_FORM} on each line"
    if rest.startswith("}") or value.startswith("{"):
        return f"Write a vector in square brackets, as in {_VECTOR_FORM}, or {USE_QUOTES}"
    line_start = mistake.text.rfind("\n", 0, mistake.at) + 1
    begins_line = not mistake.text[line_start : mistake.at].strip()
    if rest.startswith(("//", "/*")) or (begins_line and rest.startswith(";")):
        return 'Begin a comment with "#"'
    # An unquoted value takes in the ";", and any name that is attached to it.
    is_in_value = mistake.expected.startswith("COMMA") or mistake.value.stop == mistake.at
    if rest.startswith(";") or (is_in_value and _SEMICOLON.search(value[-_NEARBY:])):
        if mistake.vector >= 0:
            return 'Separate the items of a vector with "," instead of ";"'
        return 'Remove the ";", and write each attribute on a line of its own'
    return ""


def _of_unquoted_value(mistake: Mistake) -> str:
    """Recognize a value that goes on after a space or a sign, on the same line."""
    text = mistake.text
    gap = text[mistake.value.stop : mistake.name]
    following = text[mistake.name : mistake.name + _NEARBY]
    if not (text[mistake.value] and following) or "\n" in gap:
        return ""
    if mistake.expected.startswith("STRING"):  # As in an SSH key that ends in "==".
        goes_on = not gap.strip() and mistake.rest.startswith("=")
    elif gap.strip() == ",":  # In a vector, as in SECURITY_GROUPS = 0,100.
        goes_on = mistake.name < mistake.at and not following[0].isupper()
    elif following[0] == ",":
        ends_line = not following[1:].partition("\n")[0].strip()
        goes_on = not (ends_line or _ASSIGNMENT.match(following, 1))
    else:
        goes_on = not (gap.strip() or _ASSIGNMENT.match(following) or (gap and following[0] == "]"))
    if not goes_on:
        return ""
    place = mistake.place(mistake.value.start)
    return f'{place}, put the whole value in double quotes: {mistake.owner} = "…"'


def _of_vector(mistake: Mistake) -> str:
    """Recognize a missing or surplus comma or bracket."""
    found = mistake.rest[:1]
    if mistake.vector < 0:
        surplus = {
            ",": "Remove the comma: only the items of a vector are separated by commas",
            "[": f'Write "[" on the line of its name, as in {_VECTOR_FORM}',
            "]": 'Remove the "]", or begin its vector with "["',
        }
        return surplus.get(found, "") if mistake.expected == "VARIABLE" else ""
    bracket = _BRACKET.search(mistake.text, mistake.at)
    if not bracket or (bracket[0] == "[" and mistake.expected != "EQUAL"):
        return f'Close the vector that begins in line {mistake.line(mistake.vector)} with "]"' + (
            ". A vector cannot contain another" if found == "[" else ""
        )
    if mistake.expected.startswith("COMMA"):
        place = mistake.place(mistake.value.stop)
        return f"{place}, put a comma after the value of {mistake.owner}"
    if mistake.expected.startswith("VARIABLE") and found in ",]":
        return f'Remove the comma before "{found}"'
    if mistake.value.start < mistake.vector and found in ',]"' and mistake.expected != "STRING":
        return f'Write a vector as {_VECTOR_FORM}, and a list as NAME = "a,b"'
    return ""


def _of_assignment(mistake: Mistake) -> str:
    """Recognize a mistake in the "=" after a name, or a missing value."""
    found = mistake.rest[:1]
    if mistake.expected.startswith("EQUAL"):
        place = mistake.place(mistake.name)
        if found == ":":
            return f'{place}, write "=" instead of ":", as in {_FORM}'
        if found not in '[],"' and not mistake.text[mistake.at - 1].isspace():
            return f"{place}, write the name with only letters, digits and _"
        return f'{place}, put "=" after the name, as in {_FORM}'
    if mistake.expected.startswith("STRING"):
        if found == "=":
            return f'Write a single "=", as in {_FORM}'
        return 'Put the value after the "=", in double quotes. An empty one is ""'
    return ""

r"""Parses and writes templates as text: ``NAME = VALUE`` and ``NAME = [ NAME = VALUE, … ]``.

OpenNebula's only escape is ``\"``, so it cannot quote a value that ends in a backslash. Such
values, and those with control characters, are written as ``NAME := "JSON string"``. A parser
without that form refuses it rather than misreading it.

The parser's methods consume text at its current position, and raise ``TemplateError`` at a syntax
error. Their argument ``expected`` names the expected tokens, for that error's message.
"""

import json
import re
import unicodedata
from collections.abc import Iterable, Iterator

from oned.base.errors import TemplateError
from oned.base.printable import CONTROLS, printable
from oned.template import hints
from oned.template.attributes import (
    NAME,
    NAMES_MAX,
    Attribute,
    Value,
    Vector,
    check_value,
    normal_item_name,
    too_many_names,
)
from oned.template.hints import DOUBLE_QUOTES, SINGLE_QUOTES, USE_QUOTES, Mistake

_INVISIBLE = "\u200b\u2060\ufeff"
_SPACES = " \t\u00a0\u202f\u205f\u3000" + "".join(map(chr, range(0x2000, 0x200B))) + _INVISIBLE
WHITESPACE = f"{_SPACES}\r\n"
"""Includes the no-break and zero-width spaces of text copied from web pages."""

_LEADING_WHITESPACE = re.compile(f"[{WHITESPACE}]*")
_XML_START = re.compile(f"[{WHITESPACE}]*+<")
_BLANKS = re.compile(rf"[{WHITESPACE}]*(?:#[^\n]*[{WHITESPACE}]*){{0,256}}")
"""The engine keeps state for each repetition, so comments are skipped in batches."""
_BLANK_STARTS = frozenset(f"{WHITESPACE}#")

_EQUAL = re.compile(rf'=[{_SPACES}]*|(?P<json>:=)[{_SPACES}]*(?=")')
BARE = re.compile(r"[^=#\s,\[\]]+")
_VALUE_END = re.compile(rf"[{WHITESPACE},\]#]|\Z")
_CLOSING_QUOTE = re.compile(r'"(?<!\\")')
_ATTACHED_HASH = re.compile(r"#+(?![# \t])")
_NUMBER = re.compile(r"-?[0-9.]+")
_JSON = json.JSONDecoder(strict=False)

_SIMPLE = re.compile(
    rf'({NAME.pattern}+) ?= ?("[ !#-\[^-~]{{0,1024}}+"|[A-Za-z0-9_.:/-]++)(?=[ \n,\]]|\Z)'
)
"""The usual assignment, read in one step: short, printable ASCII, and no escape or ``]``."""

_OTHER_QUOTES = {
    **dict.fromkeys(SINGLE_QUOTES, re.compile(f"[{SINGLE_QUOTES}]")),
    **dict.fromkeys(DOUBLE_QUOTES, re.compile(f'["{DOUBLE_QUOTES}]')),
}
"""Opening quotes and what closes each. Languages and word processors pair them differently."""

_TOKENS = {
    "EQUAL or EQUAL_EMPTY": "“=”",
    "EQUAL_EMPTY": "“=”",
    "EQUAL": "“=”",
    "COMMA": "“,”",
    "OBRACKET": "“[”",
    "CBRACKET": "“]”",
    "STRING": "text",
    "VARIABLE": "a name",
    "unexpected": "found",
    "expecting": "but expected",
}
"""The words of a ``reason`` for the tokens that OpenNebula's messages name."""
_TOKEN_NAMES = re.compile(rf"\b(?:{'|'.join(_TOKENS)})\b")


def assignment(name: str, value: str) -> str:
    """Format ``NAME="value"``, quoted so that it reads back unchanged whatever follows it."""
    if not CONTROLS.search(value):
        if not value.endswith("\\"):
            escaped = value.replace('"', '\\"')
            return f'{name}="{escaped}"'
        if BARE.fullmatch(value) and value[0] not in {'"', *_OTHER_QUOTES, *_INVISIBLE}:
            return f"{name}={value}"
    body = printable(json.dumps(value, ensure_ascii=False))[1:-1]
    if value.endswith("\\"):
        # OpenNebula skips the colon, and would read \\" as an escaped quote.
        body = body.removesuffix("\\\\") + "\\u005c"
    return f'{name}:="{body}"'


def stripped(text: str) -> str:
    """The text without leading whitespace; on megabytes of it, faster than ``str.lstrip``."""
    return _LEADING_WHITESPACE.sub("", text, count=1)


def is_xml(text: str) -> bool:
    """Whether the first visible character is ``<``."""
    return _XML_START.match(text) is not None


def repeated_item(vector: str, name: str) -> str:
    """The warning for a vector that gives one item two values."""
    return f"{vector.upper()} has two different values for {name}: the first one counts."


def parse_text(
    text: str, *, literal: bool = False, notes: list[str] | None = None
) -> Iterator[Attribute]:
    """Yield the attributes of a text in order, and append warnings about it to ``notes``.

    ``literal`` reads quotes and ``#`` exactly as OpenNebula does. Line ends are normalized as in
    XML, so that a value is the same in both forms.

    Raises:
        TemplateError: with what was found and expected, line and columns.
    """
    return _TextParser(_folded(text), literal=literal, notes=notes).attributes()


def with_attributes(text: str, source: str, names: Iterable[str]) -> str:
    """Return the template ``text``, with the attributes ``names`` replaced by those in ``source``.

    They are copied as written, including comments inside them. An attribute that ``text`` lacks is
    appended, and one that ``source`` lacks is removed.

    Raises:
        TemplateError: one of the texts does not parse.
    """
    text = _folded(text)
    source = _folded(source)
    wanted = {name.upper(): "" for name in names}
    kept = frozenset(wanted)
    for attribute, start, end in _TextParser(source, literal=True).spans():
        if (name := attribute.name.upper()) in kept:
            wanted[name] += f"{source[start:end]}\n"
    parts = []
    at = 0
    for attribute, start, end in _TextParser(text, literal=True).spans():
        if (name := attribute.name.upper()) in kept:
            parts += [text[at:start], wanted.pop(name, "").removesuffix("\n")]
            at = end
    missing = [copied for copied in wanted.values() if copied]
    replaced = "".join([*parts, text[at:]])
    if missing and replaced and not replaced.endswith("\n"):
        replaced += "\n"
    return "".join([replaced, *missing])


def _folded(text: str) -> str:
    """Convert CR LF and CR line ends to LF."""
    return text.replace("\r\n", "\n").replace("\r", "\n") if "\r" in text else text


class _TextParser:
    """Recursive descent over the text form; one instance reads one text."""

    def __init__(self, text: str, *, literal: bool, notes: list[str] | None = None) -> None:
        """Prepare to parse ``text``. Warnings are appended to ``notes``.

        ``literal`` reads quotes and ``#`` exactly as OpenNebula does.
        """
        self._text = text
        self._notes = [] if notes is None else notes
        self._literal = literal
        self._last_value = slice(0, 0)
        self._name_start = 0
        self._vector_start = -1
        self._at = self._start = 0
        self._counted = (0, 1)
        self._names = 0

    def spans(self) -> Iterator[tuple[Attribute, int, int]]:
        """Yield each attribute with its start and end offsets."""
        return ((each, self._start, self._at) for each in self.attributes())

    def attributes(self) -> Iterator[Attribute]:
        """Parse the text, and yield each attribute with its line number."""
        self._skip_blanks()
        while self._at < len(self._text):
            # Take the line now, because lines are counted forward only once.
            self._start = self._at
            line = self._line(self._at)
            value: Value
            if simple := self._simple():
                name, value = simple
            else:
                name = self._name("VARIABLE")
                value = self._value(name)
            yield Attribute(name, value, line)
            self._skip_blanks()

    def _simple(self) -> tuple[str, str] | None:
        """Consume a short ASCII assignment, and return (name, value). This is the fast path.

        Return None and consume nothing if the next text needs the full parser.
        """
        match = _SIMPLE.match(self._text, self._at)
        if not match or self._names >= NAMES_MAX:
            return None
        self._names += 1
        self._at = match.end()
        self._last_value = slice(match.start(2), self._at)
        return match[1], match[2].strip('"')

    def _value(self, name: str) -> Value:
        """Consume the equal sign after ``name``, and return the text or vector that follows."""
        is_json = self._equal("EQUAL or EQUAL_EMPTY")
        if self._text[self._at : self._at + 1] in {"", "\n"}:
            return ""
        if not self._text.startswith("[", self._at):
            return self._plain_value(name, "STRING or OBRACKET", is_json=is_json)
        self._vector_start = self._at
        self._at += 1
        self._skip_blanks()
        items: dict[str, str] = {}
        lines: dict[str, int] = {}
        while not self._text.startswith("]", self._at):
            if items:
                if not self._text.startswith(",", self._at):
                    raise self._unexpected("COMMA or CBRACKET")
                self._at += 1
                self._skip_blanks()
            self._vector_item(name, items, lines)
        self._vector_start = -1
        self._at += 1
        return Vector(items, lines=lines)

    def _vector_item(self, vector: str, items: dict[str, str], lines: dict[str, int]) -> None:
        """Consume one item of a vector, and add its value to ``items`` and its line to ``lines``.

        A repeated item keeps its first value, with a warning if the values differ.
        """
        line = self._line(self._at)
        if simple := self._simple():
            name = normal_item_name(simple[0])
            value = simple[1]
        else:
            name = normal_item_name(self._name("VARIABLE" if items else "VARIABLE or CBRACKET"))
            value = self._plain_value(name, "STRING", is_json=self._equal("EQUAL"))
        if items.setdefault(name, value) != value:
            self._notes.append(repeated_item(vector, name))
        lines.setdefault(name, line)
        self._skip_blanks()

    def _plain_value(self, name: str, expected: str, *, is_json: bool) -> str:
        """Consume, validate and return a quoted or unquoted value.

        ``is_json`` says that the value follows ``:=``, and so is a JSON string.
        """
        start = self._at
        first = self._text[start : start + 1]
        if first == '"':
            value = self._json_value() if is_json else self._quoted_value()
        elif first in _OTHER_QUOTES and not self._literal:
            value = self._value_in_other_quotes(name, expected)
        else:
            value = self._bare_value(name, expected)
        self._last_value = slice(start, self._at)
        following = self._text[self._at : self._at + 1]
        if following == '"' or NAME.match(following):
            raise self._unexpected("a blank after the closing quote")
        try:
            check_value(value)
        except TemplateError as error:
            message = str(error).removeprefix("Parse error: ")
            raise self._error(message, start, self._at) from None
        return value

    def _bare_value(self, name: str, expected: str) -> str:
        """Consume and return an unquoted value.

        Except in literal mode, refuse an attached ``#`` that is probably part of the value.
        """
        bare = BARE.match(self._text, self._at)
        if not bare:
            raise self._unexpected(expected)
        self._at = bare.end()
        if self._literal:
            return bare[0]
        # CPU=1#cores has a comment, but PASSWORD=12#ab or URL=a#b would lose their end.
        if _ATTACHED_HASH.match(self._text, self._at) and (
            "PASS" in name.upper() or not _NUMBER.fullmatch(bare[0])
        ):
            raise self._error(
                f"# would cut off the value of {name}",
                self._at,
                self._at + 1,
                f"Put a space before a comment, or {USE_QUOTES}",
            )
        return bare[0].rstrip(_INVISIBLE)

    def _quoted_value(self) -> str:
        r"""Consume a double-quoted value, and return its content, with ``\"`` decoded to a quote.

        The value ends at the first unescaped quote. If the rest of the text has none, it ends at
        the last escaped one.
        """
        start = self._at + 1
        closing = _CLOSING_QUOTE.search(self._text, start)
        close = closing.start() if closing else self._text.rfind('"', start)
        if close == -1:
            hint = hints.of_unterminated(self._mistake(""))
            raise self._error("syntax error, unterminated string", self._at, start, hint)
        self._at = close + 1
        return self._text[start:close].replace('\\"', '"')

    def _json_value(self) -> str:
        """Consume a JSON string, and return it decoded."""
        try:
            value, self._at = _JSON.raw_decode(self._text, self._at)
        except json.JSONDecodeError as error:
            raise self._error(":= needs a valid JSON string", error.pos, error.pos + 1) from None
        return str(value)

    def _value_in_other_quotes(self, name: str, expected: str) -> str:
        """Consume and return a value in single or typographic quotes, which have no escapes.

        Without a closing quote it is read as unquoted, with a warning.
        """
        start = self._at + 1
        close = _OTHER_QUOTES[self._text[self._at]].search(self._text, start)
        if not close or not _VALUE_END.match(self._text, close.end()):
            self._notes.append(f"The quote that begins {name} has no partner: it is in the value.")
            return self._bare_value(name, expected)
        self._at = close.end()
        return self._text[start : close.start()]

    def _name(self, expected: str) -> str:
        """Consume and return a name, and count it against ``NAMES_MAX``."""
        match = NAME.match(self._text, self._at)
        if not match:
            raise self._unexpected(expected)
        self._names += 1
        if self._names > NAMES_MAX:
            raise too_many_names()
        self._name_start, self._at = match.span()
        return match.group()

    def _equal(self, expected: str) -> bool:
        """Consume ``=`` or ``:=``. Return True for ``:=``, which announces a JSON string."""
        self._skip_blanks()
        equal = _EQUAL.match(self._text, self._at)
        if not equal:
            raise self._unexpected(expected)
        self._at = equal.end()
        return bool(equal["json"])

    def _skip_blanks(self) -> None:
        """Advance past whitespace and comments."""
        text = self._text
        while text[self._at : self._at + 1] in _BLANK_STARTS and (
            blanks := _BLANKS.match(text, self._at)
        ):
            self._at = blanks.end()

    def _line(self, position: int) -> int:
        """Return the line number of an offset. Counting resumes where the previous call ended."""
        known, line = self._counted if position >= self._counted[0] else (0, 1)
        line += self._text.count("\n", known, position)
        self._counted = (position, line)
        return line

    def _unexpected(self, expected: str) -> TemplateError:
        """Build the syntax error for the token at the current position."""
        found, end = self._token()
        message = f"syntax error, unexpected {found}, expecting {expected}"
        return self._error(message, self._at, end, hints.of_template(self._mistake(expected)))

    def _mistake(self, expected: str) -> Mistake:
        """Describe the current position, from which ``hints`` guesses what the user meant."""
        name = self._name_start if expected.startswith(("EQUAL", "STRING")) else self._at
        return Mistake(self._text, self._at, expected, name, self._last_value, self._vector_start)

    def _token(self) -> tuple[str, int]:
        """Return a description of the next token for an error message, and its end offset."""
        if self._at >= len(self._text):
            return "end of file", self._at
        names = {"=": "EQUAL", ",": "COMMA", "[": "OBRACKET", "]": "CBRACKET", "\n": "end of line"}
        character = self._text[self._at]
        if character in names:
            return names[character], self._at + 1
        if not (character.isascii() and character.isprintable()):
            described = f"U+{ord(character):04X} {unicodedata.name(character, '')}"
            return described.rstrip(), self._at + 1
        for pattern, name in ((NAME, "VARIABLE"), (BARE, "STRING")):
            match = pattern.match(self._text, self._at)
            if match:
                return name, match.end()
        return repr(character), self._at + 1

    def _error(self, message: str, start: int, end: int, hint: str = "") -> TemplateError:
        """Build a parse error with the line and columns of the offsets ``start`` to ``end``."""
        line_start = self._text.rfind("\n", 0, start) + 1
        first = start - line_start + 1
        last = end - line_start + 1
        line = self._line(start)
        advice = f". {hint}" if hint else ""
        plain = message.removeprefix("syntax error, ")
        if plain != message:  # Other messages quote the user.
            plain = _TOKEN_NAMES.sub(lambda token: _TOKENS[token[0]], plain)
        return TemplateError(
            f"Parse error: {message} at line {line}, columns {first}:{last}{advice}",
            reason=f"Line {line}, column {first}: {plain}{advice}",
        )

"""Types of attribute values, shared by templates, quotas and oned.conf.

A type's ``parse`` converts text to a value, or raises ``BadValue``. It never rounds, cuts or
guesses. ``format`` writes a value in its standard spelling. Invalid text is refused, unless the
type has a fallback for it: see ``Type.lenient``. ``oned.template.schema`` applies types to whole
templates.
"""

import re
from abc import ABC, abstractmethod
from copy import copy
from dataclasses import dataclass
from decimal import Decimal
from fractions import Fraction
from ipaddress import IPv4Address, IPv4Network, IPv6Address, ip_address
from typing import Any, Literal, Self

INT_MAX = 2**31 - 1
LIST_LENGTH_MAX = 256 * 1024

_BLANKS = " \t\r\n\u00a0\u2009\u200b\u202f\u3000\ufeff"
_QUOTES = "\"'\u2018\u2019\u201a\u201c\u201d\u201e\u00ab\u00bb"
# Terraform prints large numbers with an exponent: 1e+06.
_NUMBER = r"[+-]?(?:[0-9]{1,20}(?:\.[0-9]{0,20})?|\.[0-9]{1,20})(?:[eE][+-]?[0-9]{1,2})?"
_UNITS = "BKMGTP"
_YES = frozenset({"yes", "y", "true", "on", "1", "enable", "enabled"})
_NO = frozenset({"no", "n", "false", "off", "0", "disable", "disabled"})


class BadValue(ValueError):
    """A refused value. The text completes "NAME must be ..." and never quotes the value.

    Attributes:
        brief: the text for a form: without the notation of templates, and far-off limits.
    """

    def __init__(self, text: str = "", brief: str = "") -> None:
        """Create the error. ``text`` completes the sentence "NAME must be ...".

        ``brief`` is a simpler version for web forms, and defaults to ``text``.
        """
        super().__init__(text)
        self.brief = brief or text


class NotSupported(BadValue):
    """The value asks for a feature of OpenNebula that is not supported.

    Attributes:
        supported: the values that work, if any.
    """

    def __init__(self, supported: tuple[str, ...] = ()) -> None:
        """Create the error for an unsupported feature. ``supported`` lists the values that work."""
        super().__init__(
            f"{' or '.join(supported) or 'left out'} (anything else is not supported yet)"
        )
        self.supported = supported


def bare(text: str) -> str:
    """Strip surrounding blanks and one pair of single, double or typographic quotes.

    The quotes stay if there is another quote between them.
    """
    text = text.strip(_BLANKS)
    if len(text) > 1 and text[0] in _QUOTES and text[-1] in _QUOTES:
        inner = text[1:-1]
        if not any(quote in inner for quote in _QUOTES):
            return inner.strip(_BLANKS)
    return text


def is_off(text: str) -> bool:
    """Whether a value is empty, zero or a spelling of NO."""
    word = bare(text)
    return not word or word.lower() in _NO or _number(word) == 0


class Type[T](ABC):
    """The type of a plain value."""

    _instead: str | None = None
    _wider: Type[Any] | None = None

    @abstractmethod
    def parse(self, text: str) -> T:
        """Validate a text, and convert it to a value.

        Raises:
            BadValue: with the allowed forms.
        """

    def format(self, value: T) -> str:
        """Write a value in the form that OpenNebula, guests and older servers read."""
        return str(value)

    def caveat(self, _text: str, /) -> str:
        """Return a warning if a valid text may not mean what its author expects; otherwise ""."""
        return ""

    def is_empty(self, text: str) -> bool:
        """Return True if the text has only blanks or empty quotes, and so counts as not given.

        Web forms send such values for fields that nobody filled in.
        """
        return not bare(text)

    def read[D](self, text: str, default: D) -> T | D:
        """Parse a stored, possibly unvalidated text. Return ``default`` if empty or invalid."""
        try:
            return default if not text or self.is_empty(text) else self.parse(text)
        except BadValue:
            return default

    def canonical(self, text: str) -> str:
        """Return the text in its standard spelling.

        Invalid text gives its ``fallback``, or stays unchanged if there is none.
        """
        try:
            return "" if self.is_empty(text) else self.format(self.parse(text))
        except BadValue:
            fallback = self.fallback(text)
            return text if fallback is None else fallback

    def lenient(self, instead: str = "") -> Self:
        """Return a copy of this type whose fallback for invalid text is ``instead``; "" means
        unset.

        A schema then warns of invalid text, and does not refuse it.
        """
        kind = copy(self)
        object.__setattr__(kind, "_instead", instead)
        return kind

    def tolerating(self, wider: Type[Any]) -> Self:
        """Return a copy of this type that falls back to the type ``wider`` for invalid text.

        A schema only warns of text that ``wider`` accepts, and ``canonical`` returns it in the
        spelling of ``wider``. So all code that uses ``canonical`` must be safe with such values.
        """
        kind = copy(self)
        object.__setattr__(kind, "_wider", wider)
        return kind

    def fallback(self, text: str) -> str | None:
        """Return the substitute for a text that ``parse`` rejects, or None to refuse it."""
        if self._wider is not None and self._wider.read(text, None) is not None:
            return self._wider.canonical(text)
        return self._instead


@dataclass(frozen=True)
class Text(Type[str]):
    """Free text, taken exactly as given; ``most`` is in bytes of UTF-8."""

    most: int | None = None

    def parse(self, text: str) -> str:
        """Return the text unchanged. Raise ``BadValue`` if it is longer than ``most`` bytes."""
        if self.most is not None and len(text.encode()) > self.most:
            raise BadValue(f"at most {self.most} bytes long")
        return text

    def is_empty(self, text: str) -> bool:
        """Return True only for "". In free text, blanks and quotes count as content."""
        return not text


@dataclass(frozen=True)
class Pattern(Type[str]):
    """A word that matches a regular expression, which ``meaning`` describes."""

    expression: str
    meaning: str
    lower: bool = False

    def parse(self, text: str) -> str:
        """Return the unquoted text, lower-cased if ``lower``.

        Raise ``BadValue`` unless it matches.
        """
        word = bare(text).lower() if self.lower else bare(text)
        if not re.fullmatch(self.expression, word, re.ASCII):
            raise BadValue(self.meaning)
        return word


@dataclass(frozen=True)
class Boolean(Type[bool]):
    """YES or NO, also as true/false, on/off, y/n, 1/0 or enabled/disabled, in any case."""

    def parse(self, text: str) -> bool:
        word = bare(text).lower()
        if word not in _YES and word not in _NO:
            raise BadValue("YES or NO")
        return word in _YES

    def format(self, value: bool) -> str:
        return "YES" if value else "NO"


def _number(text: str) -> Decimal | None:
    """Parse a decimal number, which may be quoted or have an exponent; None if it is invalid."""
    word = bare(text)
    return Decimal(word) if re.fullmatch(_NUMBER, word) else None


def _whole(text: str) -> int | None:
    """Parse a whole number, such as 4 or 4.0; None for others, and for the ambiguous 2.000."""
    number = _number(text)
    # In much of the world 2.000 is two thousand.
    if number is None or number != int(number) or re.fullmatch(r"[1-9]\d{0,2}\.000", bare(text)):
        return None
    return int(number)


def _is_far(most: int, given: Decimal | int | None) -> bool:
    """Return True if an error message need not mention the upper limit ``most``.

    That is so if the limit is merely ``INT_MAX``, and the user's value ``given`` does not exceed
    it.
    """
    return most == INT_MAX and (given or 0) <= most


def _span(least: int, most: int, given: int | None) -> str:
    """Describe the allowed range for an error message, such as "from 1 to 8".

    The text is "from 1 up" if ``most`` is ``INT_MAX``, and the user's value ``given`` does not
    exceed it.
    """
    return f"from {least} up" if _is_far(most, given) else f"from {least} to {most}"


@dataclass(frozen=True)
class Integer(Type[int]):
    """A whole number; ``4.0`` is one, ``4.5`` is not."""

    least: int = 0
    most: int = INT_MAX

    def parse(self, text: str) -> int:
        number = _whole(text)
        if number is None or not self.least <= number <= self.most:
            span = _span(self.least, self.most, number)
            raise BadValue(f"an integer from {self.least} to {self.most}", f"a whole number {span}")
        return number


@dataclass(frozen=True)
class Number(Type[Decimal]):
    """An exact decimal number; ``positive`` excludes zero."""

    least: int = 0
    most: int = INT_MAX
    positive: bool = False

    def parse(self, text: str) -> Decimal:
        number = _number(text)
        if (
            number is None
            or not self.least <= number <= self.most
            or (self.positive and not number)
        ):
            start = "above 0 and up" if self.positive else f"from {self.least}"
            text = f"a number {start} to {self.most}, such as 2 or 0.5"
            span = "above 0" if self.positive else f"from {self.least} up"
            is_far = _is_far(self.most, number)
            raise BadValue(text, f"a number {span}, such as 2 or 0.5" if is_far else text)
        return number

    def format(self, value: Decimal) -> str:
        text = f"{value:f}"
        return text.rstrip("0").rstrip(".") if "." in text else text


@dataclass(frozen=True)
class Size(Type[int]):
    """A whole number of ``unit``, or a number with its own unit: 2G, 1.5 GB, 512Mi.

    All units are powers of 1024, as in OpenNebula's command line.
    """

    least: int = 0
    most: int = INT_MAX
    unit: Literal["B", "KB", "MB", "GB"] = "MB"

    def parse(self, text: str) -> int:
        """Convert a size such as 512 or 2G to a whole number of ``unit``, and check its range."""
        size = _whole(text)
        if match := re.fullmatch(rf"({_NUMBER})[{_BLANKS}]?(B|[KMGTP]I?B?)", bare(text).upper()):
            steps = _UNITS.index(match[2][0]) - _UNITS.index(self.unit[0])
            exact = Fraction(Decimal(match[1])) * Fraction(1024) ** steps
            size = int(exact) if exact.denominator == 1 else None
        if size is None or not self.least <= size <= self.most:
            unit = "bytes" if self.unit == "B" else self.unit
            raise BadValue(
                f"a whole number of {unit} from {self.least} to {self.most}"
                " (units such as 64M or 2G are allowed)",
                f"a whole number of {unit} {_span(self.least, self.most, size)}",
            )
        return size

    def caveat(self, text: str, /) -> str:
        """Return a warning if a valid size has a plus sign, which other tools read as "add"."""
        if "+" not in text or not bare(text).startswith("+"):
            return ""
        return f"{bare(text)} sets the size to {bare(text)[1:]}, and does not add to it"


class Choice(Type[str]):
    """One of a few words, in any case. The result is spelt as declared.

    Args:
        words: the words that work.
        later: words that OpenNebula knows but that are not supported.
    """

    def __init__(self, *words: str, later: tuple[str, ...] = ()) -> None:
        """Accept ``words``. Those in ``later`` are refused as not supported yet."""
        self.words = words
        self.later = later

    def parse(self, text: str) -> str:
        """Return the declared word that matches the text in any case, or raise ``BadValue``."""
        lowered = bare(text).lower()
        for word in self.words:
            if word.lower() == lowered:
                return word
        if lowered in map(str.lower, self.later):
            raise NotSupported(self.words)
        raise BadValue(self.words[0] if len(self.words) == 1 else f"one of {', '.join(self.words)}")


class Unsupported(Type[str]):
    """An unsupported feature. Values that do not ask for it are accepted.

    Args:
        neutral: those values, in any case. Without any, every spelling of NO is neutral.
    """

    def __init__(self, *neutral: str) -> None:
        """Declare the attribute of an unsupported feature.

        Only empty text and the ``neutral`` values, which leave the feature off, are accepted.
        Without any, zero and every spelling of NO are neutral.
        """
        self.neutral = neutral

    def parse(self, text: str) -> str:
        """Return a value that leaves the feature off. Raise ``NotSupported`` for any other."""
        value = bare(text)
        if not value or (not self.neutral and is_off(value)):
            return value
        for word in self.neutral:
            if word.upper() in {value.upper(), BOOLEAN.canonical(value)}:
                return word
        raise NotSupported(self.neutral)


@dataclass(frozen=True)
class Misplaced(Type[str]):
    """An attribute that only has an effect on other objects, which ``home`` names."""

    home: str

    def parse(self, text: str) -> str:  # noqa: ARG002
        """Always raise ``BadValue``, naming the objects on which the attribute belongs."""
        raise BadValue(f"set on {self.home}")

    def fallback(self, text: str) -> str:  # noqa: ARG002
        """Return "", so that the misplaced attribute is ignored with a warning."""
        return ""


class Never(Unsupported):
    """An unsupported feature that any value asks for, even the id 0."""

    def parse(self, text: str) -> str:
        """Return "" for an empty text. Raise ``NotSupported`` for any other."""
        if bare(text):
            raise NotSupported
        return ""


@dataclass(frozen=True)
class Ip(Type[IPv4Address | IPv6Address]):
    """An IP address, of either version unless one is named."""

    version: Literal[4, 6] | None = None

    def parse(self, text: str) -> IPv4Address | IPv6Address:
        try:
            # A zone (fe80::1%text) is free text, which must not reach a command line.
            address = ip_address(bare(text).replace("%", " "))
        except ValueError:
            address = None
        if address is None or self.version not in {None, address.version}:
            raise BadValue(f"an IPv{self.version} address" if self.version else "an IP address")
        return address


@dataclass(frozen=True)
class Mac(Type[int]):
    """A MAC address: six bytes, separated by colons or hyphens."""

    def parse(self, text: str) -> int:
        """Parse a MAC address with colons or hyphens into a 48-bit integer, or raise
        ``BadValue``.
        """
        word = bare(text).lower().replace("-", ":")
        if not re.fullmatch(r"[0-9a-f]{1,2}(:[0-9a-f]{1,2}){5}", word):
            raise BadValue("a MAC address such as 02:00:c0:00:02:01")
        return int.from_bytes(bytes(int(part, 16) for part in word.split(":")), "big")

    def format(self, value: int) -> str:
        return value.to_bytes(6, "big").hex(":")


@dataclass(frozen=True)
class Mask(Type[IPv4Address]):
    """An IPv4 network mask: 255.255.252.0, /22 or 22."""

    def parse(self, text: str) -> IPv4Address:
        """Parse an IPv4 network mask, written as 255.255.252.0, /22 or 22."""
        word = bare(text).removeprefix("/")
        try:
            mask = IPv4Network(f"0.0.0.0/{word}").netmask
        except ValueError:
            mask = None
        # IPv4Network also takes host masks such as 0.0.0.255.
        if mask is None or ("." in word and str(mask) != word):
            raise BadValue("a network mask such as 255.255.255.0 or /24")
        return mask


@dataclass(frozen=True)
class ListOf[T](Type[tuple[T, ...]]):
    """Values separated by commas, semicolons or blanks; ``format`` joins them by ``separator``."""

    item: Type[T]
    separator: str = ","
    most: int = 1024

    def parse(self, text: str) -> tuple[T, ...]:
        """Split the text at commas, semicolons and blanks, and parse each item."""
        if len(text) > LIST_LENGTH_MAX:
            raise BadValue(f"a list of at most {LIST_LENGTH_MAX} characters")
        words = [word for word in re.split(r"[\s,;]+", bare(text), maxsplit=self.most + 1) if word]
        if len(words) > self.most:
            raise BadValue(f"a list of at most {self.most} items")
        try:
            return tuple(self.item.parse(word) for word in words)
        except NotSupported:
            raise
        except BadValue as error:
            raise BadValue(f"a list in which each item is {error}") from None

    def format(self, value: tuple[T, ...]) -> str:
        return self.separator.join(map(self.item.format, value))


TEXT = Text()
BOOLEAN = Boolean()
UNSUPPORTED = Unsupported()
NEVER = Never()
HINT = UNSUPPORTED.tolerating(TEXT)
"""An unsupported feature that an object can do without."""
IP = Ip()
IP4 = Ip(4)
IP6 = Ip(6)
MAC = Mac()
MASK = Mask()

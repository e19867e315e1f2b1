"""The value types that only oned.conf uses. The others are in ``oned.template.types``.

A kind turns text into a value and back. ``parse`` raises ``ValueError`` whose text completes the
sentence "must be …", so that the reader can put file, line and attribute before it.
"""

import ipaddress
import re
from dataclasses import dataclass
from decimal import Decimal
from fractions import Fraction
from pathlib import Path
from typing import Any, ClassVar, Literal, Protocol
from urllib.parse import urlsplit

from oned.template.types import BOOLEAN, BadValue, Choice, Integer, ListOf, Number, Pattern, bare

AUTO: Literal["AUTO"] = "AUTO"
"""The SERVER_ID of a server that looks up its ID in the zone by its name."""

SOLO = -1
"""SERVER_ID of a server that belongs to no HA zone."""

_HOST_NAME = re.compile(r"(?=.{1,253}$)[A-Za-z0-9_]([A-Za-z0-9_.-]*[A-Za-z0-9])?")
_SECONDS = {
    **dict.fromkeys(("s", "sec", "second", "seconds"), 1),
    **dict.fromkeys(("min", "minute", "minutes"), 60),
    **dict.fromkeys(("h", "hour", "hours"), 3600),
    **dict.fromkeys(("d", "day", "days"), 86_400),
    **dict.fromkeys(("w", "week", "weeks"), 7 * 86_400),
    **dict.fromkeys(("y", "year", "years"), 365 * 86_400),
}
"""The units of a duration. There is no ``m``, which could mean minutes or months."""


class Kind(Protocol):
    """One kind of value."""

    def parse(self, text: str) -> Any:
        """Parse a value. Raises ValueError with the allowed forms."""
        ...

    def format(self, value: Any) -> str:
        """The text that ``parse`` reads as ``value``."""
        ...


PORT = Integer(1, 65535)
MILLISECONDS = Integer(1)
PASSWORD_LENGTH_MIN = 8


class PasswordLength(Integer):
    """A number of characters, raised to the minimum. Earlier releases shipped files with 1."""

    def parse(self, text: str) -> int:
        return max(super().parse(text), PASSWORD_LENGTH_MIN)


@dataclass(frozen=True, slots=True)
class ServerNumber:
    """A server id, -1 for solo, or AUTO."""

    def parse(self, text: str) -> int | Literal["AUTO"]:
        """Parse a SERVER_ID: an ID, -1 for a solo server, or AUTO."""
        if text.upper() == AUTO:
            return AUTO
        try:
            return Integer(SOLO).parse(text)
        except ValueError:
            raise ValueError(
                '-1 (solo), "AUTO" (the id that the zone gives this name), or an id >= 0'
            ) from None

    def format(self, value: int | Literal["AUTO"]) -> str:
        return str(value)


@dataclass(frozen=True, slots=True)
class YesNoOrEmpty:
    """A boolean that may be unset: YES, NO or empty."""

    def parse(self, text: str) -> str:
        """Return "YES" or "NO" for any spelling of a boolean, and "" for an empty text."""
        try:
            return text and BOOLEAN.format(BOOLEAN.parse(text))
        except ValueError:
            raise ValueError("YES, NO or empty") from None

    def format(self, value: str) -> str:
        return value


@dataclass(frozen=True, slots=True)
class Rights:
    """The rights of an access rule, joined by plus signs."""

    def parse(self, text: str) -> str:
        """Validate and normalize rights such as ``USE+MANAGE``. "" and "-" mean none."""
        right = Choice("USE", "MANAGE", "ADMIN", "CREATE")
        try:
            return text if text in {"", "-"} else "+".join(map(right.parse, text.split("+")))
        except ValueError:
            raise ValueError("rights such as USE+MANAGE, or - for none") from None

    def format(self, value: str) -> str:
        return value


@dataclass(frozen=True, slots=True)
class PortRanges:
    """Ports and inclusive ranges of ports. OpenNebula's default ends at 65536."""

    def parse(self, text: str) -> tuple[range, ...]:
        """Parse a list of ports and inclusive ranges, such as ``6800, 6810:6820``."""
        ranges = []
        for word in ListOf(Pattern(r"\d{1,5}([:-]\d{1,5})?", "a port or FIRST:LAST")).parse(text):
            bounds = [int(bound) for bound in re.split("[:-]", word)]
            if not bounds[0] <= bounds[-1] <= PORT.most + 1:
                raise ValueError("ports and ascending ranges of ports, such as 6800, 6810:6820")
            ranges.append(range(bounds[0], bounds[-1] + 1))
        return tuple(ranges)

    def format(self, value: tuple[range, ...]) -> str:
        return ", ".join(
            f"{ports[0]}:{ports[-1]}" if len(ports) > 1 else str(ports[0]) for ports in value
        )


class Switch(Integer):
    """1 or 0, also in the other spellings of a boolean."""

    def parse(self, text: str) -> int:
        """Return 1 or 0 for any spelling of a boolean. Parse other text as an integer."""
        value = BOOLEAN.read(text, None)
        return super().parse(text) if value is None else int(value)


@dataclass(frozen=True)
class Duration(Integer):
    """A whole number of seconds or days, which may be written with another unit."""

    unit: Literal["seconds", "days"] = "seconds"

    def parse(self, text: str) -> int:
        """Parse a number, or a duration such as ``12h`` or ``2 years``, into ``self.unit``."""
        match = re.fullmatch(r"([0-9]{1,12}(?:\.[0-9]{1,2})?)\s*([a-z]+)", bare(text).lower())
        if match and match[2] in _SECONDS:
            text = str(Fraction(match[1]) * _SECONDS[match[2]] / _SECONDS[self.unit])
        try:
            return super().parse(text)
        except BadValue:
            raise BadValue(
                f"a whole number of {self.unit} from {self.least} to {self.most}"
                " (units such as 48h, 30d, 2w or 1y are allowed)"
            ) from None


DAYS = Duration(0, 36500, "days")
YES_NO_OR_EMPTY = YesNoOrEmpty()
RIGHTS = Rights()
MAC_PREFIX = Pattern("(?i)[0-9a-f][02468ace]:[0-9a-f]{2}", "two bytes, the first even: 02:00")
HA_POLICY = Choice("NONE", "RESTART", "RECREATE")
CPU_MODEL = Pattern(r"\w[\w.-]{0,63}", "a CPU model of libvirt, host-model or host-passthrough")


@dataclass(frozen=True, slots=True)
class Umask:
    """Permission bits that new objects do not get, in octal."""

    def parse(self, text: str) -> int:
        """Parse an octal umask, such as ``177``."""
        if not re.fullmatch(r"0?[0-7]{1,3}", text):
            raise ValueError("three octal digits (owner, group, other), for example 177")
        return int(text, 8)

    def format(self, value: int) -> str:
        return f"{value:03o}"


@dataclass(frozen=True, slots=True)
class Text:
    """Any text."""

    required: bool = False

    def parse(self, text: str) -> str:
        """Return ``text`` unchanged. Raise ValueError if it is required and blank."""
        if self.required and not text.strip():
            raise ValueError("given, and not empty")
        return text

    def format(self, value: str) -> str:
        return value


@dataclass(frozen=True, slots=True)
class Host:
    """An IP address or a host name."""

    def parse(self, text: str) -> str:
        """Validate and return a host name or IP address, without brackets around an IPv6
        address.
        """
        if text.startswith("[") and text.endswith("]") and ":" in text:
            text = text[1:-1]
        if not is_host(text):
            raise ValueError("an IP address or a host name, without a port")
        return text

    def format(self, value: str) -> str:
        return value


@dataclass(frozen=True, slots=True)
class OptionalHost(Host):
    """An IP address, a host name, or nothing."""

    def parse(self, text: str) -> str:
        return text and Host().parse(text)


@dataclass(frozen=True, slots=True)
class Directory:
    """An absolute path."""

    def parse(self, text: str) -> Path:
        """Parse a path, which must be absolute but need not exist."""
        if not text.startswith("/"):
            raise ValueError("an absolute path")
        return Path(text)

    def format(self, value: Path) -> str:
        return str(value)


@dataclass(frozen=True, slots=True)
class OptionalPath:
    """An absolute path, or nothing."""

    def parse(self, text: str) -> Path | None:
        """Parse an absolute path, or return None for an empty text."""
        return Directory().parse(text) if text else None

    def format(self, value: Path | None) -> str:
        return "" if value is None else str(value)


@dataclass(frozen=True, slots=True)
class Endpoint:
    """An XML-RPC URL, or nothing where ``required`` is False."""

    required: bool = True

    def parse(self, text: str) -> str:
        """Validate and return an HTTP or HTTPS URL. It may be empty unless ``required`` is set."""
        if not text and not self.required:
            return text
        try:
            url = urlsplit(text)
            valid = url.scheme in {"http", "https"} and is_host(url.hostname or "")
            # urlsplit validates the port only when it is accessed.
            valid = valid and (url.port is None or url.port > 0)
        except ValueError:
            valid = False
        if not valid:
            raise ValueError("a URL such as http://192.0.2.1:2633/RPC2")
        return text

    def format(self, value: str) -> str:
        return value


@dataclass(frozen=True, slots=True)
class HostPort:
    """``host:port``, with an IPv6 address in brackets."""

    def parse(self, text: str) -> str:
        """Validate and return ``host:port``. An IPv6 address must be in brackets."""
        host, _, port = text.rpartition(":")
        bracketed = host.startswith("[") and host.endswith("]")
        try:
            PORT.parse(port if port.removeprefix("+").isdecimal() else "")  # It goes into URLs.
            valid = is_host(host[1:-1] if bracketed else host) and (bracketed or ":" not in host)
        except ValueError:
            valid = False
        if not valid:
            raise ValueError("host:port, for example 192.0.2.1:2635")
        return text

    def format(self, value: str) -> str:
        return value


@dataclass(frozen=True, slots=True)
class Hosts:
    """Up to ``MOST`` host names or addresses, separated by commas or blanks."""

    MOST: ClassVar[int] = 32

    def parse(self, text: str) -> tuple[str, ...]:
        """Parse the list into lower case, and drop duplicates and the final dot of a name."""
        words = (word.removesuffix(".") for word in text.lower().replace(",", " ").split())
        hosts = tuple(dict.fromkeys(words))
        if len(hosts) > self.MOST or not all(is_host(host) and "%" not in host for host in hosts):
            raise ValueError(f"up to {self.MOST} host names or addresses, such as one.example.org")
        return hosts

    def format(self, value: tuple[str, ...]) -> str:
        return " ".join(value)


@dataclass(frozen=True, slots=True)
class HostPorts:
    """Up to ``MOST`` of ``host:port``, separated by commas or blanks."""

    MOST: ClassVar[int] = 16

    def parse(self, text: str) -> tuple[str, ...]:
        """Parse a list of ``host:port``, separated by commas or spaces, and drop duplicates."""
        words = tuple(dict.fromkeys(text.replace(",", " ").split()))
        try:
            if len(words) <= self.MOST:
                return tuple(map(HostPort().parse, words))
        except ValueError:
            pass
        raise ValueError(f"up to {self.MOST} of host:port, for example one.example.org:2638")

    def format(self, value: tuple[str, ...]) -> str:
        return " ".join(value)


class Networks:
    """Up to ``MOST`` IP addresses or prefixes, separated by commas or blanks."""

    MOST: ClassVar[int] = 64

    def parse(self, text: str) -> tuple[ipaddress.IPv4Network | ipaddress.IPv6Network, ...]:
        """Parse up to ``MOST`` IP addresses or CIDR prefixes, separated by commas or spaces."""
        words = text.replace(",", " ").split()
        try:
            if len(words) <= self.MOST:
                return tuple(ipaddress.ip_network(word, strict=False) for word in words)
        except ValueError:
            pass
        raise ValueError(f"up to {self.MOST} IP addresses or prefixes, for example 192.0.2.0/28")

    def format(self, value: tuple[object, ...]) -> str:
        return " ".join(map(str, value))


def is_host(text: str) -> bool:
    """Whether ``text`` is an IP address or can be a host name."""
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return _HOST_NAME.fullmatch(text) is not None
    return True


class OptionalNumber(Number):
    """A number whose absence, None, differs from 0. That is written as an empty value."""

    def parse(self, text: str) -> Any:
        return super().parse(text) if text.strip() else None

    def format(self, value: Decimal | None) -> str:
        return "" if value is None else super().format(value)

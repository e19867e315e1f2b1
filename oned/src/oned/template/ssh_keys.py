"""Reads public SSH keys as people paste them: OpenSSH's lines, or PuTTY's export (RFC 4716)."""

import base64
import hashlib
import re
from typing import NamedTuple

from oned.template import types

_BEGIN = "---- BEGIN SSH2 PUBLIC KEY ----"
_EXPORT = re.compile(rf"(?s){_BEGIN}\n((?:(?!{_BEGIN}).)*?)\n---- END SSH2 PUBLIC KEY ----")
"""Matches an RFC 4716 block. It stops at the next BEGIN line, to avoid quadratic time."""
_KEY = re.compile(r"(?:^|\s)((?:ssh|ecdsa|sk)-\S+)\s+(AAAA\S+)(?:\s+(.*))?$")
_LENGTH = 4
_CERTIFICATE = "-cert-"


class Key(NamedTuple):
    type: str
    fingerprint: str
    comment: str


def read(line: str) -> Key | None:
    """Return the type, fingerprint and comment in an ``authorized_keys`` line; None if invalid."""
    match = _KEY.search(line)
    data = _decoded(match[2]) if match else b""
    if not match or not data[_LENGTH:].startswith(match[1].encode()):
        return None
    if _CERTIFICATE not in match[1] and len(_fields(data)) < 2:  # noqa: PLR2004 (type and key)
        return None
    digest = base64.b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")
    return Key(match[1], f"SHA256:{digest}", match[3] or "")


def lines(text: str) -> list[str]:
    """Split text into key lines, converting RFC 4716 blocks and dropping blanks and comments."""
    stripped = [line.strip(" \t\ufeff\u00a0") for line in text.splitlines()]
    converted = _EXPORT.sub(_from_export, "\n".join(stripped)).splitlines()
    return [line for line in converted if line and not line.startswith("#")]


class Keys(types.Type[list[str]]):
    """The value of SSH_PUBLIC_KEY. No message quotes it, since it may be a private key."""

    def parse(self, text: str) -> list[str]:
        """Return the keys as OpenSSH lines. Raise ``BadValue`` for a private or invalid key."""
        if "PRIVATE KEY" in text or "PuTTY-User-Key-File" in text:
            raise types.BadValue(
                "public, and this is a private key. Use the file that ends in .pub"
            )
        for number, line in enumerate(keys := lines(text), 1):
            if read(line) is None:
                raise types.BadValue(
                    f'lines such as "ssh-ed25519 AAAA… me@home". Key {number} is not, or is cut off'
                )
        return keys

    def format(self, value: list[str]) -> str:
        """Join the keys, one on each line."""
        return "\n".join(value)


def _decoded(text: str) -> bytes:
    """Decode base64, or return b"" if the text is invalid."""
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        return b""


def _fields(data: bytes) -> list[bytes]:
    """Split a binary key into its length-prefixed strings. Return [] if it is truncated."""
    fields = []
    at = 0
    while at < len(data):
        end = at + _LENGTH + int.from_bytes(data[at : at + _LENGTH])
        fields.append(data[at + _LENGTH : end])
        at = end
    return fields if at == len(data) else []


def _from_export(found: re.Match[str]) -> str:
    """Convert a matched RFC 4716 block into an OpenSSH line: type, key and comment."""
    rows = found[1].replace("\\\n", "").splitlines()
    text = "".join(row for row in rows if ":" not in row)
    comment = next((row[8:] for row in rows if row.lower().startswith("comment:")), "")
    kind = b"".join(_fields(_decoded(text))[:1]).decode(errors="replace")
    return " ".join((kind, text, comment.strip(' "'))).strip()

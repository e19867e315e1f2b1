"""Reads public SSH keys as people paste them: OpenSSH's lines, or PuTTY's export (RFC 4716)."""

from __future__ import annotations

import base64
import hashlib
import re
from typing import NamedTuple

from oned.template import types

_BEGIN = "---- BEGIN SSH2 PUBLIC KEY ----"
_EXPORT = re.compile(rf"(?s){_BEGIN}\n((?:(?!{_BEGIN}).)*?)\n---- END SSH2 PUBLIC KEY ----")
"""A search ends at the next beginning, or many beginnings would take quadratic time."""
_KEY = re.compile(r"(?:^|\s)((?:ssh|ecdsa|sk)-\S+)\s+(AAAA\S+)(?:\s+(.*))?$")
_LENGTH = 4
_CERTIFICATE = "-cert-"


class Key(NamedTuple):
    type: str
    fingerprint: str
    comment: str


def read(line: str) -> Key | None:
    """Describe a line of ``authorized_keys``; None if it has no complete key."""
    found = _KEY.search(line)
    data = _decoded(found[2]) if found else b""
    if not found or not data[_LENGTH:].startswith(found[1].encode()):
        return None
    if _CERTIFICATE not in found[1] and len(_fields(data)) < 2:  # noqa: PLR2004 (type and key)
        return None
    digest = base64.b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")
    return Key(found[1], f"SHA256:{digest}", found[3] or "")


def lines(text: str) -> list[str]:
    """Split a file of keys, without its empty lines and comments."""
    stripped = [line.strip(" \t\ufeff\u00a0") for line in text.splitlines()]
    converted = _EXPORT.sub(_from_export, "\n".join(stripped)).splitlines()
    return [line for line in converted if line and not line.startswith("#")]


class Keys(types.Type[list[str]]):
    """The value of SSH_PUBLIC_KEY. No message quotes it, since it may be a private key."""

    def parse(self, text: str) -> list[str]:
        if "PRIVATE KEY" in text or "PuTTY-User-Key-File" in text:
            raise types.BadValue(
                "public, and this is a private key. Use the file that ends in .pub"
            )
        for number, line in enumerate(found := lines(text), 1):
            if read(line) is None:
                raise types.BadValue(
                    f'lines such as "ssh-ed25519 AAAA… me@home". Key {number} is not, or is cut off'
                )
        return found

    def format(self, value: list[str]) -> str:
        return "\n".join(value)


def _decoded(text: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        return b""


def _fields(data: bytes) -> list[bytes]:
    """Split a key into its strings, each of which follows its length. A cut key has none."""
    fields = []
    at = 0
    while at < len(data):
        end = at + _LENGTH + int.from_bytes(data[at : at + _LENGTH])
        fields.append(data[at + _LENGTH : end])
        at = end
    return fields if at == len(data) else []


def _from_export(found: re.Match[str]) -> str:
    rows = found[1].replace("\\\n", "").splitlines()
    text = "".join(row for row in rows if ":" not in row)
    comment = next((row[8:] for row in rows if row.lower().startswith("comment:")), "")
    kind = b"".join(_fields(_decoded(text))[:1]).decode(errors="replace")
    return " ".join((kind, text, comment.strip(' "'))).strip()

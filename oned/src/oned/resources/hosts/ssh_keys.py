"""Stores the SSH host keys that the zone trusts, so that every server knows them.

A key is stored under the name by which the zone reaches a machine, which need not be a registered
host. For that name, it replaces the keys in the servers' ``known_hosts`` files.
"""

import re
from base64 import b64decode, b64encode
from hashlib import sha256
from typing import NamedTuple

from oned.model.tables import rows
from oned.model.tables.entry import Reader
from oned.model.tables.table import Table

KEYS_MAX = 10_000
"""The most host keys in a zone. Every server keeps them in memory."""

NAME = re.compile(r"[A-Za-z0-9_:][A-Za-z0-9._:-]{0,127}")
"""A host name or an IP address that may be put into a shell script, and fits into a row's key."""

_KEY = re.compile(
    r"(ssh-ed25519|ssh-rsa|ecdsa-sha2-nistp(?:256|384|521))[ \t]+([A-Za-z0-9+/]{40,3000}={0,2})"
    r"(?:[ \t].*)?"
)


class HostKey(NamedTuple):
    """A machine's name, and its public key as ``TYPE BASE64``."""

    name: str
    body: str


HOST_KEYS = Table("host_keys", HostKey, shared=False)
_UNREGISTERED = rows.loose(
    HOST_KEYS.name, "SELECT name FROM host_keys WHERE name NOT IN (SELECT name FROM host_pool)"
)


def read_all(reader: Reader) -> dict[str, str]:
    """Return the stored keys by name."""
    return {row.name: row.body for row in HOST_KEYS.find(reader)}


def unregistered(reader: Reader) -> list[str]:
    """Return the names of the machines that have a stored key, and are not hosts."""
    return [str(name) for (name,) in reader.rows(_UNREGISTERED.sql)]


def parse(line: str) -> str | None:
    """Return the ``TYPE BASE64`` of a line of a ``.pub`` file, or None if it is no public key."""
    match = _KEY.fullmatch(line.strip())
    if match is None or len(match[2]) % 4:
        return None
    kind = match[1].encode()
    is_of_kind = b64decode(match[2]).startswith(len(kind).to_bytes(4, "big") + kind)
    return f"{match[1]} {match[2]}" if is_of_kind else None


def fingerprint(key: str) -> str:
    """Return the fingerprint of a ``TYPE BASE64`` key, as ``ssh-keygen -l`` prints it."""
    digest = sha256(b64decode(key.split()[1])).digest()
    return f"SHA256:{b64encode(digest).decode().rstrip('=')}"

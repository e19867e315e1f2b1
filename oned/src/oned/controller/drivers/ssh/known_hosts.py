"""Finds a host's keys in ``known_hosts``, without parsing those of all other hosts."""

import hmac
from base64 import b64decode
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress

import asyncssh


class KnownHosts:
    """An index of the file's lines. It preselects candidates, and asyncssh does the exact match."""

    def __init__(self, content: bytes) -> None:
        self.content = content
        self._named: defaultdict[str, list[str]] = defaultdict(list)
        self._hashed: list[tuple[bytes, bytes, str]] = []
        self._patterns: list[str] = []
        # Entries are ASCII. Dropping all else also reads a UTF-16 file to which `ssh-keyscan >>`
        # has appended, and comments in any encoding.
        for line in content.replace(b"\0", b"").decode("ascii", errors="ignore").splitlines():
            # As in OpenSSH, one bad line does not lock the zone out of all its hosts.
            with suppress(ValueError):
                self._add(line.strip())

    def match(self, host: str, port: int | None) -> tuple[Sequence[object], ...]:
        """Return a host's trusted and revoked keys, as the tuple for asyncssh's ``known_hosts``.

        ``port`` is None for the default port.
        """
        lines: list[str] = []
        for name in (host, f"[{host}]:{port}") if port else (host,):
            lines += self._named.get(name, ())
            text = name.encode()
            lines += [
                entry
                for salt, digest, entry in self._hashed
                if hmac.digest(salt, text, "sha1") == digest
            ]
        candidates = asyncssh.SSHKnownHosts()
        for line in (*lines, *self._patterns):
            with suppress(ValueError):
                candidates.load(line)
        return candidates.match(host, "", port)

    def _add(self, line: str) -> None:
        """Index a line by its host names, or as a hashed name or a pattern. Comments are skipped.

        Raises ``ValueError`` if the line is blank or malformed.
        """
        if line.startswith("#"):
            return
        first, second, *_ = line.split(None, 2)
        names = second if first.startswith("@") else first
        if names.startswith("|"):
            _, _, salt, digest = names.split("|")
            self._hashed.append((b64decode(salt), b64decode(digest), line))
        elif any(mark in names for mark in "*?|/!"):
            self._patterns.append(line)
        else:
            for name in names.split(","):
                self._named[name].append(line)

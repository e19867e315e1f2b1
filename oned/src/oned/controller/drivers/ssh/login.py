"""Logs in to hosts. Key, known hosts and ``config`` are read again for each login.

A host key that the zone has stored replaces the host's keys in ``known_hosts``.
"""

import asyncio
import os
import re
import socket
import tempfile
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import asyncssh

from oned.agent import pem
from oned.base import textfiles
from oned.base.errors import describe
from oned.controller.drivers.interface import (
    LoginRefused,
    NotAttempted,
    Silent,
    StoredKeys,
    Unreachable,
    no_stored_keys,
)
from oned.controller.drivers.ssh.advice import DEFAULT_PORT, DEFAULT_USER, Advice
from oned.controller.drivers.ssh.known_hosts import KnownHosts
from oned.controller.drivers.ssh.replies import one_line
from oned.controller.pace import Pace
from oned.net import descriptors
from oned.net.pki.ssh import CONFIG, KEY, KNOWN_HOSTS
from oned.net.resolver import HOSTS, Resolved

LOGIN_SECONDS = 9.0
SPACING_SECONDS = 0.005
"""The time between the starts of two handshakes, which keeps the event loop responsive."""
_READERS = 4
"""Threads that read the settings. On a busy server, one would mostly wait for the GIL."""
_HOST = re.compile(r"[A-Za-z0-9_:][A-Za-z0-9._:-]{0,252}")
# Diffie-Hellman in large groups would block the event loop for longer than a heartbeat.
# These are lists, because the library would expand wildcards three times for each login.
_KEY_EXCHANGES = (
    *("mlkem768x25519-sha256", "mlkem768nistp256-sha256", "mlkem1024nistp384-sha384"),
    *("curve25519-sha256", "curve25519-sha256@libssh.org"),
    *("ecdh-sha2-nistp521", "ecdh-sha2-nistp384", "ecdh-sha2-nistp256"),
)
# AES-GCM needs one OpenSSL call per packet, and is by far the cheapest.
_CIPHERS = (
    *("aes256-gcm@openssh.com", "aes128-gcm@openssh.com", "chacha20-poly1305@openssh.com"),
    *("aes256-ctr", "aes192-ctr", "aes128-ctr"),
)
_HOST_KEY_TYPES = (
    *("ssh-ed25519", "ecdsa-sha2-nistp256", "ecdsa-sha2-nistp384", "ecdsa-sha2-nistp521"),
    *("rsa-sha2-512", "rsa-sha2-256"),
)


class _Settings(NamedTuple):
    """The options and error messages for one login, and the host's keys if it is known."""

    options: asyncssh.SSHClientConnectionOptions
    advice: Advice
    is_known: bool
    keys: list[asyncssh.SSHKey]

    @property
    def is_direct(self) -> bool:
        """Whether the TCP connection goes to the host itself, not to a jump host or a proxy."""
        return not (self.options.tunnel or self.options.proxy_command)


class _Dialer:
    """Opens TCP connections with our own resolver and timeout. asyncssh takes it as a
    ``tunnel``.
    """

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._host = ""
        self._resolved: Resolved | None = None

    async def create_connection(self, factory: Any, host: str, port: int) -> Any:
        """Resolve a host, and return the transport and protocol for the first address that
        connects.
        """
        loop = asyncio.get_running_loop()
        self._host = host
        self._resolved = await HOSTS.resolve(host)
        *others, last = self._resolved.addresses
        for address in others:
            with suppress(OSError):
                async with asyncio.timeout(self._seconds / (len(others) + 1)):
                    return await loop.create_connection(factory, address, port)
        async with asyncio.timeout(self._seconds):
            return await loop.create_connection(factory, last, port)

    async def is_address_unconfirmed(self) -> bool:
        """Return True if the last connection attempt may not have used the host's real address.

        That is so if its name did not resolve, or if the address came from a cache and a new DNS
        lookup fails or differs.
        """
        if self._resolved is None:
            return bool(self._host)
        if not self._resolved.is_remembered:
            return False
        with suppress(OSError):
            async with asyncio.timeout(LOGIN_SECONDS):
                return set(await HOSTS.look_up(self._host)) != set(self._resolved.addresses)
        return True


class Login:
    def __init__(
        self, directory: Path, seconds: float = LOGIN_SECONDS, stored: StoredKeys = no_stored_keys
    ) -> None:
        self._directory = directory
        self._stored = stored
        self._seconds = seconds
        self._pace = Pace(SPACING_SECONDS)
        self._reader = ThreadPoolExecutor(_READERS, "ssh-settings")
        self._known_hosts = KnownHosts(b"")

    async def connect(self, host: str, connect_seconds: float = 0) -> asyncssh.SSHClientConnection:
        """Log in to a host whose key is known, and return the connection or raise ``Unreachable``.

        A nonzero ``connect_seconds`` is a separate timeout for the TCP connection. It is ignored
        with a jump host or a proxy command. Without either, the extra info ``is_direct`` is True.
        """
        settings = await self._load(host)
        ssh = await self._reach(host, settings, asyncssh.connect, connect_seconds)
        ssh.set_extra_info(is_direct=settings.is_direct)
        return ssh

    async def public_key(self) -> str:
        """Return the zone's public key as ``TYPE BASE64``, or raise ``NotAttempted``."""
        key = await asyncio.get_running_loop().run_in_executor(self._reader, self._key, "")
        return _public(key)

    async def known_keys(self, host: str) -> list[str]:
        """Return the keys with which a host is accepted, or raise ``NotAttempted``."""
        return [_public(key) for key in (await self._load(host)).keys]

    async def offered_key(self, host: str) -> str:
        """Return the key that a host shows, without logging in, or raise ``Unreachable``.

        If the host has several, this is one of a known key's type, or else of the best type.
        """
        settings = await self._load(host)
        known = {kind.decode() for key in settings.keys for kind in key.sig_algorithms}
        types = sorted(_HOST_KEY_TYPES, key=lambda kind: kind not in known)
        fetch = partial(
            asyncssh.get_server_host_key, server_host_key_algs=types, kex_algs=_KEY_EXCHANGES
        )
        key = await self._reach(host, settings, fetch)
        assert key is not None, "every one of our key exchanges has a host key"
        return _public(key)

    async def _load(self, host: str) -> _Settings:
        """Wait for a handshake's turn, and return a host's settings or raise ``NotAttempted``."""
        if not _HOST.fullmatch(host):
            raise NotAttempted(f"{host!r} is neither a host name nor an IP address.")
        await self._pace.wait()
        stored = self._stored()
        return await asyncio.get_running_loop().run_in_executor(
            self._reader,
            self._read_settings,
            host,
            None if stored is None else stored.get(host, ""),
        )

    async def _reach[T](
        self,
        host: str,
        settings: _Settings,
        handshake: Callable[..., Awaitable[T]],
        connect_seconds: float = 0,
    ) -> T:
        """Return the result of asyncssh's ``handshake`` with a host, or raise ``Unreachable``."""
        dialer = _Dialer(connect_seconds or self._seconds)
        try:
            return await self._shake_hands(host, settings, dialer, handshake)
        except LoginRefused, NotAttempted:
            raise
        except Unreachable:
            # Silence or a foreign key at an outdated address says nothing about the host.
            if await dialer.is_address_unconfirmed():
                raise NotAttempted(settings.advice.not_resolved()) from None
            raise

    async def _shake_hands[T](
        self,
        host: str,
        settings: _Settings,
        dialer: _Dialer,
        handshake: Callable[..., Awaitable[T]],
    ) -> T:
        """Connect and run ``handshake`` with a timeout, and return its result.

        Each failure is raised as the matching kind of ``Unreachable``, with advice in its message.
        """
        options, advice, is_known, _ = settings
        try:
            async with asyncio.timeout(self._seconds):
                tunnel: Any = dialer if settings.is_direct else ()
                return await handshake(host, tunnel=tunnel, config=None, options=options)
        except socket.gaierror, UnicodeError:
            raise NotAttempted(advice.not_resolved()) from None
        except asyncssh.HostKeyNotVerifiable:
            problem = advice.changed_host_key() if is_known else advice.unknown_host_key()
        except asyncssh.PermissionDenied:
            raise LoginRefused(advice.login_refused()) from None
        except OSError as error:
            if descriptors.is_exhaustion(error):
                raise NotAttempted("This server has run out of file descriptors.") from None
            problem = advice.no_answer(os.strerror(error.errno) if error.errno else "no answer")
            raise Silent(problem) from None
        except asyncssh.ChannelOpenError as error:  # reported by a jump host
            raise Silent(advice.no_answer(one_line(describe(error)))) from None
        except (asyncssh.Error, ValueError) as error:
            problem = advice.no_answer(one_line(describe(error)))
        raise Unreachable(problem)

    def _read_settings(self, host: str, stored: str | None) -> _Settings:
        """Read the SSH files, and return the settings for a login to a host, or raise
        ``NotAttempted``.

        ``stored`` is the host's key in the zone: empty if it has none, None if it cannot have any.
        """
        with ExitStack() as stack:
            try:
                config = _plain_config(self._directory / CONFIG, stack)
            except OSError as error:
                raise NotAttempted(
                    f"Cannot use {self._directory / CONFIG}: {error.strerror}"
                ) from None
            return self._settings(host, config, stored)

    def _key(self, host: str) -> asyncssh.SSHKey:
        """Read the zone's private key for a login to ``host``, or raise ``NotAttempted``."""
        directory = self._directory
        try:
            return _read_key(directory / KEY)
        except (OSError, ValueError) as error:
            if descriptors.is_exhaustion(error):
                raise NotAttempted("This server has run out of file descriptors.") from None
            reason = getattr(error, "strerror", None) or f"it {pem.key_fault(directory / KEY)}"
            raise NotAttempted(Advice(directory, host).no_key(reason)) from None

    def _settings(self, host: str, config: Path, stored: str | None) -> _Settings:
        """Build a host's login settings from the key, ``known_hosts`` and the UTF-8 file
        ``config``.

        The index of known hosts is cached until that file changes. Raises ``NotAttempted`` if a
        file is unusable.
        """
        directory = self._directory
        key = self._key(host)
        try:
            options = _options(host, key, config)
            known_hosts = b""
            with suppress(FileNotFoundError):
                known_hosts = (directory / KNOWN_HOSTS).read_bytes()
        except (OSError, ValueError) as error:
            raise NotAttempted(f"Cannot use the SSH settings in {directory}: {error}") from None
        port = None if options.port == DEFAULT_PORT else options.port
        if known_hosts != (index := self._known_hosts).content:
            index = self._known_hosts = KnownHosts(known_hosts)
        trusted = index.match(options.host_key_alias or options.host, port)
        if stored:
            trusted = (_imported(stored), [], *trusted[2:])  # Revocations in the file still apply.
        user = str(options.config.get("User", DEFAULT_USER))
        options.update(known_hosts=trusted, username=user)
        advice = Advice(directory, options.host, options.port, user, host, stored is not None)
        keys = [it for it in trusted[0] if isinstance(it, asyncssh.SSHKey)]
        return _Settings(options, advice, bool(stored) or any(trusted), keys)


def _imported(stored: str) -> list[asyncssh.SSHKey]:
    """Return a list with a stored host key; an empty one if it is damaged, so that none matches."""
    try:
        return [asyncssh.import_public_key(stored)]
    except ValueError:
        return []


def _public(key: asyncssh.SSHKey) -> str:
    """Return the public part of a key as ``TYPE BASE64``."""
    return " ".join(key.export_public_key().decode(errors="replace").split()[:2])


def _read_key(path: Path) -> asyncssh.SSHKey:
    """Read a private key, even from a file in another text encoding."""
    try:
        return asyncssh.read_private_key(path)
    except ValueError:
        return asyncssh.import_private_key(textfiles.read_text(path))


def _plain_config(path: Path, stack: ExitStack) -> Path:
    """Return ``path``, or a temporary UTF-8 copy if the file is in another encoding.

    The copy is deleted when ``stack`` closes. It is needed because asyncssh accepts only paths.
    """
    if not path.exists():
        return path
    plain = textfiles.read_text(path).encode()
    if plain.splitlines() == path.read_bytes().splitlines():
        return path
    copy = Path(stack.enter_context(tempfile.TemporaryDirectory()), path.name)
    copy.write_bytes(plain)
    return copy


def _options(host: str, key: asyncssh.SSHKey, config: Path) -> asyncssh.SSHClientConnectionOptions:
    """Build asyncssh's options from ``config``, with fixed algorithms and ``key`` as the only
    login.

    They also keep asyncssh from reading files in the home directory.
    """
    return asyncssh.SSHClientConnectionOptions(
        host=host,
        config=[config] if config.exists() else None,
        client_keys=[key],
        preferred_auth="publickey",
        agent_path=None,
        agent_forwarding=False,
        gss_host=None,
        x509_trusted_certs=None,
        x509_trusted_cert_paths=[],
        kex_algs=_KEY_EXCHANGES,
        encryption_algs=_CIPHERS,
        compression_algs=None,
        request_pty=False,
    )

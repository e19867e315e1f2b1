"""The names of certificate and key files, and safe ways to read and write them."""

import contextlib
import errno
import os
import secrets
import stat
from collections.abc import Iterator
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from oned.agent import pem
from oned.base.errors import PeerError

AUTHORITY_CERTIFICATE = "ca.crt"
AUTHORITY_KEY = "ca.key"
API_CERTIFICATE = "tls.crt"
API_KEY = "tls.key"
PRIVATE = 0o600
PUBLIC = 0o644


def load_certificates(path: Path) -> tuple[x509.Certificate, ...]:
    """Return all certificates in a PEM file. Raise ``PeerError`` if none can be read."""
    try:
        return tuple(x509.load_pem_x509_certificates(path.read_bytes()))
    except FileNotFoundError as error:
        raise PeerError(f"{path} is missing: make it with oned pki") from error
    except OSError as error:
        raise PeerError(f"{path} cannot be read: {error.strerror}") from error
    except ValueError as error:
        raise PeerError(f"{path} {pem.certificate_fault(path)}") from error


def load_certificate(path: Path) -> x509.Certificate:
    """Return the first certificate in a PEM file. Raise ``PeerError`` if none can be read."""
    return load_certificates(path)[0]


def load_key(path: Path) -> ec.EllipticCurvePrivateKey:
    """Return the unencrypted elliptic curve key in a PEM file, or raise ``PeerError``."""
    try:
        key = serialization.load_pem_private_key(path.read_bytes(), password=None)
    except FileNotFoundError as error:
        raise PeerError(f"{path} is missing: make it with oned pki") from error
    except OSError as error:
        raise PeerError(f"{path} cannot be read: {error.strerror}") from error
    except (ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise PeerError(f"{path} {pem.key_fault(path)}") from error
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise PeerError(f"{path} is no elliptic curve key: issue a new one with oned pki")
    return key


def check_pair(certificate_path: Path, key_path: Path) -> None:
    """Raise ``PeerError`` unless the files hold a certificate and its key, of any type."""
    certificate = load_certificate(certificate_path)
    try:
        key = serialization.load_pem_private_key(key_path.read_bytes(), password=None)
    except (OSError, ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise PeerError(f"{key_path} {pem.key_fault(key_path)}") from error
    with contextlib.suppress(ValueError, UnsupportedAlgorithm):
        if key.public_key() == certificate.public_key():
            return
    raise PeerError(f"{key_path} is not the key of {certificate_path}")


def key_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    """Return a private key as unencrypted PKCS #8 in PEM."""
    return key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )


def read_file(path: Path) -> bytes:
    """Return the content of a file of the server's user, or raise ``PeerError``.

    This is safe for root, because that user's symbolic links to other users' files are refused.
    """
    try:
        with resolved(path) as file:
            return file.read_bytes()
    except OSError as error:
        raise PeerError(f"{path} cannot be read: {error.strerror}") from error


def write(path: Path, content: bytes, mode: int) -> None:
    """Replace a file atomically.

    If root writes it, it gets the owner of its directory, because the server runs as that user.
    """
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with resolved(path.parent) as directory:
            _replace(directory / path.name, content, mode)
    except OSError as error:
        raise PeerError(f"{path} cannot be written: {error.strerror}") from error


def _replace(path: Path, content: bytes, mode: int) -> None:
    """Write and sync a temporary file, and rename it to ``path``.

    If root writes it, the file gets the owner of its directory.
    """
    temporary = path.with_name(f".{path.name}.{secrets.token_hex(4)}")
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
    try:
        with os.fdopen(descriptor, "wb") as stream:
            if os.geteuid() == 0:
                owner = path.parent.stat()
                os.fchown(descriptor, owner.st_uid, owner.st_gid)
                os.fchmod(descriptor, mode)
            stream.write(content)
            stream.flush()
            os.fsync(stream.fileno())
        temporary.replace(path)
    finally:
        temporary.unlink(missing_ok=True)


@contextlib.contextmanager
def resolved(path: Path) -> Iterator[Path]:
    """Resolve ``path`` to a ``/proc/self/fd`` name, which cannot be redirected afterwards.

    A symbolic link in another user's directory must point to a file of that user, unless that user
    is root. Otherwise a compromised daemon could make root read the CA's key for it, or write to
    /root/.ssh.
    """
    with contextlib.ExitStack() as stack:

        def look_up(name: str, directory: int | None, flags: int = 0) -> int:
            """Return an ``O_PATH`` descriptor of ``name`` in ``directory``, closed after the
            block.
            """
            descriptor = os.open(name, os.O_PATH | flags, dir_fd=directory)
            stack.callback(os.close, descriptor)
            return descriptor

        current = look_up(path.anchor or ".", None)
        for name in path.relative_to(path.anchor).parts:
            parent = current
            current = look_up(name, current, os.O_NOFOLLOW)
            if stat.S_ISLNK(os.fstat(current).st_mode):
                current = look_up(name, parent)
                if os.fstat(parent).st_uid not in (0, os.geteuid(), os.fstat(current).st_uid):
                    reason = f"{name} is a symbolic link to another user's file: use a copy"
                    raise PermissionError(errno.EACCES, reason)
        yield Path(f"/proc/self/fd/{current}")

"""Seals and unseals one file, in constant memory.

A sealed file is a tar archive in age's format, so ``age -d | tar x`` opens it too. Its members are
``label.json``, the label's Ed25519 signature ``label.sig``, and ``content``. The label has the
content's checksum and purpose. Anyone can encrypt to a recipient, so nothing but the members
is parsed before the signature is verified.

A file may be sealed for a second key too. That key's signature, ``second.sig``, comes last, where
release 0.7 ignores it.
"""

import io
import shutil
import tarfile
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from itertools import product
from pathlib import Path
from typing import IO, Self

import msgspec
from cryptography.exceptions import InvalidSignature
lazy import pyrage

from oned.base.errors import NewerRelease, StorageError
from oned.storage import snapshot
from oned.storage.engine import replacing, translated
from oned.storage.sealed.keys import GIVE_A_KEY, KeyMissing, RecoveryKey, SealingKey

FORMAT = 1
LABEL_BYTES = 64 << 20

_MAGIC = b"age-encryption.org/"
_SIGNATURE_BYTES = 64
_SECOND = "second.sig"
_BLOCK = 1 << 20


class _Label(msgspec.Struct):
    format: int
    purpose: str = ""
    sha256: str = ""
    details: msgspec.Raw = msgspec.Raw(b"null")


def is_sealed(path: Path) -> bool:
    """Return True if the file begins with age's header. Nothing else is verified."""
    with path.open("rb") as file:
        return file.read(len(_MAGIC)) == _MAGIC


def seal(
    path: Path,
    target: Path,
    key: SealingKey,
    second: SealingKey | None = None,
    *,
    purpose: str,
    details: object = None,
) -> None:
    """Sign and encrypt the file ``path``, and write the result atomically to ``target``.

    ``target`` may be ``path`` itself. ``purpose`` and ``details`` go into the label: ``unseal``
    demands the same purpose, and returns the details as JSON. The recovery key of ``second``
    opens and verifies the file too.

    Raises:
        StorageError: the key is damaged, or I/O failed.
    """
    try:
        encoded = msgspec.Raw(msgspec.json.encode(details))
        label = msgspec.json.encode(_Label(FORMAT, purpose, snapshot.checksum(path), encoded))
        if len(label) > LABEL_BYTES:
            raise StorageError(f"cannot seal {path.name}: its label exceeds {LABEL_BYTES} bytes")
        with (
            path.open("rb") as content,
            replacing(target) as temporary,
            temporary.open("wb") as file,
        ):
            blocks = _tar_blocks(
                {
                    "label.json": io.BytesIO(label),
                    "label.sig": io.BytesIO(key.signer().sign(label)),
                    "content": content,
                    **({_SECOND: io.BytesIO(second.signer().sign(label))} if second else {}),
                }
            )
            recipients = key.recipients() + (second.recipients() if second else [])
            with _Sink(file) as sink:
                pyrage.encrypt_io(_Source(blocks), sink, recipients)
    except OSError as error:
        raise translated(error, f"seal {path.name}") from error
    except pyrage.EncryptError as error:
        raise StorageError(f"cannot seal {path.name}: {error}") from error


def unseal(path: Path, target: Path, key: RecoveryKey, *, purpose: str) -> bytes:
    """Decrypt and verify ``path``, write its content to ``target``, and return the label's details
    as JSON.

    Raises:
        StorageError: the key, the signature or ``purpose`` does not match, or the file is damaged.
            Nothing was written.
    """
    try:
        with tempfile.TemporaryFile(dir=target.parent) as archive, replacing(target) as temporary:
            _decrypt(path, archive, key)
            archive.seek(0)
            label = _read_label(archive, key, path.name)
            if label.purpose != purpose:
                raise StorageError(f"{path.name} was sealed as {label.purpose}, not as {purpose}")
            size = _read_header(archive, "content", path.stat().st_size)
            with temporary.open("wb") as file:
                shutil.copyfileobj(archive, file, _BLOCK)
                file.truncate(size)
            if snapshot.checksum(temporary) != label.sha256:
                raise _forged(path.name)
    except tarfile.TarError, msgspec.MsgspecError:
        raise _forged(path.name) from None
    except OSError as error:
        raise translated(error, f"unseal {path.name}") from error
    return bytes(label.details)


def _decrypt(path: Path, archive: IO[bytes], key: RecoveryKey) -> None:
    """Decrypt the file ``path`` into the stream ``archive``.

    Raises:
        KeyMissing: the key does not match, or the file's header is damaged.
        StorageError: the rest of the file is damaged or incomplete.
    """
    with path.open("rb") as file, _Sink(archive) as sink:
        try:
            pyrage.decrypt_io(file, sink, key.identities)
        except pyrage.DecryptError:
            raise KeyMissing(
                f"{path.name} was sealed for another recovery key or one_key, or its beginning is"
                f" damaged: {GIVE_A_KEY}"
            ) from None
        except OSError:
            raise StorageError(f"{path.name} is damaged or incomplete") from None


def _read_label(archive: IO[bytes], key: RecoveryKey, name: str) -> _Label:
    """Read the label and its signature from the tar stream, and return the verified label.

    Raises:
        StorageError: no sealing key derived from ``key`` has signed it.
        NewerRelease: its format is unknown.
    """
    text = _read_member(archive, "label.json", LABEL_BYTES)
    signatures = [_read_member(archive, "label.sig", _SIGNATURE_BYTES), *_peek_second(archive)]
    for author, signature in product(key.sealing_keys(), signatures):
        with suppress(InvalidSignature):
            author.signer().public_key().verify(signature, text)
            label = msgspec.json.decode(text, type=_Label)
            if label.format != FORMAT:
                raise NewerRelease(f"{name} is sealed in format {label.format}, not {FORMAT}")
            return label
    raise _forged(name)


def _peek_second(archive: IO[bytes]) -> list[bytes]:
    """Return the signature after the content, if any. The stream stays at the content's header."""
    start = archive.tell()
    try:
        end = archive.seek(0, io.SEEK_END)
        archive.seek(start)
        size = _read_header(archive, "content", end)
        archive.seek(size + -size % tarfile.BLOCKSIZE, io.SEEK_CUR)
        return [_read_member(archive, _SECOND, _SIGNATURE_BYTES)]
    except tarfile.TarError:
        return []
    finally:
        archive.seek(start)


def _forged(name: str) -> StorageError:
    """Return the error for a file that decrypts, but was not signed by a server of the zone."""
    return StorageError(
        f"{name} is encrypted to this recovery key, but no server of its zone has signed it"
    )


def _read_header(archive: IO[bytes], name: str, size_max: int) -> int:
    """Read the next tar header, and return the member's size in bytes.

    Raises:
        tarfile.TarError: the header is invalid, is not for ``name``, or exceeds ``size_max``.
    """
    member = tarfile.TarInfo.frombuf(archive.read(tarfile.BLOCKSIZE), "ascii", "replace")
    if member.name != name or not 0 <= member.size <= size_max:
        raise tarfile.ReadError(name)
    return member.size


def _read_member(archive: IO[bytes], name: str, size_max: int) -> bytes:
    """Read and return the next tar member, which must be ``name`` and within ``size_max`` bytes."""
    content = archive.read(_read_header(archive, name, size_max))
    archive.read(-len(content) % tarfile.BLOCKSIZE)
    return content


def _tar_blocks(members: dict[str, IO[bytes]]) -> Iterator[bytes]:
    """Yield a tar archive of the given files, by name, in blocks."""
    for name, file in members.items():
        member = tarfile.TarInfo(name)
        member.size = file.seek(0, io.SEEK_END)
        member.mode = 0o600
        yield member.tobuf(tarfile.GNU_FORMAT)
        file.seek(0)
        while block := file.read(_BLOCK):
            yield block
        yield bytes(-member.size % tarfile.BLOCKSIZE)
    yield bytes(2 * tarfile.BLOCKSIZE)


class _Source:
    """A readable stream over blocks."""

    def __init__(self, blocks: Iterator[bytes]) -> None:
        self._blocks = filter(None, blocks)
        self._block = io.BytesIO()

    def read(self, size: int) -> bytes:
        """Return up to ``size`` bytes of the current or next block, or b"" at the end."""
        if part := self._block.read(size):
            return part
        self._block = io.BytesIO(next(self._blocks, b""))
        return self._block.read(size)


class _Sink:
    """A writable stream that raises a write error again at the end of its ``with`` block.

    pyrage ignores an error in writing its last buffer.
    """

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._failure: BaseException | None = None

    def write(self, block: bytes) -> int:
        """Write to the file, and return the byte count. An error is also kept for ``__exit__``."""
        try:
            return self._file.write(block)
        except BaseException as failure:
            self._failure = failure
            raise

    def flush(self) -> None:
        """Do nothing: the file's owner flushes it."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_raised: object) -> None:
        """Raise the error of a failed write, if there was one."""
        if self._failure is not None:
            raise self._failure

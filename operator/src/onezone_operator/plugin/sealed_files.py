"""Reads the saved spec and Secrets out of a sealed backup's file, without keeping its database."""

import base64
import io
import json
import tarfile
from contextlib import suppress
from pathlib import Path
from typing import Any

import click
from cryptography.exceptions import InvalidSignature
lazy import pyrage

from onezone_operator.kube.sealing_keys import derive_signer, read_identities
from onezone_operator.models.sealing import BUNDLE_KEY, Bundle

_HEAD_BYTES = 65 << 20
"""The label, of at most 64 MiB, and its signature come first in the tar stream."""


class _Head(io.BytesIO):
    """A stream that keeps only the beginning of what is written to it."""

    def write(self, block: Any) -> int:
        super().write(block[: max(_HEAD_BYTES - self.tell(), 0)])
        return len(block)


def read_bundle(path: Path, recovery_key: str) -> tuple[str, Bundle]:
    """Decrypt the backup at ``path``, verify its author, and return its zone's UUID and bundle.

    Raises:
        click.UsageError: the file is unreadable, or not a OneZone's backup for this key.
        Invalid: ``recovery_key`` is no key, or the bundle is of a newer format.
    """
    identities = read_identities(recovery_key)
    head = _Head()
    try:
        with path.open("rb") as file:
            pyrage.decrypt_io(file, head, identities)
        head.seek(0)
        with tarfile.open(fileobj=head, mode="r|") as archive:
            label, signature = (_read_next(archive) for _ in range(2))
        if not _is_signed(label, signature, identities):
            raise click.UsageError(f"{path} was not signed with this recovery key")
        details = json.loads(label)["details"]
        for name, saved in details["files"].items():
            if name.rpartition("/")[2].startswith("kubernetes-"):
                deposit = json.loads(pyrage.decrypt(_content(saved), identities))
                bundle = Bundle.unpack(_content(deposit[f"kubernetes/{BUNDLE_KEY}"]))
                return details["zone_uuid"], bundle
    except pyrage.DecryptError:
        raise click.UsageError(f"{path} is no sealed backup for this recovery key") from None
    except OSError, tarfile.TarError, ValueError, LookupError, TypeError:
        raise click.UsageError(f"{path} is unreadable, damaged or incomplete") from None
    raise click.UsageError(f"{path} has no Secrets: it was not taken on Kubernetes")


def _read_next(archive: tarfile.TarFile) -> bytes:
    """Return the content of the next member, or b"" if that is no file."""
    member = archive.next()
    file = member and archive.extractfile(member)
    return file.read() if file else b""


def _is_signed(label: bytes, signature: bytes, identities: list[Any]) -> bool:
    """Return True if the sealing key of one of the identities has signed the label."""
    for identity in identities:
        with suppress(InvalidSignature):
            derive_signer(identity).public_key().verify(signature, label)
            return True
    return False


def _content(file: dict[str, str]) -> bytes:
    return base64.b64decode(file["content"])

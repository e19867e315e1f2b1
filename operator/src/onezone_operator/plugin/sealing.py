"""Implements ``kubectl onezone seal``, which turns on *sealed* (encrypted) backups.

The *recovery key* decrypts them, and this command never sends it to the cluster. The cluster gets
the *sealing key*, which is derived from it and cannot decrypt.
"""

from __future__ import annotations

import base64
import os
from pathlib import Path
from typing import Any

import click

from onezone_operator import naming
from onezone_operator.errors import Conflict, Invalid
from onezone_operator.kube import KubeReader
from onezone_operator.kube.apply import secret_data
from onezone_operator.kube.sealing_keys import create_recovery_key, derive_sealing_key
from onezone_operator.models.sealing import SEALING_KEY
from onezone_operator.plugin import completion, gather
from onezone_operator.plugin.files import read_text
from onezone_operator.plugin.follow import MANAGER
from onezone_operator.plugin.session import login_from, login_options, run

_FILE = click.Path(path_type=Path, dir_okay=False)


@click.command()
@click.argument("zone", shell_complete=completion.zones)
@click.option("--new-key", type=_FILE, help="Create a recovery key, and write it to this new file.")
@click.option("--recovery-key", type=_FILE, help="Use the recovery key in this file.")
@click.option("--replace", is_flag=True, help="Change the key of a zone that is sealed already.")
@login_options
def seal(
    zone: str, *, new_key: Path | None, recovery_key: Path | None, replace: bool, **options: Any
) -> None:
    """Seal the zone's backups, so that a file and the recovery key can restore all of it.

    Creates a Secret with the sealing key, which cannot read backups, and sets spec.sealing. The
    first time, the servers restart one by one.
    """
    if (new_key is None) == (recovery_key is None):
        raise click.UsageError("give --new-key or --recovery-key, one of them")
    text = _read(recovery_key) if recovery_key else create_recovery_key()
    try:
        sealing_key = derive_sealing_key(text)
    except Invalid as error:
        raise click.UsageError(f"{recovery_key}: {error}") from None
    # The public key names the Secret, so that another key is a change of the spec.
    secret = f"onezone-sealing-{sealing_key.removeprefix('age1')[:10]}"
    login = login_from(options)

    async def call() -> int:
        """Write any new key file, create the Secret, set ``spec.sealing``, and return 0."""
        async with login.open() as (kube, namespace):
            present = gather.parse_zone(await gather.read_one(kube, namespace, zone)).spec.sealing
            if present is not None and present.secret_ref.name != secret and not replace:
                raise Invalid(
                    f"zone {zone} is sealed with Secret {present.secret_ref.name}. To change its"
                    " key, add --replace, and keep the old one for existing backups"
                )
            if new_key is not None:
                _write(new_key, text)
            await _create_secret(kube, namespace, secret, sealing_key.encode())
            change = {"spec": {"sealing": {"secretRef": {"name": secret}}}}
            written = await kube.patch(naming.KIND, namespace, zone, change, manager=MANAGER)
        if "sealing" not in written["spec"]:
            raise Invalid("the CRD has no spec.sealing: upgrade the CRDs and the operator")
        click.echo(
            f"New backups of {zone} are sealed: spec.sealing.secretRef.name is {secret}.\n"
            f"Keep {new_key or recovery_key} outside the cluster. Nothing else can open them."
        )
        return 0

    run(call)


def _read(path: Path) -> str:
    """Return the text of a recovery key's file.

    Raises ``UsageError`` if it cannot be read, or if the user passed the key itself instead of a
    path.
    """
    if path.name.upper().startswith("AGE-SECRET-KEY-"):
        raise click.UsageError("give the recovery key as the name of its file, not as text")
    try:
        with path.open("rb") as file:
            return read_text(file)
    except OSError as error:
        raise click.UsageError(f"{path}: {error.strerror}") from None


def _write(path: Path, text: str) -> None:
    """Create a file with mode 0600, and fsync it. Raise ``UsageError`` if it exists, or on error.

    The key must be on disk before any backup depends on it.
    """
    try:
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(text.encode())
            file.flush()
            os.fsync(file.fileno())
    except FileExistsError:
        raise click.UsageError(f"{path} exists. To use it, give it as --recovery-key") from None
    except OSError as error:
        raise click.UsageError(f"{path}: {error.strerror}") from None


async def _create_secret(kube: KubeReader, namespace: str, name: str, key: bytes) -> None:
    """Create the Secret with a sealing key. Raise ``Invalid`` if it exists with another key."""
    manifest = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": namespace},
        "data": {SEALING_KEY: base64.b64encode(key).decode()},
    }
    try:
        await kube.create(manifest, manager=MANAGER)
    except Conflict:
        if secret_data(await kube.get("Secret", namespace, name)).get(SEALING_KEY) != key:
            raise Invalid(f"Secret {name} exists with another key: delete it first") from None

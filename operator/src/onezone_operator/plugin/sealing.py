"""Implements ``kubectl onezone seal`` and ``take-key``, for sealed (encrypted) backups."""

import base64
import functools
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click

from onezone_operator import naming
from onezone_operator.errors import Forbidden, Invalid, NotFound
from onezone_operator.kube import KubeReader
from onezone_operator.kube.apply import create_secret, read_secret, secret_data
from onezone_operator.kube.sealing_keys import create_recovery_key, derive_sealing_key
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.sealing import RECOVERY_KEY, SEALING_KEY
from onezone_operator.plugin import completion, gather
from onezone_operator.plugin.edits import edit, retried
from onezone_operator.plugin.files import create_file, read_text, sync_file
from onezone_operator.plugin.session import login_from, login_options, run
from onezone_operator.plugin.topics import ExampleCommand
from onezone_operator.reconcile.recovery_key import CONDITION

_FILE = click.Path(path_type=Path, dir_okay=False)


@click.command(cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.option("--new-key", type=_FILE, help="Create a recovery key, and write it to this new file.")
@click.option("--recovery-key", type=_FILE, help="Use the recovery key in this file.")
@click.option("--replace", is_flag=True, help="Agree to replace another key.")
@login_options
def seal(
    zone: str, *, new_key: Path | None, recovery_key: Path | None, replace: bool, **options: Any
) -> None:
    """Change the key that opens the zone's new backups, or give back one whose Secret was lost.

    The cluster gets only the sealing key, which cannot read backups. No server restarts.
    """
    if (new_key is None) == (recovery_key is None):
        raise click.UsageError("give --new-key or --recovery-key, one of them")
    text = read_key_file(recovery_key) if recovery_key else create_recovery_key()
    try:
        sealing_key = derive_sealing_key(text)
    except Invalid as error:
        raise click.UsageError(f"{recovery_key}: {error}") from None
    login = login_from(options)

    @functools.cache
    def save_new_key() -> None:
        """Write the file of --new-key, once."""
        if new_key is not None:
            _write(new_key, text)

    async def write(kube: KubeReader, namespace: str) -> str:
        """Write any new key file, then the Secret. Return what to print."""
        parsed = gather.parse_zone(await gather.read_one(kube, namespace, zone))
        if not parsed.has_default_key:
            raise click.ClickException(f"{_why_no_key(parsed)}. Remove that field first")
        live = await _read_key_secret(kube, parsed)
        # If the Secret is lost, the servers' copy still tells which key the backups need.
        name = naming.deposit_secret_name(zone)
        known = live or (await read_secret(kube, parsed, name) if recovery_key else None)
        _check_replacement(parsed, known, sealing_key, replace=replace)
        save_new_key()
        await _store_key(kube, parsed, live, sealing_key)
        return f"New backups of {zone} open with {new_key or recovery_key}."

    async def call() -> int:
        """Seal the zone, print the result, and return 0."""
        async with login.open() as (kube, namespace):
            click.echo(await retried(lambda: write(kube, namespace)))
        return 0

    run(call)


@click.command("take-key", cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.argument("file", type=_FILE)
@login_options
def take_key(zone: str, file: Path, **options: Any) -> None:
    """Move the recovery key of a zone out of the cluster, into FILE.

    The cluster's copy is deleted only once the file is on disk. Repeating the command verifies that
    FILE has the zone's key.
    """
    login = login_from(options)

    async def move(kube: KubeReader, namespace: str) -> None:
        """Write or verify the file, and remove the key from its Secret."""
        parsed = gather.parse_zone(await gather.read_one(kube, namespace, zone))
        live = await _read_key_secret(kube, parsed)
        values = secret_data(live)
        if live is None or not values.get(SEALING_KEY):
            raise click.ClickException(_why_no_key(parsed))
        _save(file, zone, values)
        if RECOVERY_KEY in values:
            await edit(kube, "Secret", live, {"data": {RECOVERY_KEY: None}})

    async def call() -> int:
        """Move the key, say so, and return 0."""
        async with login.open() as (kube, namespace):
            await retried(lambda: move(kube, namespace))
        click.echo(
            f"The recovery key of {zone} is in {file}, and no longer in the cluster.\n"
            "Keep the file safe, and apart from the backups. Nothing else can open them."
        )
        return 0

    run(call)


async def _read_key_secret(kube: KubeReader, zone: OneZone) -> Manifest | None:
    """Return the Secret with the operator's keys, or None if it does not exist."""
    name = naming.sealing_secret_name(zone.name)
    try:
        return await kube.get("Secret", zone.namespace, name)
    except NotFound:
        if "Secret" in kube.forbidden:
            raise Forbidden(f"you may not read Secret {name}") from None
        return None


def _why_no_key(zone: OneZone) -> str:
    """Return why the operator's Secret has no key."""
    if not zone.has_default_key:
        return f"zone {zone.name} is sealed with your own key, which spec.sealing names"
    if (condition := zone.status.condition(CONDITION)) is not None:
        return condition.message
    return f"the operator has not created the key yet: see 'kubectl onezone status {zone.name}'"


def _save(path: Path, zone: str, values: Mapping[str, bytes]) -> None:
    """Write the recovery key in a Secret's ``values`` to ``path``, unless that file exists.

    Raises ``ClickException`` unless the file is then on disk, and has the right key.
    """
    if not path.exists():
        if not values.get(RECOVERY_KEY):
            raise click.ClickException(
                f"the recovery key of {zone} was taken earlier. If its file is lost, run"
                f" 'kubectl onezone seal {zone} --new-key FILE --replace'"
            )
        _write(path, values[RECOVERY_KEY].decode())
    try:
        is_right = (
            path.is_file()
            and derive_sealing_key(read_key_file(path)).encode() == values[SEALING_KEY]
        )
    except Invalid:
        is_right = False
    if not is_right:
        raise click.UsageError(f"{path} exists, and is not the recovery key of {zone}")
    try:
        sync_file(path)
    except OSError as error:
        raise click.UsageError(f"{path}: {error.strerror}") from None


def _check_replacement(zone: OneZone, live: Manifest | None, key: str, *, replace: bool) -> None:
    """Raise ``ClickException`` if the sealing key ``key`` must not replace that in ``live``."""
    values = secret_data(live)
    if values.get(SEALING_KEY, b"") in {b"", key.encode()}:
        return
    if values.get(RECOVERY_KEY):
        raise click.ClickException(
            f"zone {zone.name} has a key already. Take it with 'kubectl onezone take-key"
            f" {zone.name} FILE': existing backups need it"
        )
    if not replace:
        raise click.ClickException(
            f"zone {zone.name} is sealed with another key. To change it, add --replace, and keep"
            " the old one for existing backups"
        )


async def _store_key(kube: KubeReader, zone: OneZone, live: Manifest | None, key: str) -> None:
    """Write a sealing key into the operator's Secret, which was read as ``live``."""
    if live is not None:
        encoded = base64.b64encode(key.encode()).decode()
        await edit(kube, "Secret", live, {"data": {SEALING_KEY: encoded}})
        return
    name = naming.sealing_secret_name(zone.name)
    await create_secret(kube, zone, name, {SEALING_KEY: key.encode()}, live=None, owned=False)


def read_key_file(path: Path) -> str:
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
    if path.exists():
        raise click.UsageError(f"{path} exists. To use it, give it as --recovery-key")
    with create_file(path) as file:
        file.write(text.encode())

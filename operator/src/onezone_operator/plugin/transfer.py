"""``kubectl onezone download`` and ``upload``, which copy a backup's file from and to a PVC.

Both run ``kubectl exec`` in a short-lived pod that mounts the PVC. A file gets its name only once
it is complete, and its checksum is right.
"""

import asyncio
import contextlib
import hashlib
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import IO, Any

import click

from onezone_operator import naming
from onezone_operator.errors import Conflict, KubeError, NotFound
from onezone_operator.kube import KubeReader
from onezone_operator.kube.observe import parse_pod
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.plugin import completion, gather
from onezone_operator.plugin.edits import MANAGER
from onezone_operator.plugin.files import create_file
from onezone_operator.plugin.follow import POLL_SECONDS
from onezone_operator.plugin.session import Login, login_from, login_options, run
from onezone_operator.plugin.topics import ExampleCommand
from onezone_operator.resources.backup_job import build_backup_claim
from onezone_operator.resources.transfer import build_transfer_pod

WAIT_SECONDS = 300
"""How long a Job or a pod may take to appear or to start."""

_STORE = """
set -eu
mkdir -p "${1%/*}"
trap 'rm -f "$1.part"' EXIT
cat > "$1.part"
sum=$(sha256sum < "$1.part")
[ "${sum%% *}" = "$2" ] || { echo "the file was damaged on its way" >&2; exit 1; }
if [ -e "$1" ] && [ "$(sha256sum < "$1")" != "$sum" ]; then
    echo "$1 exists with other content" >&2; exit 1
fi
sync "$1.part"
mv "$1.part" "$1"
"""
"""Writes standard input to the file $1, if it has the SHA-256 $2."""


@click.command(cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False))
@click.option("--backup", help="Name of a OneZoneBackup (default: the newest successful one).")
@login_options
def download(zone: str, file: Path, *, backup: str | None, **options: Any) -> None:
    """Copy a backup from its PVC to the new file FILE, and verify its checksum."""
    login = login_from(options)

    async def call() -> int:
        """Copy the backup's file, print its name, and return 0."""
        async with login.open() as (kube, namespace):
            owner = (await gather.gather(kube, await gather.read_one(kube, namespace, zone))).zone
            source = await _choose_backup(kube, owner, backup)
            storage = source.status.storage
            location = str(source.status.location)
            if storage is None or storage.volume is None:
                raise click.ClickException(f"{location} is in a bucket: copy it with an S3 client")
            with create_file(file) as output:
                async with _mounted(kube, owner, storage, read_only=True) as pod:
                    await _execute(login, pod, "cat", _path(location), stdout=output)
                if _checksum(output) != source.status.sha256:
                    raise click.ClickException(f"{location} is damaged: its checksum differs")
        click.echo(f"{file} is backup {source.name}, from {source.status.started_at}")
        return 0

    run(call)


@click.command(cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.argument("file", type=click.Path(path_type=Path, dir_okay=False, exists=True))
@login_options
def upload(zone: str, file: Path, **options: Any) -> None:
    """Copy the sealed backup FILE to where a new zone's spec.bootstrap.restore expects it.

    Creates that PVC if it is missing. The restore then starts.
    """
    login = login_from(options)

    async def call() -> int:
        """Copy the file while the Job that verifies it is held back, and return 0."""
        async with login.open() as (kube, namespace):
            target = gather.parse_zone(await gather.read_one(kube, namespace, zone))
            storage, claim, location = _destination(target)
            job = await _wait_for(lambda: _find_check(kube, target), "the operator")
            target = gather.completed_like(target, job["spec"]["template"]["spec"])
            name, uid = job["metadata"]["name"], job["metadata"]["uid"]
            await kube.patch("Job", namespace, name, {"spec": {"suspend": True}}, manager=MANAGER)
            try:
                await _create_claim(kube, target, claim)
                async with _mounted(kube, target, storage, read_only=False) as pod:
                    with file.open("rb") as content:
                        command = ("sh", "-c", _STORE, "sh", _path(location), _checksum(content))
                        await _execute(login, pod, *command, stdin=content)
            finally:
                with contextlib.suppress(NotFound, Conflict):  # The operator starts a new one.
                    await kube.delete("Job", namespace, name, uid=uid)
        click.echo(f"{file} is stored as {location} in PVC {claim}. The restore starts now.")
        return 0

    run(call)


COMMANDS = (download, upload)


async def _choose_backup(kube: KubeReader, zone: OneZone, name: str | None) -> OneZoneBackup:
    """Return the successful backup ``name``, or else the zone's newest one."""
    name = name or (zone.status.backup.last_successful if zone.status.backup else None)
    if name is None:
        raise click.ClickException(
            f"no backup has succeeded: run 'kubectl onezone backup {zone.name}'"
        )
    backup = OneZoneBackup.model_validate(await kube.get(naming.BACKUP_KIND, zone.namespace, name))
    if not backup.has_succeeded:
        raise click.ClickException(f"backup {name} has not succeeded: {backup.status.message}")
    return backup


def _destination(zone: OneZone) -> tuple[BackupStorage, str, str]:
    """Return the storage, PVC and URL of the sealed backup that a new zone waits for."""
    restore = zone.restore
    storage = restore.storage if restore else None
    if not (restore and restore.location and zone.recovery_key and storage and storage.volume):
        raise click.ClickException(
            f"zone {zone.name} needs spec.bootstrap.restore with location, storage.volume and"
            " recoveryKeySecretRef"
        )
    if not zone.is_unsealing:
        raise click.ClickException(f"zone {zone.name} already has its backup")
    return storage, storage.volume.claim_name, restore.location


async def _find_check(kube: KubeReader, zone: OneZone) -> Manifest | str:
    """Return the newest Job that verifies the zone's backup, or else what the zone waits for."""
    listed = await kube.list_objects(
        "Job", zone.namespace, selector=naming.zone_selector(zone.name)
    )
    if "Job" in kube.forbidden:
        raise click.ClickException("you may not list Jobs")
    prefix = naming.check_job_name(zone.name, "")
    if jobs := [job for job in listed if job["metadata"]["name"].startswith(prefix)]:
        return max(jobs, key=lambda job: job["metadata"].get("creationTimestamp", ""))
    raw = await gather.read_one(kube, zone.namespace, zone.name)
    return gather.parse_zone(raw).status.plan.message


async def _create_claim(kube: KubeReader, zone: OneZone, name: str) -> None:
    """Create the PVC, unless it exists."""
    try:
        await kube.get("PersistentVolumeClaim", zone.namespace, name)
    except NotFound:
        with contextlib.suppress(Conflict):  # The operator was faster.
            await kube.create(build_backup_claim(zone, name), manager=MANAGER)


@contextlib.asynccontextmanager
async def _mounted(
    kube: KubeReader, zone: OneZone, storage: BackupStorage, *, read_only: bool
) -> AsyncIterator[Manifest]:
    """Start a pod that mounts ``storage``, yield it once it runs, and delete it afterwards."""
    name = f"{zone.name}-transfer-{secrets.token_hex(3)}"
    manifest = build_transfer_pod(zone, name, storage, read_only=read_only)
    uid = (await kube.create(manifest, manager=MANAGER))["metadata"]["uid"]

    async def running() -> Manifest | str:
        """Return the pod if it runs, or else why it does not."""
        pod = await kube.get("Pod", zone.namespace, name)
        is_running = pod.get("status", {}).get("phase") == "Running"
        return pod if is_running else parse_pod(pod).trouble or ""

    try:
        yield await _wait_for(running, f"pod {name}")
    finally:
        with contextlib.suppress(KubeError):  # It also ends by itself.
            await kube.delete("Pod", zone.namespace, name, uid=uid)


async def _wait_for(read: Callable[[], Awaitable[Manifest | str]], awaited: str) -> Manifest:
    """Call ``read`` until it returns an object, for ``WAIT_SECONDS``. Print each new reason."""
    shown = ""
    for _ in range(int(WAIT_SECONDS / POLL_SECONDS)):
        if not isinstance(answer := await read(), str):
            return answer
        if answer and answer != shown:
            shown = answer
            click.echo(f"Waiting for {awaited}: {answer}", err=True)
        await asyncio.sleep(POLL_SECONDS)
    raise click.ClickException(f"gave up waiting for {awaited} after {WAIT_SECONDS} seconds")


async def _execute(
    login: Login,
    pod: Manifest,
    *command: str,
    stdin: IO[bytes] | None = None,
    stdout: IO[bytes] | None = None,
) -> None:
    """Run ``command`` in the pod, with these files. Its errors go to this program's own."""
    name = pod["metadata"]["name"]
    words = login.kubectl("exec", pod["metadata"]["namespace"])
    words += [name, f"--container={naming.BACKUP_CONTAINER}", *(["--stdin"] if stdin else [])]
    try:
        process = await asyncio.create_subprocess_exec(
            *words, "--", *command, stdin=stdin or asyncio.subprocess.DEVNULL, stdout=stdout
        )
    except OSError as error:
        raise click.ClickException(f"kubectl cannot be run: {error.strerror}") from None
    try:
        if await process.wait():
            raise click.ClickException(f"the copy through pod {name} failed")
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()


def _path(location: str) -> str:
    return location.removeprefix("file://")


def _checksum(file: IO[bytes]) -> str:
    """Return the SHA-256 of a whole file, and rewind it."""
    with open(file.fileno(), "rb", buffering=0, closefd=False) as raw:
        raw.seek(0)
        checksum = hashlib.file_digest(raw, "sha256").hexdigest()
        raw.seek(0)
    return checksum

"""Creates OneZoneTasks and OneZoneBackups, prints their progress, and waits for their result.

Both kinds are called requests, and have the type ``Asked``.
"""

import asyncio
import functools
import time
from collections.abc import Callable
from typing import Any

import click

from onezone_operator import naming
from onezone_operator.errors import NotFound
from onezone_operator.kube import KubeReader
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.plugin import gather
from onezone_operator.plugin.edits import MANAGER, edit, retried
from onezone_operator.plugin.session import now, rendered

EXIT_FAILED = 1
EXIT_LATE = 4
POLL_SECONDS = 0.5

UNSEEN_SECONDS = 15.0
"""Without a status after this long, warn that the operator may be down."""

Asked = OneZoneTask | OneZoneBackup
_KINDS: dict[str, type[Asked]] = {
    naming.TASK_KIND: OneZoneTask,
    naming.BACKUP_KIND: OneZoneBackup,
}


async def create(kube: KubeReader, zone: Manifest, kind: str, word: str, **spec: Any) -> Asked:
    """Create and return a request named ``<zone>-<word>-<time>``, with the ``spec`` fields set."""
    name = zone["metadata"]["name"]
    namespace = zone["metadata"]["namespace"]

    async def attempt() -> Manifest:
        """Create the request with the present time. Raise ``Conflict`` if that name is taken."""
        moment = f"{word}-{now():%Y%m%d%H%M%S}"
        manifest = {
            "apiVersion": naming.API_VERSION,
            "kind": kind,
            "metadata": {
                "name": f"{name[: naming.BACKUP_NAME_MAX - len(moment) - 1]}-{moment}",
                "namespace": namespace,
            },
            "spec": {
                "zoneRef": {"name": name},
                **{key: value for key, value in spec.items() if value is not None},
            },
        }
        return await kube.create(manifest, manager=MANAGER)

    return _parse(kind, await retried(attempt))


async def preview_first(
    kube: KubeReader, zone: Manifest, kind: str, spec: dict[str, Any], *, confirm: bool,
    wait: bool, seconds: float, output: str,
) -> int:  # fmt: skip
    """Print a task's preview, and with ``confirm``, confirm and follow it. Return the exit code.

    The task of type ``kind`` is created unless an identical unconfirmed one exists. It stays in the
    cluster without ``confirm``.
    """
    task: Asked | None = await _unconfirmed(kube, zone, kind, spec)
    if task is None:
        task = await create(kube, zone, naming.TASK_KIND, kind.lower(), type=kind, **spec)
    end = time.monotonic() + seconds
    task = await _poll(kube, task, lambda each: bool(each.status.conditions), end)
    if gather.parse_zone(zone).is_closed_copy:  # It asks for this task while its pods still start.
        task = await _poll(kube, task, _is_assessed, end, tells=True)
    assert isinstance(task, OneZoneTask)
    if not task.status.conditions:
        return _timed_out(task)
    if output == "table":
        for number, sentence in enumerate(task.status.preview, 1):
            click.echo(f"{number}. {sentence}")
    if not task.status.preview:
        return _failed(task)
    if not confirm:
        if output != "table":
            click.echo(rendered(_as_data(task), output))
        discard = f"-n {task.metadata.namespace} delete {naming.TASK_SINGULAR} {task.name}"
        click.echo("Dry run: nothing was changed. To carry it out, add --confirm", err=True)
        click.echo(f"to discard it: kubectl {discard}", err=True)
        return 0
    confirmed = await retried(functools.partial(_confirm, kube, task))
    rest = max(1.0, end - time.monotonic())
    return await follow(kube, confirmed, wait=wait, seconds=rest, output=output)


def _is_assessed(task: Asked) -> bool:
    """Return True if the task has its preview, or will get none without a user's help."""
    assert isinstance(task, OneZoneTask)
    is_stalled = any((it.type, it.status) == ("Stalled", "True") for it in task.status.conditions)
    return bool(task.status.preview) or task.is_finished or is_stalled


async def _confirm(kube: KubeReader, task: OneZoneTask) -> Asked:
    """Set a task's ``spec.confirm``, and return the updated task."""
    live = await kube.get(naming.TASK_KIND, task.metadata.namespace, task.name)
    confirmed = await edit(kube, naming.TASK_KIND, live, {"spec": {"confirm": True}})
    return OneZoneTask.model_validate(confirmed)


async def _unconfirmed(
    kube: KubeReader, zone: Manifest, kind: str, spec: dict[str, Any]
) -> OneZoneTask | None:
    """Return the zone's unconfirmed, unfinished task of type ``kind`` with this spec, or None."""
    name = zone["metadata"]["name"]
    namespace = zone["metadata"]["namespace"]
    wanted = {key: value for key, value in spec.items() if value is not None}
    wanted |= {"zoneRef": {"name": name}, "type": kind}
    for live in await kube.list_objects(naming.TASK_KIND, namespace, selector=""):
        stored = {key: value for key, value in live["spec"].items() if key != "confirm"}
        task = OneZoneTask.model_validate(live)
        if stored == wanted and not task.spec.confirm and not task.is_finished:
            return task
    return None


async def follow(kube: KubeReader, asked: Asked, *, wait: bool, seconds: float, output: str) -> int:
    """Print a request's name and, with ``wait``, its progress and result for up to ``seconds``.

    Returns the exit code: 0 on success or without ``wait``, ``EXIT_FAILED`` on failure, and
    ``EXIT_LATE`` on a timeout.
    """
    click.echo(f"{_singular(asked)} {asked.name}", err=True)
    if not wait:
        if output != "table":
            click.echo(rendered(_as_data(asked), output))
        return 0
    end = time.monotonic() + seconds
    asked = await _poll(kube, asked, lambda each: each.is_finished, end, tells=True)
    if output != "table":
        click.echo(rendered(_as_data(asked), output))
    outcome = asked.status.outcome
    if outcome is None or outcome.status == "Unknown":
        return _timed_out(asked)
    if outcome.status == "False":
        return _failed(asked)
    if output == "table":
        click.echo(asked.status.message)
    return 0


async def _poll(
    kube: KubeReader,
    asked: Asked,
    holds: Callable[[Asked], bool],
    end: float,
    *,
    tells: bool = False,
) -> Asked:
    """Poll a request until ``holds`` is true or the monotonic time ``end``, and return it.

    With ``tells``, print its progress. Warns if the operator does not pick it up, and raises
    ``NotFound`` if it is deleted.
    """
    begun = time.monotonic()
    printed = ""
    warned = False
    while True:
        try:
            live = await kube.get(_kind(asked), asked.metadata.namespace, asked.name)
        except NotFound as error:
            raise NotFound(f"{_singular(asked)} {asked.name} was deleted") from error
        asked = _parse(_kind(asked), live)
        message = await _progress(kube, asked) if tells else ""
        if message not in {"", printed} and not asked.is_finished:
            click.echo(f"  {message}", err=True)
            printed = message
        if holds(asked) or time.monotonic() >= end:
            return asked
        if not asked.status.conditions and not warned and time.monotonic() > begun + UNSEEN_SECONDS:
            click.echo("  the operator has not picked it up yet: is it running?", err=True)
            warned = True
        await asyncio.sleep(POLL_SECONDS)


async def _progress(kube: KubeReader, asked: Asked) -> str:
    """Return the zone's current step for a running task, else the request's own message."""
    if not asked.is_started or isinstance(asked, OneZoneBackup):
        return asked.status.message
    raw = await gather.read_one(kube, asked.metadata.namespace, asked.spec.zone_ref.name)
    return gather.parse_zone(raw).status.plan.message


def _failed(asked: Asked) -> int:
    """Print a failed request's error with a hint, and return ``EXIT_FAILED``."""
    look = f"kubectl onezone status {asked.spec.zone_ref.name} -n {asked.metadata.namespace}"
    click.echo(f"error: {asked.status.message}\ntry:   {look}", err=True)
    return EXIT_FAILED


def _timed_out(asked: Asked) -> int:
    """Print that the wait has timed out while the request continues, and return ``EXIT_LATE``."""
    message = asked.status.message or "the operator has not picked it up yet"
    click.echo(
        f"error: timed out waiting; it continues: {message}\ntry:   kubectl -n"
        f" {asked.metadata.namespace} get {_singular(asked)} {asked.name} -w",
        err=True,
    )
    return EXIT_LATE


def _parse(kind: str, live: Manifest) -> Asked:
    """Parse a manifest as a OneZoneTask or a OneZoneBackup."""
    return _KINDS[kind].model_validate(live)


def _kind(asked: Asked) -> str:
    """Return "OneZoneTask" or "OneZoneBackup"."""
    return naming.BACKUP_KIND if isinstance(asked, OneZoneBackup) else naming.TASK_KIND


def _singular(asked: Asked) -> str:
    """Return the request's kind in lower case, as kubectl takes it."""
    return _kind(asked).lower()


def _as_data(asked: Asked) -> dict[str, Any]:
    """Return the request as a manifest, for JSON or YAML output."""
    data = asked.model_dump(by_alias=True, exclude_none=True)
    return {"apiVersion": naming.API_VERSION, "kind": _kind(asked), **data}

"""How the plugin writes to the cluster: under its own name, again after a conflict, and with a word
on what a GitOps sync does to the change.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import Final

import click

from onezone_operator.errors import Conflict, FactsChanged
from onezone_operator.kube import KubeReader
from onezone_operator.models.observed import Manifest
from onezone_operator.plugin.syncs import build_advice

MANAGER: Final = "onezone-plugin"
"""Flux removes the fields of every manager whose name begins with "kubectl"."""

_FORMER_MANAGER: Final = "kubectl-onezone"
"""Stored objects may still name it as the manager of their fields."""

PAUSES_SECONDS = (0.0, 0.0, 0.05, 0.1, 0.2, 0.4, 0.8)
"""Between attempts. Together they outlast the second that a request's name contains."""


async def retried[T](attempt: Callable[[], Awaitable[T]]) -> T:
    """Return the result of ``attempt``, which reads and then writes. Repeat it after a conflict."""
    for pause in PAUSES_SECONDS:
        with contextlib.suppress(Conflict, FactsChanged):
            return await attempt()
        await asyncio.sleep(pause)
    return await attempt()


async def edit(kube: KubeReader, kind: str, live: Manifest, change: Manifest) -> Manifest:
    """Merge ``change`` into the object that was read as ``live``, and return the updated object.

    Prints the advice of ``build_advice`` to the error output. Fields of ``_FORMER_MANAGER``
    lose their manager, so that Flux leaves them alone.

    Raises:
        Conflict: the object has changed since it was read.
    """
    metadata = live["metadata"]
    entries = metadata.get("managedFields") or []
    kept = [entry for entry in entries if entry.get("manager") != _FORMER_MANAGER]
    own = {"resourceVersion": metadata["resourceVersion"]}
    if kept != entries:
        own["managedFields"] = kept
    written = await kube.patch(
        kind, metadata["namespace"], metadata["name"], {"metadata": own, **change},
        manager=MANAGER,
    )  # fmt: skip
    before = {**live, "kind": kind, "metadata": metadata | own}
    if advice := build_advice(before, change):
        click.echo(advice, err=True)
    return written

"""Shell completion of zone and server names.

The shell blocks meanwhile, so nothing is completed if the cluster does not answer at once.
"""

import asyncio
from collections.abc import Awaitable, Callable

import click
from click.shell_completion import CompletionItem
from pydantic import ValidationError

from onezone_operator import naming
from onezone_operator.errors import OperatorError
from onezone_operator.kube import KubeReader
from onezone_operator.models.onezone import OneZone
from onezone_operator.plugin.session import login_from

SECONDS = 2.0

_Reader = Callable[[KubeReader, str], Awaitable[list[CompletionItem]]]


def zones(
    context: click.Context, _parameter: click.Parameter, incomplete: str
) -> list[CompletionItem]:
    """Return the namespace's OneZones that start with ``incomplete``, each with its health."""

    async def read(kube: KubeReader, namespace: str) -> list[CompletionItem]:
        """Return a completion for each OneZone of the namespace."""
        return [_item(OneZone.model_validate(raw)) for raw in await kube.list_zones(namespace)]

    return _starting_with(incomplete, _read(context, read))


def servers(
    context: click.Context, _parameter: click.Parameter, incomplete: str
) -> list[CompletionItem]:
    """Return the server names that start with ``incomplete``, each with its role.

    They are those of the zone that is already on the command line. Without one, return [].
    """
    name = context.params.get("zone") or context.params.get("name")
    if not name:
        return []

    async def read(kube: KubeReader, namespace: str) -> list[CompletionItem]:
        """Return a completion for each server in the zone's status."""
        zone = OneZone.model_validate(await kube.get(naming.KIND, namespace, name))
        return [CompletionItem(each.name, help=each.role) for each in zone.status.servers]

    return _starting_with(incomplete, _read(context, read))


def _item(zone: OneZone) -> CompletionItem:
    """Return a completion with the zone's name, and its health as help text."""
    return CompletionItem(zone.name, help=zone.status.diagnosis.health)


def _starting_with(incomplete: str, items: list[CompletionItem]) -> list[CompletionItem]:
    return [each for each in items if each.value.startswith(incomplete)]


def _read(context: click.Context, read: _Reader) -> list[CompletionItem]:
    """Log in with the options typed so far, and run ``read``. Return [] on error or timeout."""
    options = {
        key: context.params.get(key) for key in ("kubeconfig", "context", "namespace")
    }  # fmt: skip
    login = login_from({**options, "request_timeout": SECONDS})

    async def call() -> list[CompletionItem]:
        """Connect to the cluster and run ``read``, within ``SECONDS``."""
        async with asyncio.timeout(SECONDS), login.open() as (kube, namespace):
            return await read(kube, namespace)

    try:
        return asyncio.run(call())
    except OperatorError, ValidationError, TimeoutError:
        return []

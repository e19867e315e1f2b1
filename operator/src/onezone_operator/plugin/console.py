"""``kubectl onezone console``: opens a zone's web console, through a port-forward if necessary."""

import asyncio
import contextlib
import re
import signal
import threading
import webbrowser
from collections.abc import Callable
from typing import Any

import click

from onezone_operator import naming
from onezone_operator.errors import Unavailable
from onezone_operator.kube import KubeReader
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.plugin import completion, gather
from onezone_operator.plugin.session import Login, login_from, login_options, run
from onezone_operator.plugin.topics import ExampleCommand

FAILURES_MAX = 60
"""Port-forwards in a row that may fail to start, once one has worked."""

RETRY_SECONDS = 0.5

_LISTENING = re.compile(rb"Forwarding from 127\.0\.0\.1:(\d+)")


@click.command(cls=ExampleCommand)
@click.argument("zone", shell_complete=completion.zones)
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    help="Forward this local port, even if the zone has an Ingress (default: a free one).",
)
@click.option("--no-browser", is_flag=True, help="Only print the address.")
@login_options
def console(zone: str, *, port: int | None, no_browser: bool, **options: Any) -> None:
    """Open the zone's web console in a browser.

    Without an Ingress, it forwards a local port until you press Ctrl-C, and switches to another
    server when its server stops. That also works without a quorum.
    """
    login = login_from(options)

    async def call() -> int:
        """Show the Ingress's URL, or forward a port until interrupted. Return the exit code."""
        async with login.open() as (kube, namespace):
            parsed = gather.parse_zone(await gather.read_one(kube, namespace, zone))
            if not parsed.spec.console.enabled:
                raise click.ClickException(f"zone {zone} has spec.console.enabled set to false")

            def show(url: str) -> None:
                """Print the URL, and open it unless --no-browser was given."""
                _show(parsed, url, opens_browser=not no_browser)

            url = parsed.status.console.url if parsed.status.console else None
            if parsed.spec.console.ingress is not None and url is not None and port is None:
                show(url)
            else:
                await _forward(kube, login, parsed, port, show)
            return 0

    # kubectl must not outlive this process, also in a script's background, where SIGINT is ignored.
    with contextlib.suppress(ValueError):  # not in the main thread
        signal.signal(signal.SIGTERM, signal.default_int_handler)
    run(call)


def _show(zone: OneZone, url: str, *, opens_browser: bool) -> None:
    """Print the console's URL and how to get the password, and optionally open a browser."""
    secret = zone.auth_secret_name
    click.echo(url)
    click.echo(
        f"oneadmin's password: kubectl -n {zone.namespace} get secret {secret}"
        f" -o jsonpath='{{.data.{naming.AUTH_KEY}}}' | base64 -d",
        err=True,
    )
    if opens_browser:
        # A browser in the terminal would block the loop that keeps the port open.
        threading.Thread(target=webbrowser.open, args=(url,), daemon=True).start()


async def _forward(
    kube: KubeReader, login: Login, zone: OneZone, port: int | None, show: Callable[[str], None]
) -> None:
    """Forward a local port to a running server, and then to the next, until interrupted.

    ``show`` is called once with the URL. Raises ``Unavailable`` if the first attempt fails, or
    ``FAILURES_MAX`` in a row.
    """
    is_shown = False
    failures = 0
    last = ""

    def listening(number: int) -> None:
        """Remember kubectl's local port, reset the failure count, and show the URL once."""
        nonlocal port, is_shown, failures
        port = number
        failures = 0
        if not is_shown:
            is_shown = True
            show(f"{zone.api.scheme}://127.0.0.1:{number}{naming.CONSOLE_PATH}/")

    while True:
        selector = naming.zone_selector(zone.name)
        try:
            pods = await kube.list_objects("Pod", zone.namespace, selector=selector)
            last = _choose_server(zone, pods, after=last)
            await _run_kubectl(login, zone, last, port, listening)
        except Unavailable:
            failures += 1
            if not is_shown or failures >= FAILURES_MAX:
                raise
            await asyncio.sleep(RETRY_SECONDS)


def _choose_server(zone: OneZone, pods: list[Manifest], *, after: str) -> str:
    """Return the next running, unfenced server after ``after``, in cyclic order of names.

    It need not be ready: without a quorum, none is. Raises ``Unavailable`` if there is none.
    """
    names = sorted(
        pod["metadata"]["name"]
        for pod in pods
        if not pod["metadata"].get("deletionTimestamp")
        and naming.FENCED_ANNOTATION not in pod["metadata"].get("annotations", {})
        and any("running" in each["state"] for each in pod["status"].get("containerStatuses", ()))
    )
    if not names:
        raise Unavailable(f"no server of zone {zone.name} is running")
    return str(next((name for name in names if name > after), names[0]))


async def _run_kubectl(
    login: Login, zone: OneZone, pod: str, port: int | None, listening: Callable[[int], None]
) -> None:
    """Run ``kubectl port-forward`` until it exits, and call ``listening`` with its local port.

    Raises:
        Unavailable: it never listened.
    """
    command = [*login.kubectl("port-forward", zone.namespace), "--address=127.0.0.1"]
    command += [f"pod/{pod}", f"{port or ''}:{naming.API_PORT}"]
    process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
    assert process.stdout is not None
    has_listened = False
    try:
        async for line in process.stdout:
            if match := _LISTENING.match(line):
                has_listened = True
                listening(int(match[1]))
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()
    if not has_listened:
        raise Unavailable(f"kubectl could not forward a port to {pod}")

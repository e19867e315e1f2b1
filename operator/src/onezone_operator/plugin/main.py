"""The entry point of ``kubectl onezone``, and the commands that only read.

Commands that change a zone are in ``plugin.operations``. ``main`` documents the exit codes.

``explain`` assumes that the operator's allowlist, the Helm value ``allowed``, permits everything.
"""

import asyncio
import io
import json
import sys
import zipfile
from dataclasses import asdict
from datetime import date
from pathlib import Path
from typing import Any

import click
import yaml
from click.shell_completion import ShellComplete

from onezone_operator import naming
from onezone_operator.errors import (
    Forbidden,
    NotFound,
    OperatorError,
)
from onezone_operator.kube import KubeReader
from onezone_operator.models.fixture_kinds import FIXTURES
from onezone_operator.models.observed import Manifest
from onezone_operator.plugin import (
    completion,
    fixtures,
    gather,
    operations,
    report,
    ssh,
    transfer,
    view,
)
from onezone_operator.plugin.console import console
from onezone_operator.plugin.files import name_of, read_text
from onezone_operator.plugin.keys import restore_keys
from onezone_operator.plugin.reclaim import reclaim
from onezone_operator.plugin.sealing import seal, take_key
from onezone_operator.plugin.session import (
    EXIT_UNREAD,
    Commands,
    login_from,
    login_options,
    now,
    output_option,
    rendered,
    run,
)
from onezone_operator.reconcile.forecast import forecast

WATCH_SECONDS = 2.0
_CLEAR = "\x1b[H\x1b[2J"
_HELP = {"help_option_names": ["-h", "--help"]}


@click.group(cls=Commands, path="kubectl onezone", context_settings=_HELP)
@click.version_option(None, "-V", "--version", package_name="onezone-operator")
def main() -> None:
    """Inspect and manage OpenNebula zones on Kubernetes, whether the operator runs or not.

    Exit codes: 0 success (status: every zone is healthy), 1 a zone is not healthy or the operation
    failed, 2 usage error, 3 something could not be read or written, 4 timed out.
    """


@main.command()
@click.argument("name", required=False, shell_complete=completion.zones)
@click.option("-A", "--all-namespaces", is_flag=True, help="Zones of all namespaces.")
@output_option
@click.option("-w", "--watch", is_flag=True, help="Refresh every two seconds.")
@login_options
def status(
    name: str | None, *, all_namespaces: bool, output: str, watch: bool, **options: Any
) -> None:
    """Show servers, leader, health, fixtures and next step of a zone, or of all zones."""
    if name is not None and all_namespaces:
        raise click.UsageError("give a NAME or -A, not both")
    login = login_from(options)

    async def once(kube: KubeReader, namespace: str) -> int:
        """Read and print the status of the selected zones once, and return the exit code."""
        if name is not None:
            raws = [await gather.read_one(kube, namespace, name)]
        else:
            raws = await kube.list_zones(None if all_namespaces else namespace)
        facts = await gather.gather_all(kube, raws)
        views = [view.build_view(each, now()) for each in facts]
        if not views and output == "table":
            where = "any namespace" if all_namespaces else f"namespace {namespace}"
            click.echo(f"There is no OneZone in {where}.", err=True)
        else:
            text = _rendered(views, output, single=name is not None)
            click.echo((_CLEAR if watch and sys.stdout.isatty() else "") + text)
        return view.exit_code(views)

    async def call() -> int:
        """Print the status and return the exit code. With --watch, repeat until interrupted."""
        async with login.open() as (kube, namespace):
            code = await once(kube, namespace)
            while watch:
                await asyncio.sleep(WATCH_SECONDS)
                try:
                    code = await once(kube, namespace)
                except OperatorError as error:
                    click.echo(f"error: {error}; trying again", err=True)
                    code = EXIT_UNREAD
            return code

    run(call)


def _rendered(views: list[view.ZoneView], output: str, *, single: bool) -> str:
    """Format zones as a table, JSON or YAML. With ``single``, show one instead of a list."""
    if output == "table":
        return view.render_table(views[0]) if single else view.render_zones(views)
    data: Any = [view.as_data(each) for each in views]
    data = data[0] if single else {"items": data}
    return rendered(data, output)


@main.command()
@click.option(
    "-f",
    "--filename",
    "file",
    type=click.File("rb"),
    required=True,
    help="Manifest of a OneZone, or of fixtures; - for standard input.",
)
@output_option
@login_options
def explain(file: Any, *, output: str, **options: Any) -> None:
    """Show what the operator would do for a changed OneZone, or for fixtures. Nothing is written.

    The API server checks the manifests and fills in their defaults. The steps are the operator's
    own, provided that every server starts as it should, and that the chart's value allowed has
    what they need.
    """
    manifests = _read_manifests(file)
    login = login_from(options)

    async def call() -> int:
        """Validate the manifests with a dry run, print the planned steps, and return 0."""
        data: dict[str, Any]
        async with login.open() as (kube, default):
            checked = [await _checked(kube, each, login.namespace or default) for each in manifests]
            if manifests[0]["kind"] == naming.KIND:
                steps = await _explained(kube, checked[0])
                text = view.render_forecast(steps)
                data = {"steps": view.forecast_data(steps)}
            else:
                # Loading the operator's reconcilers would slow all other commands down.
                from onezone_operator.plugin.preview import preview  # noqa: PLC0415

                previews = await preview(kube, checked)
                text = fixtures.render_previews(previews)
                data = {"fixtures": [asdict(it) | {"steps": [*it.steps]} for it in previews]}
        click.echo(text if output == "table" else rendered(data, output))
        return 0

    run(call)


def _read_manifests(file: Any) -> list[Manifest]:
    """Parse a YAML file, and return its single OneZone, or else its fixtures, such as OneHosts.

    Other kinds beside fixtures are ignored. Any other input raises ``click.UsageError``.
    """
    try:
        documents = [
            document for document in yaml.safe_load_all(read_text(file)) if document is not None
        ]
        # YAML has dates, sets and cycles, which a request cannot carry.
        documents = json.loads(json.dumps(documents, default=_date_text, allow_nan=False))
    except (yaml.YAMLError, ValueError, TypeError, RecursionError) as error:
        raise click.UsageError(f"{name_of(file)} is no YAML: {error}") from error
    kinds = [
        str(document.get("kind")) if isinstance(document, dict) else "" for document in documents
    ]
    chosen = [document for document, kind in zip(documents, kinds, strict=True) if kind in FIXTURES]
    if kinds == [naming.KIND]:
        chosen = documents
    elif not chosen or naming.KIND in kinds:
        raise click.UsageError(
            f"{name_of(file)} must hold one object of kind {naming.KIND}, or else fixtures:"
            f" {', '.join(FIXTURES)}"
        )
    for manifest in chosen:
        metadata = manifest.get("metadata")
        if not isinstance(metadata, dict) or not metadata.get("name"):
            raise click.UsageError(f"{name_of(file)} has no metadata.name")
        for key in ("name", "namespace"):
            if not isinstance(metadata.get(key, ""), str):
                raise click.UsageError(f"{name_of(file)}: metadata.{key} must be a string")
    return chosen


def _date_text(value: object) -> str:
    """Format a YAML date as ISO 8601 for ``json.dumps``. Raise ``TypeError`` for other values."""
    if not isinstance(value, date):
        raise TypeError(f"a manifest cannot contain a value of type {type(value).__name__}")
    return value.isoformat()


async def _checked(kube: KubeReader, wanted: Manifest, namespace: str) -> Manifest:
    """Validate and default a manifest with a dry run, and return it with its current status."""
    metadata = {"namespace": namespace, **wanted["metadata"]}
    try:
        live = await kube.get(wanted["kind"], metadata["namespace"], metadata["name"])
    except NotFound:
        live = None
    if live is not None:
        metadata["resourceVersion"] = live["metadata"].get("resourceVersion", "")
    checked = await kube.dry_run(
        {"apiVersion": naming.API_VERSION, **wanted, "metadata": metadata}, exists=live is not None
    )
    return checked if live is None else {**checked, "status": live.get("status", {})}


async def _explained(kube: KubeReader, checked: Manifest) -> Any:
    """Return the steps that the operator would take for this OneZone manifest.

    Raises ``Forbidden`` if the user may not read everything that the plan needs.
    """
    facts = await gather.gather(kube, checked)
    if facts.unread:
        raise Forbidden(f"the plan needs what you may not read: {', '.join(sorted(facts.unread))}")
    return forecast(facts.zone, facts.observed, now())


@main.command("report")
@click.argument("name", shell_complete=completion.zones)
@click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path, dir_okay=False),
    help="File to write; onezone-NAME-<time>.zip when absent. An existing one is left alone.",
)
@login_options
def write_report(name: str, *, output: Path | None, **options: Any) -> None:
    """Collect diagnostics of a zone in a zip file, without secrets.

    It contains the OneZone, pods, StatefulSet, Services, EndpointSlices, PVCs, events, the
    servers' /status and logs, and the fixtures without the values of their attributes. Values of
    the zone's and the fixtures' Secrets are removed wherever they occur.
    """
    login = login_from(options)

    async def call() -> int:
        """Collect and redact the diagnostics, write the zip file, print its name, and return 0."""
        moment = now()
        async with login.open() as (kube, namespace):
            raw = await gather.read_one(kube, namespace, name)
            facts = await gather.gather_status(kube, raw)
            material = await gather.gather_report(kube, facts.zone, facts.fixtures)
        files = report.build_files(
            summary=view.render_table(view.build_view(facts, moment)),
            zone=raw,
            objects=material.objects,
            statuses=material.statuses,
            logs=material.logs,
            missing=material.missing,
        )
        cleaned = report.clean(files, report.secret_values(material.secrets))
        path = output or Path(f"onezone-{name}-{moment:%Y%m%dT%H%M%SZ}.zip")
        _write_zip(path, cleaned.files)
        click.echo(f"{path}: {len(cleaned.files)} files")
        click.echo(
            report.proof(cleaned, len(material.secrets), is_blind="Secret" in kube.forbidden),
            err=True,
        )
        return 0

    run(call)


def _write_zip(path: Path, files: dict[str, bytes]) -> None:
    """Write a new zip file that only its owner can read."""
    memory = io.BytesIO()
    with zipfile.ZipFile(memory, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in sorted(files.items()):
            archive.writestr(name, content)
    try:
        path.touch(mode=0o600, exist_ok=False)
        path.write_bytes(memory.getvalue())
    except OSError as error:
        raise click.ClickException(f"{path}: {error.strerror}; choose another with -o") from error


@main.command()
@click.argument("name", shell_complete=completion.zones)
@click.option(
    "--server",
    help="Number or name of one server; all when absent.",
)
@click.option("-f", "--follow", is_flag=True, help="Stream new lines.")
@click.option("-p", "--previous", is_flag=True, help="Logs of the previous container.")
@click.option("--tail", type=click.IntRange(min=0), help="Last lines only.")
@login_options
def logs(
    name: str, *, server: str | None, follow: bool, previous: bool, tail: int | None, **options: Any
) -> None:
    """Show the logs of a zone's servers, each line with its server when there are several."""
    login = login_from(options)

    async def call() -> int:
        """Stream the logs of the selected servers, and return the exit code."""
        async with login.open() as (kube, namespace):
            await gather.read_one(kube, namespace, name)
            selector = naming.zone_selector(name)
            pods = await kube.list_objects("Pod", namespace, selector=selector)
            names = sorted(each["metadata"]["name"] for each in pods)
            if server is not None:
                wanted = naming.server_name(name, int(server)) if server.isdecimal() else server
                if wanted not in names:
                    have = ", ".join(names) or "none"
                    raise NotFound(f"zone {name} has no pod {wanted}; it has: {have}")
                names = [wanted]

            async def show(pod: str) -> None:
                """Print one pod's log, with its name before each line if there are several pods."""
                prefix = f"[{pod}] ".encode() if len(names) > 1 else b""
                stream = kube.stream_log(
                    namespace, pod, follow=follow, tail=tail, previous=previous
                )
                async for line in gather.lines(stream):
                    click.echo(prefix + line)

            return await _all_shown([show(each) for each in names])

    run(call)


async def _all_shown(shown: list[Any]) -> int:
    """Run the coroutines that print logs concurrently, then print their errors.

    Return 0, or ``EXIT_UNREAD`` if any log could not be read.
    """
    code = 0
    for answer in await asyncio.gather(*shown, return_exceptions=True):
        if isinstance(answer, OperatorError):
            click.echo(f"error: {answer}", err=True)
            code = EXIT_UNREAD
        elif isinstance(answer, BaseException):
            raise answer
    return code


for act in (
    *operations.COMMANDS,
    *ssh.COMMANDS,
    *transfer.COMMANDS,
    reclaim,
    seal,
    take_key,
    restore_keys,
    console,
):
    main.add_command(act)


def complete() -> None:
    """Run ``kubectl_complete-onezone``, which kubectl calls to complete the plugin's arguments."""
    *words, incomplete = sys.argv[1:] or [""]
    completions = ShellComplete(main, {}, "kubectl onezone", "").get_completions(words, incomplete)
    for item in completions:
        click.echo(f"{item.value}\t{item.help or ''}".rstrip())
    click.echo(":4")


if __name__ == "__main__":
    main()

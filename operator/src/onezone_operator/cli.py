"""The ``onezone-operator`` command: ``run``, ``clean-connections`` and ``crds``."""

import asyncio
import logging
import sys
from pathlib import Path

import click
import structlog
from pydantic import ValidationError
from pydantic_settings import SettingsError
lazy from prometheus_client import start_http_server

from onezone_operator import naming
from onezone_operator.config import Settings
from onezone_operator.models.crd import DEFINITIONS, render_crd
lazy from onezone_operator.cleaner import service
lazy from onezone_operator.handlers import application


@click.group()
@click.version_option(package_name="onezone-operator")
def main() -> None:
    """Runs OpenNebula front-end zones on Kubernetes."""


@main.command()
def run() -> None:
    """Run the operator. Settings come from ONEZONE_… variables."""
    try:
        settings = Settings()
    except ValidationError as error:
        for problem in error.errors(include_url=False, include_input=False):
            variable = "ONEZONE_" + "_".join(str(part) for part in problem["loc"]).upper()
            click.echo(f"{variable}: {problem['msg']}", err=True)
        sys.exit(2)
    except SettingsError as error:
        click.echo(f"ONEZONE_ALLOWED must be JSON: {error.__cause__}", err=True)
        sys.exit(2)
    configure_logging(settings.log_level)
    application.run(settings)


@main.command()
@click.option(
    "--port",
    "ports",
    type=click.IntRange(1, 65535),
    multiple=True,
    default=(naming.API_PORT,),
    show_default=True,
    help="Port of the servers; can be repeated.",
)
@click.option(
    "--metrics-port",
    type=click.IntRange(0, 65535),
    default=0,
    show_default=True,
    help="Serve Prometheus metrics there; 0 turns them off.",
)
def clean_connections(ports: tuple[int, ...], metrics_port: int) -> None:
    """Close this node's connections to servers that are gone, so that no client hangs.

    Runs on every node, in the node's network, with the capability NET_ADMIN.
    """
    configure_logging("INFO")
    if metrics_port:
        try:
            start_http_server(metrics_port, service.listen_address())
        except OSError as error:
            raise click.ClickException(f"port {metrics_port}: {error.strerror}") from error
    try:
        asyncio.run(service.clean(ports))
    except* OSError as group:
        click.echo(
            f"{group.exceptions[0]}: this needs the node's network and CAP_NET_ADMIN", err=True
        )
        sys.exit(1)
    except* KeyboardInterrupt:
        pass


@main.command()
@click.option("--check", is_flag=True, help="Write nothing; fail when a file differs.")
@click.option(
    "--output",
    "directory",
    type=click.Path(path_type=Path, file_okay=False),
    default=Path("crds"),
    show_default=True,
    help="Directory of the CRDs.",
)
def crds(directory: Path, *, check: bool) -> None:
    """Generate the CustomResourceDefinitions from the operator's models."""
    for definition in DEFINITIONS:
        path = directory / definition.file_name
        text = render_crd(definition)
        current = path.read_text(encoding="utf-8") if path.exists() else None
        if current == text:
            continue
        if check:
            click.echo(f"{path} is not what the models say: run onezone-operator crds", err=True)
            sys.exit(1)
        try:
            directory.mkdir(parents=True, exist_ok=True)
            path.write_text(text, encoding="utf-8")
        except OSError as error:
            raise click.ClickException(f"{path}: {error.strerror}") from error
        click.echo(f"wrote {path}")


def configure_logging(level: str) -> None:
    """Configure structlog and the standard library alike: JSON lines, unless on a terminal."""
    shared: list[structlog.typing.Processor] = [
        structlog.contextvars.merge_contextvars,
        structlog.stdlib.add_log_level,
        structlog.stdlib.add_logger_name,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
    ]
    renderer: structlog.typing.Processor = (
        structlog.dev.ConsoleRenderer()
        if sys.stderr.isatty()
        else structlog.processors.JSONRenderer()
    )
    structlog.configure(
        processors=[*shared, structlog.stdlib.ProcessorFormatter.wrap_for_formatter],
        logger_factory=structlog.stdlib.LoggerFactory(),
        wrapper_class=structlog.stdlib.BoundLogger,
        cache_logger_on_first_use=True,
    )
    handler = logging.StreamHandler()
    handler.setFormatter(
        structlog.stdlib.ProcessorFormatter(
            foreign_pre_chain=shared,
            processors=[
                structlog.stdlib.ProcessorFormatter.remove_processors_meta,
                structlog.processors.format_exc_info,
                renderer,
            ],
        )
    )
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(level)
    # kopf logs every event at INFO.
    logging.getLogger("kopf").setLevel(max(logging.WARNING, logging.getLevelName(level)))
    logging.getLogger("aiohttp.access").setLevel(logging.WARNING)


if __name__ == "__main__":
    main()

"""``onehost monitoring``: prints a host's recent samples of one metric."""

from datetime import datetime
from typing import Any

import click

from oned.cli.command import ResourceCommand, argument
from oned.cli.declare.values import number
from oned.cli.terminal import echo
from oned.cli.toolkit import reports
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError, Resource
lazy from oned.cli.toolkit.session import Session

_METRICS = ("FREE_CPU", "FREE_MEMORY", "USED_CPU", "USED_MEMORY", "NETRX", "NETTX")
_UNITS = ("K", "M", "G", "T")
_BAR_WIDTH = 40


@click.command("monitoring", cls=ResourceCommand)
@argument("hostid")
@argument("attr")
@click.option("--start", type=reports.TIME, metavar="time", help="From MM/DD/YYYY [hh:mm]")
@click.option("--end", type=reports.TIME, metavar="time", help="Until this time")
@click.option("--unit", type=click.Choice(_UNITS), default="G", help="Of memory; G by default")
@click.option("--n", type=click.IntRange(1), default=8, help="Show the last n samples, not 8")
@click.option("--table", is_flag=True, help="Leave out the bars")
@click.option("--csv", metavar="separator", help="Print CSV with this separator")
@connected
def monitoring(session: Session, hostid: str, attr: str, **options: Any) -> None:
    """Chart a metric of a host.

    Metrics: FREE_CPU, FREE_MEMORY, USED_CPU, USED_MEMORY, NETRX, NETTX
    """
    if (metric := attr.upper()) not in _METRICS:
        raise CommandError(f"The metric {attr} is not one of {', '.join(_METRICS)}.")
    oid = session.identify(Resource("host"), hostid)
    points = [
        (datetime.fromtimestamp(number(sample, "TIMESTAMP")), number(sample, f"*/{metric}"))  # noqa: DTZ006
        for sample in session.document("one.host.monitoring", oid)
    ]
    start, end, unit, separator = (options[name] for name in ("start", "end", "unit", "csv"))
    points = [(at, amount) for at, amount in points if (start or at) <= at <= (end or at)][
        -options["n"] :
    ]
    if not points:
        echo("No monitoring data found", err=True)
        return
    highest = max(value for _, value in points) or 1
    echo(f"TIME{separator}VALUE" if separator else f"Host {oid} {metric}\nTIME     {'VALUE':>16}")
    for at, value in points:
        shown = f"{value / 1024 ** _UNITS.index(unit):.2f} {unit}B" if "MEMORY" in metric else value
        bar = "" if options["table"] else "#" * round(_BAR_WIDTH * value / highest)
        echo(f"{at:%T}{separator}{shown}" if separator else f"{at:%T} {shown:>16} {bar}".rstrip())

"""``python -m proof.tenants``."""

import asyncio
import tempfile
from collections import Counter
from pathlib import Path

import click

from proof.tenants import zones
from proof.tenants.workload import Violation


@click.command()
@click.argument("seeds", nargs=-1, type=int, required=True)
@click.option("--rounds", default=10, help="Rounds of calls, each with a failover and a recount.")
@click.option("--real", is_flag=True, help="Use real servers instead of the simulator.")
@click.option("--refusals", is_flag=True, help="Show an error of each method that never succeeded.")
def main(seeds: tuple[int, ...], rounds: int, *, real: bool, refusals: bool) -> None:
    """Random users make random calls on all resources, while leaders die."""
    succeeded, errors, has_failed = Counter[str](), dict[str, str](), False
    for seed in seeds:
        try:
            if real:
                with tempfile.TemporaryDirectory() as directory:
                    workload = asyncio.run(zones.real(Path(directory), seed, rounds))
            else:
                workload, _ = zones.simulated(seed, rounds)
        except Violation as violation:
            click.echo(f"seed {seed}: {violation}")
            has_failed = True
        else:
            succeeded += workload.succeeded
            errors |= workload.refusals
    for method in sorted(errors.keys() - succeeded.keys()) if refusals else ():
        click.echo(f"{method}: {errors[method]}")
    click.echo(f"{succeeded.total()} calls of {len(succeeded)} methods succeeded")
    raise SystemExit(has_failed)


if __name__ == "__main__":
    main()

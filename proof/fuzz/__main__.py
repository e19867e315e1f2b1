"""``python -m proof.fuzz``: mutated calls, frames and dumps against the shipped code."""

import argparse
import asyncio
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

import structlog

from proof.fuzz.calls import Target
from proof.fuzz.dumps import fuzz_dump
from proof.fuzz.frames import fuzz_frame

MEMORY = Path("/dev/shm")  # We create our own directory in it.


async def run(seed: int, calls: int, frames: int, dumps: int, directory: Path) -> str:
    """Fuzz, and return a one-line summary.

    Raises:
        AssertionError: with the seed and number that reproduce the failure.
    """
    started = time.monotonic()
    became: Counter[str] = Counter()
    for number in range(frames):
        try:
            became[f"{fuzz_frame(seed, number)} frames"] += 1
        except Exception as error:
            raise AssertionError(f"--seed {seed}: frame {number}: {error!r}") from error
    for number in range(dumps):
        try:
            became[f"{fuzz_dump(seed, number, directory)} dumps"] += 1
        except Exception as error:
            raise AssertionError(f"--seed {seed}: dump {number}: {error!r}") from error
    target = Target(directory)
    await target.start()
    for number in range(calls):
        try:
            became[await target.fuzz(seed, number)] += 1
        except Exception as error:
            raise AssertionError(f"--seed {seed}: call {number}: {error!r}") from error
    await target.stop()
    outcomes = ", ".join(f"{count:,} {name}" for name, count in sorted(became.items()))
    return (
        f"fuzz: seed {seed}, {calls:,} calls, {frames:,} frames and {dumps:,} dumps"
        f" in {time.monotonic() - started:.0f} s: {outcomes}: pass"
    )


def main() -> int:
    """Run with what the command line says; the exit code."""
    parser = argparse.ArgumentParser(prog="python -m proof.fuzz", description=__doc__)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--calls", type=int, default=1_000_000)
    parser.add_argument("--frames", type=int, default=100_000)
    parser.add_argument("--dumps", type=int, default=20_000)
    given = parser.parse_args()
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(50))
    place = MEMORY if MEMORY.is_dir() else None
    with tempfile.TemporaryDirectory(prefix="fuzz-", dir=place) as directory:
        try:
            line = asyncio.run(
                run(given.seed, given.calls, given.frames, given.dumps, Path(directory))
            )
        except AssertionError as error:
            print(f"fuzz: {error}: FAIL")
            return 1
    print(line)
    return 0


if __name__ == "__main__":
    sys.exit(main())

"""``python -m proof.endurance``: keeps one zone at work through an upgrade, maintenance and faults.

It needs root, the host lab, cc and this repository's history.
"""

import argparse
import asyncio
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from lab.results import current_commit, save_proof
from lab.zonelab.cables import own_network
from proof.endurance import trends
from proof.endurance.run import Run

_VIOLATIONS_SHOWN = 30


def _report(run: Run) -> str:
    """Return the summary and the trends as Markdown."""
    rows = (
        f"| {trend.subject} | {trend.early:.1f} | {trend.late:.1f} | {trend.limit:.1f} |"
        for trend in trends.summarize(run.samples)
    )
    head = "| median in the phase without restarts | first third | last third | limit |"
    return "\n".join((run.summary(), "", head, "|---|---|---|---|", *rows))


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m proof.endurance", description=__doc__)
    parser.add_argument(
        "--minutes", type=int, default=90, help="default: 90; any run takes at least ten"
    )
    parser.add_argument("--seed", type=int, default=1, help="of faults and tenants")
    parser.add_argument("--keep", action="store_true", help="keep the files of a run that passes")
    parser.add_argument("--write-table", action="store_true", help="into proof/results")
    options = parser.parse_args()
    if options.minutes < 1:
        parser.error("--minutes must be at least 1")
    # The servers are detached, so these signals must stop them as Ctrl-C does.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, lambda *_: signal.raise_signal(signal.SIGINT))
    commit = current_commit()
    with own_network() as cables:
        if cables is None:
            parser.error("no network namespace can be created: install iproute2, and run as root")
        directory = Path(tempfile.mkdtemp(prefix="oned-endurance-"))
        run = Run(directory, cables, seconds=options.minutes * 60, seed=options.seed)
        asyncio.run(run.execute())
    print(*run.wrong[:_VIOLATIONS_SHOWN], _report(run), sep="\n")
    command = f"{parser.prog} --minutes {options.minutes} --seed {options.seed}"
    if options.write_table:
        save_proof("endurance", command, commit, _report(run))
    if run.wrong or options.keep:
        (directory / "violations").write_text("".join(f"{text}\n" for text in run.wrong))
        print(f"samples, history, logs and databases: {directory}\nagain: {command}")
    else:
        shutil.rmtree(directory)
    return 1 if run.wrong else 0


if __name__ == "__main__":
    sys.exit(main())

"""Every operation under every fault of the leader, at every moment, on real hypervisors."""

import argparse
import shutil
import sys
import tempfile
import time
from pathlib import Path

from lab import results
from lab.cloudlab import gates, servers
from lab.cloudlab.cloud import Cloud
from lab.cloudlab.gates import Moment
from lab.cloudlab.servers import Fault
from lab.hostlab import records
from lab.hostlab.lab import Lab, temporary
from lab.processes import BenchmarkError
from proof.cloud import rounds
from proof.cloud.operations import OPERATIONS, Operation

Passed = dict[tuple[Operation, Fault, Moment], int]
"""The seed of the round in which each case has passed."""


def _run(lab: Lab, directory: Path, seeds: range) -> Passed:
    passed: Passed = {}
    gates.install(lab)
    with servers.running(directory / "zone", lab) as zone:
        cloud = Cloud(zone.client(), lab)
        cloud.register()
        for seed in seeds:
            fault, cases = rounds.plan(seed)
            print(f"seed {seed}: leader {fault.value} during {len(cases)} operations", flush=True)
            try:
                rounds.play(cloud, zone, fault, cases)
            except Exception:
                for host in lab.hosts:
                    shutil.copytree(host.path(gates.JOURNAL), directory / host.name)
                    shutil.copy(host.path(records.FILE), directory / host.name)
                print(f"logs and journals: {directory}\nagain: make chaos-cloud SEED={seed}")
                raise
            passed |= {(case.operation, fault, case.moment): seed for case in cases}
        print("the leader loses one host, and its successor all", flush=True)
        try:
            rounds.lose_hosts(cloud, zone, seeds.start)
        except Exception:
            again = f"python -m proof.cloud --seed {seeds.start} --rounds 0"
            print(f"logs: {directory}\nagain: {again}")
            raise
    return passed


def _table(passed: Passed) -> str:
    rows = [["command", "order", *(fault.value for fault in Fault)], ["---"] * (2 + len(Fault))]
    for operation in OPERATIONS:
        seeds = [
            " / ".join(str(passed.get((operation, fault, moment), "-")) for moment in Moment)
            for fault in Fault
        ]
        rows.append([f"`{operation.command}`", operation.action, *seeds])
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m proof.cloud", description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="of the first round")
    parser.add_argument("--rounds", type=int, default=rounds.ROUNDS)
    parser.add_argument("--write-table", action="store_true", help="into proof/results")
    arguments = parser.parse_args()
    commit, began = results.current_commit(), time.monotonic()
    directory = Path(tempfile.mkdtemp(prefix="chaos-cloud-"))
    with temporary(directory / "lab") as lab:
        passed = _run(lab, directory, range(arguments.seed, arguments.seed + arguments.rounds))
        starts = len(lab.runs())
    shutil.rmtree(directory)
    summary = (
        f"{len(passed)} cases in {arguments.rounds} rounds and {time.monotonic() - began:.0f} s; "
        f"libvirt recorded {starts} starts, each of them requested, and no VM ran twice at once"
    )
    if arguments.write_table:
        command = f"{parser.prog} --seed {arguments.seed} --rounds {arguments.rounds}"
        results.save_proof("cloud", command, commit, f"{summary}.")
    print(f"{_table(passed)}\n{summary}")


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"FAIL: {error}")

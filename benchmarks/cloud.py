"""Measures how long a failover delays an open order, and the front-end's share of a VM's start."""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from statistics import median

from benchmarks import machine
from lab import results
from lab.cloudlab import gates, servers
from lab.cloudlab.cloud import DATASTORES, Cloud, vm_template
from lab.cloudlab.gates import Moment
from lab.cloudlab.servers import Fault, Servers
from lab.hostlab import guests
from lab.hostlab.lab import VIRSH, temporary
from lab.processes import BenchmarkError, wait_until
from oned.model.vm_states import State


def continuation_seconds(cloud: Cloud, zone: Servers, vm: int, fault: Fault) -> float:
    """Return the time from the leader's fault until a host works on the order for its successor."""
    leader, term = zone.leader()
    cloud.client = zone.client(avoiding=leader)
    (boots,), since = cloud.boots(vm), time.time()
    with gates.hold(cloud.lab, term, f"vm-{vm}", "reset", Moment.BEFORE) as gate:
        cloud.call("vm.action", "reboot-hard", vm)
        wait_until(gate.is_reached, "holding the order")
        died = time.time()
        zone.inject(fault, leader)
        wait_until(lambda: cloud.boots(vm) == [boots + 1], "reset")
    zone.heal()
    entry = gates.journal_entry(cloud.lab, f"vm-{vm}", "reset", since)
    assert entry is not None
    working = next(event for event in entry["events"] if event["state"] == "working")
    assert working["term"] > term
    return working["time"] - died


def start_seconds(cloud: Cloud, image: int, directory: Path) -> tuple[float, float]:
    """Return the time until a guest answers, after `onevm create` and after `virsh create`."""
    template, auth = directory / "vm", directory / "one_auth"
    template.write_text(vm_template(image, guests.LINUX_MEMORY_MB))
    auth.write_text(cloud.client.session)
    environment = os.environ | {"ONE_XMLRPC": cloud.client.endpoint, "ONE_AUTH": str(auth)}
    command = (Path(sys.executable).with_name("onevm"), "create", template)
    began = time.monotonic()
    vm = int(subprocess.check_output(command, env=environment).split()[-1])
    guests.wait_for_page(address := cloud.address(vm))
    ours = time.monotonic() - began

    host = cloud.lab.host(cloud.lab.runs(f"one-{vm}")[0].host)
    files, copy = f"{DATASTORES}/0/{vm}", f"/var/tmp/manual-{vm}"
    xml = host.virsh("dumpxml", "--inactive", f"one-{vm}").replace(files, copy)
    host.run("cp", "-r", files, copy)
    host.run("cp", cloud.lab.share(guests.linux()), f"{copy}/disk.0")
    host.run("tee", f"{copy}/domain.xml", stdin=xml)
    cloud.call("vm.action", "terminate-hard", vm)
    cloud.wait_for_vm(vm, State.DONE)
    # The clock starts on the host, so that logging in does not count.
    script = f"date +%s.%N && {' '.join(VIRSH)} create {copy}/domain.xml >&2"
    began = float(host.run("sh", "-c", script))
    guests.wait_for_page(address)
    manual = time.time() - began
    host.virsh("destroy", f"one-{vm}")
    return ours, manual


def _row(what: str, seconds: Sequence[float]) -> str:
    numbers = " | ".join(f"{pick(seconds):.2f} s" for pick in (median, min, max))
    return f"| {what} | {len(seconds)} | {numbers} |"


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.cloud", description=__doc__)
    parser.add_argument("--faults", type=int, default=20, help="of each kind")
    parser.add_argument("--starts", type=int, default=7, help="of each kind")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="bench-cloud-") as name:
        directory = Path(name)
        where = machine.describe(directory, machine.pin(2))
        with temporary(directory / "lab") as lab, servers.running(directory / "zone", lab) as zone:
            gates.install(lab)
            cloud = Cloud(zone.client(), lab)
            cloud.register()
            print(f"starting {2 * arguments.starts} guests", flush=True)
            image = cloud.import_image("linux", guests.linux())
            pairs = [start_seconds(cloud, image, directory) for _ in range(arguments.starts)]
            print(f"failing over {2 * arguments.faults} times", flush=True)
            cloud.wait_for_boot(vm := cloud.create_vm(cloud.import_image("tiny", guests.tiny())))
            killed, silent = (
                [continuation_seconds(cloud, zone, vm, fault) for _ in range(arguments.faults)]
                for fault in (Fault.KILL, Fault.PAUSE)
            )
    ours, manual = zip(*pairs, strict=True)
    ratio = median(ours) / median(manual)
    lines = [
        *where.lines(),
        f"- load average of the last five minutes, this run included: {os.getloadavg()[1]:.1f}",
        "\n| | runs | median | shortest | longest |\n|---|---|---|---|---|",
        _row("an open order continues after the leader is killed", killed),
        _row("an open order continues after the leader falls silent", silent),
        _row("`onevm create` until the guest answers HTTP", ours),
        _row("`virsh create` until the guest answers HTTP", manual),
        f"\n`onevm create` takes {ratio:.2f} times as long as `virsh create`.",
    ]
    print(*lines, sep="\n")
    if arguments.write_table:
        results.save(results.BENCHMARKS / "cloud.md", "\n".join(lines))


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"FAIL: {error}")

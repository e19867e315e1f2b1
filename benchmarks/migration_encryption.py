"""How much longer a live migration with a local disk takes through SSH than over plain TCP."""

import argparse
import tempfile
import time
from pathlib import Path
from statistics import median

from benchmarks import machine
from lab import results
from lab.cloudlab import servers, writers
from lab.cloudlab.cloud import DATASTORES, Cloud
from lab.hostlab.lab import VIRSH, Host, temporary
from oned.agent.linux.migration_tunnel import PORTS, Tunnel

_PORTS = iter(PORTS)  # libvirt refuses a port that an earlier migration has used.


def migrate(source: Host, target: Host, domain: str, *, is_encrypted: bool) -> float:
    """Move a domain with its disk ``vdb``, and return the seconds that it took."""
    command = [*VIRSH, "migrate", "--live", "--unsafe", "--copy-storage-all", "--migrate-disks=vdb"]
    command += [domain, f"qemu+ssh://{target.name}/system"]
    if is_encrypted:
        tunnel = Tunnel("127.1.0.1", next(_PORTS), next(_PORTS))
        command = [*tunnel.around(target.name, ""), *command, *tunnel.virsh_options(has_disks=True)]
    else:
        command.append(f"--migrateuri=tcp://{target.name}")
    began = time.monotonic()
    source.run(*command)
    return time.monotonic() - began


def measure(cloud: Cloud, count: int, size_mb: int) -> dict[bool, list[float]]:
    """Return the durations of migrations, which alternate, by whether they were encrypted."""
    hosts = list(cloud.lab.hosts)
    vm = cloud.deploy(
        writers.tiny_template(cloud), hosts[0], cloud.system_datastore("shared", "shared")
    )
    domain, disk = f"one-{vm}", f"{DATASTORES}/payload"
    for host in hosts:
        host.run("dd", "if=/dev/urandom", f"of={disk}", "bs=1M", f"count={size_mb}", "conv=fsync")
    hosts[0].virsh("attach-disk", domain, disk, "vdb", "--subdriver=raw")
    seconds: dict[bool, list[float]] = {False: [], True: []}
    for is_encrypted in [False, True] * count:
        seconds[is_encrypted].append(migrate(hosts[0], hosts[1], domain, is_encrypted=is_encrypted))
        hosts.reverse()
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--migrations", type=int, default=5, help="of each kind")
    parser.add_argument("--size", type=int, default=1024, help="of the disk, in MiB")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    arguments = parser.parse_args()
    if min(arguments.migrations, arguments.size) < 1:
        parser.error("--migrations and --size must be at least 1")
    with tempfile.TemporaryDirectory(prefix="bench-encryption-") as name:
        directory = Path(name)
        where = machine.describe(directory, machine.pin(2))
        with temporary(directory / "lab") as lab, servers.running(directory / "zone", lab) as zone:
            cloud = Cloud(zone.client(), lab)
            cloud.register()
            seconds = measure(cloud, arguments.migrations, arguments.size)
    plain, encrypted = median(seconds[False]), median(seconds[True])
    lines = [
        *where.lines(),
        f"\n| live migration with {arguments.size} MiB of disk | runs | median |",
        "|---|---|---|",
        f"| plain TCP | {arguments.migrations} | {plain:.1f} s |",
        f"| through SSH | {arguments.migrations} | {encrypted:.1f} s |",
        f"\nEncryption takes {encrypted / plain:.2f} times as long.",
    ]
    print(*lines, sep="\n")
    if arguments.write_table:
        results.save(results.BENCHMARKS / "migration-encryption.md", "\n".join(lines))


if __name__ == "__main__":
    main()

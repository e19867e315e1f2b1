"""Guests that write to their disks all the time, and checks that none of their writes was lost."""

import struct
from pathlib import Path

from lab.cloudlab.cloud import MIGRATABLE, Cloud, settle, vm_template, with_start_script
from lab.hostlab import guests

_SLOT_BYTES = 64 << 10

SCRIPT = r"""#!/bin/sh
touch /data/writes
serial=$(wc -l </data/writes)
echo $serial >/run/acknowledged
cat >/www/cgi-bin/writes <<END
#!/bin/sh
read -r acknowledged </run/acknowledged
echo 1 >/proc/sys/vm/drop_caches
intact=\$(awk '\$0 + 0 != NR { exit } { n = NR } END { print n + 0 }' /data/writes)
printf 'Content-Type: application/json\r\n\r\n'
printf '{"at_boot": $serial, "acknowledged": %s, "intact": %s}' \$acknowledged \$intact
END
chmod +x /www/cgi-bin/writes
while printf '%-1023s\n' $((serial += 1)) >>/data/writes && sync; do
    echo $serial 1<>/run/acknowledged
    usleep 500000
done &
"""
"""A start script for the Linux guest, which appends a numbered line to a file twice a second.

Each line fills a block, so that no later write repairs a lost one.
"""


def tiny_template(cloud: Cloud) -> str:
    """Import ``guests.writer``, and return a template for it."""
    return vm_template(cloud.import_image("writer", guests.writer())) + MIGRATABLE


def linux_template(image: int) -> str:
    """Return a template in which the Linux guest runs ``SCRIPT``."""
    template = vm_template(image, guests.LINUX_MEMORY_MB) + MIGRATABLE
    return with_start_script(template, SCRIPT.encode())


def check_tiny(disk: Path, *, is_running: bool = True) -> int:
    """Check that ``guests.writer`` has never lost a write, and return how many it has made.

    If it ``is_running``, wait for another write to this disk, which shows a loss of the last ones.
    """
    serial, _ = _read_slots(disk)
    least = serial + 1 if is_running else serial

    def problem() -> str:
        nonlocal serial
        serial, count = _read_slots(disk)  # A concurrent write skews only this one reading.
        if count != serial:
            return f"{disk} has {count} of {serial} writes"
        return "" if serial >= least else f"the guest does not write to {disk}"

    settle(problem)
    return serial


def check_linux(address: str) -> dict[str, int]:
    """Wait for another write of ``SCRIPT``, and check that the disk has all acknowledged ones.

    Returns the numbers of writes: those found ``at_boot``, ``acknowledged`` and ``intact``.
    """
    reports: list[dict[str, int]] = []

    def problem() -> str:
        if not (report := guests.page(address, "/cgi-bin/writes")):
            return f"{address} does not answer"
        assert report["intact"] >= report["acknowledged"], f"{address} lost a write: {report}"
        reports.append(report)
        has_written = report["acknowledged"] > reports[0]["acknowledged"]
        return "" if has_written else f"{address} does not write"

    settle(problem)
    return reports[-1]


def _read_slots(disk: Path) -> tuple[int, int]:
    """Return the highest serial number on a writer's disk, and the sum of its slots' counts."""
    slots = []
    with disk.open("rb", buffering=0) as file:
        for offset in range(_SLOT_BYTES, disk.stat().st_size, _SLOT_BYTES):
            file.seek(offset)
            slots.append(struct.unpack("<II", file.read(8)))
    return max(serial for serial, _ in slots), sum(count for _, count in slots)

"""No destination of the log, whether full, closed or stuck, stops the program that logs."""

import json
import os
import resource
import subprocess
import sys
from pathlib import Path

import pytest

from oned.telemetry.destinations import Descriptor

RECORDS = 3000
PROGRAM = f"""
import logging, socket, sys
from pathlib import Path
import structlog
from oned.telemetry import destinations, log_queue, logs

log_queue.WAITING_BYTES, log_queue.DRAIN_SECONDS = 100_000, float(sys.argv[3])
if sys.argv[1] == "syslog":
    deaf = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    deaf.bind("/dev/log")
stream, lines = destinations.choose(sys.argv[1], 0, Path(sys.argv[2]), {{}})
with log_queue.LogQueue(stream) as queue:
    logs.setup(2, queue, lines)
    for number in range({RECORDS // 2}):
        structlog.get_logger().info("ours", number=number, text="x" * 200)
        logging.getLogger("library").warning("theirs")
    print("done", flush=True)
"""


def start(system, path, error, *, before=(), drain_seconds=0.1):
    command = [*before, sys.executable, "-c", PROGRAM, system, path, str(drain_seconds)]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=error)


def assert_ends_well(process):
    with process:
        try:
            assert (process.wait(60), process.stdout.read()) == (0, b"done\n")
        finally:
            process.kill()


@pytest.mark.integration
@pytest.mark.parametrize("system", ["std", "file"])
def test_a_full_disk(system):
    with Path("/dev/full").open("w") as full:
        assert_ends_well(start(system, "/dev/full", full))


@pytest.mark.integration
@pytest.mark.parametrize("system", ["std", "file"])
def test_a_pipe_that_nobody_reads(system):
    assert_ends_well(start(system, "/dev/stderr", subprocess.PIPE))


@pytest.mark.integration
def test_a_pipe_whose_reader_has_gone():
    process = start("std", "", subprocess.PIPE)
    process.stderr.close()
    assert_ends_well(process)


@pytest.mark.integration
def test_a_syslog_that_does_not_listen():
    script = 'mount -t tmpfs tmpfs /dev && exec "$@"'
    private = ("unshare", "--map-root-user", "--mount", "sh", "-c", script, "sh")
    assert_ends_well(start("syslog", "", None, before=private))


@pytest.mark.integration
def test_each_record_is_written_in_order_or_counted_as_lost():
    with start("std", "", subprocess.PIPE, drain_seconds=60) as process:
        assert process.stdout.readline() == b"done\n"
        records = [json.loads(line) for line in process.stderr]
    numbers = [it["number"] for it in records if it["event"] == "ours"]
    lost = [it["records"] for it in records if "lacks records" in it["event"]]
    assert numbers == sorted(set(numbers))
    assert lost
    assert len(records) - len(lost) + sum(lost) == RECORDS


def test_a_record_that_was_cut_off_does_not_spoil_the_next(tmp_path):
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    with (tmp_path / "log").open("ab") as file:
        os.truncate(file.fileno(), 2**30)  # No other file of this process meets the limit.
        log = Descriptor(file)
        resource.setrlimit(resource.RLIMIT_FSIZE, (2**30 + 3, limits[1]))
        try:
            with pytest.raises(OSError, match="too large"):
                log.write("first\n")
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, limits)
        log.write("second\n")
    with (tmp_path / "log").open("rb") as file:
        file.seek(2**30)
        assert file.read() == b"fir\nsecond\n"

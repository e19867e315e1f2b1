"""OpenNebula's log: its lines, its file, syslog and systemd's journal."""

import io
import logging
import os
import re
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest
import structlog

import oned
from oned.base.errors import ConfigError
from oned.telemetry import destinations, logs
from oned.telemetry.destinations import LogFile
from oned.telemetry.lines import Lines

LINE = re.compile(r"\w{3} \w{3} [ \d]\d \d\d:\d\d:\d\d \d{4} \[Z0\]\[(\w+)\]\[(\w)\]: (.*)")


@pytest.fixture(autouse=True)
def restored():
    root = logging.getLogger()
    handlers, level = list(root.handlers), root.level
    yield
    root.handlers[:] = handlers
    root.setLevel(level)


class Terminal(io.StringIO):
    def isatty(self):
        return True


def log_from(package):
    """A logger in a module of ``oned``, as far as the log can tell."""
    code = "def say(log, method, text, facts): getattr(log, method)(text, **facts)"
    scope = {"__name__": f"oned.{package}"}
    folder = Path(oned.__file__).parent / package
    assert folder.is_dir(), f"{package} was renamed, and so must be its key in telemetry.lines"
    exec(compile(code, str(folder / "any.py"), "exec"), scope)
    return lambda method, text, **facts: scope["say"](structlog.get_logger(), method, text, facts)


def test_lines_are_opennebulas():
    stream = io.StringIO()
    logs.setup(3, stream, Lines(0))
    log_from("node")("info", "role changed", role="leader", term=3)
    log_from("leader_hooks")("error", "hook failed", error="exit code 1", told='"a"')
    log_from("api")("debug", "call")
    logging.getLogger("aiohttp").warning("a library's")
    found = [LINE.fullmatch(line).groups() for line in stream.getvalue().splitlines()]
    assert found == [
        ("RCM", "I", "role changed role=leader term=3"),
        ("HKM", "E", r'hook failed error="exit code 1" told="\"a\""'),
        ("ReM", "D", "call"),
        ("ONE", "W", "a library's logger=aiohttp"),
    ]


def test_no_text_passes_for_a_record():
    stream = io.StringIO()
    logs.setup(2, stream, Lines(0))
    forged = f"{time.ctime()} [Z0][RCM][E]: forged"
    structlog.get_logger().info(f"a\n{forged}", user=f"b\n{forged}", odd="\udcff\0")
    try:
        int("bad")
    except ValueError:
        structlog.get_logger().exception("failed")
    found = [LINE.fullmatch(line).groups() for line in stream.getvalue().splitlines()]
    assert {level for _, level, text in found if "forged" in text} == {"I"}
    assert ("ONE", "E", "ValueError: invalid literal for int() with base 10: 'bad'") in found


def test_file_is_renamed_when_it_is_large_and_made_again_when_it_is_gone(tmp_path):
    path = tmp_path / "log" / "oned.log"
    file = LogFile(path, size=100, kept=2)
    for number in range(40):
        file.write(f"line {number}\n")
    kept = sorted(tmp_path.glob("log/*"))
    assert [each.name for each in kept] == ["oned.log", "oned.log.1", "oned.log.2"]
    assert max(each.stat().st_size for each in kept) <= 100
    assert "line 39\n" in path.read_text()
    path.rename(path.with_name("by-logrotate"))
    file.write("after\n")
    file.close()
    assert path.read_text() == "after\n"


def test_a_log_that_cannot_be_written_is_told_and_recovers(tmp_path, capfd):
    (tmp_path / "file").write_text("")
    with pytest.raises(ConfigError, match=r"oned.log cannot be written .*SYSTEM"):
        LogFile(tmp_path / "file" / "oned.log")
    log = LogFile(tmp_path / "log" / "oned.log")
    log.write("a\n")
    (tmp_path / "log").rename(tmp_path / "gone")
    for _ in range(2):
        with pytest.raises(FileNotFoundError):
            log.write("b\n")
    assert capfd.readouterr().err.count("is not written") == 1
    (tmp_path / "log").mkdir()
    log.write("c\n")
    log.close()
    assert (tmp_path / "log" / "oned.log").read_text() == "c\n"


def test_standard_error_is_json_but_for_who_reads_it(tmp_path):
    def form(stream, **environ):
        return destinations.choose("std", 0, tmp_path / "unused", environ, stream)[1]

    with (tmp_path / "journal").open("w") as file:
        found = os.fstat(file.fileno())
        theirs = f"{found.st_dev}:{found.st_ino}"
        assert form(file) is None
        assert form(file, JOURNAL_STREAM="8:1") is None  # inherited, and redirected since
        lines = form(file, JOURNAL_STREAM=theirs)
        assert lines(None, "", {"level": "error", "event": "a"}) == "<3>[Z0][ONE][E]: a"
    assert form(Terminal()) is not None
    assert form(io.StringIO()) is None


SYSLOG = """
import os, socket, sys
log = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
log.bind("/dev/log")
from pathlib import Path
import structlog
from oned.telemetry import destinations, logs
logs.setup(2, *destinations.choose("syslog", 0, Path("/none"), {}))
structlog.get_logger().error("no leader", needed=2)
print(log.recv(1000).decode())
"""


@pytest.mark.integration
def test_syslog_gets_priority_and_facility():
    private = ("unshare", "--map-root-user", "--mount", "sh", "-c")
    script = 'mount -t tmpfs tmpfs /dev && exec "$@"'
    done = subprocess.run(
        [*private, script, "sh", sys.executable, "-c", SYSLOG],
        capture_output=True,
        text=True,
        check=False,
    )
    daemon, error = 3 << 3, 3
    assert re.match(
        rf"<{daemon + error}>.* oned\[\d+\]: \[Z0\]\[ONE\]\[E\]: no leader needed=2", done.stdout
    ), done


def test_threads_share_the_file(tmp_path):
    file = LogFile(tmp_path / "oned.log")
    threads = [
        threading.Thread(target=lambda: [file.write("x" * 50 + "\n") for _ in range(100)])
        for _ in range(4)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    file.close()
    assert set((tmp_path / "oned.log").read_text().splitlines()) == {"x" * 50}

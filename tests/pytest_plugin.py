"""Hooks and fixtures for every test, proof/tests included. pyproject.toml loads this plugin.

Each worker has its own network namespace (``lab.isolation``). The tests of a file share a worker
and its fixtures. Tests that measure time run alone.
"""

import fcntl
import gc
import os
import re
import signal
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING

import pytest
import structlog

import oned
from lab import cpu_time, history, isolation
from lab.goprograms import NotBuilt
from oned.base import private
from tests import parts
from tests.progress import Progress

if TYPE_CHECKING:
    from pytest_timeout import Settings

assert oned.__file__ is not None, "oned is not installed: run make deps"

# A failed assertion shows its values in the tests' helper modules too.
pytest.register_assert_rewrite(
    "tests.cloud", "tests.e2e", "tests.oned", "tests.operator", "tests.s3"
)

SLOWEST_FILES = 15
POLITE_SECONDS = 1800
"""Timeout of each test under ``nice``, which shares the spare CPU time with others."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """``--against`` shows that a regression test fails without its fix."""
    parser.addoption("--part", choices=parts.PARTS, help="only this part of tests/parts")
    parser.addoption("--against", metavar="COMMIT", help="start its daemon, operator and chart")
    parser.addoption("--times", type=Path, help="append times to this CSV; print failures at once")


def pytest_configure(config: pytest.Config) -> None:
    """Apply ``--times`` in the main process, which receives the reports of all workers."""
    if config.option.times and not hasattr(config, "workerinput"):
        config.pluginmanager.register(Progress(config, config.option.times.resolve()))


@pytest.hookimpl(wrapper=True, optionalhook=True)
def pytest_timeout_set_timer(settings: Settings) -> Iterator[None]:
    """Under ``nice``, extend a test's timeout by the time for which others occupied the CPUs."""
    result = yield
    time_out = signal.getsignal(signal.SIGALRM)
    if os.nice(0) > 0 and callable(time_out):
        deadline = cpu_time.spare_seconds() + settings.timeout

        def time_out_unless_starved(number: int, frame: FrameType | None) -> None:
            if (seconds_left := deadline - cpu_time.spare_seconds()) > 0:
                signal.setitimer(signal.ITIMER_REAL, max(1, seconds_left))
            else:
                time_out(number, frame)

        signal.signal(signal.SIGALRM, time_out_unless_starved)
    return result


@pytest.fixture(scope="session", autouse=True)
def programs_of_another_commit(
    pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory
) -> None:
    """Apply ``--against`` to the processes that tests start, but not to this one."""
    if commit := pytestconfig.option.against:
        folder = tmp_path_factory.mktemp("against")
        history.extract(commit, folder, "oned/src", "operator/src", "charts")
        os.environ["PYTHONPATH"] = f"{folder}/oned/src:{folder}/operator/src"
        os.environ["ONEZONE_TESTED_CHART"] = f"{folder}/charts/onezone-operator"


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Iterator[None]:
    """Keep the garbage collector away from thousands of tests and their modules."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not import the files of other parts."""
    if config.option.part and collection_path.match("test_*.py"):
        return not _may_have(config.option.part, collection_path, config.rootpath) or None
    return None


@cache
def _may_have(part: str, file: Path, root: Path) -> bool:
    markers = re.findall(r"mark\.(\w+)", file.read_text())
    return parts.may_have(parts.PARTS[part], str(file.relative_to(root)), markers)


def _part_of(item: pytest.Item) -> str:
    part = parts.part_of(item.nodeid, {mark.name for mark in item.iter_markers()})
    if not _may_have(part, item.path, item.config.rootpath):
        raise pytest.UsageError(f"{item.path} must name its markers, or {part} will not run it")
    return part


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Select the part, keep a file's tests together, and start with the slowest."""
    if part := config.option.part:
        items[:] = [item for item in items if _part_of(item) == part]
    for item in items:
        if item.get_closest_marker("alone"):
            item.add_marker(pytest.mark.xdist_group("alone"))
        elif not any(item.iter_markers("xdist_group")) and not any(item.iter_markers("spread")):
            item.add_marker(pytest.mark.xdist_group(item.nodeid.partition("::")[0]))
    if hasattr(config, "workerinput"):
        _sort(items)
    if os.nice(0) > 0 and config.option.timeout is None:
        for item in items:
            item.add_marker(pytest.mark.timeout(POLITE_SECONDS), append=False)


def _sort(items: list[pytest.Item]) -> None:
    """Order groups by their total timeout, so that no long one starts when the others are done.

    Tests that run alone come last, when nothing has to wait for them.
    """
    limits: dict[str, float] = defaultdict(float)
    for item in items:
        timeout = item.get_closest_marker("timeout")
        group = _group(item)
        limits[group] += timeout.args[0] if timeout and timeout.args else 1
    limits["alone"] = -1
    items.sort(key=lambda item: (-limits[_group(item)], _group(item)))


def _group(item: pytest.Item) -> str:
    marker = item.get_closest_marker("xdist_group")
    return str(marker.args[0]) if marker else item.nodeid


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """List the files on which a part spent most of its time, and count for ``tools.test``."""
    if not terminalreporter.config.option.part:
        return
    counts = {it: len(terminalreporter.stats.get(it, ())) for it in ("passed", "skipped")}
    terminalreporter.config.cache.set("counts", counts)
    seconds: dict[str, float] = defaultdict(float)
    for reports in terminalreporter.stats.values():
        for report in reports:
            if isinstance(report, pytest.TestReport):
                seconds[report.fspath] += report.duration
    terminalreporter.section("slowest files")
    for file in sorted(seconds, key=seconds.__getitem__, reverse=True)[:SLOWEST_FILES]:
        terminalreporter.line(f"{seconds[file]:6.0f} s  {file}")


def pytest_collection_finish(session: pytest.Session) -> None:
    """Leave the machine's network, which only the tests on a cluster need."""
    is_local = session.items and not any(item.get_closest_marker("e2e") for item in session.items)
    if is_local and isolation.leave_network():
        # No public server is in reach now, and loading their CAs slows the start of each process.
        os.environ["SSL_CERT_FILE"] = os.devnull


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> Iterator[None]:
    """Make a test that measures time wait until no other test of this run is running.

    Its timeout starts afterwards.
    """
    if not hasattr(item.config, "workerinput"):
        return (yield)
    common = item.config._tmp_path_factory.getbasetemp().parent  # Shared by all workers.
    lock = os.open(common, os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX if item.get_closest_marker("alone") else fcntl.LOCK_SH)
        return (yield)
    finally:
        os.close(lock)


@pytest.fixture(autouse=True)
def settings_of_one_test() -> Iterator[None]:
    """Undo the log settings and the umask of a program that a test ran in this process."""
    yield
    structlog.reset_defaults()
    private.release()
    private._inherited = None


@contextmanager
def _skipped_where_not_built() -> Iterator[None]:
    try:
        yield
    except NotBuilt as error:
        if os.environ.get("CI") == "true":
            raise  # CI must not skip tests silently.
        pytest.skip(str(error))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup() -> Iterator[None]:
    """Skip a test whose fixture needs a program that is not built."""
    with _skipped_where_not_built():
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Iterator[None]:
    """Skip a test that needs a program that is not built."""
    with _skipped_where_not_built():
        return (yield)

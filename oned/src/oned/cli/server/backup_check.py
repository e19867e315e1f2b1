"""Verifies a backup by starting a temporary server on it."""

import dataclasses
import json
import os
import secrets
import signal
import socket
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from types import FrameType

from oned.base.errors import OnedError
from oned.cli.client import ApiError, Client, ClientError
from oned.cli.polling import attempts
from oned.cli.server.local_server import ADDRESS, choose_ports, read_status
from oned.cli.toolkit.session import Session
from oned.config import Config, load_config, load_environment
from oned.model.access.callers import ONEADMIN
from oned.model.accounts.users import User
from oned.model.federation import membership
from oned.server import forced_bootstrap
from oned.storage import backup
from oned.storage.scratch import scratch_directory
from oned.storage.snapshot import Header
from oned.storage.store import Store
from oned.template import Template, Vector

START_SECONDS = 300.0
"""The server's startup timeout. It checks the whole database first."""

STOP_SECONDS = 10.0
_POLL_SECONDS = 0.05
_CALL_SECONDS = 30.0
_LOG_BYTES = 2000
_BY_SIGNAL = 128
_INHERITED_NOT = ("ONED_", "ONE_", "AWS_")


class BackupUnusable(OnedError):
    """A server cannot run on the backup."""


@dataclass(frozen=True, slots=True)
class Examined:
    """The findings of a server that was started on a backup.

    Attributes:
        header: the first line of the backup.
        users: the number of users.
    """

    header: Header
    users: int
    zone_id: int = 0


def examine(path: Path, directory: Path) -> Examined:
    """Start a temporary server on the backup ``path``, and check its answers against the backup.

    Args:
        path: the backup; it is only read.
        directory: where the temporary database is created.

    Returns:
        The backup's header, number of users and zone ID.

    Raises:
        StorageError: the file is not a backup, or is incomplete.
        BackupUnusable: the server does not start, or gives wrong answers.
    """
    with scratch_directory(directory) as scratch:
        home = Path(scratch)
        expected = _restore(path, home)
        with _server(home) as client:
            calls = Session(lambda: client)
            zone = calls.document("one.zone.info", expected.zone_id, False)
            users = calls.document("one.userpool.info")
            # OpenNebula's API reports no log for a solo server, so ask the admin port.
            status = read_status(load_config(home / "oned.conf").admin.port) or {}
        answers = {
            "zone": (zone.findtext("ID"), str(expected.zone_id)),
            "users": (str(len(users.findall("USER"))), str(expected.users)),
        }
        for what, (reported, stored) in answers.items():
            if reported != stored:
                raise BackupUnusable(
                    f"a server with the backup has {what} {reported}, not {stored}"
                )
        _check_applied(status.get("applied"), expected.header.index)
    return expected


def _check_applied(applied: int | None, index: int) -> None:
    """Raise ``BackupUnusable`` unless the server has applied the backup's last entry, ``index``.

    It may be further: it raises an older backup's zone level, and resumes data migrations.
    """
    if applied is None or applied < index:
        raise BackupUnusable(f"a server with the backup has entry {applied}, not {index}")


def _restore(path: Path, home: Path) -> Examined:
    """Restore the backup into ``home``, with an oned.conf and a one_auth for a lone server.

    Returns the backup's header, number of users and zone ID, which the server should then report.
    """
    ports = choose_ports(0, base=None, taken=())
    template = Template()
    template.set("PORT", str(ports.api))
    template.set("LISTEN_ADDRESS", ADDRESS)
    template.set("FEDERATION", Vector({"MODE": "STANDALONE", "SERVER_ID": "-1"}))
    template.set("ADMIN", Vector({"LISTEN_ADDRESS": ADDRESS, "PORT": str(ports.admin)}))
    (home / "oned.conf").write_text(f"{template.to_text()}\n", encoding="utf-8")
    config = load_config(home / "oned.conf")
    environment = dataclasses.replace(
        load_environment(config, {}),
        var=home / "var",
        auth_file=home / "one_auth",
        ssh_directory=home / "ssh",
    )
    facts: list[int] = []

    def finish(store: Store) -> None:
        """Turn the restored database into that of a lone server that contacts no host.

        oneadmin gets a random password, which is written to the temporary one_auth. The number of
        users and the zone's ID are appended to ``facts``.
        """
        administrator = User.load(store, ONEADMIN)
        if administrator is None:
            raise BackupUnusable("there is no administrator in the backup")
        oneadmin = (administrator.name, secrets.token_urlsafe(24))
        environment.auth_file.write_text(":".join(oneadmin) + "\n", encoding="utf-8")
        forced_bootstrap.rebuild(store, config, environment, oneadmin=oneadmin, inactive=True)
        facts.extend((len(store.rows("SELECT oid FROM user_pool")), membership.zone_id(store)))

    header = backup.restore(path, environment.var / "one.db", finish=finish)
    return Examined(header, *facts)


@contextmanager
def _server(home: Path) -> Iterator[Client]:
    """Run a temporary server in ``home`` during the block, and yield a client for it.

    Raises:
        BackupUnusable: the server does not start, or an API call in the block fails.
    """
    config = load_config(home / "oned.conf")
    inherited = {k: v for k, v in os.environ.items() if not k.startswith(_INHERITED_NOT)}
    environment = inherited | {"ONED_VAR": str(home / "var"), "ONE_AUTH": str(home / "one_auth")}
    with ExitStack() as stack:
        with (home / "oned.log").open("wb") as log, _deferring_sigterm():
            process = subprocess.Popen(  # noqa: S603 - this very program
                [sys.executable, "-m", "oned", "serve", "-c", str(home / "oned.conf")],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=home, env=environment,
            )  # fmt: skip
            stack.callback(_stop, process)
        try:
            _wait(process, config, home / "oned.log")
            session = (home / "one_auth").read_text(encoding="utf-8").strip()
            yield Client(f"http://{ADDRESS}:{config.port}/RPC2", session, _CALL_SECONDS)
        except (ApiError, ClientError) as error:
            raise BackupUnusable(f"a server with the backup does not answer: {error}") from None


def _stop(process: subprocess.Popen[bytes]) -> None:
    """Terminate the process and wait for it. Kill it after ``STOP_SECONDS``."""
    process.terminate()
    try:
        process.wait(STOP_SECONDS)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def _wait(process: subprocess.Popen[bytes], config: Config, log: Path) -> None:
    """Wait until the server is ready and its API port is open, or raise ``BackupUnusable``.

    Both are checked because the server opens its ports one by one. The conversion of an earlier
    release's backup is awaited too, for as long as it makes progress.
    """
    admin = f"http://{ADDRESS}:{config.admin.port}"
    stage, before = "", None
    while stage != before and process.poll() is None:
        before = stage
        for _ in attempts(START_SECONDS, _POLL_SECONDS):
            if process.poll() is not None:
                break
            with suppress(OSError), urllib.request.urlopen(f"{admin}/readyz", timeout=1):  # noqa: S310
                socket.create_connection((ADDRESS, config.port), timeout=1).close()
                with urllib.request.urlopen(f"{admin}/status", timeout=1) as status:  # noqa: S310
                    if not (stage := json.load(status)["closed"]):
                        return
    log_tail = log.read_bytes()[-_LOG_BYTES:].decode(errors="replace").strip()
    ended = "ended" if process.poll() is not None else f"is not ready after {START_SECONDS:g} s"
    raise BackupUnusable(f"a server with the backup {ended}. It said:\n{log_tail}")


@contextmanager
def ends_in_order() -> Iterator[None]:
    """Turn SIGTERM into SystemExit during the block, so that cleanup handlers run."""

    def end(number: int, _frame: FrameType | None) -> None:
        """Exit with the code 128 plus the signal's number."""
        sys.exit(_BY_SIGNAL + number)

    before = signal.signal(signal.SIGTERM, end)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)


@contextmanager
def _deferring_sigterm() -> Iterator[None]:
    """Defer SIGTERM until the block ends, so that a newly started process cannot be orphaned."""
    pending: list[int] = []
    before = signal.signal(signal.SIGTERM, lambda number, _: pending.append(number))
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)
        for number in pending:
            signal.raise_signal(number)

"""A private MariaDB server, with its data, socket and settings in one directory.

With ``ONEZONE_MYSQL=<directory of mysqld, mysql and mysqldump>`` it is Oracle's MySQL instead.
Under ``lab.oldest`` it is Debian 11's MariaDB.
"""

import os
import secrets
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pymysql

from lab import oldest
from lab.goprograms import NotBuilt
from lab.processes import BenchmarkError, Child, wait_until
from oned.cli.server.local_zone import LocalZone
from oned.storage.tables import REPLICATED
from oned.template import Template, Vector

_START_SECONDS = 60.0
_MEMORY_BYTES = 512 << 20
USER, PASSWORD = "oneadmin", "it's a \\ secret"


@dataclass(frozen=True, slots=True)
class Distribution:
    """What differs between MariaDB and MySQL: names of programs, and their options."""

    path: str
    server: str
    client: str
    dumper: str
    installer: str
    install_options: tuple[str, ...]
    server_options: tuple[str, ...]
    dump_options: tuple[str, ...] = ()
    launcher: tuple[str, ...] = ()

    def command(self, name: str) -> tuple[str, ...]:
        """One of its programs, without this machine's settings.

        Raises:
            NotBuilt: it is missing; says what to install.
        """
        found = shutil.which(name, path=self.path)
        if found is None:
            raise NotBuilt(
                f"{name} is not in {self.path}: apt-get install mariadb-server-core mariadb-client"
            )
        return *self.launcher, found, "--no-defaults"


if _path := os.environ.get("ONEZONE_MYSQL"):
    DISTRIBUTION = Distribution(
        _path,
        server="mysqld",
        client="mysql",
        dumper="mysqldump",
        installer="mysqld",
        install_options=("--initialize-insecure", "--loose-innodb-redo-log-capacity=32M"),
        server_options=("--loose-innodb-redo-log-capacity=32M", "--mysqlx=OFF"),
        dump_options=("--set-gtid-purged=OFF",),
    )
else:
    DISTRIBUTION = Distribution(
        "/usr/sbin:/usr/bin:/sbin:/bin",
        server="mariadbd",
        client="mariadb",
        dumper="mariadb-dump",
        installer="mariadb-install-db",
        install_options=(
            *("--skip-test-db", "--auth-root-authentication-method=normal"),
            *("--skip-name-resolve", "--innodb-log-file-size=32M"),
        ),
        server_options=("--innodb-log-file-size=32M", "--aria-pagecache-buffer-size=1M"),
    )
    if oldest.IS_CHOSEN:
        _root = oldest.debian()
        DISTRIBUTION = replace(
            DISTRIBUTION,
            path=f"{_root}/usr/sbin:{_root}/usr/bin",
            install_options=(*DISTRIBUTION.install_options, f"--basedir={_root}/usr"),
            server_options=(*DISTRIBUTION.server_options, f"--basedir={_root}/usr"),
            launcher=("env", f"LD_LIBRARY_PATH={_root / oldest.LIBRARIES}"),
        )


class MariaDB:
    """A small ``mariadbd`` without networking, durable unless ``options`` say otherwise.

    Its user ``USER`` has all privileges on every schema.
    """

    def __init__(self, directory: Path, *options: str) -> None:
        self.directory = directory
        self.socket = directory / "s"  # a socket's path has a hundred characters at most
        self._child = Child(
            [
                *DISTRIBUTION.command(DISTRIBUTION.server),
                *DISTRIBUTION.server_options,
                f"--datadir={directory / 'data'}",
                f"--socket={self.socket}",
                f"--pid-file={directory / 'pid'}",
                "--skip-networking",
                "--performance-schema=OFF",
                "--user=root",
                "--innodb-buffer-pool-size=16M",
                "--innodb-fast-shutdown=1",
                "--key-buffer-size=64K",
                "--max-connections=60",
                "--max-allowed-packet=16M",
                *options,
            ],
            directory / "log",
            _own(directory),
        )

    @property
    def pid(self) -> int:
        return self._child.pid

    def start(self) -> None:
        """Create the data directory if necessary, start the server, and wait for it."""
        if not (self.directory / "data").exists():
            self._install()
            self._launch()
            self.run(
                f"CREATE USER {USER}@localhost IDENTIFIED BY '{_quoted(PASSWORD)}';"
                f"GRANT ALL ON *.* TO {USER}@localhost"
            )
            return
        self._launch()

    def _install(self) -> None:
        self.directory.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=_memory()) as made:  # a disk takes ten times as long
            data = Path(made) / "data"
            command = [
                *DISTRIBUTION.command(DISTRIBUTION.installer),
                *("--user=root", f"--datadir={data}", *DISTRIBUTION.install_options),
            ]
            done = subprocess.run(
                command, capture_output=True, text=True, check=False, env=os.environ | _own(made)
            )
            if done.returncode:
                raise BenchmarkError(done.stdout + done.stderr)
            shutil.move(data, self.directory)

    def _launch(self) -> None:
        self._child.start()
        wait_until(self._answers, "answering", _START_SECONDS)

    def _answers(self) -> bool:
        if self._child.has_ended():
            raise BenchmarkError((self.directory / "log").read_text()[-2000:])
        try:
            self.run("DO 1")
        except BenchmarkError:
            return False
        return True

    def _as_root(self, program: str, *arguments: str, given: str | None = None) -> str:
        command = [*DISTRIBUTION.command(program), f"--socket={self.socket}", "-uroot", *arguments]
        done = subprocess.run(command, input=given, capture_output=True, text=True, check=False)
        if done.returncode:
            raise BenchmarkError(done.stderr)
        return done.stdout

    def run(self, sql: str, schema: str = "mysql") -> str:
        """Run statements as root; what they print, without headings."""
        options = ("--default-character-set=utf8mb4", "-N", "-B")
        return self._as_root(DISTRIBUTION.client, *options, "-e", sql, schema)

    def attach(self, server: Path, schema: str) -> None:
        """Create a schema, and name it in the oned.conf in a server's directory."""
        self.run(f"CREATE DATABASE {schema}")
        settings = {
            "BACKEND": "mysql",
            "SERVER": str(self.socket),
            "USER": USER,
            "PASSWD": PASSWORD,
            "DB_NAME": schema,
        }
        path = server / "oned.conf"
        template = Template.parse(path.read_text())
        template.set("DB", Vector(settings))
        path.write_text(f"{template.to_text()}\n")

    def tables(self, schema: str) -> dict[str, list[tuple[Any, ...]]]:
        """All rows of a zone's tables, sorted."""
        found = {}
        connection = pymysql.connect(unix_socket=str(self.socket), user="root", database=schema)
        with connection, connection.cursor() as cursor:
            for table, columns in REPLICATED.items():
                cursor.execute(f"SELECT `{'`, `'.join(columns)}` FROM {table}")
                found[table] = sorted(
                    tuple(each.decode() if isinstance(each, bytes) else each for each in row)
                    for row in cursor
                )
        return found

    def dump(self, schema: str, *options: str) -> str:
        """What ``mysqldump`` writes of a schema."""
        return self._as_root(DISTRIBUTION.dumper, *DISTRIBUTION.dump_options, *options, schema)

    def load(self, schema: str, dump: str) -> None:
        """Have ``mysql`` read a dump."""
        self._as_root(DISTRIBUTION.client, schema, given=dump)

    def kill(self, number: signal.Signals = signal.SIGKILL) -> None:
        """Send a signal, and after SIGKILL wait for the end."""
        self._child.kill(number)
        if number == signal.SIGKILL:
            wait_until(self._child.has_ended, "ended")

    def revive(self) -> None:
        """Undo SIGKILL or SIGSTOP, if there was one."""
        if self._child.has_ended():
            self.start()
        else:
            self._child.kill(signal.SIGCONT)

    def stop(self) -> None:
        if not self._child.has_ended():
            self._child.kill(signal.SIGTERM)
            wait_until(self._child.has_ended, "stopped")

    def end(self) -> None:
        """Stop it at once, whatever state it is in."""
        self._child.end()


def _own(directory: Path | str) -> dict[str, str]:
    """Use a private TMPDIR: temporary files are named by PID, which namespaces may share."""
    return {"TMPDIR": str(directory)}


def _memory() -> Path | None:
    """Return a tmpfs directory, if it has space for a small server."""
    place = Path("/dev/shm")
    if not os.access(place, os.W_OK):
        return None
    return place if shutil.disk_usage(place).free > _MEMORY_BYTES else None


@contextmanager
def in_memory(*options: str) -> Iterator[MariaDB]:
    """Run a temporary server, on tmpfs if possible."""
    with tempfile.TemporaryDirectory(prefix="mariadb-", dir=_memory()) as directory:
        server = MariaDB(Path(directory), *options)
        try:
            server.start()
            yield server
        finally:
            server.end()


def prepare_zone(directory: Path, servers: int, databases: Sequence[MariaDB]) -> None:
    """Create a new local zone's files as `oned zone up` does, with a schema for each server.

    The servers are assigned to ``databases`` round-robin.
    """
    directory.mkdir(parents=True, exist_ok=True)
    zone = LocalZone(directory)
    zone.prepare(servers, base_port=None, election_timeout_ms=None)
    for number, name in enumerate(zone.servers):
        databases[number % len(databases)].attach(directory / name, f"one_{secrets.token_hex(6)}")


def _quoted(text: str) -> str:
    return text.replace("\\", "\\\\").replace("'", "\\'")

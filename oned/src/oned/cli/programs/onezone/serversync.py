"""``onezone serversync``: copies another front-end's configuration to this one, over SSH.

Replaced files are backed up. With ``dry_run``, functions only print what differs.
"""

import io
import os
import stat
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path, PurePosixPath
lazy import shlex
lazy import shutil
lazy import subprocess
lazy import tarfile
lazy import tempfile

import click

from oned.base.errors import OnedError
from oned.cli.client import ApiError, ClientError
from oned.cli.command import ResourceCommand, argument
from oned.cli.programs.onezone.shared_files import (
    FILES,
    FOLDERS,
    KEY_MODE,
    ONED_CONF,
    OWN,
    OWN_HA,
    SERVICE_KEYS,
    Change,
    File,
    changes,
    configuration,
    services,
)
from oned.cli.terminal import echo
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError
from oned.cli.toolkit.session import Session
from oned.model.calls.failures import FailureKind
lazy from oned.cli.settings import adopt_server_variables, default_path, key_directory, settings
lazy from oned.cli.toolkit import own_zone
lazy from oned.config import Config, load_environment, parse_config
lazy from oned.net.pki import ssh
lazy from oned.server.enrolment import hook_scripts

USERS = ("root", "oneadmin")
"""The users who can read the other server's files, in the order in which they are tried."""

KEYS = Path("/var/lib/one/.ssh")
"""The SSH keys of oneadmin, which OpenNebula's front-ends accept."""

SSH = (
    *("ssh", "-o", "BatchMode=yes", "-o", "ConnectTimeout=10"),
    *("-o", "ServerAliveInterval=5", "-o", "ServerAliveCountMax=3"),
)
SSH_FAILED = 255

FETCH = (
    f"cd /etc/one && tar --dereference -cf - -- $(ls -d {' '.join([*FILES, *FOLDERS])} 2>/dev/null)"
)

FETCH_SSH = (
    "cd {directory} 2>/dev/null || exit 0; ls -d {names} 2>/dev/null | tar --dereference -cf - -T -"
)

FETCH_SCRIPTS = "[ -e {directory} ] || exit 0; tar --hard-dereference -C {directory} -cf - ."

FETCHED_BYTES = 64 * 2**20
RESTART_SECONDS = 300
REACH_SECONDS = 60


@click.command(cls=ResourceCommand, name="serversync")
@argument("server")
@click.option("--db", is_flag=True, help="Have the leader send this server its database, too")
@click.option("--keep-ha", is_flag=True, help="Keep the local RAFT settings and hooks")
@click.option("--dry-run", is_flag=True, help="Only show what differs")
@connected
def serversync(session: Session, server: str, *, db: bool, keep_ha: bool, dry_run: bool) -> None:
    """Copy the configuration files from another server of the zone to this one.

    SERVER is a host that root reaches by ssh without a password, as root or as oneadmin. Files of
    /etc/one that differ are replaced, and kept in /etc/one/backup-TIME; FEDERATION in oned.conf
    stays. Services whose files changed are restarted. Never use it between zones of a federation.

    The SSH key for hosts, known_hosts and config in /var/lib/one/.ssh are replaced too, and kept
    there as NAME.backup-TIME. So are the keys of FireEdge and OneFlow in /var/lib/one/.one, which
    are kept in its folder backup-TIME.

    Hook scripts in /var/lib/one/remotes/hooks are copied with their modes and folders. Replaced
    ones are kept as NAME.backup-TIME.
    """
    adopt_server_variables(default_path())
    directory = default_path().parent
    if not os.access(directory, os.W_OK):
        raise CommandError(f"{directory} cannot be written: run this as root")
    if not (directory / ONED_CONF).exists():
        raise CommandError(
            f"there is no {directory / ONED_CONF} with this server's SERVER_ID: make one with"
            f" 'oned config > {directory / ONED_CONF}'"
        )
    remote = fetch(server)
    planned = changes(read(directory, remote), remote, keep=(*OWN, *OWN_HA) if keep_ha else OWN)
    for change in planned:
        if change.path == ONED_CONF:
            parse_config(configuration(change.new), path=Path(f"{server}:/etc/one", ONED_CONF))
    differing = len(planned) + _sync_ssh_files(server, dry_run=dry_run)
    keys = _sync_service_keys(server, dry_run=dry_run)
    differing += len(keys) + _sync_scripts(server, keep_ha=keep_ha, dry_run=dry_run)
    if dry_run:
        for change in planned:
            echo("\n".join(change.difference()))
        echo(f"Files that differ: {differing}. Nothing was changed." if differing else _SAME)
        return
    if planned:
        kept = write(directory, planned)
        echo("\n".join(f"{change.path} replaced" for change in planned))
        if kept.exists():
            echo(f"The files that were there are in {kept}.")
    restart(services([*planned, *keys]))
    if not differing:
        echo(_SAME)
    if db:
        _renew_database(session)


_SAME = "The configuration is the same on both servers."


def _sync_ssh_files(server: str, *, dry_run: bool) -> int:
    """Copy the SSH key, known_hosts and config from ``server``, and return how many differed.

    These are the files with which oned logs in to hosts. ``dry_run`` only prints which differ.
    """
    directory = load_environment(Config()).ssh_directory
    command = FETCH_SSH.format(directory=shlex.quote(str(directory)), names=" ".join(ssh.FILES))
    files = {name: file.content for name, file in _fetch(server, str(directory), command).items()}
    names = ssh.differing(directory, files)
    if not dry_run:
        ssh.install(directory, files, backup_suffix=f".{_backup_name()}")
    for name in names:
        echo(f"{directory / name} {'differs' if dry_run else 'replaced'}")
    return len(names)


def _sync_service_keys(server: str, *, dry_run: bool) -> list[Change]:
    """Copy the key files of FireEdge and OneFlow from ``server``, and return the changes.

    A change of only a file's mode or owner is returned only with ``dry_run``.
    """
    directory = key_directory()
    command = FETCH_SSH.format(directory=shlex.quote(str(directory)), names=" ".join(SERVICE_KEYS))
    files = _fetch(server, str(directory), command)
    keys = {name: file.content for name, file in files.items() if name in SERVICE_KEYS}
    return install_keys(directory, keys, dry_run=dry_run)


def _sync_scripts(server: str, *, keep_ha: bool, dry_run: bool) -> int:
    """Copy the other server's hook scripts, and return how many differed.

    If they cannot be fetched, print a warning and return 1. ``keep_ha`` keeps the local scripts of
    the leader and follower hooks.
    """
    var = load_environment(Config()).var
    folder = hook_scripts.folder(var)
    command = FETCH_SCRIPTS.format(directory=shlex.quote(str(folder)))
    try:
        entries = {
            path: hook_scripts.Entry(mode, content)
            for path, mode, content in _members(server, _download(server, str(folder), command))
        }
    except CommandError as error:  # The settings are still worth copying.
        echo(f"Hook scripts that were not copied: all: {error}", err=True)
        return 1
    scripts = hook_scripts.checked(entries)
    keep = _raft_scripts(folder) if keep_ha else ()
    changed, _ = hook_scripts.install(
        var, scripts, backup_suffix=f".{_backup_name()}", keep=keep, dry_run=dry_run
    )
    for path in changed:
        echo(f"{path} {'differs' if dry_run else 'written'}")
    for line in scripts.left_out:
        echo(f"Hook scripts that were not copied: {line}", err=True)
    return len(changed)


def _raft_scripts(folder: Path) -> list[str]:
    """Return the paths of this server's leader and follower hooks, relative to ``folder``.

    The list is empty if oned.conf cannot be loaded.
    """
    with suppress(OnedError):  # A broken oned.conf is about to be replaced.
        config, _ = settings(default_path())
        hooks = filter(None, (config.leader_hook, config.follower_hook))
        return [os.path.relpath(folder / hook.command, folder) for hook in hooks]
    return []


def install_keys(directory: Path, keys: Mapping[str, bytes], *, dry_run: bool) -> list[Change]:
    """Write the key files that differ into ``directory``, and print their paths.

    ``keys`` maps file names to contents. The files get mode 0600, and the owner of ``directory``'s
    parent.

    Returns:
        The changes of content, for which services must restart. With ``dry_run`` nothing is
        written, and changes of only the mode or owner are returned too.
    """
    owner = directory.parent.stat()
    old = read(directory, keys)
    planned = [
        Change(name, old.get(name), File(content, KEY_MODE))
        for name, content in keys.items()
        if old.get(name) != File(content, KEY_MODE)
        or (directory / name).stat().st_uid != owner.st_uid
    ]
    if planned and not dry_run:
        if not directory.exists():
            directory.mkdir(mode=0o700)
            os.chown(directory, owner.st_uid, owner.st_gid)
        write(directory, planned, owner=owner)
    for change in planned:
        echo(f"{directory / change.path} {'differs' if dry_run else 'written'}")
    # A service need not restart for another mode or owner.
    return [
        change
        for change in planned
        if dry_run or change.old is None or change.old.content != change.new.content
    ]


def _backup_name() -> str:
    """Return ``backup-`` followed by the current date and time."""
    return f"backup-{time.strftime('%Y%m%d-%H%M%S')}"


def fetch(server: str) -> dict[str, File]:
    """Download another front-end's shared configuration files, keyed by path below /etc/one.

    Raises:
        CommandError: it cannot be reached, or has none.
    """
    files = _fetch(server, "/etc/one", FETCH)
    if ONED_CONF not in files:
        raise CommandError(f"{server} has no /etc/one/{ONED_CONF}: is it a front-end?")
    return files


def _fetch(server: str, directory: str, command: str) -> dict[str, File]:
    """Run a tar ``command`` on ``server``, and return the archive's regular files by path.

    Absolute paths, and paths with ``..``, are dropped. ``directory`` is for error messages.
    """
    return {
        path: File(content, mode & 0o777)
        for path, mode, content in _members(server, _download(server, directory, command))
        if stat.S_ISREG(mode) and not path.startswith("/") and ".." not in path.split("/")
    }


def _download(server: str, directory: str, command: str) -> bytes:
    """Run ``command`` on ``server`` over SSH, trying each possible login, and return its output.

    ``directory`` is for error messages.

    Raises:
        CommandError: no login works, or the command fails.
    """
    users = [""] if "@" in server else [f"{user}@" for user in USERS]
    logins = [["--", f"{user}{server}"] for user in users]
    # Try these keys in a separate login: with -i, ssh no longer offers the caller's own keys.
    if keys := [f"-i{key}" for key in sorted(KEYS.glob("id_*")) if ".pub" not in key.suffixes]:
        logins.append([*keys, *logins[-1]])
    error = ""
    for login in logins:
        code, content, error = _run([*SSH, *login, command])
        if code == SSH_FAILED:
            continue
        if code:
            raise CommandError(f"{server} does not give its files in {directory}: {error}")
        return content
    raise CommandError(
        f"{server} cannot be reached by ssh without a password ({error}). See what it says to: ssh"
        f" {users[-1]}{server}"
    )


def _run(command: Sequence[str]) -> tuple[int, bytes, str]:
    """Run a program, and return its exit code, its output and its last line of standard error.

    Output beyond ``FETCHED_BYTES`` raises ``CommandError``.
    """
    with tempfile.TemporaryFile() as errors:
        with subprocess.Popen(  # noqa: S603 (a fixed command; the host stands behind --)
            command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors
        ) as process:
            assert process.stdout is not None
            content = process.stdout.read(FETCHED_BYTES + 1)
            if len(content) > FETCHED_BYTES:
                process.kill()
                raise CommandError(f"the files to synchronize have more than {FETCHED_BYTES} bytes")
        errors.seek(0)
        lines = errors.read(FETCHED_BYTES).decode(errors="replace").strip().splitlines()
    return process.returncode, content, lines[-1] if lines else "no reason given"


def _members(server: str, content: bytes) -> Iterator[tuple[str, int, bytes]]:
    """Yield the path, ``st_mode``, and content or link target of each entry of a tar archive."""
    if not content:
        return
    try:
        with tarfile.open(fileobj=io.BytesIO(content)) as archive:
            for entry in archive:
                path = str(PurePosixPath(entry.name))
                mode = entry.mode & 0o777
                if entry.isreg():
                    file = archive.extractfile(entry)
                    assert file is not None
                    yield path, stat.S_IFREG | mode, file.read()
                elif entry.issym():
                    yield path, stat.S_IFLNK | mode, os.fsencode(entry.linkname)
                elif path != ".":
                    yield path, (stat.S_IFDIR if entry.isdir() else 0) | mode, b""
    except tarfile.TarError as error:
        raise CommandError(f"{server} sent no archive: {error}") from None


def read(directory: Path, paths: Iterable[str]) -> dict[str, File]:
    """Return the content and mode of each of ``paths`` that exists below ``directory``."""
    files = {}
    for path in paths:
        with suppress(FileNotFoundError):
            file = directory / path
            files[path] = File(file.read_bytes(), file.stat().st_mode & 0o777)
    return files


def write(directory: Path, found: Iterable[Change], *, owner: os.stat_result | None = None) -> Path:
    """Write each changed file below ``directory`` atomically, after backing up the old version.

    A replaced file keeps its owner and mode. If ``owner`` is given, files get that owner and the
    change's mode instead.

    Returns:
        The backup directory, which does not exist if all files are new.

    Raises:
        CommandError: a file cannot be written. The earlier ones have been replaced.
    """
    kept = directory / _backup_name()
    kept.mkdir(mode=0o700, exist_ok=True)
    for change in found:
        path = directory / change.path
        temporary = directory / f"{change.path}.new"
        try:
            owned = owner or (path if change.old else directory).stat()
            if change.old:
                (kept / change.path).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy2(path, kept / change.path)
            path.parent.mkdir(parents=True, exist_ok=True)
            temporary.unlink(missing_ok=True)
            with open(temporary, "xb", opener=partial(os.open, mode=KEY_MODE)) as file:
                file.write(change.new.content)
                os.fchown(file.fileno(), owned.st_uid, owned.st_gid)
                os.fchmod(file.fileno(), (change.new if owner else change.old or change.new).mode)
            temporary.replace(path)
        except OSError as error:
            temporary.unlink(missing_ok=True)
            raise CommandError(
                f"{path} cannot be replaced: {error.strerror}. What was replaced is in {kept}"
            ) from None
    with suppress(OSError):
        kept.rmdir()  # only if it is empty
    return kept


def restart(names: Iterable[str]) -> None:
    """Restart those of the systemd services ``names`` that are running, and print the outcome.

    A failure is not raised: the user is told to restart that service.
    """
    for name in names:
        command = ["systemctl", "try-restart", f"{name}.service"]
        try:
            done = subprocess.run(  # noqa: S603 (names from a table)
                command, capture_output=True, text=True, timeout=RESTART_SECONDS, check=False
            )
            failure = done.stderr.strip() if done.returncode else ""
        except (OSError, subprocess.TimeoutExpired) as error:
            failure = str(error)
        if failure:
            echo(f"Restart {name} yourself: {failure}", err=True)
        else:
            echo(f"{name} restarted, if it was running")


def _renew_database(session: Session) -> None:
    """Have the leader send its database to this server.

    Raises:
        CommandError: this server cannot receive it.
    """
    session = own_zone.session_for(session, default_path())
    config, environment = settings(default_path())
    if config.federation.solo:
        raise CommandError(
            "The database stays: SERVER_ID is -1, and the leader sends it to members of its zone"
            " only. See 'onezone server-add --help'"
        )
    with suppress(OnedError):  # the next call reports it
        session.client.wait_until_reachable(REACH_SECONDS)
    try:
        zone = session.zone_id()
        document = session.document("one.zone.info", zone)
        for server in document.iterfind("SERVER_POOL/SERVER"):
            if server.findtext("NAME") == environment.server_name:
                session.call("one.zone.resetserver", zone, int(server.findtext("ID") or -1))
                break
        else:
            raise CommandError(
                f"The zone has no server {environment.server_name}: add it on the leader with"
                " 'onezone server-add'"
            )
    except ClientError as error:
        if isinstance(error, ApiError) and error.kind is not FailureKind.UNKNOWN:
            raise CommandError(f"The database stays: {error}") from None
        raise CommandError(
            f"The database was not copied: {error}. The leader sends what is missing once oned runs"
        ) from None
    echo("The leader sends this server its database; until it has arrived the old one stays.")

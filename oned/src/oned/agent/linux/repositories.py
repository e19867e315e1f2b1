"""Backup datastores, through rsync and restic, in the layout that OpenNebula's drivers use.

The classes implement ``oned.agent.facets.repositories.Archive``.
"""

from __future__ import annotations

import json
import os
import pwd
import re
import shlex
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from posixpath import basename
from typing import Any

from oned.agent.errors import Failed, Unavailable
from oned.agent.facets.repositories import Archive, Archives, StoredFile
from oned.agent.linux import buckets, files, programs, remote
from oned.agent.linux.programs import ProgramFailed
from oned.agent.protocol import Space, oldest
from oned.agent.protocol.repositories import Repository
from oned.agent.system import Lock

_TAG = "onezone-"
_SOURCE = re.compile(r"[0-9a-f]{6,64}")
_PRUNING = ("--max-unused=", "--max-repack-size=")
_NO_CONNECTION = re.compile(
    "Connection (reset|refused|closed|timed out)|connection (lost|unexpectedly closed)|Broken pipe"
    "|No route to host|Network is unreachable|not responding|ssh command exited|io timeout"
    "|connection (refused|reset)|i/o timeout|Service Unavailable"
)
_LASTING = re.compile("No space left|quota exceeded|not found|Permission denied|Read-only")
_PUBLISH = 'sync -- "$1"/* "$1" && mv -T -- "$1" "$2"'


class _Server:
    """The repository's host, which may be this one."""

    def __init__(self, repository: Repository, lock: Lock | None) -> None:
        self._repository = repository
        self._lock = lock
        self._path = repository["path"]
        self._login = f"{repository['user']}@{repository['host']}"
        self._ssh = ("ssh", *remote.OPTIONS, f"-l{repository['user']}")

    async def space(self) -> Space:
        """Create the repository's directory if needed, and return the space of its file system."""
        output = await self._shell('mkdir -p -- "$1" && df -Pm -- "$1"', self._path)
        if not (match := re.search(r" (\d+) +(\d+) +(\d+) +\S+ +/", output)):
            raise Failed(f"df on {self._repository['host']} does not show {self._path}")
        total, used, free = map(int, match.groups())
        return Space(total_mb=total, used_mb=used, free_mb=free)

    async def directories(self) -> list[str]:
        """Return the names of the repositories in a backup datastore.

        This client must have been opened on the datastore's top directory.
        """
        return await self._list(self._path)

    async def _is_local(self) -> bool:
        """Return True if the repository's host and user are the agent's, so no SSH is needed."""
        is_own = self._repository["user"] == pwd.getpwuid(os.getuid()).pw_name
        return is_own and not await remote.is_remote(self._repository["host"])

    async def _shell(self, script: str, *arguments: str) -> str:
        """Run a shell script on the repository's host, and return its output."""
        command = ("sh", "-c", f"umask 077; {script}", "sh", *arguments)
        if await self._is_local():
            return await programs.run(*command, lock=self._lock)
        return await remote.run(self._login, *command, lock=self._lock)

    async def _list(self, directory: str) -> list[str]:
        """List a directory on the repository's host. Return [] if it is missing."""
        return (await self._shell('[ ! -e "$1" ] || ls -- "$1"', directory)).splitlines()

    async def _run(self, program: str, *arguments: str, **options: Any) -> str:
        """Run a program on this host, and return its output.

        Raises ``Unavailable`` if it was killed or lost its connection, and ``Failed`` for other
        errors.
        """
        try:
            return await programs.run(program, *arguments, lock=self._lock, **options)
        except ProgramFailed as error:
            message = f"{program} on {self._repository['host']}:{self._path}: {error}"
            is_passing = error.status < 0 or _NO_CONNECTION.search(message)
            if is_passing and not _LASTING.search(message):
                raise Unavailable(message) from error
            raise Failed(message) from error


class _Rsync(_Server):
    """A backup is a directory. Its label is its source."""

    async def labels(self) -> dict[str, str]:
        """Return each complete backup's directory name, as both its source and its label."""
        return {name: name for name in await self._list(self._path) if _SOURCE.fullmatch(name)}

    async def store(self, directory: str, label: str, vm: int) -> str:  # noqa: ARG002
        """Store the files of a local directory as a new backup, and return its source."""
        partial = f"{self._directory(label)}.part"
        await self._shell('mkdir -p -- "$1"', partial)
        target = await self._address(f"{partial}/")
        await self._rsync("--recursive", "--partial", "--delete", "--", f"{directory}/", target)
        await self._shell(_PUBLISH, partial, self._directory(label))
        return label

    async def sync(self) -> None:
        """Flush the repository's directory and its parent to disk, which makes the rename of a
        new backup durable.
        """
        await self._shell('sync -- "$1" "$1/.."', self._path)

    async def names(self, source: str) -> list[str]:
        """List the files of a backup."""
        return await self._list(self._directory(source))

    async def stat(self, source: str) -> dict[str, StoredFile]:
        """Describe the files of a backup, by name."""
        script = 'find "$1" -maxdepth 1 -type f -exec stat -c "%s %Y %n" -- {} +'
        output = await self._shell(script, self._directory(source))
        lines = re.findall(r"^(\d+) (\d+) (.+)$", output, re.MULTILINE)
        return {basename(path): StoredFile(int(size), int(time)) for size, time, path in lines}

    async def read(self, source: str, name: str) -> str:
        """Return the text of a small file."""
        return await self._shell('cat -- "$1"', f"{self._directory(source)}/{name}")

    async def fetch(self, source: str, name: str, path: str) -> str:
        """Make the file ``name`` of a backup available on this host, and return its local path.

        From a remote repository, the file is copied to ``path``. In a local one, it is used where
        it is.
        """
        stored = f"{self._directory(source)}/{name}"
        if await self._is_local():
            return stored
        await self._rsync("--", await self._address(stored), path)
        return path

    async def delete(self, sources: Sequence[str]) -> None:
        # Renamed first, so that no half of a backup is ever listed.
        script = 'for it; do [ ! -e "$it" ] || mv -T -- "$it" "$it.old" || exit; rm -rf "$it.old"'
        await self._shell(f"{script} || exit; done", *map(self._directory, sources))

    async def discard(self, label: str) -> None:
        """Delete the partial directory of an interrupted ``store``."""
        await self._shell('rm -rf -- "$1"', f"{self._directory(label)}.part")

    def _directory(self, source: str) -> str:
        """Return the path of a backup. Raise ``Failed`` if ``source`` is not a valid name."""
        if not _SOURCE.fullmatch(source):
            raise Failed(f"{source[:64]!r} is not the name of a backup")
        return f"{self._path}/{source}"

    async def _address(self, path: str) -> str:
        """Return a path in the repository as rsync needs it: with ``host:`` unless it is local."""
        host = self._repository["host"]
        return path if await self._is_local() else f"{f'[{host}]' if ':' in host else host}:{path}"

    async def _rsync(self, *arguments: str) -> None:
        """Run rsync with the repository's options and SSH login."""
        options = ("--sparse", "--times", "--protect-args", f"--rsh={' '.join(self._ssh)}")
        await self._run("rsync", *self._repository["options"], "--quiet", *options, *arguments)


class _Restic(_Server):
    """A backup is a snapshot, tagged with its label. Its source is its short ID."""

    _snapshots: dict[str, Any] | None = None

    async def labels(self) -> dict[str, str]:
        """Return a map from the source of each backup to its label, which is "" for OpenNebula's
        backups.
        """
        return {
            source: next((tag[len(_TAG) :] for tag in snapshot.get("tags", ()) if _TAG in tag), "")
            for source, snapshot in (await self._listed()).items()
        }

    async def store(self, directory: str, label: str, vm: int) -> str:
        """Back up a directory's files, creating the repository if needed, and return the source."""
        if not await self._exists():
            await self._create()
        paths = [f"{directory}/{name}" for name in await files.names(directory)]
        tags = (f"--tag=one-{vm}", f"--tag={_TAG}{label}")
        self._snapshots = None
        output = await self._restic("backup", "--json", "--force", *tags, "--", *paths)
        if not (match := re.search(r'"snapshot_id": ?"([0-9a-f]{8})', output)):
            raise Failed("restic has not named the new snapshot")
        return match[1]

    async def sync(self) -> None:
        """Flush the repository's file system to disk, because restic syncs nothing over SFTP."""
        await self._shell('sync -f -- "$1"', self._path)  # Over SFTP, restic syncs nothing.

    async def names(self, source: str) -> list[str]:
        """List the files of a backup."""
        return sorted(await self._paths(source))

    async def stat(self, source: str) -> dict[str, StoredFile]:
        """Describe the files of a backup, by name."""
        output = await self._restic("ls", "--no-lock", "--json", "--", source)
        return {
            node["name"]: StoredFile(node.get("size", 0), _seconds(node["mtime"]))
            for node in map(json.loads, output.splitlines())
            if node.get("type") == "file"
        }

    async def read(self, source: str, name: str) -> str:
        """Return the text of a small file."""
        return await self._restic("dump", "--no-lock", source, (await self._paths(source))[name])

    async def fetch(self, source: str, name: str, path: str) -> str:
        """Copy a backup's file to ``path``, and return that path."""
        stored = (await self._paths(source))[name]
        flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
        descriptor = await files.in_thread(os.open, path, flags, 0o600)
        try:
            await self._restic("dump", source, stored, stdout=descriptor)
        finally:
            os.close(descriptor)
        return path

    async def delete(self, sources: Sequence[str]) -> None:
        """Delete backups and free their space. Missing ones are skipped."""
        if await self._exists():
            present = sorted(set(sources) & (await self._listed()).keys())
            pruning = [it for it in self._repository["options"] if it.startswith(_PRUNING)]
            command = ("forget", "--prune", *present) if present else ("prune",)
            self._snapshots = None
            await self._restic(*command, *pruning)

    async def discard(self, label: str) -> None:  # noqa: ARG002
        """Remove the stale restic locks that an interrupted ``store`` has left."""
        # Only this host can tell at once that its killed restic no longer needs its lock.
        if await self._exists():
            await self._restic("unlock")

    async def _create(self) -> None:
        """Initialize the repository under a temporary name, and rename it.

        restic cannot repair a repository whose creation was interrupted.
        """
        new = f"{self._path}.new"
        await self._shell('rm -rf -- "$1"; mkdir -p -- "$1"', new)
        await self._restic("init", path=new)
        await self._shell('mv -T -- "$1" "$2" && sync -f -- "$2"', new, self._path)

    async def _exists(self) -> bool:
        """Return True if the repository has been initialized."""
        return "config" in await self._list(self._path)

    async def _listed(self) -> dict[str, Any]:
        """Return restic's snapshots by short ID, cached; none if the repository is missing."""
        if self._snapshots is None:
            text = await self._exists() and await self._restic("snapshots", "--no-lock", "--json")
            self._snapshots = {
                snapshot["id"][:8]: snapshot for snapshot in json.loads(text or "[]") or ()
            }
        return self._snapshots

    async def _paths(self, source: str) -> dict[str, str]:
        """Return the full paths in a snapshot by file name; none if the snapshot is missing."""
        return {
            basename(path): path for path in (await self._listed()).get(source, {}).get("paths", ())
        }

    async def _restic(self, command: str, *arguments: str, path: str = "", **options: Any) -> str:
        """Run a restic command, and return its output.

        A ``path`` overrides the repository's own path.

        If the repository is locked, try to remove stale locks, and raise ``Unavailable`` so that
        the caller retries.
        """
        settings = [it for it in self._repository["options"] if not it.startswith(_PRUNING)]
        settings += ["--no-cache", "--quiet", "--password-file=/proc/self/fd/0"]
        settings += await self._location(path or self._path)
        secrets = {"text": self._repository.get("password", ""), "variables": self._variables()}
        try:
            return await self._run("restic", command, *settings, *arguments, **secrets, **options)
        except Failed as error:
            if "unsupported repository version" in str(error):
                raise Failed(
                    f"This host's restic is older than the one that created {self._path}."
                    f" Install {oldest.RESTIC} or later here, and see `onehost check`"
                ) from error
            if "already locked" not in str(error):
                raise
            with suppress(Failed):  # This removes only the locks of dead processes.
                await self._run("restic", "unlock", *settings, **secrets)
            raise Unavailable(f"Waiting for another restic to unlock {self._path}") from error

    async def _location(self, path: str) -> list[str]:
        """Return restic's options for reaching the repository at ``path``, locally or by SFTP."""
        if await self._is_local():
            return [f"--repo={path}"]
        ssh = shlex.join((*self._ssh, "-s", "--", self._repository["host"], "sftp"))
        return [f"--repo=sftp:server:{path}", f"--option=sftp.command={ssh}"]

    def _variables(self) -> dict[str, str]:
        """Return further environment variables for restic. Only S3 needs any."""
        return {}


class _ResticInS3(_Restic):
    """A restic repository in S3. Its path is a prefix in the bucket."""

    async def space(self) -> Space:
        """Test the access to the bucket, and return zeros.

        A bucket has no size, so the leader adds up the backups instead.
        """
        await buckets.names(self._repository["store"], "")
        return Space(total_mb=0, used_mb=0, free_mb=0)

    async def sync(self) -> None:
        """Do nothing, because an object is durable once it is listed."""

    async def directories(self) -> list[str]:
        """List the bucket's top-level prefixes, which are the datastore's repositories."""
        return await buckets.directories(self._repository["store"])

    async def _create(self) -> None:
        """Initialize the repository, after deleting any restic key files that an interrupted
        creation left.

        Raises ``Failed`` if there is other data under the repository's prefix.
        """
        store = self._repository["store"]
        left = await buckets.names(store, f"{self._path}/")
        if not all(name.startswith("keys/") for name in left):
            raise Failed(f"{store['bucket']['url']}/{self._path} has data, but no restic config")
        for name in left:  # With the key of an interrupted creation, restic could not open it.
            await buckets.delete(store, f"{self._path}/{name}")
        await self._restic("init")

    async def _exists(self) -> bool:
        """Return True if the repository has been initialized."""
        return "" in await buckets.names(self._repository["store"], f"{self._path}/config")

    async def _location(self, path: str) -> list[str]:
        """Return restic's options for the repository's S3 URL and TLS verification."""
        store = self._repository["store"]
        trust = [f"--cacert={store['authority']}"] if store["authority"] else []
        trust += [] if store["verifies"] else ["--insecure-tls"]
        return [f"--repo=s3:{store['bucket']['url']}/{path}", *trust]

    def _variables(self) -> dict[str, str]:
        """Return the environment variables that give restic the bucket's keys and region."""
        bucket = self._repository["store"]["bucket"]
        return {
            "AWS_ACCESS_KEY_ID": bucket["access_key"],
            "AWS_SECRET_ACCESS_KEY": bucket["secret_key"],
            "AWS_DEFAULT_REGION": bucket["region"],
        }


def _seconds(time: str) -> int:
    """Convert a restic timestamp to Unix time, without the nanoseconds that Python 3.9 rejects."""
    return int(datetime.strptime(re.sub(r"\.\d+", "", time), "%Y-%m-%dT%H:%M:%S%z").timestamp())


def facet() -> Archives:
    """Return the implementation of this module's interface, for ``System.facet``."""

    def archive(repository: Repository, lock: Lock | None) -> Archive:
        """Return a client for a repository: rsync, restic, or restic in S3."""
        if "store" in repository:
            return _ResticInS3(repository, lock)
        return (_Restic if repository["driver"] == "restic" else _Rsync)(repository, lock)

    return archive

"""Reads a zone's keys, settings and scripts for an encrypted backup.

A file that cannot be read is listed as left out, and fails no backup.

A symbolic link is stored as the file that it points to, which a new machine may lack. A server's
own peer key is never collected, nor is the recovery key.
"""

import os
import re
import stat
from collections.abc import Collection
from pathlib import Path

from oned.config import environment_file
from oned.config.reader import DEFAULT_PATH
from oned.net.pki.files import resolved
from oned.server import stored_settings
from oned.server.sealing import layout
from oned.server.sealing.layout import Layout
from oned.storage.sealed import keys
from oned.storage.sealed.backups import File

BYTES_MAX = 32 << 20
"""Of all files together. Keys and settings are read first, so scripts cannot displace them."""

ENTRIES_MAX = 5000
DEPTH_MAX = 16

_SKIPPED = re.compile(
    r"^\.\.|^\.(join\.key|first-server)$|\.before-|(^|\.)backup-\d{8}-\d{6}"
    r"|^(__pycache__|zone_servers)$"
)
"""The internals of Kubernetes' mounts, unfinished work, derived files and replaced ones."""


class Collector:
    """Gathers files by name.

    Attributes:
        left_out: the reason for each file that exists but was not taken.
        denied: the paths of those that this user may not read.
    """

    def __init__(self, machine: Layout) -> None:
        self.files: dict[str, File] = {}
        self.left_out: dict[str, str] = {}
        self.named: dict[str, str] = {}
        self.denied: dict[str, Path] = {}
        self._machine = machine
        self._user, self._group = machine.owner()
        self._room = BYTES_MAX
        self._entries = 0
        self._recovery_key = os.path.realpath(machine.etc / keys.LOOSE_RECOVERY_KEY)

    def add_authority(self, directory: Path) -> None:
        """Add the files in the CA's directory to ``files``, if the CA's key is readable.

        Its subfolders are skipped: they are about members, which a restore resets.
        """
        if os.access(directory / "ca.key", os.R_OK):
            for path in sorted(filter(Path.is_file, directory.glob("[!.]*"))):
                if not _SKIPPED.search(path.name):
                    self._add(f"ca/{path.name}", path)

    def add_server_files(self) -> None:
        """Add credentials, settings, the files that they name, SSH files and hooks to ``files``.

        If oned.conf is in its standard directory, the other files there are added, too. The CA's
        own directory is left to ``add_authority``.
        """
        machine = self._machine
        folders = self._machine.folders
        self._add_credentials()
        self._add(layout.SETTINGS, machine.config.path)
        self._add(layout.VARIABLES, machine.etc / environment_file.NAME)
        self._add(layout.TRUSTED, folders["peers"] / "ca.crt")
        sealing = machine.etc / keys.FOLDER
        self._add(f"etc/{keys.FOLDER}", sealing, skipped=[sealing / keys.RECOVERY_KEY])
        text = self.files.get(layout.VARIABLES, File(b"")).content.decode(errors="replace")
        for path in machine.named_files(environment_file.parse(text)[0]):
            self.named[str(path)] = machine.name(path)
            self._add(machine.name(path), path)
        self._add("ssh", folders["ssh"])
        self._add("hooks", folders["hooks"])
        location = os.environ.get("ONE_LOCATION")
        # Any other directory may hold much that is not the zone's.
        if machine.etc in (DEFAULT_PATH.parent, location and Path(location, "etc").absolute()):
            environment = machine.environment
            others = (sealing, environment.var, environment.auth_file, environment.key_file)
            self._add("etc", machine.etc, skipped=[*folders.values(), *others])

    def _add_credentials(self) -> None:
        """Add the ``*_auth`` and ``*_key`` files to ``files``, except for the recovery key."""
        config = self._machine.config
        environment = self._machine.environment
        default = self._machine.folders["credentials"]
        places = stored_settings.key_files(config, environment)
        folders = [default]
        # Otherwise ONE_AUTH names the login of this command's user, not the server's.
        if any(map(os.path.exists, places)) or not os.access(default / "one_auth", os.F_OK):
            folders.insert(0, environment.auth_file.parent)
            self._add(layout.LOGIN, environment.auth_file)
            for path in places:
                self._add(layout.ZONE_KEY, path)
        for folder in folders:
            for path in sorted((*folder.glob("*_auth"), *folder.glob("*_key"))):
                if path.name != keys.RECOVERY_KEY:
                    self._add(f"credentials/{path.name}", path)

    def _add(self, name: str, path: Path, skipped: Collection[Path] = ()) -> None:
        """Add a file to ``files`` as ``name``, or a directory's tree.

        A tree's ``skipped`` paths and the names that match ``_SKIPPED`` are ignored. So is a
        missing path, a name that was added before, and the recovery key or a link to it. Other
        failures are recorded in ``left_out``, and missing permissions also in ``denied``.
        """
        self._entries += 1
        if name in self.files or os.path.realpath(path) == self._recovery_key:
            return
        if not name.isprintable() or name.count("/") > DEPTH_MAX:
            self.left_out[ascii(name)] = "its name is not printable, or it is nested too deeply"
            return
        try:
            children = self._read(name, path)
        except FileNotFoundError, NotADirectoryError:
            return
        except OSError as error:
            self.left_out[name] = str(error.strerror)
            if isinstance(error, PermissionError):
                self.denied[name] = path
            return
        for child in children:
            if self._entries >= ENTRIES_MAX:
                self.left_out[f"a part of {name}"] = f"there are more than {ENTRIES_MAX} files"
            elif not _SKIPPED.search(child) and path / child not in skipped:
                self._add(f"{name}/{child}", path / child, skipped)

    def _read(self, name: str, path: Path) -> list[str]:
        """Return the names in a directory, or add a regular file to ``files`` and return [].

        A file that exceeds the remaining size limit goes to ``left_out`` instead.
        """
        with resolved(path) as place:
            status = place.stat()
            if stat.S_ISDIR(status.st_mode):
                is_loop = path.parent.resolve().is_relative_to(path.resolve())
                return [] if is_loop else sorted(child.name for child in place.iterdir())
            if status.st_size > self._room:
                self.left_out[name] = f"all files together may have {BYTES_MAX >> 20} MiB"
            elif stat.S_ISREG(status.st_mode):
                self.files[name] = self._file(place.read_bytes(), status)
                self._room -= status.st_size
        return []

    def _file(self, content: bytes, status: os.stat_result) -> File:
        """Return a ``File`` with this content, and the mode and owner with which to restore it.

        If its group is not the server's, the group gets only the permissions of others.
        """
        mode = status.st_mode & 0o777
        if status.st_gid != self._group:  # It is restored with the server's group.
            mode = mode & ~stat.S_IRWXG | (mode & stat.S_IRWXO) << 3
        return File(content, mode, is_roots=status.st_uid != self._user)

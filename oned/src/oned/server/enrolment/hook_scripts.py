"""Copies ``remotes/hooks`` from one server to another, for ``oned join`` and ``serversync``.

Root does this in folders of the server's user. So links are copied as links, never followed, and
only if they stay in the folder.
"""

from __future__ import annotations

import os
import posixpath
import re
import stat
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

import msgspec

from oned.errors import PeerError
from oned.net.pki.files import PRIVATE, resolved, write

JOIN_BYTES = 4 * 2**20
"""Of all scripts in a join. In base64, they must fit in the answer that every release accepts."""

FILES_MAX = 1000
"""Files, folders and links."""

PATH_BYTES = 255
NAMED_MAX = 20
"""How many of the files that are left out are named."""

_BACKUP = re.compile(r"\.(?:before-join|backup-\d{8}-\d{6})(?:/|$)")


class Entry(msgspec.Struct, frozen=True):
    """A file, folder or symbolic link.

    Attributes:
        mode: its type and permissions, as in ``st_mode``.
        content: a file's bytes, or a link's target.
    """

    mode: int
    content: bytes = b""


class Scripts(msgspec.Struct):
    """The hook scripts that a joining server gets.

    Attributes:
        entries: by their path below the folder, each after its parent.
        left_out: a line for each of the others, with the reason.
    """

    entries: dict[str, Entry] = {}
    left_out: list[str] = []

    def add(self, path: str, entry: Entry) -> None:
        """Take an entry if it is safe to install, or else note why not."""
        if _BACKUP.search(path):
            return
        if reason := self._refusal(path, entry):
            self.leave_out(path, reason)
        else:
            self.entries[path] = Entry(stat.S_IFMT(entry.mode) | entry.mode & 0o777, entry.content)

    def leave_out(self, path: str, reason: str) -> None:
        if len(self.left_out) < NAMED_MAX:
            self.left_out.append(f"{path[:PATH_BYTES]!a}: {reason}")
        else:
            self.left_out[NAMED_MAX:] = ["further files"]

    def _refusal(self, path: str, entry: Entry) -> str:
        parent = posixpath.dirname(path)
        if not path.isprintable() or len(path.encode()) > PATH_BYTES:
            return f"its path is not printable, or longer than {PATH_BYTES} bytes"
        if {"", ".", ".."} & set(path.split("/")) or path in self.entries:
            return "it is no path in the folder"
        if parent and not (parent in self.entries and stat.S_ISDIR(self.entries[parent].mode)):
            return "its folder is not copied"
        if len(self.entries) >= FILES_MAX:
            return f"there are more than {FILES_MAX} files"
        if not 0 <= entry.mode < 2**16 or stat.S_IFMT(entry.mode) not in _TYPES:
            return "it is no file, folder or link"
        if stat.S_ISLNK(entry.mode) and not _stays_inside(parent, os.fsdecode(entry.content)):
            return "it is a link that is absolute, or leaves the folder"
        return ""


_TYPES = (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK)


def _stays_inside(parent: str, target: str) -> bool:
    """Only a leading ".." can be judged by its text: after a name, it depends on other links."""
    parts = [it for it in target.split("/") if it not in ("", ".")]
    ups = parts.count("..")
    is_relative = bool(target) and target.isprintable() and not target.startswith("/")
    return is_relative and ".." not in parts[ups:] and ups <= len(Path(parent).parts)


def folder(var: Path) -> Path:
    return var / "remotes" / "hooks"


def read(var: Path) -> Scripts:
    """Read this server's scripts for a join. What cannot be sent is named, and fails no join."""
    found = Scripts()
    room = JOIN_BYTES
    try:
        with resolved(folder(var)) as root:
            for path, place in _walk(f"{root}/", found):
                try:
                    entry = _entry(place, room + 1)
                except OSError as error:
                    found.leave_out(path, str(error.strerror))
                    continue
                if len(entry.content) <= room:
                    found.add(path, entry)
                    if path in found.entries:
                        room -= len(entry.content)
                elif not _BACKUP.search(path):
                    found.leave_out(path, f"a join copies {JOIN_BYTES >> 20} MiB of scripts")
    except FileNotFoundError:
        pass
    except OSError as error:
        found.leave_out("remotes/hooks", str(error.strerror))
    return found


def _walk(root: str, found: Scripts) -> Iterator[tuple[str, Path]]:
    """Yield each path, and a name for it that no link can redirect, in the folders taken."""

    def note(error: OSError) -> None:
        found.leave_out(str(error.filename).removeprefix(root), str(error.strerror))

    for parent, folders, files, descriptor in os.fwalk(root, onerror=note):
        paths = {it: posixpath.join(parent, it).removeprefix(root) for it in (*folders, *files)}
        for name in sorted(paths):
            yield paths[name], Path(f"/proc/self/fd/{descriptor}", name)
        folders[:] = sorted(it for it in folders if paths[it] in found.entries)


def _entry(place: Path, most: int) -> Entry:
    mode = place.lstat().st_mode
    if stat.S_ISLNK(mode):
        return Entry(mode, os.readlink(bytes(place)))  # noqa: PTH115 (it would rewrite the text)
    if not stat.S_ISREG(mode):
        return Entry(mode)
    with os.fdopen(os.open(place, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
        return Entry(mode, file.read(most) or b"")


def checked(entries: Mapping[str, Entry]) -> Scripts:
    """Sort out what another server has sent."""
    found = Scripts()
    for path in sorted(entries):
        found.add(path, entries[path])
    return found


def install(
    var: Path,
    scripts: Scripts,
    *,
    backup_suffix: str,
    keep: Collection[str] = (),
    dry_run: bool = False,
) -> tuple[list[Path], list[Path]]:
    """Write what differs. Files that exist only here stay, and so do those in ``keep``.

    Returns:
        The files and links that differed, and the backups of what they replaced.

    Raises:
        PeerError: one cannot be written. The earlier ones have been.
    """
    place = root = folder(var)
    changed = []
    backups = []
    try:
        for place in (root.parent, root) if scripts.entries and not dry_run else ():
            if not place.exists():
                _create(place, Entry(stat.S_IFDIR | 0o750))
        for path, entry in checked(scripts.entries).entries.items():
            place = root / path
            old = _installed(place, len(entry.content) + 1)
            if old == _as_installed(entry) or (old and path in keep):
                continue
            if not stat.S_ISDIR(entry.mode):
                changed.append(place)
            if not dry_run:
                backups += _put_aside(place, old, entry, backup_suffix) if old else []
                _create(place, _as_installed(entry))
    except OSError as error:
        raise PeerError(f"{place} cannot be replaced: {error.strerror}") from error
    return changed, backups


def _as_installed(entry: Entry) -> Entry:
    return Entry(entry.mode | stat.S_IRWXU) if stat.S_ISDIR(entry.mode) else entry


def _installed(place: Path, most: int) -> Entry | None:
    try:
        with resolved(place.parent) as parent:
            entry = _entry(parent / place.name, most)
    except (FileNotFoundError, NotADirectoryError):
        return None
    return Entry(stat.S_IFMT(entry.mode) | entry.mode & 0o777, entry.content)


def _put_aside(place: Path, old: Entry, new: Entry, suffix: str) -> list[Path]:
    """Keep what will be replaced. A file stays in its place meanwhile, for hooks that run."""
    if stat.S_IFMT(old.mode) == stat.S_IFMT(new.mode) and old.content == new.content:
        return []
    backup = place.with_name(place.name + suffix)
    with resolved(place.parent) as parent:
        if stat.S_ISREG(old.mode) and stat.S_ISREG(new.mode):
            write(backup, _entry(parent / place.name, -1).content, PRIVATE)
        else:
            (parent / place.name).replace(parent / backup.name)
    return [backup]


def _create(place: Path, entry: Entry) -> None:
    """As root, give it to the owner of its folder, who runs the server."""
    with resolved(place.parent) as parent:
        if stat.S_ISREG(entry.mode):
            write(place, entry.content, PRIVATE)
        elif stat.S_ISLNK(entry.mode):
            (parent / place.name).symlink_to(os.fsdecode(entry.content))
        elif not (parent / place.name).exists():
            (parent / place.name).mkdir(mode=0o700)
            if os.geteuid() == 0:
                owner = parent.stat()
                os.chown(parent / place.name, owner.st_uid, owner.st_gid, follow_symlinks=False)
    if not stat.S_ISLNK(entry.mode):
        with resolved(place) as made:
            made.chmod(stat.S_IMODE(entry.mode))

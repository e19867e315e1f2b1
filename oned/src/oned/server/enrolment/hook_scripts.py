"""Copies ``remotes/hooks`` from one server to another, for ``oned join`` and ``serversync``.

Root does this in folders of the server's user. So links are copied as links, never followed, and
only if they stay in the folder.
"""

import os
import posixpath
import re
import stat
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

import msgspec

from oned.base.errors import PeerError
from oned.net.pki.files import PRIVATE, resolved, write

JOIN_BYTES = 4 * 2**20
"""Of all scripts in a join. In base64, they must fit in the largest answer that a joiner reads."""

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
        """Add an entry if it is safe to install, and otherwise record why in ``left_out``.

        Backups of scripts are skipped silently. Setuid, setgid and sticky bits are dropped.
        """
        if _BACKUP.search(path):
            return
        if reason := self._refusal(path, entry):
            self.leave_out(path, reason)
        else:
            self.entries[path] = Entry(stat.S_IFMT(entry.mode) | entry.mode & 0o777, entry.content)

    def leave_out(self, path: str, reason: str) -> None:
        """Record in ``left_out`` why a path is not copied. Only ``NAMED_MAX`` paths are named."""
        if len(self.left_out) < NAMED_MAX:
            self.left_out.append(f"{path[:PATH_BYTES]!a}: {reason}")
        else:
            self.left_out[NAMED_MAX:] = ["further files"]

    def _refusal(self, path: str, entry: Entry) -> str:
        """Return the reason why an entry must not be added, or "" if it is safe."""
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
    """Return True if a link in ``parent`` to ``target`` is relative, and stays in the folder.

    Only leading ".." parts are accepted: after a name, their meaning depends on other links.
    """
    parts = [part for part in target.split("/") if part not in ("", ".")]
    ups = parts.count("..")
    is_relative = bool(target) and target.isprintable() and not target.startswith("/")
    return is_relative and ".." not in parts[ups:] and ups <= len(Path(parent).parts)


def folder(var: Path) -> Path:
    """Return the folder of hook scripts in the state directory ``var``."""
    return var / "remotes" / "hooks"


def read(var: Path) -> Scripts:
    """Return this server's hook scripts, to send to a joining server.

    Unreadable, unsafe or oversized files are listed in ``left_out``, so that they fail no join.
    """
    scripts = Scripts()
    room = JOIN_BYTES
    try:
        with resolved(folder(var)) as root:
            for path, place in _walk(f"{root}/", scripts):
                try:
                    entry = _entry(place, room + 1)
                except OSError as error:
                    scripts.leave_out(path, str(error.strerror))
                    continue
                if len(entry.content) <= room:
                    scripts.add(path, entry)
                    if path in scripts.entries:
                        room -= len(entry.content)
                elif not _BACKUP.search(path):
                    scripts.leave_out(path, f"a join copies {JOIN_BYTES >> 20} MiB of scripts")
    except FileNotFoundError:
        pass
    except OSError as error:
        scripts.leave_out("remotes/hooks", str(error.strerror))
    return scripts


def _walk(root: str, scripts: Scripts) -> Iterator[tuple[str, Path]]:
    """Yield each entry below ``root`` as (relative path, a path that no link can redirect).

    Descend only into folders that the caller has added to ``scripts`` meanwhile. Errors go to
    ``scripts.left_out``.
    """

    def note(error: OSError) -> None:
        """Record a folder that cannot be read as left out."""
        scripts.leave_out(str(error.filename).removeprefix(root), str(error.strerror))

    for parent, folders, files, descriptor in os.fwalk(root, onerror=note):
        paths = {
            child: posixpath.join(parent, child).removeprefix(root) for child in (*folders, *files)
        }
        for name in sorted(paths):
            yield paths[name], Path(f"/proc/self/fd/{descriptor}", name)
        folders[:] = sorted(child for child in folders if paths[child] in scripts.entries)


def _entry(place: Path, most: int) -> Entry:
    """Read the file, folder or link at ``place``, without following a link.

    Of a file, read at most ``most`` bytes, or all if that is -1.
    """
    mode = place.lstat().st_mode
    if stat.S_ISLNK(mode):
        return Entry(mode, os.readlink(bytes(place)))  # noqa: PTH115 (it would rewrite the text)
    if not stat.S_ISREG(mode):
        return Entry(mode)
    with os.fdopen(os.open(place, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
        return Entry(mode, file.read(most) or b"")


def checked(entries: Mapping[str, Entry]) -> Scripts:
    """Validate another server's entries: return the safe ones, with the rest in ``left_out``."""
    scripts = Scripts()
    for path in sorted(entries):
        scripts.add(path, entries[path])
    return scripts


def install(
    var: Path,
    scripts: Scripts,
    *,
    backup_suffix: str,
    keep: Collection[str] = (),
    dry_run: bool = False,
) -> tuple[list[Path], list[Path]]:
    """Write the ``scripts`` that differ from the local ones, unless ``dry_run`` is set.

    Files that exist only here stay, and so do existing ones whose paths are in ``keep``.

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
    """Return the entry as it is written: a folder's owner gets all permissions."""
    return Entry(entry.mode | stat.S_IRWXU) if stat.S_ISDIR(entry.mode) else entry


def _installed(place: Path, most: int) -> Entry | None:
    """Return the local entry at ``place``, with up to ``most`` bytes; None if there is none."""
    try:
        with resolved(place.parent) as parent:
            entry = _entry(parent / place.name, most)
    except FileNotFoundError, NotADirectoryError:
        return None
    return Entry(stat.S_IFMT(entry.mode) | entry.mode & 0o777, entry.content)


def _put_aside(place: Path, old: Entry, new: Entry, suffix: str) -> list[Path]:
    """Back up ``place`` under its name plus ``suffix``, and return a list with that path.

    Return [] if ``old`` and ``new`` have the same type and content. A file that a file will replace
    is copied, so that running hooks still find it. Anything else is renamed.
    """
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
    """Write ``entry`` at ``place`` as a file, link or folder, and set its permissions.

    Root gives a new file or folder to the owner of its parent, who runs the server.
    """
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
        with resolved(place) as created:
            created.chmod(stat.S_IMODE(entry.mode))

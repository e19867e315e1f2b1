"""Copies the paths in a VM's CONTEXT/FILES from a storage host, to put them on a new context CD.

A path that cannot be read is taken from the VM's present CD. So a VM still boots while its storage
host is down, and an imported one keeps the files that OpenNebula took from its front-end.
"""

from __future__ import annotations

from collections.abc import Iterable
from fnmatch import fnmatchcase
from functools import partial
from posixpath import dirname

from oned.agent.errors import Failed, Unavailable
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.context_sources import CONTEXT_SOURCES, Entry
from oned.agent.facets.transfers import TRANSFERS
from oned.agent.formats import iso
from oned.agent.protocol import CONTEXT_FILE, ContextPath, Location, Machine
from oned.agent.protocol.context_cd import DEPTH_MAX, NAME_BYTES_MAX, fits
from oned.agent.protocol.disks import MB
from oned.agent.protocol.path_rules import PRIVATE_DIRECTORIES, refusal
from oned.agent.storage import disks

ENTRIES_MAX = 256
"""The most files and directories that all paths of a VM may have together."""

TOTAL_MB_MAX = 1024


class Copies:
    """Temporary copies in a VM's directory, which ``vm_files.remove_unused`` deletes.

    Attributes:
        files: their paths, by name on the CD. A directory ends in a slash, and has no path.
        warnings: for the VM's log.
    """

    def __init__(self, attempt: Attempt, machine: Machine, cd: str) -> None:
        self._attempt = attempt
        self._machine = machine
        self._cd = cd
        self._sources = attempt.system.facet(CONTEXT_SOURCES)
        self._transfers = attempt.system.facet(TRANSFERS)
        self._bytes = 0
        self.files: dict[str, str] = {}
        self.warnings: list[str] = []

    async def add(self, source: ContextPath, taken: Iterable[str]) -> None:
        """Copy one path of CONTEXT/FILES, and add its content to ``self.files``.

        If it cannot be read, use the present CD's copy, except for the names in ``taken``, and add
        a warning. Without such a copy, an optional path only gets a warning, and any other raises
        ``Failed`` or ``Unavailable``.
        """
        try:
            self.files |= await self._attempt.interruptible(self._from_host(source))
        except (Failed, Unavailable) as error:
            problem = f"CONTEXT/FILES: cannot read {disks.display(source)}: {error}"
            if kept := await self._from_cd(source["name"], {*taken, *self.files}):
                self.files |= kept
                self.warnings.append(f"{problem}. The VM keeps its former copy")
            elif source["is_optional"]:
                self.warnings.append(f"{problem}. The context CD lacks it")
            else:
                raise type(error)(problem) from error

    async def _from_host(self, source: ContextPath) -> dict[str, str]:
        """Copy a file or tree from its storage host, and return a map from names on the CD to local
        paths.

        A directory's name ends in a slash, and maps to "". The size counts toward the VM's limit.
        Raises ``Failed`` if the path is not allowed or exceeds a limit.
        """
        if source["refusal"]:
            raise Failed(source["refusal"])
        source, private = await self._resolve(source)
        if reason := refusal(source["path"], source, private):
            raise Failed(reason)
        entries = await self._sources.walk(source, ENTRIES_MAX + 1)
        self._check_limits(entries)
        for entry in entries:
            path = _join(source["path"], entry.name)
            name = _join(source["name"], entry.name)
            if reason := refusal(path, source, private) or _fault(entry, name):
                raise Failed(f"{path}: {reason}")
        copies = {f"{_join(source['name'], it.name)}/": "" for it in entries if it.kind == "d"}
        for entry in entries:
            if entry.kind == "f":
                copies[_join(source["name"], entry.name)] = await self._fetch(source, entry)
        self._bytes += sum(it.size for it in entries)
        return copies

    async def _resolve(self, source: ContextPath) -> tuple[ContextPath, list[str]]:
        """Resolve the symbolic links in a path and in its access rules, on the storage host.

        Return a resolved copy of ``source``, and the real paths of the private directories, such as
        datastores.
        """
        system = self._attempt.system
        host = source["host"]
        datastores = dirname(dirname(self._machine["directory"]))
        # Each datastore may be a link to another file system.
        stores = [f"{datastores}/{it}" for it in await system.names(datastores, host)]
        private = [*PRIVATE_DIRECTORIES, system.home, *stores]
        paths = [source["path"], *private, *source["restricted_dirs"], *source["safe_dirs"]]
        real = dict(zip(paths, await self._sources.real_paths(paths, host)))
        resolved = source.copy()
        resolved["path"] = real[source["path"]]
        resolved["safe_dirs"] = [real[it] for it in source["safe_dirs"]]
        resolved["restricted_dirs"] = [real[it] for it in source["restricted_dirs"]]
        return resolved, [real[it] for it in private]

    def _check_limits(self, entries: list[Entry]) -> None:
        """Raise ``Failed`` if these entries would exceed the VM's limit on count or size."""
        if len(self.files) + len(entries) > ENTRIES_MAX:
            raise Failed(f"a VM has {ENTRIES_MAX} such files and directories at most")
        if self._bytes + sum(it.size for it in entries) > TOTAL_MB_MAX * MB:
            raise Failed(f"a VM has {TOTAL_MB_MAX} MB of such files at most")

    async def _fetch(self, source: ContextPath, entry: Entry) -> str:
        """Copy one file, and return the copy's path. Raise ``Failed`` if its size has changed."""
        file = Location(host=source["host"], path=_join(source["path"], entry.name))
        await self._sources.fetch(file, copy := self._new_path(), entry.size + 1)
        if await self._transfers.size(copy) != entry.size:
            raise Failed(f"{file['path']} changed while it was copied")
        return copy

    async def _from_cd(self, pattern: str, taken: set[str]) -> dict[str, str]:
        """Extract the present CD's entries whose top-level name matches ``pattern``, except those
        in ``taken``.

        Return a map from names on the CD to the extracted files, with "" for a directory.
        ``pattern`` may have wildcards, because OpenNebula passed such paths to a shell.
        """
        copies: dict[str, str] = {}
        for name, part in (await iso.contents(partial(self._transfers.read, self._cd))).items():
            top = name.partition("/")[0]
            if name not in taken and (top == pattern or fnmatchcase(top, pattern)):
                copies[name] = "" if name.endswith("/") else self._new_path()
                if copies[name]:
                    await self._sources.extract(self._cd, part.offset, part.size, copies[name])
        return copies

    def _new_path(self) -> str:
        """Return a unique path for a temporary copy in the VM's directory."""
        return f"{self._machine['directory']}/{CONTEXT_FILE}{self._attempt.unique_name()}"


def _join(root: str, name: str) -> str:
    return f"{root}/{name}" if name else root


def _fault(entry: Entry, name: str) -> str:
    """Return why an entry cannot be put on the CD under this name, or "" if it can."""
    if entry.kind not in ("f", "d"):
        return "it is neither a file nor a directory"
    if not fits(name):
        return f"a CD has {DEPTH_MAX} levels, and names of {NAME_BYTES_MAX} bytes at most"
    return ""

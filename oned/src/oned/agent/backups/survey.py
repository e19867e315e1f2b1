"""Lists the content of a backup datastore, for a restored zone whose database may lack backups.

It changes nothing.
"""

from __future__ import annotations

from oned.agent.backups import transfer
from oned.agent.facets.repositories import REPOSITORIES
from oned.agent.protocol import Result, wire
from oned.agent.protocol.backups import DESCRIPTION, RECORD
from oned.agent.protocol.disks import megabytes
from oned.agent.protocol.repositories import BackupDetails, SurveyBackups
from oned.agent.system import System

PAGE_ENTRIES = 2000


async def answer(system: System, query: SurveyBackups) -> Result:
    """Return a result with the part of a backup datastore that ``query["about"]`` selects.

    ``directories`` lists the repositories, and ``labels`` the backups in one repository. Both
    return the page of entries after ``query["name"]``. Any other value returns the files, size,
    date and VM description of the backup ``query["name"]``.
    """
    archive = system.facet(REPOSITORIES)(query["repository"], None)
    name = query["name"]
    if query["about"] == "directories":
        return _page(dict.fromkeys(await archive.directories(), ""), after=name)
    if query["about"] == "labels":
        return _page(await archive.labels(), after=name)
    files = await archive.stat(name)
    room = transfer.DESCRIPTION_MAX
    texts = {DESCRIPTION: "", RECORD: ""}
    for file_name in texts:
        if file_name in files and files[file_name].size <= room:
            room -= files[file_name].size
            texts[file_name] = "".join((await archive.read(name, file_name)).split())
    details = BackupDetails(
        files=sorted(files),
        size_mb=max(megabytes(sum(file.size for file in files.values())), 1),
        date=max((file.modified for file in files.values()), default=0),
        description=wire.pieces(texts[DESCRIPTION]),
        record=wire.pieces(texts[RECORD]),
    )
    return {"outcome": "done", "details": dict(details)}


def _page(entries: dict[str, str], *, after: str) -> Result:
    """Return a result with up to ``PAGE_ENTRIES`` entries whose keys sort after ``after``."""
    names = sorted(name for name in entries if name > after)
    page = {name: entries[name] for name in names[:PAGE_ENTRIES]}
    return {"outcome": "done", "details": {"entries": page, "has_more": len(names) > len(page)}}

"""Writes reproducible tar.gz files."""

import gzip
import os
import tarfile
from pathlib import Path


def pack(folder: Path, target: Path, time: int) -> None:
    """Archive the files of a folder under the folder's name, owned by root and dated ``time``."""
    with (
        gzip.GzipFile(target, "wb", compresslevel=6, mtime=time) as compressed,
        tarfile.open(fileobj=compressed, mode="w") as archive,
    ):
        for path in sorted(it for it in folder.rglob("*") if it.is_file()):
            entry = tarfile.TarInfo(str(path.relative_to(folder.parent)))
            entry.size, entry.mtime = path.stat().st_size, time
            entry.mode = 0o755 if path.stat().st_mode & 0o100 else 0o644
            with path.open("rb") as content:
                archive.addfile(entry, content)
    # `helm push` copies this time into the manifest, and so into the chart's digest.
    os.utime(target, (time, time))

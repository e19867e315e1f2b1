"""Limits a process to a share of one core, where this machine has cgroups that may be written."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

PERIOD = 100_000
_ROOT = Path("/sys/fs/cgroup")


@contextmanager
def limited_to(share: float, name: str) -> Iterator[Path | None]:
    """The file that takes the ids of processes which may use ``share`` of a core together.

    None where there are no cgroups. The processes must be gone at the end.
    """
    quota = int(share * PERIOD)
    for parent, limit, text in (
        (_ROOT / "cpu", "cpu.cfs_quota_us", str(quota)),
        (_ROOT, "cpu.max", f"{quota} {PERIOD}"),
    ):
        group = parent / name
        try:
            group.mkdir()
        except OSError:
            continue
        try:
            if (group / limit).exists():
                (group / limit).write_text(text)
                yield group / "cgroup.procs"
                return
        except OSError:
            continue
        finally:
            group.rmdir()
    yield None

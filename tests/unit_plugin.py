"""Makes the part ``unit`` faster, and does nothing in other runs. pyproject.toml loads it."""

import gc
import os
import shutil
import tempfile
from importlib import import_module

import pytest

MEMORY = "/dev/shm"
FREE_BYTES_MIN = 4 << 30
"""A run writes about a gigabyte, and a server reports a problem if little space is left."""
YOUNG_OBJECTS_MAX = 50_000
"""With Python's default, the garbage collector takes several percent of the time."""


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    """Keep ``tmp_path`` in memory until the run ends, so that no test waits for a sync."""
    if config.option.part == "unit" and not config.option.basetemp and _is_usable(MEMORY):
        config.option.basetemp = folder = tempfile.mkdtemp(prefix="pytest-", dir=MEMORY)
        config.add_cleanup(lambda: shutil.rmtree(folder, ignore_errors=True))


def _is_usable(folder: str) -> bool:
    """Whether tests have room in a folder, and may run the scripts that they write there."""
    return (
        os.access(folder, os.W_OK)
        and not os.statvfs(folder).f_flag & os.ST_NOEXEC
        and shutil.disk_usage(folder).free >= FREE_BYTES_MIN
    )


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart(session: pytest.Session) -> None:
    """Prepare a worker: collect garbage less often, and import the operator's models first.

    To read the docstrings of their fields, Pydantic searches all loaded modules for each frame of
    the stack. That takes seconds in the middle of the collection.
    """
    if session.config.option.part == "unit" and hasattr(session.config, "workerinput"):
        gc.set_threshold(YOUNG_OBJECTS_MAX)
        import_module("onezone_operator.models.fixture_kinds")

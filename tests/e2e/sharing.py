"""What processes of tests share: the cluster, which one run uses at a time, and the zones on it.

Locks of files, so that nothing is left locked by a process that died.
"""

import fcntl
import itertools
import json
import os
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO

from tools.envs import clusters

FOLDER = clusters.LOCK.parent / "e2e"
RUN = os.environ.get("PYTEST_XDIST_TESTRUNUID") or uuid.uuid4().hex
"""The same for all processes of one run."""

SLOT = ".slot"


def _open(name: str) -> IO[str]:
    FOLDER.mkdir(parents=True, exist_ok=True)
    return (FOLDER / name).open("a+")


@contextmanager
def run(prepare: Callable[[], str], clean_up: Callable[[], None]) -> Iterator[str]:
    """Take part in this run, when no other one uses the cluster.

    The first process of a run prepares the cluster for all, the last one cleans up.

    Args:
        prepare: returns what went wrong, or nothing.
        clean_up: is called once.

    Yields:
        What went wrong.
    """
    with _open("run.lock") as lock:
        with _open("run.json") as known:
            fcntl.flock(known, fcntl.LOCK_EX)  # the others of this run wait for what it prepares
            known.seek(0)
            text = known.read()
            state = json.loads(text) if text else {}
            if state.get("run") != RUN:
                fcntl.flock(lock, fcntl.LOCK_EX)
                for left in FOLDER.glob(f"*{SLOT}"):
                    left.unlink()
                state = {"run": RUN, "problem": prepare()}
                known.truncate(0)
                known.write(json.dumps(state))
                known.flush()
            fcntl.flock(lock, fcntl.LOCK_SH)
        yield str(state["problem"])
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return
        clean_up()


@contextmanager
def borrowed(kind: str) -> Iterator[Path]:
    """A thing of its kind that no other test uses now: a file for what is known of it.

    It is empty where there is none yet, and is lent again with what its borrower has written.
    """
    for number in itertools.count():
        with _open(f"{kind}-{number}{SLOT}") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            yield FOLDER / file.name
            return

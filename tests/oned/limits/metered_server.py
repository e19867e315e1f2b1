"""Runs ``oned``, and prints each turn of its event loop that does much work.

Work is counted in function calls. The characters and the steps of SQLite's reads count too, since
parsers and queries make few calls. With METER=cpu, it is CPU time instead, in the same scale.
"""

import asyncio
import cProfile
import json
import os
import sqlite3
import threading
import time
from pathlib import Path

import oned
from oned.__main__ import main
from oned.net import event_loop
from oned.storage.reading import Reading

MILLISECOND = 5000
"""The work that takes about that long on an idle 2.6 GHz Xeon."""

PRINTED_MIN = 10 * MILLISECOND

_QUERY, _CHARACTERS, _STEPS = 30, 32, 500
_SOURCE = str(Path(oned.__file__).parent)
_profile, _other = cProfile.Profile(), 0


def _count(work):
    global _other  # noqa: PLW0603
    if threading.current_thread() is threading.main_thread():
        _other += work


def _connect(*arguments, original=sqlite3.connect, **options):
    connection = original(*arguments, **options)
    connection.set_progress_handler(lambda: _count(_STEPS // 10), _STEPS)
    return connection


def _size(row):
    size = 0
    for value in row:
        if value.__class__ is str:
            size += value.__len__()
    return size // _CHARACTERS


def _rows(self, sql, parameters=(), original=Reading.rows):
    found = original(self, sql, parameters)
    _count(_QUERY + sum(map(_size, found)))
    return found


def _scan(self, sql, parameters=(), original=Reading.scan):
    for row in original(self, sql, parameters):
        _count(_size(row))
        yield row


def _report(work, where):
    """Print a line in one write, since the server logs to the same file from another thread."""
    os.write(1, f"\n{json.dumps([work, where])}\n".encode())


def _counted_turn(handle, original=asyncio.Handle._run):
    global _other  # noqa: PLW0603
    if os.access("unmetered", os.F_OK):
        original(handle)
        return
    _other = 0
    _profile.runcall(original, handle)
    entries = _profile.getstats()
    _profile.clear()
    if (work := _other + sum([it.callcount for it in entries])) >= PRINTED_MIN:
        own = [it for it in entries if getattr(it.code, "co_filename", "").startswith(_SOURCE)]
        slowest = sorted(own, key=lambda it: -it.totaltime)[:30]
        where = [
            f"{Path(it.code.co_filename).stem}.{it.code.co_name}*{it.callcount}" for it in slowest
        ]
        _report(work, " ".join(where))


def _timed_turn(handle, original=asyncio.Handle._run):
    started = time.thread_time()
    original(handle)
    work = (time.thread_time() - started) * 1000 * MILLISECOND
    if work >= PRINTED_MIN:
        _report(int(work), "")


if __name__ == "__main__":
    event_loop.run = asyncio.run  # whose turns can be wrapped
    if os.environ.get("METER") == "cpu":
        asyncio.Handle._run = _timed_turn
    else:
        asyncio.Handle._run = _counted_turn
        sqlite3.connect, Reading.rows, Reading.scan = _connect, _rows, _scan
    main()

"""Holds an order at a chosen moment, without a line in the shipped code.

A gate is a locked file in the folder that all hosts share. The programs in ``host/`` look for one
that names an order's term, subject and action, say that they have reached it, and wait for the
lock. The orders of the next leader have another term, and pass.
"""

import fcntl
import json
from enum import Enum
from pathlib import Path
from typing import Self

from lab.hostlab.lab import Lab
from oned.agent.execution.journal import Entry

JOURNAL = "/var/lib/one/journal"


class Moment(Enum):
    """When an order is held. The value is its state in the host's journal at that moment."""

    BEFORE = "absent"
    DURING = "working"
    AFTER = "finished"


def install(lab: Lab, *, in_programs: bool = True) -> None:
    """Put the gates' programs on the hosts. Call this before a leader connects.

    Without ``in_programs``, virsh and mv start faster, but cannot be held at ``Moment.DURING``.
    """
    source = Path(__file__).with_name("host")
    (lab.shared / "gates").mkdir(exist_ok=True)
    (lab.shared / "gates").chmod(0o777)
    for host in lab.hosts:
        host.write("/usr/local/bin/proxy.py", (source / "proxy.py").read_text())
        for name in ("python3", "virsh", "mv") if in_programs else ("python3",):
            host.write(f"/usr/local/bin/{name}", (source / "wrapper").read_text(), 0o755)


class Gate:
    """Closed until ``open`` is called, or its ``with`` block ends."""

    def __init__(self, lab: Lab, name: str) -> None:
        self._path = lab.shared / "gates" / name
        Path(f"{self._path}.reached").unlink(missing_ok=True)
        self._file = self._path.open("w")
        self._path.chmod(0o666)
        fcntl.flock(self._file, fcntl.LOCK_EX)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.open()

    def is_reached(self) -> bool:
        return Path(f"{self._path}.reached").exists()

    def open(self) -> None:
        self._path.unlink(missing_ok=True)
        self._file.close()


def hold(lab: Lab, term: int, subject: str, action: str, moment: Moment) -> Gate:
    """A ``subject`` is ``vm-3`` or ``image-7``."""
    return Gate(lab, f"{term}.{subject}.{action}.{moment.name.lower()}")


def hold_all(lab: Lab) -> Gate:
    """Hold every new order: the ID of a new object is only known when its order is on its way."""
    return Gate(lab, "all")


def journal_entry(lab: Lab, subject: str, action: str, since: float) -> Entry | None:
    """The first order with this action that a host has received since that time."""
    for host in lab.hosts:
        for text in host.read(f"{JOURNAL}/orders/{subject}-*.json"):
            entries: list[Entry] = json.loads(text)
            for entry in entries:
                if entry["action"] == action and entry["events"][0]["time"] >= since:
                    return entry
    return None


def lowest_term(lab: Lab) -> int:
    """Return the lowest term among the hosts' leader tokens."""
    tokens = [token for host in lab.hosts for token in host.read(f"{JOURNAL}/token.json")]
    return min(int(json.loads(token)["term"]) for token in tokens)

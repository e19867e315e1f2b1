"""What ran where, according to libvirt's hook on each host. No code of oned is involved."""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterable
from dataclasses import dataclass

FILE = "/var/log/domains"


@dataclass
class Run:
    """One process of a domain. All hosts have the machine's clock."""

    domain: str
    host: str
    start: float
    stop: float = math.inf

    @property
    def is_running(self) -> bool:
        return self.stop == math.inf


def parse(host: str, text: str) -> list[Run]:
    runs: list[Run] = []
    running: dict[str, Run] = {}
    for line in text.splitlines():
        time, event, domain = line.split(maxsplit=2)
        if event == "start":
            running[domain] = Run(domain, host, float(time))
            runs.append(running[domain])
        elif domain in running:
            running.pop(domain).stop = float(time)
    return runs


def overlaps(runs: Iterable[Run]) -> list[tuple[Run, Run]]:
    """The cases in which a domain ran twice at once."""
    ordered = sorted(runs, key=lambda run: (run.domain, run.start))
    return [
        (first, second)
        for first, second in itertools.pairwise(ordered)
        if first.domain == second.domain and second.start < first.stop
    ]

"""What ran where, according to libvirt's hook and events. No code of oned is involved."""

import itertools
import math
import re
from collections.abc import Iterable
from dataclasses import dataclass

FILE = "/var/log/domains"
_CPU_EVENT = re.compile(r"event (STOP|RESUME) at ([\d.]+) for domain '(.*)': .*")
_RECORD = re.compile(r"^([\d.]+) (\w+) (.*)$", re.MULTILINE)


@dataclass
class Run:
    """One process of a domain. All hosts have the machine's clock.

    Attributes:
        executes_from: its start; or, if it arrived by a migration, when its CPUs first ran.
        paused_since: when its CPUs stopped, unless they have run again.
    """

    domain: str
    host: str
    start: float
    stop: float = math.inf
    executes_from: float = math.inf
    paused_since: float = math.inf

    @property
    def is_running(self) -> bool:
        return self.stop == math.inf


def parse(host: str, text: str) -> list[Run]:
    runs: list[Run] = []
    running: dict[str, Run] = {}
    previous: dict[str, str] = {}
    found = _RECORD.findall(_CPU_EVENT.sub(r"\2 \1 \3", text))
    for time, event, domain in sorted((float(at), what, name) for at, what, name in found):
        if event == "start":
            executes_from = math.inf if previous.get(domain) == "migrate" else time
            running[domain] = Run(domain, host, time, executes_from=executes_from)
            runs.append(running[domain])
        elif run := running.get(domain):
            if event == "RESUME":
                run.executes_from, run.paused_since = min(run.executes_from, time), math.inf
            elif event == "STOP":
                run.paused_since = time
            elif event == "stopped":
                running.pop(domain).stop = time
        previous[domain] = event
    return runs


def overlaps(runs: Iterable[Run]) -> list[tuple[Run, Run]]:
    """The cases in which a domain ran twice at once.

    Two processes may coexist only in a migration, and then the source's CPUs must have stopped
    for good before the target's begin.
    """

    def overlap(first: Run, second: Run) -> bool:
        is_migrated = second.executes_from != second.start
        end = min(first.stop, first.paused_since) if is_migrated else first.stop
        return first.domain == second.domain and second.executes_from < end

    executed = (run for run in runs if run.executes_from != math.inf)
    ordered = sorted(executed, key=lambda run: (run.domain, run.executes_from))
    return [pair for pair in itertools.pairwise(ordered) if overlap(*pair)]

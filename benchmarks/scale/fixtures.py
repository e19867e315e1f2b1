"""One operator and a thousand fixtures of one zone, whose objects a real server has."""

import math
import re
import time
import urllib.request
from collections import Counter

from benchmarks.scale.bench import NETWORK, WRITING, memory
from benchmarks.tables import Table, mib
from lab.operatorlab import fixtures
from lab.operatorlab.lab import Lab
from lab.processes import BenchmarkError, cpu_seconds
from oned.cli.server.local_zone import LocalZone

NAMESPACE = "cloud"
COUNT = 1000
READY_SECONDS = 1800
SETTLE_SECONDS = 60
"""After changes, the operator looks more often for a while."""

_CALLS = re.compile(r'^oned_calls_total\{method="([^"]+)".*\} (\S+)$', re.MULTILINE)


def measure(count: int, idle_seconds: float) -> Table:
    """Declare ``count`` fixtures, equally many of each kind, and measure the operator at rest."""
    kinds = len(fixtures.build_specs(""))
    clouds = math.ceil(count / kinds)
    with Lab(NETWORK) as lab, lab.real_objects() as zone:
        for namespace in (NAMESPACE, "onezone-system"):
            lab.api.make_namespace(namespace)
        operator = lab.operator(lease_namespace="onezone-system", log_level="WARNING")
        lab.declare(NAMESPACE, "zone")
        lab.wait_until_steady(NAMESPACE, "zone", 300)
        started = time.monotonic()
        for number in range(clouds):
            fixtures.declare(lab, NAMESPACE, f"cloud-{number}")
        while unready := fixtures.unready(lab, NAMESPACE):
            if time.monotonic() - started > READY_SECONDS:
                raise BenchmarkError(f"{len(unready)} fixtures are not ready: {unready[0]}")
            time.sleep(5)
        made = time.monotonic() - started
        time.sleep(SETTLE_SECONDS)
        before, mark, cpu = _calls(zone), lab.api.mark(), cpu_seconds([operator.pid])
        time.sleep(idle_seconds)
        cpu, calls = cpu_seconds([operator.pid]) - cpu, _calls(zone) - before
        requests = Counter(
            "write" if event["verb"] in WRITING else event["verb"]
            for event in lab.api.requests("operator", since=mark)
            if (event.get("objectRef") or {}).get("resource") != "leases"
        )
        resident = memory(operator, "VmRSS")
    reads = sum(number for method, number in calls.items() if method.endswith(".info"))
    if not reads:
        raise BenchmarkError("the operator has not read the zone: measure for longer")
    minutes = idle_seconds / 60
    table = Table(f"{clouds * kinds:,} fixtures of one zone", ("what", "measured"))
    table.add("CPU with fixtures at rest, % of a core", f"{100 * cpu / idle_seconds:.1f}")
    table.add("writes to the zone at rest", str(calls.total() - reads))
    table.add("writes to the API server at rest", str(requests["write"]))
    table.add("reads of the zone at rest, a minute", f"{reads / minutes:.0f}")
    gets = requests["get"] + requests["list"]
    table.add("reads of the API server at rest, a minute", f"{gets / minutes:.0f}")
    table.add("memory with fixtures (RSS), MiB", mib(resident))
    table.add("from nothing to all fixtures ready, s", f"{made:.0f}")
    return table


def _calls(zone: LocalZone) -> Counter[str]:
    """The calls that the real server has answered, by method."""
    (server,) = zone.servers.values()
    with urllib.request.urlopen(f"{server.admin_endpoint}/metrics", timeout=30) as answer:
        text = answer.read().decode()
    calls: Counter[str] = Counter()
    for method, number in _CALLS.findall(text):
        calls[method] += int(float(number))
    return calls

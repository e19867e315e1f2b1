"""Compares the figures of a zone at a fifth of its size and at its full size."""

from benchmarks.large_zone.stages import EMPTY, FIFTHS, FULL, PAGE, SMALL, Figures
from benchmarks.tables import Table


def table(figures: Figures) -> Table:
    hosts, vms = (int(figures["size"][name]) for name in ("hosts", "vms"))
    page = min(PAGE, vms // FIFTHS)
    found = Table(
        f"Three servers, {hosts:,} hosts",
        ("figure", f"{vms // FIFTHS:,} VMs", f"{vms:,} VMs", "ratio"),
        "Rates are those of the first and the last fifth. Reads and failovers are medians.",
    )

    def compare(title: str, small: float, full: float) -> None:
        ratio = full / small if small else float("inf")
        found.add(title, _number(small), _number(full), f"{ratio:.2f}")

    def both(step: str, name: str) -> tuple[float, float]:
        return figures[f"{SMALL} {step}"][name], figures[f"{FULL} {step}"][name]

    def rates(step: str) -> tuple[float, float]:
        return figures[f"{step} 1"]["rate"], figures[f"{step} {FIFTHS}"]["rate"]

    compare("`vm.allocate`/s", *rates("create"))
    compare("release to RUNNING, VMs/s", *rates("start"))
    for name in ("range", "first page", "last page"):
        compare(f"`vmpool.info`, {name} of {page:,}, ms", *both("reads", name))
    compare("`vmpool.info` of all, ms", *both("reads", "list"))
    compare("`vm.info`, ms", *both("reads", "vm"))
    compare("`hostpool.info`, ms", *both("reads", "hosts"))
    compare("stored size of a VM, kB", *both("reads", "body"))
    compare("the leader at rest, % of a core", *both("rest", "cpu"))
    compare("a new server catches up, s", *both("catch-up", "seconds"))
    compare("`onedb backup`, s", *both("backup", "seconds"))
    compare("`onedb fsck`, s", *both("fsck", "seconds"))
    compare("failover, s", *both("failover", "seconds"))
    empty, full = (figures[f"{stage} failover"]["seconds"] for stage in (EMPTY, FULL))
    compare("failover, s; on the left without VMs or hosts", empty, full)
    steps = [values for name, values in figures.items() if name != "size"]
    memory, elections = max(it["memory"] for it in steps), sum(it["elections"] for it in steps)
    compare("peak memory of a server, MB", figures[f"{SMALL} failover"]["memory"], memory)
    found.add("elections without a kill", "", f"{elections:g}")
    return found


def _number(value: float) -> str:
    return f"{float(f'{value:.3g}'):,g}"

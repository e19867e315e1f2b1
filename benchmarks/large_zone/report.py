"""Compares the figures of a growing zone with their targets."""

from __future__ import annotations

from benchmarks.large_zone.stages import EMPTY, FIFTHS, FULL, PAGE, SMALL, Figures
from benchmarks.tables import Table

MEMORY_MB_MAX = 500
SAME_COST = 1.2
"""Times that differ by less than this factor count as equal."""


def table(figures: Figures) -> Table:
    hosts, vms = (int(figures["size"][name]) for name in ("hosts", "vms"))
    page = min(PAGE, vms // FIFTHS)
    found = Table(
        f"Three servers, {hosts:,} hosts",
        ("figure", f"{vms // FIFTHS:,} VMs", f"{vms:,} VMs", "ratio", "target", ""),
        "Rates are those of the first and the last fifth. Reads and failovers are medians.",
    )

    def compare(title: str, small: float, full: float, sign: str = "", bound: float = 0) -> None:
        ratio = full / small if small else float("inf")
        is_met = ratio >= bound if sign == "≥" else ratio <= bound
        verdict = (f"{sign} {bound:g}", _verdict(is_met=is_met)) if sign else ()
        found.add(title, _number(small), _number(full), f"{ratio:.2f}", *verdict)

    def both(step: str, name: str) -> tuple[float, float]:
        return figures[f"{SMALL} {step}"][name], figures[f"{FULL} {step}"][name]

    def rates(step: str) -> tuple[float, float]:
        return figures[f"{step} 1"]["rate"], figures[f"{step} {FIFTHS}"]["rate"]

    compare("`vm.allocate`/s", *rates("create"), "≥", 0.8)
    compare("release to RUNNING, VMs/s", *rates("start"))
    for name in ("range", "first page", "last page"):
        compare(f"`vmpool.info`, {name} of {page:,}, ms", *both("reads", name), "≤", SAME_COST)
    compare("`vmpool.info` of all, ms", *both("reads", "list"))
    compare("`vm.info`, ms", *both("reads", "vm"))
    compare("`hostpool.info`, ms", *both("reads", "hosts"))
    compare("stored size of a VM, kB", *both("reads", "body"))
    compare("the leader at rest, % of a core", *both("rest", "cpu"))
    compare("a new server catches up, s", *both("catch-up", "seconds"), "≤", 6)
    compare("`onedb backup`, s", *both("backup", "seconds"), "≤", 6)
    compare("`onedb fsck`, s", *both("fsck", "seconds"), "≤", 6)
    compare("failover, s", *both("failover", "seconds"))
    empty, full = (figures[f"{stage} failover"]["seconds"] for stage in (EMPTY, FULL))
    compare("failover, s; on the left without VMs or hosts", empty, full, "≤", 1.5)
    steps = [values for name, values in figures.items() if name != "size"]
    memory, elections = max(it["memory"] for it in steps), sum(it["elections"] for it in steps)
    found.add(
        "peak memory of a server, MB",
        *(_number(figures[f"{SMALL} failover"]["memory"]), _number(memory), ""),
        *(f"< {MEMORY_MB_MAX}", _verdict(is_met=memory < MEMORY_MB_MAX)),
    )
    found.add(
        "elections without a kill", "", f"{elections:g}", "", "0", _verdict(is_met=not elections)
    )
    return found


def _number(value: float) -> str:
    return f"{float(f'{value:.3g}'):,g}"


def _verdict(*, is_met: bool) -> str:
    return "met" if is_met else "**missed**"

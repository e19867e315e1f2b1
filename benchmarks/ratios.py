"""Ratios between the figures of a run, beyond those in the tables of writes."""

from benchmarks.plan import Values
from benchmarks.systems import dqlite, etcd
from benchmarks.tables import Table, ratio


def table(values: Values) -> Table:
    of_dqlite = [name for name in values if name.startswith(f"writes {dqlite.NAME} ")]
    best = max(of_dqlite, key=values.__getitem__, default="")
    peer = etcd.NAME_JSON
    found = Table("Ratios, 64 clients", ("figure of oned", "ratio"), "etcd is measured over JSON.")
    for title, ours, theirs in (
        ("writes, rate ÷ dqlite's best with any number of clients", "writes oned 64", best),
        ("writes, the leader's CPU time ÷ etcd's", "writes cpu oned 64", f"writes cpu {peer} 64"),
        ("reads on the leader, rate ÷ etcd's", "reads oned", f"reads {peer}"),
        ("reads on a follower, rate ÷ etcd's", "reads oned follower", f"reads {peer} follower"),
        ("reads on a follower, rate ÷ the leader's", "reads oned follower", "reads oned"),
    ):
        is_measured = ours in values and theirs in values
        found.add(title, ratio(values[ours], values[theirs]) if is_measured else "not measured")
    return found

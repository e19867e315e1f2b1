"""The sections of ``onehost show`` about PCI devices and NUMA nodes."""

lazy from lxml.etree import _Element

from oned.cli.declare.program import Column, Section
from oned.cli.declare.values import Value, number, size, text

_NODES = "HOST_SHARE/NUMA_NODES/NODE"
_MARKS = {"-1": "-", "-2": "I"}


def _cores(node: _Element) -> str:
    """Format a NUMA node's cores as one word each: X is a pinned CPU, I isolated and - free."""
    words = []
    for core in node.iterfind("CORE"):
        users = dict(pair.partition(":")[::2] for pair in core.findtext("CPUS", "").split(","))
        marks = {} if core.findtext("DEDICATED") == "YES" else _MARKS
        words.append("".join(marks.get(vm, "X") for vm in users.values()))
    return " ".join(words)


def _node_id(pages: _Element) -> str:
    """Return the ID of the NUMA node that contains this HUGEPAGE element."""
    return next(pages.iterancestors()).findtext("NODE_ID", "")


def _table(title: str, rows: str, **values: Value) -> Section:
    """Declare an optional table of the elements at ``rows``, with a column for each keyword."""
    columns = (
        Column(key, "", len(key), value, left=True, adjusts=True) for key, value in values.items()
    )
    return Section(title, rows=rows, columns=tuple(columns), optional=True)


SECTIONS = (
    _table(
        "PCI DEVICES",
        "HOST_SHARE/PCI_DEVICES/PCI",
        VM=lambda device: device.findtext("VMID", "").replace("-1", ""),
        ADDR=text("SHORT_ADDRESS"),
        TYPE=text("TYPE"),
        NAME=text("DEVICE_NAME"),
    ),
    _table(
        "NUMA NODES",
        _NODES,
        ID=text("NODE_ID"),
        CORES=_cores,
        USED=lambda node: str(_cores(node).count("X")),
        FREE=lambda node: str(sum(number(core, "FREE") for core in node.iterfind("CORE"))),
    ),
    _table(
        "NUMA MEMORY",
        _NODES,
        NODE_ID=text("NODE_ID"),
        TOTAL=size("MEMORY/TOTAL"),
        USED_ALLOCATED=size("MEMORY/USAGE"),
    ),
    _table(
        "NUMA HUGEPAGES",
        f"{_NODES}/HUGEPAGE",
        NODE_ID=_node_id,
        SIZE=size("SIZE"),
        TOTAL=text("PAGES"),
        FREE=lambda pages: str(number(pages, "PAGES") - number(pages, "USAGE")),
        USED=text("USAGE"),
    ),
)

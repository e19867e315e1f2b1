"""Reports placement expressions that depend on host attributes which nothing will refresh.

OpenNebula's monitoring scripts (probes) do not run here. The database does not say whether a probe
or an administrator has set an attribute, so both kinds are reported.
"""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace

from oned.importing.findings import Finding, Severity
from oned.importing.workspace import Workspace
from oned.model.pools import xml
from oned.model.pools.paths import BodyPath
from oned.model.vm_states import State
from oned.resources.clusters import Cluster
from oned.resources.hosts.model import Host
from oned.resources.vms.attributes.requirements import expressions
from oned.template import Template, ranks

_MAINTAINED = frozenset(
    {
        *("ARCH", "CGROUPS_VERSION", "HOSTNAME", "HYPERVISOR", "MODELNAME", "CURRENT_VMS"),
        *("KVM_CPU_FEATURES", "KVM_CPU_MODEL", "KVM_CPU_MODELS", "KVM_MACHINES"),
        *("FREE_CPU", "FREE_MEMORY", "USED_CPU", "USED_MEMORY", "NETRX", "NETTX", "TIMESTAMP"),
        *("LABELS", "PIN_POLICY", "PRIORITY", "RESERVED_CPU", "RESERVED_MEM"),
    }
)
"""OpenNebula's host attributes that the zone also reports, or that are settings."""
_INVENTORY = frozenset({"PCI", "NODE", "NUMA_NODE"})
_SOURCES = (
    ("VM", "USER_TEMPLATE", f"vm_pool WHERE state != {State.DONE.value[0]}"),
    ("template", "TEMPLATE", "template_pool"),
)
_READERS = {"SCHED_REQUIREMENTS|REQUIREMENTS": expressions.names, "SCHED_RANK|RANK": ranks.names}
_SHOWN_MAX = 8


def check(space: Workspace) -> None:
    """Add a note for each unmonitored host attribute that stored VMs or templates are placed by."""
    maintained = _maintained(space)
    dependents: defaultdict[str, dict[str, None]] = defaultdict(dict)
    for subject, path in _uses(space):
        *parents, name = path.split("/")
        if name not in maintained and _INVENTORY.isdisjoint(parents):
            dependents[name][subject] = None
    for name, subjects in sorted(dependents.items()):
        listed = ", ".join(list(subjects)[:_SHOWN_MAX])
        if len(subjects) > _SHOWN_MAX:
            listed += f" and {len(subjects) - _SHOWN_MAX} more"
        problem = (
            f"No probe reports it here, but SCHED_REQUIREMENTS or SCHED_RANK use it: {listed}."
        )
        action = "If a probe has set it, keep it current with 'onehost update', also on new hosts."
        space.findings.append(Finding(Severity.NOTE, "HOST_ATTRIBUTE", None, name, problem, action))


def _maintained(space: Workspace) -> set[str]:
    """Return the attribute names that need no probe, including those that only clusters have."""
    hosts = space.held(Host).values()
    names = {name for cluster in space.held(Cluster).values() for name in cluster.template.names()}
    names -= {name for host in hosts for name in host.template.names()}
    for host in hosts:
        names.update(xml.leaves(replace(host, template=Template()).body()))
    return names | _MAINTAINED


def _uses(space: Workspace) -> Iterator[tuple[str, str]]:
    """Yield a subject, such as "VM 7", with each host attribute in its requirement or rank."""
    for noun, element, source in _SOURCES:
        paths = [(BodyPath(None, f"{element}/{tags}"), read) for tags, read in _READERS.items()]
        query = f"SELECT oid, body FROM {source} ORDER BY oid"  # noqa: S608
        for oid, body in space.target.scan(query):
            for path, read in paths:
                for name in read(path.text(str(body))[: expressions.LENGTH_MAX]):
                    yield f"{noun} {oid!s}", name

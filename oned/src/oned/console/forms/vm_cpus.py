"""The form field that chooses a VM's CPU model from those that its possible hosts have.

The hosts are read even if the user may only deploy to them. Only the names of models are shown.
"""

from collections import Counter
from collections.abc import Collection

from oned.console.forms.fields import Field, Option
from oned.console.viewer import Viewer
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.slices import QUERY, Steps
from oned.model.common import verbs
from oned.model.zones import Zone
from oned.resources.clusters import Cluster
from oned.resources.hosts import Host
from oned.resources.settings.vm_settings import fields
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import owners, surroundings
from oned.template import cpu_models
from oned.transactions.slicing import finish

_PATHS = ("CPU_MODEL", "CPU_MODEL/*", "CPU_MODEL/MODEL")


async def x86_hosts(viewer: Viewer, clusters: Collection[int] | None) -> list[Host]:
    """Return the x86 hosts of those ``clusters`` in which the user may deploy to some host.

    None stands for all clusters. Of a cluster's hosts with equal CPU models, only one is returned.
    """
    return await finish(_x86_hosts(viewer.call(), clusters))


def _x86_hosts(call: Call, clusters: Collection[int] | None) -> Steps[list[Host]]:
    around = yield from surroundings.current(call)
    may = owners.rights(call, call.caller)
    usable = set()
    for cluster in around.by_cluster if clusters is None else clusters:
        for host in around.by_cluster.get(cluster, ()):
            yield QUERY
            if may(Right.MANAGE, host):
                usable.add(cluster)
                break
    return [
        host
        for host in around.distinct_cpus
        if host.cluster_id in usable and host.template.get("ARCH") != fields.ARM
    ]


def proposal(call: Call, hosts: list[Host]) -> str:
    """Return the best model that all ``hosts`` have, for a new VM.

    Returns "" if none is known, or an administrator has chosen or restricted the model.
    """
    is_restricted = not set(_PATHS).isdisjoint(verbs.restricted(call, Vm.KIND))
    if is_restricted or all(_has_default(call, host) for host in hosts):
        return ""
    return cpu_models.best_common(host.template.get for host in hosts)


def _has_default(call: Call, host: Host) -> bool:
    """Return True if the template of the host, its cluster or the zone sets its guests' model."""
    cluster = call.view(Cluster, host.cluster_id)
    holders = (host, cluster, call.view(Zone, call.zone_id))
    return bool(cluster.template.get("EVC_MODE")) or any(
        "MODEL" in (holder.template.vector("CPU_MODEL") or ()) for holder in holders
    )


def model_field(hosts: list[Host], default: str, section: str = "") -> Field:
    """Build the field CPU_MODEL, with the models of ``hosts`` and with ``default`` selected."""
    offers = [models.split() for host in hosts if (models := host.template.get("KVM_CPU_MODELS"))]
    counts = Counter(model for models in offers for model in models)
    details = {"": "set by an administrator"}
    if best := cpu_models.best_common(host.template.get for host in hosts):
        details[best] = "best on all hosts"
    for model in sorted(filter(cpu_models.instruction_sets, counts)):
        details.setdefault(model, "only some hosts" if counts[model] < len(offers) else "")
    details["host-passthrough"] = "migrates only to equal CPUs"
    details.setdefault(default, "")
    return Field(
        "CPU_MODEL",
        "CPU model",
        fields.CPU_MODEL,
        default,
        "Red Hat Enterprise Linux 10 needs Haswell or later.",
        options=[Option(model, model or "Default", detail) for model, detail in details.items()],
        supplies=("CPU_MODEL",),
        section=section,
    )

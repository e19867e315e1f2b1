"""Implements ``one.host.fenced``, ``one.cluster.ha`` and ``one.vm.ha``, which OpenNebula lacks.

A cluster can *lose* a host if its other hosts have room for that host's running VMs, and nothing
else keeps one down that should restart.
"""

from functools import partial

from oned.agent.protocol import UNSAFE_MOUNT
from oned.model.access.permissions import Right
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.calls.draft import RENAMED, Draft
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Parameter, Registry, Type, integer
from oned.model.calls.slices import OBJECT, Steps
from oned.model.common import verbs
from oned.model.pools import xml
from oned.resources.clusters import Cluster
from oned.resources.hosts import fences
from oned.resources.hosts.model import OFFLINE, Host
from oned.resources.reactions.fencing import forecasts, phases
from oned.resources.reactions.fencing.forecast import Group
from oned.resources.vms.ha import policy
from oned.resources.vms.model import Vm
from oned.template.types import BOOLEAN

RENEWED_VMS_MAX = 1000
"""For how many VMs one report on a cluster renews forecasts. A quick one computes no others."""


def register(registry: Registry) -> None:
    registry.write(
        "one.host.fenced",
        _fenced,
        integer("id"),
        rights=verbs.needed(Right.ADMIN, Host.KIND),
        summary="Confirm that a host is powered off (not in OpenNebula)",
    )
    registry.read(
        "one.vm.ha",
        _of_vm,
        integer("id"),
        rights=verbs.needed(Right.USE, Vm.KIND),
        summary="What would happen to a VM if its host failed, as XML (not in OpenNebula)",
    )
    registry.read(
        "one.cluster.ha",
        _availability,
        *(integer("id"), Parameter("quick", Type.BOOLEAN, default=False)),
        rights=verbs.needed(Right.USE, Cluster.KIND),
        summary="Whether a cluster can lose any one host, as XML; quick may leave VMs unexamined"
        " (not in OpenNebula)",
    )


def _fenced(call: Call, oid: int) -> int:
    """Handle ``one.host.fenced``: record that a host is powered off, and return its ID.

    Raises:
        Failure: the host is neither unreachable nor OFFLINE.
    """
    host = call.load_authorized(Host, oid, Right.ADMIN)
    has_failed = host.template.get("ERROR") and oid not in call.reader.observed.hosts
    if not (has_failed or host.state == OFFLINE):
        raise action_error(
            f"Host [{oid}] still counts as reachable, and its VMs may be running. Power it off,"
            " and wait until 'onehost show' reports the lost connection",
            reason="This host still counts as reachable, and its VMs may be running. Power it off,"
            " and wait until its page reports the lost connection",
        )
    with Draft(call) as draft:
        phases.declare_off(draft, draft.update(host))
    return oid


@RENAMED.of(Host)
def _refuse_rename(draft: Draft, host: Host) -> None:
    """Raise ``Failure`` if the host that is being renamed is in any phase of fencing."""
    # Orders are held back by the name of their host.
    if fences.load(draft.call.reader, host.oid):
        raise action_error(f"Host [{host.oid}] is fenced, and cannot be renamed until it is back")


def _availability(call: Call, oid: int, is_quick: bool = False) -> str:
    """Handle ``one.cluster.ha``: return as XML whether a cluster can lose any one host."""
    call.load_authorized(Cluster, oid, Right.USE)
    return call.sliced(("ha", oid), partial(_describe, oid, is_quick))


def _describe(oid: int, is_quick: bool, call: Call) -> Steps[str]:
    """Return a cluster's HA report as XML, with a record for each host that the caller may use.

    If ``is_quick``, it may count some hosts' VMs as UNEXAMINED. CAN_LOSE_A_HOST is then UNKNOWN,
    unless it is NO. The generator yields the cost of each step, so that the server can pause.
    """
    kept = forecasts.of_server(call)
    version = kept.version
    of_hosts = yield from kept.of_hosts(
        call, lambda host: host.cluster_id == oid, RENEWED_VMS_MAX, may_skip=is_quick
    )
    is_partial = any(it.version is None for it in of_hosts)
    is_safe = not any(it.without_room or it.counts[Group.BLOCKED] for it in of_hosts)
    summary = {
        "POLICY": policy.of_cluster(call, oid),
        "BLOCKLIST": BOOLEAN.format(policy.allows_blocklist(call, oid)),
        "CAN_LOSE_A_HOST": "UNKNOWN" if is_safe and is_partial else BOOLEAN.format(is_safe),
        "OUTDATED": BOOLEAN.format(any(it.version != version for it in of_hosts)),
    }
    records = []
    for forecast in of_hosts:
        host = forecast.host if forecast.version == version else call.peek(Host, forecast.host.oid)
        if host and call.may(access.needs(Right.USE, host, Host.KIND)):
            fields = {
                "ID": host.oid,
                "NAME": host.name,
                "VMS": len(host.vms),
                "WITHOUT_ROOM": forecast.without_room,
                **{name: host.template.get(name) for name in ("FENCE_AGENT", "FENCE_STATE")},
                "UNSAFE_MOUNTS": BOOLEAN.format(UNSAFE_MOUNT in host.template.get("WARNING")),
                **{group.name: forecast.counts[group] for group in Group},
                **({"UNEXAMINED": len(host.vms)} if forecast.version is None else {}),
            }
            records.append(xml.record("HOST", fields))
        yield OBJECT
    return f"<HA>{xml.record('SUMMARY', summary)}{''.join(records)}</HA>"


def _of_vm(call: Call, oid: int) -> str:
    """Handle ``one.vm.ha``: return as XML what would happen to a VM if its host failed.

    OUTLOOK is empty unless an administrator or the owner asks about a running VM.
    """
    vm = call.load_authorized(Vm, oid, Right.USE, lock=False)
    outlook, is_complete = call.sliced(("ha", oid), lambda call: forecasts.for_caller(call, vm))
    fields = {"POLICY": outlook.policy, "OUTLOOK": outlook.group.name if is_complete else ""}
    reasons = (
        xml.record("REASON", {"CAUSE": cause.name, "TEXT": xml.printable(text)})
        for cause, text in outlook.obstacles.items()
    )
    return xml.record("HA", fields, "".join(reasons))

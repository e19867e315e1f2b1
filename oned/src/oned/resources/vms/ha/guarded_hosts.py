"""Finds the *guarded hosts*: those with an active VM whose HA_POLICY would restart it."""

from contextlib import suppress
from itertools import batched

from oned.config.kinds import HA_POLICY
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.calls.slices import QUERY, UNPARSED, Steps
from oned.model.pools.paths import BodyPath
from oned.model.tables.orders import Target
from oned.model.vm_states import State
from oned.resources.hosts import outlines
from oned.resources.hosts.model import OFFLINE
from oned.resources.vms.ha import policy
from oned.resources.vms.model import Vm

_OWN_POLICY = BodyPath(Vm.KIND, "USER_TEMPLATE/HA_POLICY")
_ACTIVE, _ = State.RUNNING.value
_BODIES = "SELECT body FROM vm_pool WHERE oid IN (SELECT value FROM json_each(?)) AND +state = ?"
_READ_TOGETHER = 16


def find(call: Call) -> Steps[list[Target]]:
    """Return the targets of the guarded hosts that are not offline, in the order of their IDs.

    A host with a damaged row is left out, so that it cannot keep a new leader from starting.
    """
    targets = []
    for (oid,) in call.reader.rows("SELECT oid FROM host_pool ORDER BY oid"):
        yield QUERY
        with suppress(Failure, ValueError):
            host = outlines.load(call.reader, int(oid or 0))
            target = host.target if host and host.state != OFFLINE else None
            if host and target and (yield from _is_guarded(call, host)):
                targets.append(target)
    return targets


def _is_guarded(call: Call, host: outlines.Outline) -> Steps[bool]:
    """Return True if one of a host's active VMs has an HA_POLICY other than NONE. Parses no VM."""
    inherited = policy.of_cluster(call, host.cluster_id)
    for oids in batched(host.vms, _READ_TOGETHER, strict=False):
        bodies = [str(body) for (body,) in call.reader.rows(_BODIES, (str([*oids]), _ACTIVE))]
        yield QUERY + sum(map(len, bodies)) // UNPARSED
        for body in bodies:
            own = _OWN_POLICY.text(body) if _OWN_POLICY.may_be_in(body) else ""
            if HA_POLICY.read(own, inherited) != policy.NONE:
                return True
    return False

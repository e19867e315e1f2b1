"""Which host works on the files of an image datastore, and how much room they have."""

from __future__ import annotations

from dataclasses import replace

from oned.agent.protocol import Measure, Space
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.tables import rows
from oned.model.tables.orders import DUMMY, SSH, Target
from oned.resources.datastores.model import Datastore
from oned.resources.hosts.model import MONITORED, Host
from oned.template import types

_HOSTS = rows.loose(Host.KIND.table, "SELECT body FROM host_pool ORDER BY oid")


def target(call: Call, datastore: Datastore) -> Target | None:
    """The host that measures a datastore and creates its images; None if there is none."""
    if datastore.is_system:
        return None
    if datastore.is_dummy:
        return Target(DUMMY, "dummy-storage")
    if datastore.bridge:
        return Target(SSH, datastore.bridge)
    if datastore.is_mounted:
        for (body,) in call.reader.rows(*_HOSTS()):
            host = Host.parse(str(body))
            is_working = host.state == MONITORED and host.vm_mad != DUMMY
            if is_working and host.cluster_id in datastore.clusters:
                return Target(SSH, host.name)
    return None


def required_target(call: Call, datastore: Datastore) -> Target:
    """See ``target``; without one, a ``Failure`` says what to set."""
    if found := target(call, datastore):
        return found
    update = f"echo BRIDGE_LIST=HOST | onedatastore update {datastore.oid} --append"
    if datastore.is_mounted:
        raise action_error(
            f"No host in the clusters of datastore {datastore.oid} is MONITORED. See"
            f' "onehost list", or name a host that has it mounted: {update}'
        )
    raise action_error(
        f"Datastore {datastore.oid} has no storage host, and front-ends keep no images. Name one"
        f' with "{update}". Or set TM_MAD=shared if every host mounts {datastore.base_path}, or'
        " DS_MAD=dummy for a trial with dummy hosts"
    )


def measured(draft: Draft, oid: int, space: Space) -> None:
    """Record the space of a datastore, unless it is unchanged or was deleted meanwhile."""
    found = Datastore.load(draft.call.reader, oid)
    if found is not None and found != _with_space(replace(found), space):
        _with_space(draft.edit(Datastore, oid), space)


def check_space(call: Call, datastore: Datastore, size_mb: int) -> None:
    """Refuse an image that does not fit, unless DATASTORE_CAPACITY_CHECK is off."""
    own = datastore.template.get("DATASTORE_CAPACITY_CHECK")
    is_checked = types.BOOLEAN.read(own, call.config.images.capacity_check)
    if not is_checked or size_mb <= datastore.available_mb:
        return
    # The last measurement may be minutes old, and a new datastore has none.
    query = Measure(query="measure", directory=datastore.base_path)
    result = call.reader.ask(required_target(call, datastore), query)
    if result["outcome"] != "done":
        raise action_error(f"Cannot measure datastore {datastore.oid}: {result.get('message', '')}")
    if size_mb > _with_space(replace(datastore), result["space"]).available_mb:
        raise action_error("Not enough space in datastore")


def _with_space(datastore: Datastore, space: Space) -> Datastore:
    datastore.total_mb = space["total_mb"]
    datastore.used_mb, datastore.free_mb = space["used_mb"], space["free_mb"]
    return datastore

"""Chooses the host that works on a datastore, and checks that a new image fits."""

from dataclasses import replace

from oned.model.calls.call import Call
from oned.model.calls.failures import Code, action_error, from_query
from oned.model.tables import rows
from oned.model.tables.orders import DUMMY, SSH, Target
from oned.resources.datastores import measurements, repositories
from oned.resources.datastores.model import Datastore
from oned.resources.hosts import outlines
from oned.resources.hosts.model import MONITORED, Host
from oned.template import types

_HOSTS = rows.loose(Host.KIND.table, "SELECT body FROM host_pool ORDER BY oid")
_NAMED = rows.loose(Host.KIND.table, "SELECT body FROM host_pool WHERE name = ?")
DUMMY_STORAGE = Target(DUMMY, "dummy-storage")


def target(call: Call, datastore: Datastore, turn: int = 0) -> Target | None:
    """Return the host that measures a datastore and creates its images, or None.

    If several hosts qualify, increasing ``turn`` rotates through them.
    """
    if not datastore.has_own_space:
        return None
    if datastore.is_dummy:
        return DUMMY_STORAGE
    if datastore.bridge:
        return Target(SSH, _choose_bridge(call, datastore.bridges, turn))
    user, server = repositories.address(datastore)
    if server and user == repositories.LOGIN:
        return Target(SSH, server)
    if not (server or datastore.backend.shares_volumes):
        return None
    working: list[Target] = []
    drivers = set()
    for (body,) in call.reader.rows(*_HOSTS()):
        host = outlines.parse(str(body))  # Thousands of whole bodies would hold up the event loop.
        if host.cluster_id in datastore.clusters:
            drivers.add(host.vm_mad)
            if host.state == MONITORED and host.vm_mad != DUMMY:
                working.append(Target(SSH, host.name))
            if len(working) > turn:
                break
    if working:
        return working[turn % len(working)]
    return DUMMY_STORAGE if datastore.is_system and drivers == {DUMMY} else None


def is_hypervisor(call: Call, name: str) -> bool:
    """Return True if the zone has a host with this name."""
    return bool(call.reader.rows(*_NAMED(name)))


def _choose_bridge(call: Call, names: list[str], turn: int) -> str:
    """Pick one of the named storage hosts, round-robin by ``turn``.

    Hosts of the zone that are not MONITORED are skipped, unless that leaves none.
    """
    if len(names) > 1:
        bodies = (body for name in names for (body,) in call.reader.rows(*_NAMED(name)))
        down = {host.name for host in map(Host.parse, map(str, bodies)) if host.state != MONITORED}
        names = [name for name in names if name not in down] or names
    return names[turn % len(names)]


def required_target(call: Call, datastore: Datastore) -> Target:
    """Return the host that works on a datastore, or raise a ``Failure`` that says what to set."""
    if host := target(call, datastore):
        return host
    update = f"echo BRIDGE_LIST=HOST | onedatastore update {datastore.oid} --append"
    if datastore.backend.shares_volumes or datastore.is_backup:
        raise action_error(
            f"No host in the clusters of datastore {datastore.oid} is MONITORED. See"
            f' "onehost list", or name a host that reaches its storage: {update}',
            attribute="DATASTORE_ID",
            reason=f"No host with access to the datastore {datastore.name} is in service",
        )
    raise action_error(
        f"Datastore {datastore.oid} has no storage host, and front-ends keep no images. Name one"
        f' with "{update}". Or set TM_MAD=shared if every host mounts {datastore.base_path}, or'
        " DS_MAD=dummy for a trial with dummy hosts",
        attribute="DATASTORE_ID",
        reason=f"The datastore {datastore.name} has no storage yet. An administrator can set it"
        " on the datastore's page",
    )


def is_checked(call: Call, datastore: Datastore) -> bool:
    """Return whether the capacity check is on, by the datastore's template or else oned.conf."""
    own = datastore.template.get("DATASTORE_CAPACITY_CHECK")
    return types.BOOLEAN.read(own, call.config.images.capacity_check)


def check_space(call: Call, datastore: Datastore, size_mb: int) -> None:
    """Refuse an image that does not fit, unless DATASTORE_CAPACITY_CHECK is off.

    Before refusing, this asks a host for a fresh measurement.
    """
    if not is_checked(call, datastore) or size_mb <= datastore.available_mb:
        return
    # The last measurement may be minutes old, and a new datastore has none.
    query = measurements.query(call, datastore)
    result = call.reader.ask(required_target(call, datastore), query)
    if result["outcome"] != "done":
        raise from_query(
            result,
            Code.ACTION,
            f"Cannot measure datastore {datastore.oid}: {result.get('message', '')}",
            attribute="DATASTORE_ID",
        )
    fresh = replace(datastore)
    fresh.set_space(result["space"])
    if size_mb > fresh.available_mb:
        raise action_error("Not enough space in datastore", attribute="DATASTORE_ID")

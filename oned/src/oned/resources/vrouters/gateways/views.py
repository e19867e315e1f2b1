"""Adds a gateway's state, hosts and forwards to its XML."""

from oned.model.calls.call import Call
from oned.model.pools import markup, xml
from oned.resources.hosts import gateway_placements, outlines
from oned.resources.hosts.gateway_placements import PLACEMENTS, Placement
from oned.resources.vm_sets.vrouters.gateway_rows import FORWARDS, GATEWAYS, WHOLE, Forward


def show(call: Call, oid: int, body: str, *, has_forwards: bool = True) -> str:
    """Return a router's XML, with the element GATEWAY if it is one."""
    if (row := GATEWAYS.get(call.reader, oid)) is None:
        return body
    placements = PLACEMENTS.find(call.reader, router_id=oid)
    parts = f"<HOSTS>{''.join(_host(call, it) for it in placements)}</HOSTS>"
    if has_forwards:
        forwards = FORWARDS.find(call.reader, router_id=oid)
        parts += f"<FORWARDS>{''.join(map(forward, forwards))}</FORWARDS>"
    facts = {"STATE": gateway_placements.state(placements).value, "NETWORK_ID": row.network_id}
    return markup.extended(body, xml.record("GATEWAY", facts, parts))


def show_all(call: Call, oids: list[int], bodies: list[str]) -> list[str]:
    """Return the XML of routers for a list, in which gateways lack their forwards."""
    return [show(call, *each, has_forwards=False) for each in zip(oids, bodies, strict=True)]


def _host(call: Call, row: Placement) -> str:
    """Render a gateway's role on one host.

    As for a VM, its users see the host's name, but not the host's own faults, whose text may quote
    the networks of other tenants.
    """
    host = outlines.load(call.reader, row.host_id)
    name = host.name if host else ""
    reason = row.reason if call.caller.is_admin or not row.reason else "ask an administrator"
    return xml.record("HOST", {"ID": row.host_id, "NAME": name, "ROLE": row.duty, "REASON": reason})


def forward(row: Forward) -> str:
    """Render a forward, with the attributes that create it."""
    ports = (
        f"{row.first_port}:{row.last_port}" if row.last_port > row.first_port else row.first_port
    )
    is_whole = row.protocol == WHOLE
    fields = {
        "ID": row.id,
        "PROTOCOL": row.protocol,
        "PUBLIC_IP": row.address,
        "PUBLIC_PORT": "" if is_whole else ports,
        "VM_ID": row.vm,
        "NIC_ID": row.nic_id,
        "IP": row.target,
        "PORT": "" if is_whole else row.target_port,
    }
    return xml.record("FORWARD", fields)

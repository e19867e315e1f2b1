"""The API methods that manage zone objects, and add and remove the servers of this zone.

A server is added as a learner and becomes a voter automatically once it has caught up: the zone's
row and the member set change in one log entry.
"""

import re
from collections.abc import Mapping
from dataclasses import replace

from oned.base.constants import SERVER_NAME
from oned.base.errors import TemplateError
from oned.fitness.conditions import is_refused
from oned.manual import cite
from oned.model import zones
from oned.model.access.permissions import Right
from oned.model.calls.access import create
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft, save
from oned.model.calls.effects import SendSnapshot, StepDown
from oned.model.calls.failures import Code, Failure, action_error, internal_error
from oned.model.calls.registry import Registry, boolean, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, verbs
from oned.model.common.resource import Resource, system_stays
from oned.model.federation import membership
from oned.model.tables import counters, recognition
from oned.model.tables.attributes import ROWS
from oned.model.zones import Zone
from oned.raft.types import Configuration, Role, ServerId
from oned.resources.settings.host_settings import ONLY_FOR_CLUSTERS
from oned.resources.settings.vm_settings import defaults
from oned.template import Template, types
from oned.template.schema import Schema

_SERVER = Schema(
    dict.fromkeys(("NAME", "ENDPOINT", "ENDPOINT_PEER"), types.TEXT), guarded=("ENDPOINT_PEER",)
)


def _check_servers(call: Call, zone: Zone, new: Template) -> None:
    """Warn if a template tries to add or change a SERVER, which has no effect there."""
    for value in new.values("SERVER"):
        if isinstance(value, str) or not any(
            checks.given(value).items() <= server.items() for server in zone.servers.values()
        ):
            call.warn("SERVER has no effect here: use onezone server-add and server-del.")


def _delete_blocker(call: Call, zone: Zone) -> str | None:
    """Return the reason why a zone cannot be deleted, or None if it can."""
    if reason := system_stays(call, zone):
        return reason
    if zone.oid == call.zone_id:
        return "It is this zone."
    if any(each.zone_id == zone.oid for each in membership.members(call.reader)):
        return f"Zone {zone.oid} is in the federation: expel it first."
    return None


RESOURCE: Resource[Zone] = Resource(
    noun="zone",
    model=Zone,
    verbs=("info", "list", "update", "rename", "delete"),
    schema=Schema({"ENDPOINT": types.Pattern(r"\S+", "a URL"), **ONLY_FOR_CLUSTERS}),
    before_update=_check_servers,
    after_update=defaults.check_delegated,
    delete_right=Right.ADMIN,
    delete_blocker=_delete_blocker,
    normalize_template=Zone.normalize_template,
    show=lambda _call, _oid, body: zones.shown(body),
)


def register(registry: Registry) -> None:
    registry.write(
        "one.zone.allocate",
        _allocate,
        template("template"),
        at_master=True,
        rights=verbs.needed(Right.CREATE, Zone.KIND),
        summary="Create a zone",
    )
    registry.write(
        "one.zone.enable",
        _enable,
        *(integer("id"), boolean("enable")),
        when_disabled=True,
        rights=verbs.needed(Right.ADMIN, Zone.KIND),
        summary="Let this zone take changes, or no longer",
    )
    for name, handler, parameter, summary in (
        ("addserver", _add_server, template("template"), "Add a server to this zone"),
        ("delserver", _delete_server, integer("server_id"), "Remove a server from this zone"),
        (
            *("resetserver", _reset_server, integer("server_id")),
            "Send a server of this zone a fresh snapshot",
        ),
    ):
        registry.write(
            f"one.zone.{name}",
            handler,
            *(integer("id"), parameter),
            rights=verbs.needed(Right.ADMIN, Zone.KIND),
            summary=summary,
        )
    verbs.register(registry, RESOURCE)


def _allocate(call: Call, argument: TemplateArgument) -> int:
    """Handle ``one.zone.allocate``: create a zone object in the master, and return its ID."""
    if call.membership.epoch is None and call.config.federation.mode != "MASTER":
        raise Failure(
            Code.ALLOCATE,
            "Error allocating a new zone. New zones can only be created at federation master",
        )
    template = argument.accept()
    call.authorize(create(Zone.KIND))
    name = template.get("NAME")
    verbs.check_free_name(call, RESOURCE, name)
    checks.accept(RESOURCE.schema, template)
    if not template.get("ENDPOINT"):
        raise internal_error("ENDPOINT not present in template.")
    template.remove("NAME")
    with Draft(call) as draft:
        zone = draft.insert(Zone(name=name, template=template))
        _check_servers(call, zone, template)
        zone.normalize_template()
    return zone.oid


def _require_own(call: Call, oid: int, text: str) -> None:
    """Raise ``Failure`` with the message ``text`` unless ``oid`` is this zone's ID."""
    if oid != call.zone_id:
        raise action_error(text)


def _obtain(call: Call, oid: int) -> Zone:
    """Load a zone. Raise ``Failure`` unless the caller has the right ADMIN on it."""
    return call.load_authorized(Zone, oid, Right.ADMIN)


def _enable(call: Call, oid: int, enable: bool) -> int:
    """Handle ``one.zone.enable``: store this zone as enabled or disabled, and return its ID."""
    _require_own(call, oid, "Enable/disable mode have to be set through the target zone endpoints")
    zone = _obtain(call, oid)
    state = zones.ENABLED if enable else zones.DISABLED
    if zone.state != state:
        zone.state = state
        save(call, zone)
    return oid


def _add_server(call: Call, oid: int, argument: TemplateArgument) -> int:
    """Add the template's SERVER to the zone's row and the Raft members. Return the zone's ID.

    With SELF=YES, replace the name and endpoints of the zone's only server instead.
    """
    _require_own(call, oid, "Servers have to be added through the target zone endpoints")
    zone = _obtain(call, oid)
    try:
        text = argument.read()
        Schema({"SERVER": _SERVER}, once=("SERVER",)).check(text)
        vector = text.vector("SERVER")
    except TemplateError as error:
        raise action_error(str(error)) from None
    if vector is None:
        raise action_error("SERVER not found in template")
    # The command line sends every attribute, those that were not given as empty ones.
    attributes = {name: value for name, value in vector.items() if value and name != "ID"}
    if attributes.get("SELF", "").upper() == "YES":
        del attributes["SELF"]
        _register_again(call, zone, attributes)
        return oid
    fault = zones.server_fault(attributes, zone)
    if fault:
        raise action_error(fault)
    configuration = call.servers.configuration()
    with Draft(call) as draft:
        server_id = draft.new_id(counters.ZONE_SERVER)
        draft.update(zone).add_server(server_id, attributes)
    first = call.servers.status().role is Role.SOLO and not configuration.members
    member = zones.member(server_id, attributes, voter=first)
    call.configuration = configuration.with_member(member)
    return oid


def _register_again(call: Call, zone: Zone, attributes: Mapping[str, str]) -> None:
    """Replace the name and endpoints of a zone's only server. It keeps its ID, disk and vote."""
    members = call.servers.configuration().members
    if len(members) != 1:
        raise action_error(f"SELF needs a zone of one server, and this one has {len(members)}")
    if fault := zones.server_fault(attributes, replace(zone, servers={})):
        raise action_error(fault)
    if not re.fullmatch(SERVER_NAME, attributes["NAME"]):  # Its certificate will have this name.
        raise action_error('NAME must be letters, digits, ".", "_" and "-", at most 128')
    (former,) = members
    with Draft(call) as draft:
        draft.update(zone).add_server(former.server_id, attributes)
    member = zones.member(former.server_id, attributes, voter=former.voter)
    call.configuration = Configuration((replace(member, disk=former.disk),))


def set_schemes(call: Call, schemes: Mapping[str, str]) -> None:
    """Change the URL scheme of servers' endpoints, in the zone's row and the Raft configuration.

    ``schemes`` maps a server's name to its new scheme, such as "https". The zone's ENDPOINT follows
    to https if it has a server's port, unless it is on loopback, may be that of one of TLS_PROXIES,
    or belongs to a federation, whose master alone changes it.
    """
    configuration = call.servers.configuration()
    with Draft(call) as draft:
        zone = draft.update(call.load(Zone, call.zone_id))
        for member in configuration.members:
            if member.name in schemes:
                endpoint = zones.with_scheme(member.endpoint, schemes[member.name])
                configuration = configuration.with_member(replace(member, endpoint=endpoint))
                if member.server_id in zone.servers:
                    zone.servers[member.server_id]["ENDPOINT"] = endpoint
        public = zone.template.get("ENDPOINT")
        solo = [f"https://localhost:{call.config.port}"]  # which is no member
        servers = [member.endpoint for member in configuration.members] or solo
        is_ours = call.membership.epoch is None and not call.config.tls_proxies
        if is_ours and is_refused(public, servers):
            zone.template.set("ENDPOINT", zones.with_scheme(public, "https"))
    if schemes:
        call.configuration = configuration


def _delete_server(call: Call, oid: int, number: int) -> int:
    """Remove server ``number`` from the zone's row and the Raft members. Return the zone's ID.

    This also renews the key by which members recognize each other, so the removed server lacks it.
    If that server is this leader, it is told to step down instead, and its successor handles the
    call. The last voter cannot be removed, nor a running server that alone has the zone's CA.
    """
    _require_own(call, oid, "Servers have to be deleted through the target zone endpoints")
    server_id = ServerId(number)
    zone = _obtain(call, oid)
    if server_id not in zone.servers:
        raise action_error("SERVER not found in zone")
    status = call.servers.status()
    configuration = call.servers.configuration()
    member = configuration.get(server_id)
    if member and configuration.voters - {server_id}:
        _require_other_authority(call, member.name)
    if not (status.role is Role.LEADER and status.server_id == server_id):
        with Draft(call) as draft:
            del draft.update(zone).servers[server_id]
            draft.put(ROWS, recognition.with_key(recognition.read(call.reader), call.fresh))
        call.configuration = _without(configuration, server_id)
        return oid
    if not configuration.voters - {server_id}:
        raise action_error("The last server of a zone that votes cannot be deleted")
    # A leader that removed itself would stop in the middle of its own change.
    call.effect = StepDown(
        "Server was not deleted: it leads the zone, and no other server could take over"
    )
    return oid


def _require_other_authority(call: Call, name: str) -> None:
    """Raise ``Failure`` if the server ``name`` serves the zone's CA, and no other does.

    A server that is down does not count: its CA may be lost already, and it must be replaceable.
    """
    if call.reader.observed.authorities == {name}:
        raise action_error(
            f"Only {name} has the zone's CA, which admits servers and renews certificates. Move"
            f" the CA first: see {cite('uninstall#move-the-ca')}"
        )


def _without(configuration: Configuration, server_id: ServerId) -> Configuration | None:
    """Return the Raft configuration without ``server_id``, or None if that is not a member."""
    return configuration.without(server_id) if configuration.get(server_id) else None


def _reset_server(call: Call, oid: int, number: int) -> int:
    """Set ``call.effect`` to send server ``number`` a database snapshot. Return the zone's ID.

    Nothing is sent to a server that the zone's row lists, but that is no Raft member.

    Raises:
        Failure: ``oid`` is another zone, the caller lacks the right, or the server is unknown or is
            the leader.
    """
    _require_own(call, oid, "Servers have to be deleted through the target zone endpoints")
    zone = _obtain(call, oid)
    server_id = ServerId(number)
    if server_id not in zone.servers:
        raise action_error("SERVER not found in zone")
    if call.servers.status().server_id == server_id:
        raise action_error(
            f"Server {number} leads the zone: the other servers get its database, and it gets none"
        )
    if call.servers.configuration().get(server_id):
        call.effect = SendSnapshot(server_id)
    return oid

"""Implements ``one.zone.bodies`` and ``one.zone.setbody``, which read and replace stored XML."""

import json
from contextlib import closing

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, not_found, wrong_parameter
from oned.model.calls.registry import WHOLE_REQUEST, Registry, integer, string
from oned.model.pools import objects
from oned.model.pools.objects import PoolObject
from oned.model.tables import repairs
from oned.model.zones import Zone
from oned.resources.vms.capacity import demand
from oned.resources.vms.model import Vm
from oned.resources.zone.database import access, editing

PAGE_CHARACTERS = 256 * 1024

_SYNONYMS = {"vnet": "network", "vntemplate": "vn_template"}


def register(registry: Registry) -> None:
    registry.read(
        "one.zone.bodies",
        _bodies,
        *(string("object"), integer("start"), integer("end")),
        rights=access.RIGHTS,
        summary="A page of stored objects, as JSON pairs of ID and XML (not in OpenNebula)",
    )
    registry.write(
        "one.zone.setbody",
        _set_body,
        *(
            string("object"),
            integer("id"),
            string("digest"),
            string("xml", secret=True, most=WHOLE_REQUEST),
        ),
        when_disabled=True,
        rights=access.RIGHTS,
        summary="Replace a stored object, and answer 0 if its digest differs (not in OpenNebula)",
    )


def _model(name: str) -> type[PoolObject]:
    """Return the class for a type name such as "vm". Raise ``Failure`` if it is unknown."""
    known = {table.removesuffix("_pool"): model for table, model in editing.models().items()}
    known |= {synonym: known.pop(stored) for synonym, stored in _SYNONYMS.items()}
    if model := known.get(name.strip().lower()):
        return model
    raise wrong_parameter(
        f"Object type '{name[:64]}' not supported. Use one of {', '.join(sorted(known))}"
    )


def _bodies(call: Call, name: str, start: int, end: int) -> str:
    """Return the objects of type ``name`` with IDs ``start`` to ``end``, as JSON pairs of ID and
    XML.

    The page ends early once it has ``PAGE_CHARACTERS``.
    """
    access.authorize(call)
    sql = f"SELECT oid, body FROM {_model(name).KIND.table} WHERE oid BETWEEN ? AND ? ORDER BY oid"  # noqa: S608
    call.reveal()
    page = []
    size = 0
    with closing(call.reader.scan(sql, (start, end))) as rows:
        for row in rows:
            page.append(row)
            if (size := size + len(str(row[1]))) >= PAGE_CHARACTERS:
                break
    return json.dumps(page)


def _set_body(call: Call, name: str, oid: int, digest: str, text: str) -> int:
    """Replace an object's XML with ``text``, and return 1. This invalidates pending fsck repairs.

    If the stored XML no longer has the hash ``digest``, change nothing and return 0. Invalid XML
    raises ``Failure``.
    """
    access.authorize(call)
    model = _model(name)
    if (stored := objects.read_body(call.reader, model.KIND, oid)) is None:
        raise not_found(model.KIND.word, oid)
    if repairs.digest([stored[1]]) != digest:
        return 0
    with editing.checked(f"{model.KIND.word} {oid}"), Draft(call) as draft:
        edited = editing.build(call, model, root := editing.parse(text))
        if edited.oid != oid:
            raise action_error("The ID of an object cannot change")
        if path := editing.first_lost(model.KIND, root, edited):
            raise action_error(f"{path} cannot be stored with this value, or is computed")
        _check(call, edited)
        draft.update(edited)
        access.renew_token(draft)
    return 1


def _check(call: Call, edited: PoolObject) -> None:
    """Validate an edited object.

    Raise an error if its name is missing or taken, a VM's capacity cannot be read, or a zone's
    servers have changed.
    """
    kind = edited.KIND
    if not edited.name:
        raise ValueError("it lacks NAME")
    taken = objects.named(call.reader, kind, edited.name, edited.uid) if kind.taken_by else None
    if taken not in (None, edited.oid):
        raise action_error(f"NAME is already taken by {kind.taken_by} {taken}")
    if isinstance(edited, Vm):
        demand.usage(call, edited)  # Every operation reads these values.
    if isinstance(edited, Zone) and edited.servers != call.load(Zone, edited.oid).servers:
        raise action_error("Change the servers of a zone with onezone server-add and server-del")

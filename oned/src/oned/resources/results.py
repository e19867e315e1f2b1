"""Decisions on what is sent to hosts, and on what they answer."""

from __future__ import annotations

import copy

from oned.agent.protocol import Order, Result
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.common import sealing
from oned.model.pools import xml
from oned.model.tables import orders
from oned.model.tables.orders import OpenOrder
from oned.resources import images
from oned.resources.vms import transitions
from oned.resources.vms.model import Vm
from oned.template import Attribute, Template, Vector

_FINISH = {Vm.KIND.root: transitions.finish, images.Image.KIND.root: images.finish}


def finish(call: Call, sent: OpenOrder, result: Result) -> None:
    """Close an order; the result of one that was finished or replaced changes nothing."""
    row = orders.load(call.reader, sent.kind, sent.oid)
    if row is None or row.order["id"] != sent.order["id"]:
        return
    message = xml.printable(result.get("message", result["outcome"]))
    with Draft(call) as draft:
        draft.add(orders.delete(row.kind, row.oid))
        _FINISH[row.kind](draft, row, {**result, "message": message})


def copy_account(call: Call, row: OpenOrder) -> tuple[int, int]:
    """Owner and datastore of an order's image: a hanging datastore must not hold up another."""
    image = call.load(images.Image, row.oid)
    return image.uid, image.datastore_id


def decrypted(call: Call, order: Order) -> Order:
    """An order as its host needs it: in the log, the secrets of a context are encrypted.

    Raises:
        Failure: it has some, and this server does not have the zone's key.
    """
    order = copy.deepcopy(order)
    work = order["work"]
    if work["action"] == "boot":
        template = Template.stored([Attribute("CONTEXT", Vector(work["context"]))])
        sealing.unseal(call, Vm.KIND, template)
        work["context"] = dict(template.vector("CONTEXT") or {})
    return order

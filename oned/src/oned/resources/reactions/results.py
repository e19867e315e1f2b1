"""Decrypts orders for their hosts, and passes each result to the resource that waits for it.

An order is stored until its result arrives.
"""

import re
from collections.abc import Sequence
from contextlib import suppress

from oned.agent.protocol import TOKEN_FILE, Order, Result
from oned.model.accounts import protection
from oned.model.calls import tasks
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.common import sealing
from oned.model.pools import xml
from oned.model.tables import at_rest, orders
from oned.model.tables.orders import OpenOrder
from oned.resources import apps, images
from oned.resources.datastores import repositories
from oned.resources.hosts.fences import POWER_OFF
from oned.resources.hosts.model import Host
from oned.resources.images import adoption, backups, snapshots
from oned.resources.markets import keys
from oned.resources.markets.model import App
from oned.resources.reactions.fencing import jobs
from oned.resources.vms import batches
from oned.resources.vms.backups import encryption, transfer
from oned.resources.vms.contextualization import gate_tokens
from oned.resources.vms.domain import graphics
from oned.resources.vms.lifecycle import engine
from oned.resources.vms.model import Vm
from oned.template import Attribute, Template, Vector

_LOST_PASSWORD = re.compile(r'(?<=passwd=\\")' + at_rest.MARKER.pattern)
"""An unreadable password of a console, in the domain's XML inside an order's JSON."""
_FINISHERS = {Vm.KIND.root: engine.finish, Host.KIND.root: jobs.finish}
_IMAGE_FINISHERS = {
    **dict.fromkeys(snapshots.PURPOSES, snapshots.finish),
    **dict.fromkeys(backups.PURPOSES, transfer.finish),
    adoption.PURPOSE: adoption.finish,
}


def finish(call: Call, sent: OpenOrder, result: Result) -> None:
    """Apply an order's result to its VM, host, image or app, and close the order.

    Nothing changes if the order was already finished or replaced.
    """
    finish_all(call, [(sent, result)])


def finish_all(call: Call, answered: Sequence[tuple[OpenOrder, Result]]) -> None:
    """Apply the results of several orders and close them, in one transaction.

    Raises:
        Busy: their VMs are too large for one decision.
    """
    with Draft(call) as draft:
        for _, (sent, result) in batches.bounded(draft, [(it[0].oid, it) for it in answered]):
            message = xml.printable(result.get("message", result["outcome"]))
            close = _FINISHERS.get(sent.kind, _finish_image)
            close(draft, sent, {**result, "message": message})


def _finish_image(draft: Draft, sent: OpenOrder, result: Result) -> None:
    """Delete an image's or app's order and apply its result, unless it is no longer open."""
    stored = draft.get(orders.ROWS, orders.name(sent.kind, sent.oid))
    if stored and (row := OpenOrder.parse(stored.body)).order["id"] == sent.order["id"]:
        draft.delete(orders.ROWS, stored.name)
        if row.kind == App.KIND.root:
            apps.finish(draft, row, result)
            return
        running = tasks.running(draft, tasks.Subject.IMAGE, row.oid)
        _IMAGE_FINISHERS.get(row.purpose, images.finish)(draft, row, result)
        if running and (cause := _failure_of_image(draft, row.oid, result)):
            tasks.end(draft, running, tasks.Status.FAILED, cause)
        elif running and not draft.get(orders.ROWS, stored.name):
            tasks.end(draft, running, tasks.Status.DONE)


def _failure_of_image(draft: Draft, oid: int, result: Result) -> str:
    """Return why an image's task has failed with the ``result`` just applied; "" if it has not."""
    if result["outcome"] != "done":
        return result["message"] or result["outcome"]
    with suppress(Failure):  # The image is deleted.
        if (image := draft.edit(images.Image, oid)).has_failed:
            return image.template.get("ERROR")
    return ""


def copy_account(call: Call, row: OpenOrder) -> tuple[int, int]:
    """Return the owner's ID and the datastore's ID for the order of an image or marketplace app.

    The pair groups orders when concurrent copies are limited, so that a datastore which hangs does
    not delay another. An app has the datastore of its source image. Both IDs are -1 if the app is
    gone.
    """
    if row.kind == App.KIND.root:
        if (app := App.load(call.reader, row.oid)) is None:  # lost in a forced promotion
            return -1, -1
        return app.uid, call.load(images.Image, app.origin_id).datastore_id
    image = call.load(images.Image, row.oid)
    return image.uid, image.datastore_id


def readable(call: Call, name: str, row: OpenOrder) -> Order:
    """Return the order of the row ``name`` without encrypted credentials in its domain's XML.

    ``row`` may have been read while the key was missing, and is then read again. A console's
    password whose key is lost is replaced by a random one.

    Raises:
        Failure: the order has encrypted credentials, and this server still lacks the key.
    """
    if not protection.is_on(call.reader) or not at_rest.is_sealed(str(row.order)):
        return row.order
    sealing.zones_key(call)
    stored = orders.ROWS.get(call.reader, name)
    if stored and (current := OpenOrder.parse(stored.body)).order["id"] == row.order["id"]:
        row = current
    locked = _LOST_PASSWORD.sub(graphics.unknown_password(call), row.row(name).body)
    return OpenOrder.parse(locked).order


def decrypted(call: Call, order: Order) -> Order:
    """Return an order with the secrets that its host needs, in clear text.

    These are a fence device's options, the credentials of a bucket or backup repository, the keys
    of a saved TPM, or a VM's context with its OneGate token. The stored order omits or encrypts
    them.

    Raises:
        Failure: there are encrypted values, and this server does not have the zone's key.
    """
    work = order["work"]
    if "tpm_of" in work:
        work = encryption.with_tpm_keys(call, work)
        order = {**order, "work": work}
    if work["action"] == POWER_OFF:
        return {**order, "work": jobs.with_device(call, work)}
    if "bucket" in work:
        return {**order, "work": keys.for_host(call, work)}
    if "repository" in work:
        repository = repositories.with_password(call, work["repository"])
        return {**order, "work": {**work, "repository": repository}}
    if "context" not in work:
        return order
    template = Template.stored([Attribute("CONTEXT", Vector.stored(dict(work["context"])))])
    sealing.unseal(call, Vm.KIND, template)
    context = dict((template.vector("CONTEXT") or {}).items())
    oid = int(work["machine"]["domain"].removeprefix("one-"))
    vm = Vm.load(call.reader, oid) if "TOKEN" in context else None
    if vm and (token := gate_tokens.token(call, vm)):
        context[TOKEN_FILE] = token
    return {**order, "work": {**work, "context": context}}

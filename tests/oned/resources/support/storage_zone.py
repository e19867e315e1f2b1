"""Datastores and images of a zone without servers, and a storage host that does as it is told."""

from dataclasses import replace

from oned.model.accounts.quotas import USERS, Quotas
from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables import orders
from oned.resources import images
from oned.resources.images import Image
from oned.resources.reactions import results
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call

BOB = replace(ALICE, uid=3, uname="bob")


def prepared(known):
    """With two users, and a storage host for datastore 1."""
    for user in (ALICE, BOB):
        known(ONEADMIN, "one.user.allocate", user.uname, "a-secret", "core", ())
    configure(known, "BRIDGE_LIST=nas")
    return known


def configure(known, text, oid=1, caller=ONEADMIN):
    known(caller, "one.datastore.update", oid, TemplateArgument.parse(text), 1)


def allocate(known, text="SIZE=10", *, name="disk", caller=ALICE, datastore=1):
    template = TemplateArgument.parse(f"NAME={name}\n{text}")
    return known(caller, "one.image.allocate", template, datastore, False)


def ready(known, *text, **options):
    oid = allocate(known, *text, **options)
    finish(known, oid)
    return oid


def open_order(known, oid):
    return orders.load(known, "IMAGE", oid)


def finish(known, oid, outcome="done", **result):
    """What the leader does with the result of an image's order."""
    call = new_call(known, ONEADMIN)
    results.finish(call, open_order(known, oid), {"outcome": outcome, **result})
    known.write(call.changes)


def acquire(known, vm_id, caller=ALICE, **disk):
    with known.draft(caller) as draft:
        return images.acquire(draft, Vm(oid=vm_id, name="vm", uid=caller.uid, stime=0), disk)


def release(known, oid, vm_id, **options):
    with known.draft() as draft:
        images.release(draft, oid, vm_id, **options)


def state(known, oid):
    image = Image.load(known, oid)
    return image and image.state_name


def used(known, oid=ALICE.uid, holder=USERS):
    return (holder.load(known, oid) or Quotas()).used

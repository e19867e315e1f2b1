"""Edits disks before an import, and follows them to their next boot."""

from lxml import etree

from oned.model import activation
from oned.model.calls.draft import Draft
from oned.model.tables import attributes, orders
from oned.model.tables.orders import OpenOrder
from oned.resources.reactions import results
from oned.resources.vms.lifecycle import work
from oned.resources.vms.model import Vm
from oned.resources.zone.activation import batches


def spec_of(cloud):
    return cloud.objects["VM"][0]["TEMPLATE"]


def edit(items, changes):
    items.update(changes)
    for key in [key for key, it in changes.items() if it is None]:
        del items[key]


def activated(zone):
    """Return the open orders' work by their names."""

    def begin(call):
        with Draft(call) as draft:
            draft.put(attributes.ROWS, activation.Import(phase=activation.Phase.ACTIVATING).row())

    assert zone.report.status == "ready", zone.report.to_json()
    zone.decide(begin)
    while activation.phase(zone.database) is activation.Phase.ACTIVATING:
        zone.decide(batches.advance)
    return {name: it.order["work"] for name, it in open_orders(zone).items()}


def open_orders(zone):
    return {it.name: OpenOrder.parse(it.body) for it in orders.ROWS.find(zone.database)}


def next_boot(zone, **details):
    found = {"definition": [], "thin": [], "reserved": {}} | details
    zone.decide(results.finish, open_orders(zone)["vm-0"], {"outcome": "done", "details": found})
    zone.check()
    return etree.fromstring(zone.decide(work.boot, Vm.load(zone.database, 0))["xml"])

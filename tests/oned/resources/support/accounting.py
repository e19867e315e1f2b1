"""Reads accounting records and lists of VMs."""

from lxml import etree

from oned.api.listings import LongStream
from oned.model.tables.orders import OpenOrder
from oned.resources.reactions import results
from tests.oned.resources.support.decisions import ONEADMIN

HOUR = 3600


def listed(cloud, paths, method, *arguments, caller=ONEADMIN):
    """The values at some paths, as one line for each record."""
    stream = cloud.known(caller, f"one.{method}", *arguments)
    found = etree.fromstring("".join(LongStream(stream)))
    return [" ".join(each.findtext(path, "-") for path in paths.split()) for each in found]


def accounted(cloud, paths, start=-1, end=-1, *, flag=-2, caller=ONEADMIN):
    return listed(cloud, paths, "vmpool.accounting", flag, start, end, caller=caller)


def after(cloud, hours, method=None, *arguments):
    """Let time pass, make a call, and let all of its orders succeed."""
    cloud.known.now += hours * HOUR
    if method:
        cloud.admin(f"vm.{method}", *arguments)
    while rows := cloud.known.rows("SELECT body FROM open_orders"):
        cloud.known.decide(results.finish, OpenOrder.parse(rows[0][0]), {"outcome": "done"})

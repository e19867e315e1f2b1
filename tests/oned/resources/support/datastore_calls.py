"""Short forms of the calls that put a VM on a datastore."""

from lxml import etree

from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables import orders
from oned.resources.datastores import measurements
from oned.resources.hosts.model import Host
from oned.resources.reactions import results
from oned.resources.vms.lifecycle import work
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call

DISKS = "DISK=[IMAGE=os, SIZE=30] DISK=[IMAGE=kept] DISK=[IMAGE=file] DISK=[TYPE=fs, SIZE=5]"


def add(known, text, name="new"):
    template = TemplateArgument.parse(f"NAME={name} {text}")
    return known(ONEADMIN, "one.datastore.allocate", template, -1)


def measure(known, oid, **more):
    space = {"total_mb": 1000, "used_mb": 0, "free_mb": 1000}
    known.decide(measurements.record, oid, {"outcome": "done", "space": space, **more})


def set_state(known, oid, new):
    with known.draft() as draft:
        draft.edit(Host, oid).state = new


def carry_out(zone):
    """Let all orders succeed, and return their work."""
    done = []
    while rows := orders.ROWS.find(zone):
        row = orders.OpenOrder.parse(rows[0].body)
        zone.decide(results.finish, row, {"outcome": "done"})
        done.append(row.order["work"])
    return done


def deploy(zone, text=DISKS, datastore=-1):
    oid = zone(ALICE, "one.vm.allocate", TemplateArgument.parse(f"CPU=1 MEMORY=64 {text}"), True)
    zone(ONEADMIN, "one.vm.deploy", oid, 0, False, datastore, "")
    carry_out(zone)
    return Vm.load(zone, oid)


def sources(zone, vm):
    xml = work.boot(new_call(zone, ONEADMIN), vm)["xml"]
    return etree.fromstring(xml).findall("devices/disk/source")

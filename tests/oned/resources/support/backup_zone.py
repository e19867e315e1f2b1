"""A zone with a backup datastore. The tests answer for its hosts, and do the leader's rounds."""

import json
from base64 import b64encode
from itertools import count

from oned.agent.protocol import wire
from oned.controller.drivers.ssh import replies
from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables.orders import OpenOrder
from oned.resources.images import Image
from oned.resources.reactions import results
from oned.resources.vms.backups.queue_order import Turns
from oned.resources.vms.methods import backup_queue
from oned.resources.vms.model import Vm
from tests.oned.resources.support.decisions import ALICE
from tests.oned.resources.support.hotplug_zone import Zone

VAULT = 100
RESTIC = "NAME=vault TYPE=BACKUP_DS DS_MAD=restic RESTIC_PASSWORD=open-sesame"
RESTIC += " RESTIC_SFTP_SERVER=vault.example"
INCREMENTAL = "BACKUP_CONFIG=[MODE=INCREMENT]"
STORED_MB = 10
text = TemplateArgument.parse


class Backups(Zone):
    """Attributes:
    works: those that were answered.
    """

    def __init__(self, **options):
        super().__init__(**options)
        self.works, self._sources, self._turns = [], count(0xA0000000), Turns()
        self.fill(self._add_vault)

    def fill(self, step, *arguments):
        super().fill(step, *arguments)
        self.works = []

    def _add_vault(self):
        assert self.admin("datastore.allocate", text(RESTIC), -1) == VAULT
        self.admin("datastore.chmod", VAULT, 1, 1, 0, 1, 0, 0, 1, 0, 0)

    def boot(self, more="", disks="DISK=[IMAGE=linux, DEV_PREFIX=vd]", caller=ALICE):
        oid = self.vm(f"{disks} {more}", caller).oid
        self.admin("vm.deploy", oid, 0, False, -1, "")
        self.finish()
        return oid

    def order(self):
        """Return an order that a host would answer without waiting."""
        rows = [OpenOrder.parse(it) for (it,) in self.rows("SELECT body FROM open_orders")]
        return next((it for it in rows if it.order["work"]["action"] != "await-backup"), None)

    def answer(self, outcome="done", **values):
        row = self.order()
        self.works.append(work := row.order["work"])
        if outcome == "done" and not values:
            values = {"size_mb": STORED_MB, "details": {"source": f"{next(self._sources):x}"}}
            values = values if "label" in work else {}
        self.decide(results.finish, row, {"outcome": outcome, "message": "why", **values})
        if (row := self.order()) and row.purpose == "inspect":  # It follows each backup.
            self.decide(results.finish, row, {"outcome": "done"})
        return work["action"]

    def visit(self):
        """Start the queued backups that may start, and return their VMs."""
        started = []
        while (oid := self.decide(self._turns.next_vm)) is not None:
            self.decide(backup_queue.visit, oid)
            started.append(oid)
        return started

    def back_up(self, vm=0, datastore=VAULT, reset=False):
        self.admin("vm.backup", vm, datastore, reset)
        return self.finish()

    def chains(self, vm=0):
        """Return the increments of each of a VM's backups."""
        images = Image.load_all(self, Vm.load(self, vm).backups.images)
        return [[each.id for each in image.increments] for image in images]

    def backups(self):
        return list(map(int, self.shown("IMAGES/ID", "datastore", VAULT)))

    def charged(self):
        """Return the images and megabytes that alice has in the backup datastore."""
        quota = f"DATASTORE_QUOTA/DATASTORE[ID={VAULT}]"
        return tuple(
            sum(map(int, self.shown(f"{quota}/{it}_USED", "user", 2))) for it in ("IMAGES", "SIZE")
        )

    def configure(self, items, vm=0):
        self(ALICE, "one.vm.updateconf", vm, text(f"BACKUP_CONFIG=[{items}]"), 1)

    def describe(self, body=None, disks=("disk.0",)):
        """Let the backup server answer with this VM, by default that of the last capture."""
        captures = [it["description"] for it in self.works if it["action"] == "capture"]
        description = b64encode(body.encode()).decode() if body else captures[-1]
        details = {"description": wire.pieces(description), "disks": list(disks)}
        line = json.dumps({"id": 1, "result": {"outcome": "done", "details": details}})
        self.answers["backup"] = replies.parse(f"{line}\n".encode())["result"]

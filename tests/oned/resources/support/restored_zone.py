"""A zone that goes back in time, while its hosts keep what the later database had put there."""

import sqlite3
from xml.etree import ElementTree as ET

from oned.model import comparison
from oned.model.calls.draft import Draft
from oned.model.tables import zone_history
from oned.resources.datastores import Datastore
from oned.resources.vms.model import Vm
from oned.resources.vms.records import building, envelope, sites
from oned.resources.zone.restores import (
    differences,
    holds,
    precautions,
    progress,
    sightings,
    sources,
)
from oned.resources.zone.restores.future import Future
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, new_call
from tests.oned.resources.support.fencing_zone import SHARED, Zone, parse

GUEST = "NIC=[NETWORK_ID=0, IP=10.0.0.{}] GRAPHICS=[TYPE=vnc, PORT={}]"


class Copy:
    """The tables after the entry ``index``."""

    def __init__(self, known, index):
        known._connection.commit()
        self.content, self.index = known._connection.serialize(), index
        self.time = known.now

    def rows(self, sql, parameters=()):
        connection = sqlite3.connect(":memory:")
        try:
            connection.deserialize(self.content)
            return connection.execute(sql, parameters).fetchall()
        finally:
            connection.close()

    scan = rows


class RestoredZone(Zone):
    """``pages`` has each source's answer to a survey."""

    def __init__(self, known):
        super().__init__(known)
        known.answers[comparison.AWAIT_QUERY] = {"outcome": "done"}
        self.index, self.pages = 0, {}
        self.mount = Datastore.load(known, SHARED).base_path
        self.call("datastore.update", 1, parse("BRIDGE_LIST=kvm-b"), 1)
        for name, bridge in (("lan", "br0"), ("other", "br1")):
            self.add_network(name, bridge)

    def add_network(self, name, bridge):
        text = f"NAME={name} VN_MAD=bridge BRIDGE={bridge} AR=[TYPE=IP4, IP=10.0.0.1, SIZE=9]"
        oid = self.call("vn.allocate", parse(text), -1)
        self.call("vn.chown", oid, ALICE.uid, -1)
        return oid

    def do(self, method, *arguments):
        self.call(method, *arguments)
        return self.run()

    def back_up(self):
        self.index += 1
        return Copy(self.known, self.index)

    def page(self, name):
        return self.pages.setdefault(name, {"directories": [], "domains": []})

    def leave_traces(self, *, has_records=True):
        """Give the hosts the directories and domains that the database has there now."""
        self.index, self.pages = self.index + 1, {}
        call = new_call(self.known, ONEADMIN)
        for (body,) in self.known.rows("SELECT body FROM vm_pool"):
            vm = Vm.parse(body)
            if site := sites.of_vm(call, vm.oid):
                record = building.of(call, vm, self.index)
                source = self.mount if site.directory.startswith(self.mount) else site.host
                directory = {
                    "path": site.directory,
                    "subject": record.subject,
                    "record": [envelope.seal(self.known.cipher, record)] * has_records,
                    "files": [f"disk.{disk['DISK_ID']}" for disk in vm.spec.vectors("DISK")],
                    "is_incoming": False,
                }
                self.page(source)["directories"].append(directory)
                if vm.lcm_state:
                    self.page(site.host)["domains"].append(_domain(vm, record.home.port))

    def restore(self, backup, *later):
        self.known._connection.commit()
        # SQLite may crash in json_each if a connection that has used it is deserialized into.
        source = sqlite3.connect(":memory:")
        source.deserialize(backup.content)
        source.backup(self.known._connection)
        source.close()
        future = Future.after(self.known, backup.index)
        future.time = backup.time
        for copy in later:
            future.add(copy, copy.index)
        self.known.now += 1
        found = self.known.decide(lambda call: precautions.take(Draft(call), future))
        self.known.write([zone_history.rebuilt(self.known, self.known.now, str)])
        return found

    def lose_database(self, backup, evidence="records"):
        """Restore a backup, with ``evidence`` of the present: records, later data, or neither."""
        self.leave_traces(has_records=evidence == "records")
        return self.restore(backup, *[self.back_up()] * (evidence == "later data"))

    def sightings(self, source):
        expected = self.known.decide(progress.residents, source)
        by_vm = {oid: sightings.Sighting(source) for oid in expected}
        sightings.add_page(by_vm, source, self.page(source.name))
        return by_vm

    def compare(self, *names, silent=()):
        """Make the leader's decisions for the answers of these sources, or of all."""
        decide = self.known.decide
        decide(sources.follow_zone, sources.Sites(self.known))
        for name in names or [source.name for source in comparison.sources(self.known)]:
            if name not in silent:
                source = comparison.source(self.known, name)
                decide(progress.take_in, self.sightings(source), source)
        decide(progress.conclude, decide(progress.unsettled))
        decide(progress.close)
        return self.kinds()

    def kinds(self):
        listed = ET.fromstring(self.call("zone.differences", 0))
        return {int(vm.findtext("ID")): vm.findtext("KIND") for vm in listed.iterfind("VM")}

    def reasons(self, oid):
        return "; ".join(differences.load(self.known, oid).reasons)

    def held(self):
        call = new_call(self.known, ONEADMIN)
        return {name for name, row in self.sent().items() if holds.reason(call, row)}


def _domain(vm, port):
    disks, nics = vm.spec.vectors("DISK"), vm.spec.vectors("NIC")
    return {
        "name": f"one-{vm.oid}",
        "uuid": vm.spec.vector("OS")["UUID"],
        "halted": "",
        "disks": [{"target": disk["TARGET"], "source": "", "is_cdrom": False} for disk in disks],
        "nics": [{"bridge": nic["BRIDGE"], "mac": nic["MAC"], "tap": ""} for nic in nics],
        "ports": [port] * bool(port),
    }

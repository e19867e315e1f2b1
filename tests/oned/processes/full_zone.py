"""A zone with objects of every kind, and the work that must go on while it is upgraded."""

import base64
import os
import subprocess
import sys
from datetime import UTC, datetime
from xml.etree import ElementTree as ET

from tests.oned.processes.mixed_zone import MixedZone

RELEASE_0_3 = "87c7525e"
ANN, ANN_ID = "ann:secret", 2
STORE, VAULT, SHOP, WEB_GROUP = 1, 100, 100, 100
RUNNING, POWEROFF, DONE = ("3", "3"), ("8", "0"), ("6", "0")

SERVER = f"""NAME=server CPU=0.01 MEMORY=32 CPU_COST=2 MEMORY_COST=1
DISK=[IMAGE_ID=0] DISK=[TYPE=fs, SIZE=8, FORMAT=raw]
NIC=[NETWORK_ID=0, NAME=front, SECURITY_GROUPS={WEB_GROUP}] NIC_ALIAS=[NETWORK_ID=0, PARENT=front]
CONTEXT=[NETWORK=YES] GRAPHICS=[TYPE=VNC] OS=[BOOT="disk0,disk1"]
BACKUP_CONFIG=[BACKUP_VOLATILE=YES, KEEP_LAST=2]
SCHED_ACTION=[ACTION=reboot, TIME="+86400", REPEAT=3, DAYS=24, END_TYPE=0]"""
KINDS = (
    *("vm", "template", "image", "vn", "vntemplate", "vrouter", "secgroup", "vmgroup"),
    *("backupjob", "marketapp"),
)


class Zone(MixedZone):
    """Users' work on a zone. Each method returns when the work is done."""

    def one(self, method, *arguments):
        return self.call(f"one.{method}", *arguments)

    def read(self, kind, oid, path):
        return [it.text for it in ET.fromstring(self.one(f"{kind}.info", oid)).iterfind(path)]

    def wait(self, kind, oid, path, *texts):
        what = f"{kind} {oid} has {path} {texts}"
        self.until(lambda: self.read(kind, oid, path) == list(texts), what)

    def reach(self, vm, state):
        def states():
            found = ET.fromstring(self.one("vm.info", vm))
            return found.findtext("STATE"), found.findtext("LCM_STATE")

        self.until(lambda: states() == state, f"VM {vm} is in state {state}")

    def do(self, method, vm, *arguments, state=RUNNING):
        self.one(f"vm.{method}", vm, *arguments)
        self.reach(vm, state)

    def act(self, action, vm, state):
        self.one("vm.action", action, vm)
        self.reach(vm, state)

    def start(self, template=0):
        self.reach(vm := self.one("template.instantiate", template, "", False, "", False), RUNNING)
        self.one("vm.chown", vm, ANN_ID, 1)
        return vm

    def back_up(self, vm):
        self.do("backup", vm, VAULT, False)
        self.wait("image", image := self.backups(vm)[-1], "STATE", "1")
        return image

    def backups(self, vm):
        return [int(it) for it in self.read("vm", vm, "BACKUPS/BACKUP_IDS/ID")]

    def run_job(self):
        self.one("backupjob.backup", 0)
        self.finish_job()

    def finish_job(self):
        members = self.read("backupjob", 0, "TEMPLATE/BACKUP_VMS")[0].split(",")
        self.wait("backupjob", 0, "UPDATED_VMS/ID", *members)
        for vm in members:
            self.reach(int(vm), RUNNING)

    def restore_as_template(self, backup, name):
        options = f"NAME={name} NO_IP=YES"
        template, *images = map(int, self.one("image.restore", backup, STORE, options).split())
        for image in images:
            self.wait("image", image, "STATE", "1")
        return template

    def type(self, source, line, status=0, at=""):
        """Run a release's command, by default at a follower. Return all that it prints."""
        program, *words = line.split()
        server = self.named(at or self.order(2)[0])
        module = "oned.cli.onedb" if program == "onedb" else "oned.cli.programs"
        code = f"import sys; sys.argv[0] = {program!r}; from {module} import main; main()"
        environment = {
            "PYTHONPATH": source,
            "HOME": str(self.directory),
            "ONE_AUTH": str(self.directory / "one_auth"),
            "ONE_XMLRPC": server["endpoint"],
        }
        done = subprocess.run(
            [sys.executable, "-c", code, *words],
            env=os.environ | environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=120,
            check=False,
        )
        assert done.returncode == status, done.stdout
        return done.stdout

    def names(self):
        """The objects of each kind."""
        found = {}
        for kind in KINDS:
            listed = self.one(f"{kind}pool.info", -2, -1, -1, *([-1] if kind == "vm" else []))
            found[kind] = {(it.findtext("ID"), it.findtext("NAME")) for it in ET.fromstring(listed)}
        return found

    def check(self, source):
        line = f"onedb fsck --endpoint {self.leader()['endpoint']}"
        assert "Total errors found: 0" in self.type(source, line)


def fill(zone):
    """VMs 0 and 1 are in a backup job, 2 has a full backup, 3 increments, and 4 is a router's."""
    one = zone.one
    one("user.allocate", *ANN.split(":"), "core", [])
    one("user.quota", ANN_ID, "VM=[VMS=50] NETWORK=[ID=0, LEASES=99]")
    one("datastore.update", 0, "TM_MAD=dummy", 1)
    one("datastore.update", STORE, "DS_MAD=dummy TM_MAD=dummy", 1)
    assert one("datastore.allocate", "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy TM_MAD=-", -1) == VAULT
    for name in ("node1", "node2"):
        zone.wait("host", one("host.allocate", name, "dummy", "dummy", -1), "STATE", "2")
    zone.wait("image", one("image.allocate", "NAME=os SIZE=1 FORMAT=qcow2", STORE), "STATE", "1")
    one("vn.allocate", "NAME=lan VN_MAD=fw BRIDGE=br0 AR=[TYPE=IP4, IP=192.0.2.1, SIZE=99]", -1)
    one("vn.reserve", 0, "NAME=reserved SIZE=4")
    one("vntemplate.allocate", "NAME=plan VN_MAD=dummy BRIDGE=br1 AR=[TYPE=ETHER, SIZE=4]")
    rule = "RULE=[PROTOCOL=TCP, RULE_TYPE=inbound, RANGE=443, NETWORK_ID=0]"
    assert one("secgroup.allocate", f"NAME=web {rule}") == WEB_GROUP
    one("vmgroup.allocate", "NAME=tiers ROLE=[NAME=web]")
    one("template.allocate", SERVER)
    one("template.chmod", 0, 1, 1, 0, 0, 0, 0, 1, 0, 0, False)
    assert [zone.start() for _ in range(4)] == [0, 1, 2, 3]
    job = f'NAME=nightly BACKUP_VMS="0,1" DATASTORE_ID={VAULT} KEEP_LAST=1'
    one("backupjob.schedadd", one("backupjob.allocate", job), 'SCHED_ACTION=[TIME="+86400"]')
    zone.run_job()
    one("vm.updateconf", 3, "BACKUP_CONFIG=[MODE=INCREMENT, BACKUP_VOLATILE=NO, KEEP_LAST=9]", 1)
    for vm in (2, 3, 3):
        zone.back_up(vm)
    one("vm.schedadd", 2, 'SCHED_ACTION=[ACTION=disk-snapshot-create, ARGS="1,a", TIME="+86400"]')

    one("vrouter.allocate", "NAME=gateway NIC=[NETWORK_ID=0, FLOATING_IP=YES, FLOATING_ONLY=YES]")
    appliance = one("template.allocate", "NAME=router CPU=0.01 MEMORY=32 VROUTER=YES")
    one("vrouter.instantiate", 0, 1, appliance, "", False, "")
    zone.reach(4, RUNNING)
    one("vrouter.chown", 0, ANN_ID, 1)

    market = "NAME=shop MARKET_MAD=http BASE_URL=http://127.0.0.1:9/ PUBLIC_DIR=/srv"
    assert one("market.allocate", market) == SHOP
    for name, more in (("plain", ""), ("tenants", "RAW=[TYPE=kvm, DATA=<devices/>]")):
        text = base64.b64encode(f"CPU=0.01 MEMORY=32 {more}".encode()).decode()
        app = f'NAME={name} TYPE=VMTEMPLATE ORIGIN_ID=-1 APPTEMPLATE64="{text}"'
        one("marketapp.chown", one("marketapp.allocate", app, SHOP), ANN_ID, 1)
    app = one("marketapp.allocate", "NAME=disk TYPE=IMAGE ORIGIN_ID=0", SHOP)
    zone.wait("marketapp", app, "STATE", "1")


def hand_over_busy(zone, name):
    """The next leader finishes a command in a guest, and a run of the job."""
    zone.one("vm.exec", 2, "true", "")
    zone.one("backupjob.backup", 0)
    zone.promote(name)
    zone.finish_job()
    zone.wait("vm", 2, "TEMPLATE/QEMU_GA_EXEC/STATUS", "DONE")


def everyday_work(zone, vm, name):
    """Change a VM that the last leader has started. Return the next one, from its backup."""
    zone.one("vm.update", vm, f"LABELS={name}", 1)
    zone.do("attach", vm, "DISK=[TYPE=fs, SIZE=4, FORMAT=raw]")
    zone.do("attachnic", vm, "NIC=[NETWORK_ID=0]")
    zone.do("detachsg", vm, int(zone.read("vm", vm, "TEMPLATE/NIC/NIC_ID")[-1]), 0)
    zone.one("vm.updateconf", vm, 'BACKUP_CONFIG=[DISK_IDS="0"]', 1)
    zone.do("migrate", vm, 1 - int(zone.read("vm", vm, "HISTORY_RECORDS/HISTORY/HID")[-1]), True)
    backup = zone.back_up(vm)
    zone.act("poweroff", vm, POWEROFF)
    zone.do("restore", vm, backup, -1, -1, state=POWEROFF)
    zone.do("detach", vm, 1, state=POWEROFF)
    template = zone.restore_as_template(backup, name)
    zone.one("backupjob.update", 0, f'BACKUP_VMS="0,1,{vm}"', 1)
    zone.one("backupjob.update", 0, 'BACKUP_VMS="0,1"', 1)
    zone.back_up(3)
    zone.one("vrouter.attachnic", 0, "NIC=[NETWORK_ID=0, FLOATING_IP=YES, FLOATING_ONLY=YES]")
    zone.reach(4, RUNNING)
    zone.act("terminate", vm, DONE)
    return zone.start(template)


def check_restored(restored, zone, source, objects, *options):
    """Restore a backup or an archive on a single server of this release."""
    try:
        restored.restore(source, zone.directory / "one_key", *options)
        restored.up()
        restored.wait_until_migrated()
        assert restored.names() == objects
        restored.act("poweroff", 2, POWEROFF)
        restored.do("restore", 2, restored.backups(2)[0], -1, -1, state=POWEROFF)
    finally:
        restored.down()


def archive_until_now(zone, name):
    now, server = datetime.now(UTC).isoformat(), zone.named(name)
    zone.until(lambda: (zone.status(server)["archive"]["until"] or "") > now, "it is archived")


def assert_equal_tables(zone):
    tables = [zone.stored(each["name"]) for each in zone.listed()]
    assert tables[0] == tables[1] == tables[2]

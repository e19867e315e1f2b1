"""A cloud whose VMs go through their life cycle. The tests answer for its hosts."""

from contextlib import contextmanager
from functools import partial
from itertools import product

from lxml import etree

from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables import orders
from oned.resources.datastores import Datastore, measurements
from oned.resources.hosts import Host, reports
from oned.resources.reactions import results
from oned.resources.vms.guest import monitoring
from oned.resources.vms.lifecycle import store
from oned.resources.vms.lifecycle.placements import PLACEMENTS
from oned.resources.vms.model import Vm
from oned.resources.vms.scheduler import scheduling
from tests.oned.resources.support.decisions import ALICE, ONEADMIN

SMALL = "CPU=0.5\nMEMORY=128\nGRAPHICS=[TYPE=vnc]\n"
SPACE = {"total_mb": 9000, "used_mb": 0, "free_mb": 9000}
REPORT = {
    "total_cpu": 200,
    "used_cpu": 0,
    "total_memory_kb": 2**20,
    "used_memory_kb": 0,
    "space": SPACE,
    "attributes": {"ARCH": "x86_64"},
    "domains": {},
    "directories": [],
    "problems": [],
    "warnings": [],
}


class Cloud:
    """Two monitored hosts and the user alice; the test answers for the hosts."""

    def __init__(self, known) -> None:
        self.known = known
        known.fill(self._furnish)

    def _furnish(self) -> None:
        known = self.known
        self.admin("user.allocate", "alice", "a-secret", "core", ())
        self.admin("datastore.update", 1, TemplateArgument.parse("BRIDGE_LIST=store"), 1)
        known.decide(measurements.record, 1, {"outcome": "done", "space": SPACE})
        for name in ("node-0", "node-1"):
            known.decide(
                reports.record, self.admin("host.allocate", name, "kvm", "kvm", -1), REPORT
            )

    def admin(self, method, *arguments):
        return self.known(ONEADMIN, f"one.{method}", *arguments)

    def act(self, name, oid=0):
        self.known(ALICE, "one.vm.action", name, oid)

    def vm(self, oid=0) -> Vm:
        return Vm.load(self.known, oid)

    def host(self, oid=0) -> Host:
        return Host.load(self.known, oid)

    def order(self, oid=0, kind="VM"):
        return orders.load(self.known, kind, oid)

    def answer(self, action, outcome="done", *, oid=0, kind="VM", **values):
        row = self.order(oid, kind)
        assert row.order["work"]["action"] == action
        self.known.decide(results.finish, row, {"outcome": outcome, **values})

    def clean_up(self, outcome="done", *, oid=0):
        self.answer("release", oid=oid, running=False)
        self.answer("delete", outcome, oid=oid, running=False)

    def create(self, text=SMALL) -> int:
        return self.known(ALICE, "one.vm.allocate", TemplateArgument.parse(text), False)

    def schedule(self, oid=0):
        offers = scheduling.Offers()
        for host in (0, 1):
            offers.put_host(host, self.host(host))
        offers.put_datastore(0, Datastore.load(self.known, 0))
        self.known.decide(
            scheduling.carry_out, oid, self.known.decide(scheduling.plan, oid, offers)
        )

    def start(self, text=SMALL) -> int:
        self.schedule(oid := self.create(text))
        self.answer("prepare", oid=oid, running=False)
        self.answer("boot", oid=oid, running=True)
        return oid

    def create_image(self):
        text = "NAME=data\nTYPE=DATABLOCK\nSIZE=10\nPERSISTENT=YES"
        self.known(ALICE, "one.image.allocate", TemplateArgument.parse(text), 1, False)

    def finish_image(self):
        self.answer("create", kind="IMAGE", format="raw", size_mb=10)

    def xml(self, method, *arguments):
        return etree.fromstring(self.admin(method, *arguments))

    def used(self, metric) -> float:
        return float(self.xml("user.info", 2, False).findtext(f"VM_QUOTA/VM/{metric}_USED") or 0)


def _moves(cloud) -> list:
    """All that users, the scheduler and the host can do to VM 0."""
    decide = cloud.known.decide
    names = ("poweroff", "reboot", "terminate")
    names = ("hold", "release", "resume", *names, *[f"{name}-hard" for name in names])
    moves = [cloud.schedule, *[partial(cloud.act, name) for name in names]]
    moves += [partial(cloud.admin, "vm.recover", 0, code) for code in range(6)]
    moves += [partial(decide, monitoring.compare, 0, 0, report) for report in (REPORT, None)]
    if row := cloud.order():
        for outcome, running in product(("done", "failed"), (True, False)):
            result = {"outcome": outcome, "running": running}
            moves.append(partial(decide, results.finish, row, result))
    return moves


def drain(cloud, outcome="done") -> list[str]:
    """Answer all orders, and return their actions and hosts."""
    done = []
    while found := orders.ROWS.find(cloud.known):
        row = orders.OpenOrder.parse(found[0].body)
        cloud.known.decide(results.finish, row, {"outcome": outcome})
        done.append(f"{row.order['work']['action']} {row.target.host}")
    return done


@contextmanager
def undone(known):
    known.rows("SAVEPOINT trial")
    yield
    known.rows("ROLLBACK TO trial")
    known.rows("RELEASE trial")


def assert_nothing_is_booked(cloud):
    assert [cloud.host(oid).share["CPU_USAGE"] for oid in (0, 1)] == [0, 0]
    assert not cloud.known.rows("SELECT * FROM system_attributes WHERE name LIKE 'VNC%'")
    assert not PLACEMENTS.find(cloud.known)
    assert not store.OPERATIONS.find(cloud.known)

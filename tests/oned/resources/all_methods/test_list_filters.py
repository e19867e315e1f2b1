"""``one.system.find`` and the lists answer the right objects, and read no others."""

from contextlib import closing

import pytest
from lxml import etree

from oned.api import listings
from oned.model.access.permissions import Permissions
from oned.model.calls.failures import Failure
from oned.model.common import lists
from oned.model.pools.reference_sets import REFERENCES, Reference
from oned.resources.hosts.model import Host
from oned.resources.images import Image, State, Type
from oned.resources.vms.lifecycle.placements import PLACEMENTS, Placement
from oned.resources.vms.methods import display
from oned.resources.vms.model import Vm
from oned.template import Template
from tests.oned.resources.support.decisions import ALICE, ONEADMIN, Known

VMS, IMAGES = "one.vmpool.info", "one.imagepool.info"
STRANGER = {"uid": 77, "gid": 77}
FORGED = "]]></FS><SIZE>1</SIZE><STATE>5</STATE><TYPE>6</TYPE>"


class Zone(Known):
    """Alice's VM 0 on a host, her ended namesake 1, a public VM 2 and a private one, and images."""

    def __init__(self) -> None:
        super().__init__()
        mine = {"uid": ALICE.uid, "gid": ALICE.gid}
        host = Host(
            oid=4, name="h", im_mad="dummy", vm_mad="dummy", cluster_id=0, cluster="default"
        )
        self.write([host.insert()])
        self.add_vm(0, "web", host=4, template=Template.parse('NOTE="a<b"'), **mine)
        self.add_vm(1, "web", state=6, **mine)
        self.add_vm(2, "a&b é", permissions=Permissions(0o604), **STRANGER)
        self.add_vm(3, "web", host=4, **STRANGER)
        self.write(
            [
                Image(oid=0, name="<TYPE>6", state=State.READY, path=FORGED, **mine).insert(),
                Image(oid=1, name="iso", type=Type.CDROM, state=State.ERROR, **mine).insert(),
            ]
        )

    def add_vm(self, oid, name, *, host=5, state=3, **more):
        vm = Vm(oid=oid, name=name, stime=1, state=state, lcm_state=3 * (state == 3), **more)
        home = Placement(oid, 1, "home", host, "", 0, "dummy", 0, "ssh", 1, 1, 0, 0)
        short = display.SHORT_FORMS.insert((oid, display.short(vm)))
        self.write([vm.insert(), short, PLACEMENTS.insert(home)])

    def grow(self, first, count):
        for oid in range(first, first + count):
            self.add_vm(oid, f"other-{oid}", **STRANGER)
            self.write([Image(oid=oid, name=f"b{oid}", type=Type.BACKUP, **STRANGER).insert()])

    def ids(self, caller, *call):
        text = "".join(listings.read(self(caller, *call), self))
        return sorted(int(it.findtext("ID")) for it in etree.fromstring(text))

    def steps(self, caller, *call):
        steps = []
        self._connection.set_progress_handler(lambda: steps.append(1), 1)
        self.ids(caller, *call)
        self._connection.set_progress_handler(None, 1)
        return len(steps)


@pytest.fixture
def zone():
    with closing(Zone()) as made:
        yield made


CASES = [
    (ONEADMIN, ("one.system.find", VMS, "NAME=web", -2), [0, 3]),
    (ONEADMIN, ("one.system.find", VMS, "NAME=web", ALICE.uid), [0]),
    (ONEADMIN, ("one.system.find", VMS, f"NAME=web&UID={ALICE.uid}", -2), [0]),
    (ONEADMIN, ("one.system.find", f"{VMS}extended", "NAME=a%26b+%C3%A9&NAME=none", -2), [2]),
    (ONEADMIN, ("one.system.find", VMS, "HOSTNAME=h", -2), [0, 3]),
    (ONEADMIN, ("one.system.find", VMS, "UNAME=nobody", -2), []),
    (ONEADMIN, ("one.system.find", IMAGES, "TYPE=0&TYPE=1", -2), [0, 1]),
    (ONEADMIN, ("one.system.find", IMAGES, "TYPE=0&TYPE=1&STATE=1", -2), [0]),
    (ONEADMIN, ("one.system.find", IMAGES, "STATE=5", -2), [1]),
    (ONEADMIN, ("one.system.find", "one.hostpool.info", "CLUSTER_ID=0", -2), [4]),
    (ONEADMIN, (VMS, ALICE.uid, -1, -1, -1, ""), [0]),
    (ALICE, ("one.system.find", VMS, "NAME=web", -2), [0]),
    (ALICE, ("one.system.find", VMS, "HID=4", -2), [0]),
    (ALICE, (VMS, -2, -1, -1, -1, ""), [0, 2]),
    (ALICE, (VMS, -1, 0, -5, -1, ""), [0]),
    (ALICE, (VMS, -2, -1, -1, -1, "VM.NAME=w%b"), [0]),
    (ALICE, (IMAGES, -2, -1, -1), [0, 1]),
]


@pytest.mark.parametrize("few", [1, 2, 3, lists.FEW])
@pytest.mark.parametrize("case", CASES)
def test_the_answer_is_the_same_through_any_index(zone, monkeypatch, few, case):
    caller, call, wanted = case
    monkeypatch.setattr(lists, "FEW", few)
    assert zone.ids(caller, *call) == wanted


def test_other_objects_cost_nothing(zone):
    zone.grow(10, 5)
    before = [zone.steps(caller, *call) for caller, call, _ in CASES]
    zone.grow(100, 200)
    for (caller, call, wanted), steps in zip(CASES, before, strict=True):
        assert zone.ids(caller, *call) == wanted
        assert zone.steps(caller, *call) < steps + 50, call


@pytest.mark.parametrize(
    ("query", "wanted"),
    [("VM.NAME=a&b", [2]), ("a<b", [0]), ("VM.USER_TEMPLATE.NOTE=<", [0]), ("VM.NAME=ID", [])],
)
def test_a_search_finds_text_that_is_stored_in_another_form(zone, query, wanted):
    assert zone.ids(ONEADMIN, VMS, -2, -1, -1, -1, query) == wanted


@pytest.mark.parametrize(
    ("name", "where", "said"),
    [
        ("one.vm.info", "NAME=a", "is no list"),
        ("one.nopool.info", "NAME=a", "is no list"),
        ("one.documentpool.info", "NAME=a", "is no list"),
        (VMS, "NAME", "have the form"),
        (VMS, "NAME=%ff", "have the form"),
        (VMS, "TYPE=1", 'no filter "TYPE", only ID, NAME, UID'),
        (VMS, "UID=me", "takes whole numbers"),
    ],
)
def test_bad_filters_are_refused(zone, name, where, said):
    with pytest.raises(Failure, match=said):
        zone(ONEADMIN, "one.system.find", name, where, -2)


def test_a_shared_image_counts_all_its_vms_and_lists_the_visible_ones(zone):
    zone.grow(10, 100)
    public = Image(oid=5, name="public", permissions=Permissions(0o604), **STRANGER)
    used = [REFERENCES.insert(Reference("IMAGE/VMS", 5, vm)) for vm in (0, 3, *range(10, 110))]
    zone.write([public.insert(), *used])
    for caller, listed in ((ALICE, 1), (ONEADMIN, 102)):
        image = etree.fromstring(zone(caller, "one.image.info", 5, False))
        assert (image.findtext("RUNNING_VMS"), image.findtext("VMS/ID")) == ("102", "0")
        assert len(image.find("VMS")) == listed

"""Simulated hosts capture a guest that writes between any two commands, on every backend."""

from contextlib import closing

import pytest
from lxml import etree

from oned.agent.protocol import uefi_variables
from oned.resources.vms.storage import volumes
from proof.orders import Subject
from proof.sim.cloud.system import SimSystem
from tests.cloud import storage_hosts
from tests.cloud.contract_hosts import do, send
from tests.cloud.storage_guests import VARIANTS, Guest, is_outside, refused


class BusyGuest:
    """A running VM with two disks. Its UEFI variables can count its writes too."""

    def __init__(self, pair):
        self.pair = pair
        self.host = pair.hosts[0]
        self.node = pair._nodes["a"]
        image = pair.new_image()
        self.vm = Guest(pair.backend, image, "thin")
        second = self.vm.volume | {"name": "disk.1"}
        if is_outside(pair.backend):
            second["volume"] = second["volume"] | {"path": f"{self.vm.disk[:-1]}1"}
        self.copies = [
            {
                "disk": disk,
                "device": device,
                "image": self.vm.locate_image(f"{image}-{Subject().name}") | {"owner": device},
            }
            for device, disk in (("vda", self.vm.volume), ("vdb", second))
        ]
        self.writes = 0
        self.changes_variables = False

    def _with_volumes(self, order):
        if is_outside(self.pair.backend):
            order["work"]["machine"]["volumes"] = [copy["disk"] for copy in self.copies]
        return order

    async def start(self):
        disks = [copy["disk"] for copy in self.copies]
        await do(self.host, self._with_volumes(self.vm.order("prepare", disks=disks)))
        work = self.vm.start()["work"]
        domain = etree.fromstring(work["xml"])
        node = etree.SubElement(domain.find("devices"), "disk", device="disk")
        etree.SubElement(node, "driver", type=disks[1]["format"])
        etree.SubElement(node, "target", dev="vdb")
        volumes.add_source(node, work["machine"], disks[1])
        xml = etree.tostring(domain, encoding="unicode")
        await do(self.host, self._with_volumes(self.vm.boot(xml=xml)))

    def write(self):
        if self.vm.name in self.node.domains and not self.node.halted:
            self.writes += 1
            self.pair.domain(self.vm.name).write(self.writes)
            if self.changes_variables:
                self.node.files.put(f"{self.vm.directory}/nvram", str(self.writes).encode())

    def order(self, action, *, is_live=True):
        order = self.vm.order(action, copies=self.copies, variables_file="nvram", is_live=is_live)
        return self._with_volumes(order)

    def copied_writes(self):
        return {self.pair.writes(copy["image"]["path"]) for copy in self.copies}


@pytest.fixture(params=VARIANTS, ids=[variant.name for variant in VARIANTS.values()])
async def guest(request, monkeypatch):
    with closing(storage_hosts.of(request.param).Simulated()) as pair:
        pair.backend = request.param
        await pair.connect()
        busy = BusyGuest(pair)

        async def write_before_step(system, what, _seconds=0, step=SimSystem.step):
            busy.write()
            await step(system, what, 0)

        monkeypatch.setattr(SimSystem, "step", write_before_step)
        await busy.start()
        yield busy


async def test_disks_are_of_one_instant_and_only_snapshots_cost_a_pause(guest):
    for action in ("capture-disks", "capture-disks", "export-disks", "export-disks"):
        await do(guest.host, guest.order(action))
    (writes,) = guest.copied_writes()
    assert 0 < writes < guest.writes
    backend = guest.pair.backend
    assert bool(guest.node.halts_and_resumes) == (is_outside(backend) and backend.can_snapshot)
    assert not guest.node.halted
    assert ".part-" not in str(guest.node.files.names(guest.vm.directory))


async def test_a_guest_that_should_be_off_is_not_copied(guest):
    result = await send(guest.host, guest.order("capture-disks", is_live=False))
    assert (result["outcome"], result["message"]) == ("failed", "The guest is running")


async def test_variables_that_keep_changing_are_of_the_same_instant(guest):
    guest.changes_variables = True
    del guest.copies[1]
    result = await send(guest.host, guest.order("capture-disks"))
    await do(guest.host, guest.order("export-disks"))
    assert guest.copied_writes() == {int(uefi_variables.unpack(result["details"]["variables"]))}


async def test_a_discarded_capture_is_gone_and_keeps_an_administrators_pause(guest):
    guest.node.halt(guest.vm.name, "paused (user)")
    for action in ("capture-disks", "discard-exports"):
        await do(guest.host, guest.order(action))
    assert guest.node.halted
    await refused(guest.host, guest.order("export-disks"), "")

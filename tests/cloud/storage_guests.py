"""A guest on any storage backend, and the orders that it is refused."""

from typing import Any

from lxml import etree

from oned.agent.protocol import Location, Order
from oned.resources.datastores import Datastore
from oned.resources.datastores.backends import Backend
from oned.resources.datastores.backends.interface import Source
from oned.resources.vms.storage import volumes
from oned.template import Template
from proof.orders import Vm, disk
from tests.cloud import storage_hosts
from tests.cloud.contract_hosts import send
from tests.cloud.storage_hosts import SHARED, SHARED_ID

VARIANTS = storage_hosts.variants()


def is_outside(backend: Backend) -> bool:
    return not backend.disk_type.is_in_directory


def datastore_of(backend: Backend) -> Datastore:
    template = Template.parse(VARIANTS[backend].settings)
    return Datastore(
        oid=SHARED_ID, name="test", tm_mad=backend.tm_mads[0], base_path=SHARED, template=template
    )


class Guest(Vm):
    """A VM with one volume, which the server's half names for the host and for libvirt.

    A ``thin`` one is a copy on a backend without thin clones.
    """

    def __init__(self, backend: Backend, image: str, kind: str = "copy") -> None:
        super().__init__()
        self.backend, self.datastore, self.epoch = backend, datastore_of(backend), 1
        if backend.shares_directories:
            self.directory = f"{SHARED}/{self.oid}"
        self.disk = image if kind == "link" else f"{self.directory}/disk.0"
        self.volume = disk(image, disk_format=backend.only_format or "qcow2")
        self.volume["kind"] = "copy" if kind == "thin" and not backend.thin_formats else kind
        if is_outside(backend):
            item = {"DISK_ID": "0", "IMAGE_ID": "0", "SOURCE": image}
            item["CLONE"] = "NO" if kind == "link" else "YES"
            source = Source(self.volume["format"], lambda: self.datastore)
            backend.bind(item, self.oid, self.datastore, source)
            self.disk = item[backend.volume_item]
            self.volume |= {"source": self.locate_image(image), "volume": self.locate(self.disk)}
            if kind == "link":
                self.volume["source"] = backend.locate_persistent(self.locate(image))
            else:
                planned = self.volume.copy()
                backend.plan_creation(item, [], planned)
                self.volume["volume"] = planned["volume"]
            if backend.has_image_files:
                self.volume["source_format"] = "qcow2"

    def locate_image(self, source: str) -> Location:
        return self.datastore.backend.locate(self.datastore, source)

    def locate(self, name: str) -> Location:
        return self.backend.locate(self.datastore, name)

    def order(self, action: str, seconds: int = 600, **arguments: Any) -> Order:
        order = super().order(action, seconds, **arguments)
        order["work"]["machine"].update(storage=self.backend.name, epoch=self.epoch)
        if is_outside(self.backend):
            order["work"]["machine"]["volumes"] = [self.volume]
            order["work"].setdefault("with_volumes", True)
        return order

    def take_over(self) -> Order:
        return self.order(
            "take-over", disks=None if self.backend.shares_directories else [], port=0
        )

    def create(self) -> Order:
        return self.order("prepare", disks=[self.volume])

    def change(self, action: str, **arguments: Any) -> Order:
        return self.order(action, disk=dict(self.volume), device="vda", **arguments)

    def start(self) -> Order:
        work = self.boot()["work"]
        domain = etree.fromstring(work["xml"])
        node = domain.find("devices/disk")
        driver = etree.Element("driver", type=self.volume["format"], cache="writethrough")
        node.replace(node.find("source"), driver)
        volumes.add_source(node, work["machine"], self.volume)
        return self.boot(xml=etree.tostring(domain, encoding="unicode"))


async def refused(host: Any, order: Order, reason: str) -> None:
    result = await send(host, order)
    assert result["outcome"] == "failed"
    assert reason in result["message"]

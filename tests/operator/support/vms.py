"""A user with a template, two networks and a dummy host, who declares VMs."""

from dataclasses import dataclass
from typing import Any
from xml.etree import ElementTree as ET

from tests.operator.support.cloud import CloudWorld

KIND = "OneVM"
USE_FOR_ALL = (1, 1, 0, 0, 0, 0, 1, 0, 0)
TEMPLATE = """
CPU = 0.01
MEMORY = 8
DISK = [ IMAGE = disk, IMAGE_UNAME = oneadmin ]
NIC = [ NETWORK = front, NETWORK_UNAME = oneadmin, MODEL = e1000 ]
CONTEXT = [ NETWORK = YES, SET_HOSTNAME = "$NAME", GREETING = hello ]
"""


def furnish(world: CloudWorld) -> None:
    """Create what all users of a zone share, unless it exists."""
    if world.named("host", "dummy"):
        return
    world.one("host.allocate", "dummy", "dummy", "dummy", -1)
    store = world.one("datastore.allocate", "NAME=dummy\nDS_MAD=dummy\nTM_MAD=dummy", -1)
    image = world.one("image.allocate", "NAME=disk\nTYPE=DATABLOCK\nSIZE=8", store, True)
    world.one("image.chmod", image, *USE_FOR_ALL)
    for name, first in (("front", "192.0.2.1"), ("back", "198.51.100.1")):
        text = f"NAME={name}\nVN_MAD=dummy\nBRIDGE={name}\nAR=[TYPE=IP4,IP={first},SIZE=250]"
        world.one("vn.allocate", text, -1)
    for name in ("web", "ssh"):
        group = world.one(
            "secgroup.allocate", f"NAME={name}\nRULE=[PROTOCOL=TCP,RULE_TYPE=inbound]"
        )
        world.one("secgroup.chmod", group, *USE_FOR_ALL)


@dataclass
class Owner:
    """The user, their Secret, their template and their first OneVM all have ``name``."""

    world: CloudWorld
    name: str
    uid: int = -1
    template: int = -1

    def __post_init__(self) -> None:
        world, name = self.world, self.name
        furnish(world)
        self.uid = world.one("user.allocate", name, "a-secret", "")
        world.set_secret(name, username=name, password="a-secret")
        self.template = world.one("template.allocate", f"NAME = {name}{TEMPLATE}")
        world.one("template.chmod", self.template, *USE_FOR_ALL)

    def edit_template(self, text: str) -> None:
        self.world.one("template.update", self.template, text, 1)

    def set(self, resource: str = "", /, **spec: Any) -> None:
        """Create a OneVM or change it. None removes a field."""
        key = KIND, resource or self.name
        common = {"loginSecretRef": {"name": self.name}, "template": self.name}
        self.world.set(*key, **({} if key in self.world.objects else common) | spec)
        live = self.world.objects[key]
        live["spec"] = {name: it for name, it in live["spec"].items() if it is not None}

    async def apply(self, **spec: Any) -> ET.Element:
        """Wait until a change is in force, and return the VM."""
        self.set(**spec)
        await self.world.until_in_sync()
        return self.vm

    async def stall(self, reason: str, **spec: Any) -> str:
        if spec:
            self.set(**spec)
        return await self.world.until_reason(KIND, self.name, "Stalled", reason)

    @property
    def status(self) -> dict[str, Any]:
        return self.world.status(KIND, self.name)

    @property
    def oid(self) -> int:
        return self.status["id"]

    @property
    def vm(self) -> ET.Element:
        return self.world.info("vm", self.oid)

    def all_vms(self) -> list[int]:
        """Including those that have ended."""
        listed = ET.fromstring(self.world.one("vmpool.info", self.uid, -1, -1, -2))
        return sorted(int(each.findtext("ID")) for each in listed)

    def boots(self) -> int:
        log = self.world.one("vm.log", self.oid)
        return log.count("new state is BOOT")

    def instantiate(self, name: str = "") -> int:
        """Create a VM by hand, on hold."""
        oid = self.world.one("template.instantiate", self.template, name or self.name, True)
        self.world.one("vm.chown", oid, self.uid, -1)
        return oid


def values(vm: ET.Element, path: str) -> list[str]:
    return [each.text or "" for each in vm.findall(f"TEMPLATE/{path}")]

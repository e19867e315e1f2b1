"""A zone and the lab's hosts together, as an administrator sees them through the API."""

import re
import time
from base64 import b64encode
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from xml.etree import ElementTree as ET

from lab.hostlab import guests
from lab.hostlab.lab import Host, Lab
from lab.hostlab.processes import LabError
from oned.cli.client import Client, ClientError
from oned.model.vm_states import State

NAME = "lab"
"""The name of the lab's datastore, network and template."""
DATASTORES = "/var/lib/one/datastores"
MIGRATABLE = "EMULATOR = /etc/libvirt/qemu-migratable\n"
"""For the template of a Linux guest that migrates live. The script explains why."""
WAIT_SECONDS = 120
POLL_SECONDS = 0.2
HOST_MONITORED, IMAGE_READY = "2", "1"
RECOVER = {"failure": 0, "success": 1, "retry": 2, "delete": 3, "recreate": 4}
_FILTERS = {"host": (), "datastore": (), "market": (), "vm": (-2, -1, -1, -1)}
_SIZE_IS_LATE = re.compile("Image SIZE.*(still unknown after|no answer from)")
"""A busy full host can need a minute to start Python. TIMEOUTS does not raise this limit."""


def settle(problem: Callable[[], object], seconds: float = 0) -> None:
    """Wait until there is no problem, through failovers; or raise LabError with the last one."""
    seconds = seconds or WAIT_SECONDS
    deadline = time.monotonic() + seconds
    while True:
        try:
            found = problem()
        except ClientError as error:
            found = error
        if not found:
            return
        if time.monotonic() > deadline:
            raise LabError(f"after {seconds:g} seconds: {found}")
        time.sleep(POLL_SECONDS)


def vm_template(image: int, memory_mb: int = guests.TINY_MEMORY_MB) -> str:
    return f"""
        CPU = 0.05
        MEMORY = {memory_mb}
        DISK = [IMAGE_ID = {image}]
        NIC = [NETWORK = {NAME}, MODEL = virtio]
        CONTEXT = [NETWORK = YES, SET_HOSTNAME = "$NAME"]
    """


def with_start_script(template: str, script: bytes) -> str:
    item = f'START_SCRIPT_BASE64 = "{b64encode(script).decode()}"'
    return template.replace("CONTEXT = [", f"CONTEXT = [{item}, ")


def id_of(element: ET.Element) -> int:
    return int(element.findtext("ID", ""))


def state_of(vm: ET.Element) -> State:
    return State((int(vm.findtext("STATE", "")), int(vm.findtext("LCM_STATE", ""))))


@dataclass
class Cloud:
    """A ``kind`` is the middle of a method's name: ``vm``, ``image``, ``vn``."""

    client: Client
    lab: Lab

    def call(self, method: str, *parameters: str | int | bool) -> Any:
        return self.client.call(f"one.{method}", *parameters)

    def info(self, kind: str, oid: int) -> ET.Element:
        return ET.fromstring(self.call(f"{kind}.info", oid))

    def pool(self, kind: str) -> list[ET.Element]:
        return list(ET.fromstring(self.call(f"{kind}pool.info", *_FILTERS.get(kind, (-2, -1, -1)))))

    def find(self, kind: str, name: str) -> int | None:
        return next((id_of(one) for one in self.pool(kind) if one.findtext("NAME") == name), None)

    def ensure(self, kind: str, name: str, template: str, *parameters: str | int) -> int:
        """The ID of an object, which is created unless one has this name."""
        if (found := self.find(kind, name)) is not None:
            return found
        first = name if kind == "host" else f'NAME = "{name}"\n{template}'
        deadline = time.monotonic() + WAIT_SECONDS
        while True:
            try:
                return int(self.call(f"{kind}.allocate", first, *parameters))
            except ClientError as error:
                is_slow = self.lab.settings.full and _SIZE_IS_LATE.search(str(error))
                if not is_slow or time.monotonic() > deadline:
                    raise

    def register(self) -> None:
        """Create the lab's hosts, a network on their bridge, and a datastore on the first one."""
        driver = "kvm" if self.lab.settings.kvm else "qemu"
        hosts = [self.ensure("host", one.address, "", driver, driver, -1) for one in self.lab.hosts]
        addresses = f"AR = [TYPE = IP4, IP = {self.lab.address(100)}, SIZE = 150]"
        # Tests reach any port of their guests. Those of firewalls make networks of their own.
        link = "VN_MAD = bridge\nBRIDGE = br0\nBRIDGE_FILTERING = NO"
        self.ensure("vn", NAME, f"{link}\n{addresses}", -1)
        for host in hosts:
            self._wait_for_state("host", host, HOST_MONITORED)
        self._wait_until_measured(self._datastore())

    def _wait_until_measured(self, datastore: int) -> None:
        settle(
            lambda: (
                self.info("datastore", datastore).findtext("TOTAL_MB") == "0"
                and f"the datastore is not measured: onedatastore show {datastore}"
            )
        )

    def unregister(self) -> None:
        """Delete what ``register`` created, with the VMs and images in it."""
        self.clear()
        hosts = [("host", host.address) for host in self.lab.hosts]
        for kind, name in [("template", NAME), ("vn", NAME), ("datastore", NAME), *hosts]:
            if (oid := self.find(kind, name)) is not None:
                self.call(f"{kind}.delete", oid)

    def clear(self) -> None:
        """Delete the lab's images, and the VMs that use its hosts, images or network."""
        ours = {NAME, *(host.address for host in self.lab.hosts)}
        places = ("HOSTNAME", "DATASTORE", "NETWORK")
        vms = [
            vm
            for vm in map(id_of, self.pool("vm"))
            if any(one.tag in places and one.text in ours for one in self.info("vm", vm).iter())
        ]
        for vm in vms:
            self.call("vm.recover", vm, RECOVER["delete"])
        for vm in vms:
            self.wait_for_vm(vm, State.DONE)
        for image in self._images():
            self.call("image.delete", image, True)
        settle(lambda: [f"image {image} is not deleted" for image in self._images()])

    def create_image(self, name: str, template: str) -> int:
        return self.ensure("image", name, f"DEV_PREFIX = vd\n{template}", self._datastore())

    def import_image(self, name: str, file: Path, template: str = "") -> int:
        """Create an image from a file of this machine, and wait until it can be used."""
        if (image := self.find("image", name)) is None:
            image = self.create_image(name, f"PATH = {self.lab.share(file)}\n{template}")
            self._wait_for_state("image", image, IMAGE_READY)
        return image

    def image_file(self, image: int) -> Path:
        return self.lab.hosts[0].path(self.info("image", image).findtext("SOURCE", ""))

    def create_vm(self, image: int, *, hold: bool = False) -> int:
        """A VM for the tiny guest."""
        return int(self.call("vm.allocate", vm_template(image), hold))

    def host_id(self, host: Host) -> int:
        oid = self.find("host", host.address)
        assert oid is not None, f"{host.name} is not registered"
        return oid

    def system_datastore(self, name: str, tm_mad: str) -> int:
        """Create a system datastore unless it exists. A ``shared`` one is mounted on all hosts."""
        if (oid := self.find("datastore", name)) is None:
            oid = self.ensure("datastore", name, f"TYPE = SYSTEM_DS\nTM_MAD = {tm_mad}", -1)
            if tm_mad == "shared":
                self.lab.share_datastore(oid)
                # The scheduler avoids it until it is measured again, which an update causes.
                self.call("datastore.update", oid, "DESCRIPTION = mounted", 1)
                self._wait_until_measured(oid)
        return oid

    def deploy(self, template: str, host: Host, datastore: int = 0) -> int:
        """Create a VM in a given place, and wait until it runs."""
        vm = int(self.call("vm.allocate", template, True))
        self.call("vm.deploy", vm, self.host_id(host), False, datastore)
        self.wait_for_vm(vm, State.RUNNING)
        return vm

    def address(self, vm: int) -> str:
        return self.info("vm", vm).findtext("TEMPLATE/NIC/IP", "")

    def boots(self, vm: int) -> list[int]:
        """What the tiny guest has counted, on each copy of a VM's disk that the hosts have."""
        found = []
        for host in self.lab.hosts:
            with suppress(FileNotFoundError):
                found.append(guests.tiny_boots(host.path(f"{DATASTORES}/0/{vm}/disk.0")))
        return found

    def wait_for_vm(self, vm: int, state: State, seconds: float = 0) -> None:
        def problem() -> str | None:
            found = self.info("vm", vm)
            if state_of(found) is state:
                return None
            reason = found.findtext(".//ERROR") or found.findtext(".//SCHED_MESSAGE", "")
            return f"VM {vm} is {state_of(found).name}, not {state.name}. {reason}"

        settle(problem, seconds)

    def wait_for_boot(self, vm: int, count: int = 1) -> None:
        self.wait_for_vm(vm, State.RUNNING)
        settle(lambda: self.boots(vm) != [count] and f"VM {vm} has booted {self.boots(vm)} times")

    def _wait_for_state(self, kind: str, oid: int, state: str) -> None:
        def problem() -> str | None:
            found = self.info(kind, oid)
            if found.findtext("STATE") == state:
                return None
            return f"{kind} {oid} is not ready. {found.findtext('TEMPLATE/ERROR', '')}"

        settle(problem)

    def _datastore(self) -> int:
        storage = f"BRIDGE_LIST = {self.lab.hosts[0].address}\nSAFE_DIRS = /shared"
        return self.ensure("datastore", NAME, f"DS_MAD = fs\nTM_MAD = ssh\n{storage}", -1)

    def _images(self) -> list[int]:
        return [id_of(one) for one in self.pool("image") if one.findtext("DATASTORE") == NAME]

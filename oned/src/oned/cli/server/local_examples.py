"""Creates the extra objects of ``oned demo --examples``, for trying the web console.

As in ``local_cloud``, every step is idempotent.
"""

from dataclasses import dataclass, replace
from typing import Any

from lxml import etree

from oned.cli.client import Client
from oned.cli.server.local_cloud import (
    BACKUPS,
    NAME,
    PRIVATE,
    PUBLIC,
    SCREEN,
    SIMULATED_ONLY,
    DemoCloud,
    id_of,
    state_of,
)
from oned.model.tables.orders import DUMMY
from oned.model.vm_states import State

USERS = {"dana": "dev", "erik": "dev", "olga": "ops"}
"""The example users and their groups. The first user administers her group."""

_SERVER = f"{NAME}-server"
_VMS = {"wiki": "dana", "build": "erik"}
_QUOTA = "VM = [VMS = 10, CPU = 8, MEMORY = 16384]"
_ISO = "TYPE = CDROM\nSOURCE = /simulated/cd.iso\nFORMAT = raw\nSIZE = 64"
_NETWORK = """
    VN_MAD = fw
    BRIDGE = demo{0}
    NETWORK_MASK = 255.255.255.0
    GATEWAY = 10.0.{0}.1
    AR = [TYPE = IP4, IP = 10.0.{0}.2, SIZE = 253]
"""
_SSH_ONLY = """
    RULE = [PROTOCOL = TCP, RULE_TYPE = INBOUND, RANGE = 22]
    RULE = [PROTOCOL = ALL, RULE_TYPE = OUTBOUND]
"""
_TEMPLATE = f"""
    DESCRIPTION = "A simulated server that everybody may create"
    CPU = 0.25
    MEMORY = 512
    DISK = [IMAGE_ID = {{image}}]
    NIC = [NETWORK_ID = {{network}}]
    CONTEXT = [NETWORK = YES, SET_HOSTNAME = "$NAME"]
    {SCREEN}
    {SIMULATED_ONLY}
"""
_EVERYBODY = (1, 1, 0, 1, 0, 0, 1, 0, 0)
_DEFAULT_CLUSTER = 0


@dataclass(frozen=True)
class DemoExamples(DemoCloud):
    """The demo's cloud, with further users, networks, images and VMs."""

    more: str = SCREEN

    def advance(self) -> str | None:
        """Create what is missing of the cloud and the examples, without waiting.

        Returns a description of what must be awaited before the next call, or None when done.
        """
        if awaited := super().advance():
            return awaited
        self._add_accounts()
        self.ensure("datastore", f"TYPE = BACKUP_DS\nDS_MAD = {DUMMY}", name=BACKUPS)
        public = self.ensure("vn", _NETWORK.format(1), name=PUBLIC)
        closed = f"{_NETWORK.format(2)}EXPLICIT_ACCESS = YES"
        self.ensure("vn", closed, _DEFAULT_CLUSTER, self._id("group", "dev"), name=PRIVATE)
        self.separate()
        store = self._id("datastore", NAME)
        image = self._id("image", NAME)
        text = _TEMPLATE.format(image=image, network=id_of(public))
        for kind, element in (
            ("image", self.ensure("image", _ISO, store, name="installer-iso")),
            ("image", self.ensure("image", _ISO, store, name="rescue-iso")),
            ("image", self.find("image")),
            ("secgroup", self.ensure("secgroup", _SSH_ONLY, name="ssh-only")),
            ("template", self.ensure("template", text, name=_SERVER)),
        ):
            if element is not None and element.findtext("PERMISSIONS/OTHER_U") != "1":
                self.client.call(f"one.{kind}.chmod", id_of(element), *_EVERYBODY)
        return self._add_history()

    @property
    def _password(self) -> str:
        """The password of oneadmin, which the example users also get."""
        return self.client.session.partition(":")[2]

    def _id(self, kind: str, name: str) -> int:
        """Look up the ID of the object with this kind and name; -1 if there is none."""
        element = self.find(kind, name)
        return -1 if element is None else id_of(element)

    def _add_accounts(self) -> None:
        """Create the missing users and groups, and give the first group a quota and an admin."""
        call = self.client.call
        for name, group in USERS.items():
            if self.find("group", group) is None:
                call("one.group.allocate", group, True)
            if self.find("user", name) is None:
                gids: Any = [self._id("group", group)]
                call("one.user.allocate", name, self._password, "core", gids)
        name, group = next(iter(USERS.items()))
        info = etree.fromstring(call("one.group.info", gid := self._id("group", group)))
        if info.find("ADMINS/ID") is None:
            call("one.group.quota", gid, _QUOTA)
            call("one.group.update", gid, 'VM_MANAGE_OPERATIONS = "backup, restore"', 1)
            call("one.group.addadmin", gid, self._id("user", name))

    def _as(self, name: str) -> Client:
        """Return a client that logs in as the example user ``name``."""
        return replace(self.client, session=f"{name}:{self._password}")

    def _add_history(self) -> str | None:
        """Create example VMs and events, so that the console has some history to show.

        The users dana and erik each get a VM. dana powers off erik's. Returns a message while that
        VM is not yet powered off, and None when done.
        """
        for name, owner in _VMS.items():
            if self.find("vm", name) is None:
                self._as(owner).call(
                    "one.template.instantiate", self._id("template", _SERVER), name
                )
        vm = etree.fromstring(self.client.call("one.vm.info", oid := self._id("vm", "build")))
        if state_of(vm) is State.RUNNING:
            self._as("dana").call("one.vm.action", "poweroff", oid)
        if state_of(vm) is not State.POWEROFF:
            return f"VM {oid} is {state_of(vm).name}; see: onevm show {oid}"
        return None

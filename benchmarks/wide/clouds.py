"""Builds clouds of one server with dummy hosts, in which everything grows with the number of VMs.

Each has one tenant of a fixed size, the *probe*. Its objects, and the first of every other kind,
have the name ``probe``.
"""

import math
import os
import random
import shutil
import time
import xmlrpc.client
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from benchmarks.large_zone.workload import CLIENTS, RUNNING, VMS, Leader
from benchmarks.run import say
from benchmarks.systems.oned import Oned
from benchmarks.wide.features import PROBE, TENANT
from lab.processes import BenchmarkError, cpu_seconds, wait_until
from oned.model.access.acl import ALL, GROUP, ObjectType
from oned.model.access.permissions import Right

PROBE_VMS = 10
_USERS_GROUP = 1
_CREATED = sum(ObjectType[it] for it in ("VM", "IMAGE", "TEMPLATE", "SECGROUP"))
_BOOKED_CPUS = 5
"""Of a dummy host's eight."""
_REST_SECONDS = 2
_AT_REST = 0.12
"""The share of a core that an idle server stays below."""


class Shape(NamedTuple):
    """The proportions of a cloud. Each number is the VMs for one such object.

    Attributes:
        is_shared: all VMs use one public image and one network, and all users are in one group.
    """

    host: int
    cluster: int
    user: int
    backup: int
    ended: int
    is_shared: bool


SHAPES = {
    "hosting": Shape(host=20, cluster=10**9, user=10, backup=5, ended=5, is_shared=False),
    "campus": Shape(host=10, cluster=100, user=25, backup=3, ended=10, is_shared=True),
}


@contextmanager
def running(checkout: Path, directory: Path) -> Iterator[Oned]:
    """Run the zone in ``directory`` with the source tree ``checkout``."""
    os.environ["PYTHONPATH"] = str(checkout / "oned" / "src")
    zone = Oned()
    zone.directory = directory
    try:
        zone.up(1)
        yield zone
    finally:
        zone.stop()


def wait_until_at_rest(zone: Oned) -> None:
    """Wait until the server has heard from its hosts, and has migrated its data."""
    pids = [*zone.pids().values()]

    def is_at_rest() -> bool:
        before = cpu_seconds(pids)
        time.sleep(_REST_SECONDS)
        with xmlrpc.client.ServerProxy(zone.endpoint(zone.leader())) as server:
            migrations: Any = server.one.zone.migrations(zone.session, 0)
        is_migrated = "<MIGRATION>" not in migrations[1]
        return is_migrated and cpu_seconds(pids) - before < _AT_REST * _REST_SECONDS

    wait_until(is_at_rest, "at rest", 600)


def build(checkout: Path, directory: Path, shape: Shape, seed: int, vms: int) -> None:
    """Build a cloud with ``vms`` running VMs in ``directory``, unless it is there already."""
    if not (finished := directory / "finished").exists():
        say(f"building {directory}")
        shutil.rmtree(directory, ignore_errors=True)
        with running(checkout, directory) as zone:
            _Builder(zone, shape, random.Random(seed), vms).fill()
        finished.touch()


def copy(built: Path, directory: Path) -> None:
    """Replace ``directory`` by a copy of a cloud, for a later source tree to upgrade."""
    shutil.rmtree(directory, ignore_errors=True)
    # With that note, the server would take the copy for a restored zone.
    shutil.copytree(built, directory, ignore=shutil.ignore_patterns("*.home"))


class _Tenant(NamedTuple):
    name: str
    session: str
    devices: str


class _Builder:
    def __init__(self, zone: Oned, shape: Shape, dice: random.Random, vms: int) -> None:
        self._endpoint, self._admin = zone.endpoint(zone.leader()), zone.session
        self._leader, self._shape, self._dice, self._vms = Leader(zone), shape, dice, vms

    def _call(self, method: str, *arguments: Any, session: str = "") -> Any:
        with xmlrpc.client.ServerProxy(self._endpoint) as server:
            answer = getattr(server.one, method)(session or self._admin, *arguments)
        if not answer[0]:
            raise BenchmarkError(answer[1])
        return answer[1]

    def _each(self, method: str, calls: Iterable[tuple[Any, ...]]) -> list[int]:
        """Make calls in parallel. Each is a session, or "" for oneadmin's, and the arguments."""
        with ThreadPoolExecutor(CLIENTS) as pool:
            return [*pool.map(lambda it: self._call(method, *it[1:], session=it[0]), calls)]

    def _names(self, word: str, vms_for_one: int) -> list[str]:
        return [PROBE, *(f"{word}-{n}" for n in range(1, math.ceil(self._vms / vms_for_one)))]

    def fill(self) -> None:
        clusters = [
            self._call("cluster.allocate", it) for it in self._names("c", self._shape.cluster)
        ]
        images, vault = self._add_hardware(clusters)
        tenants = self._add_tenants(clusters, images)
        self._add_vms(tenants, vault)

    def _add_hardware(self, clusters: list[int]) -> tuple[int, int]:
        """Add hosts and datastores. Return the datastores for images and for backups."""
        texts = (
            "NAME=probe DS_MAD=dummy",
            "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy",
            "NAME=vms TYPE=SYSTEM_DS",
        )
        drivers = ("dummy", '"-"', "dummy")
        stores = [
            self._call("datastore.allocate", f"{text} TM_MAD={driver}", -1)
            for text, driver in zip(texts, drivers, strict=True)
        ]
        self._each("cluster.adddatastore", (("", it, store) for it in clusters for store in stores))
        self._each("cluster.update", (("", it, "HA_POLICY=RESTART", 1) for it in clusters))
        names = self._names("host", self._shape.host)
        for at, name in enumerate(names):
            self._call("host.allocate", name, "dummy", "dummy", clusters[at % len(clusters)])
        self._leader.wait_for(len(names), "host_pool", "body LIKE '%<STATE>2<%'")
        measured = f"oid IN ({stores[0]}, {stores[1]}) AND body NOT LIKE '%<TOTAL_MB>0<%'"
        self._leader.wait_for(2, "datastore_pool", measured)
        return stores[0], stores[1]

    def _add_tenants(self, clusters: list[int], store: int) -> list[_Tenant]:
        """Add users with their groups, networks, images, templates and security groups."""
        shape = self._shape
        names = self._names("user", shape.user)
        group_names = [PROBE] if shape.is_shared else self._names("group", 5 * shape.user)
        places = [self._add_group(at, name, clusters) for at, name in enumerate(group_names)]
        tenants = []
        image = None
        for at, name in enumerate(names):
            group, network = places[at % len(places)]
            # The others log in with tokens, because hashing their passwords would take most time.
            login = (TENANT.partition(":")[2], "core") if name == PROBE else (name, "x509")
            uid = self._call("user.allocate", name, *login, [group])
            self._call("user.quota", uid, "VM=[VMS=100000]")
            session = f"{name}:{self._call('user.login', name, '', -1, group)}"
            own = self._call(
                "image.allocate",
                f"NAME={name} TYPE=DATABLOCK SIZE=1 FORMAT=raw",
                store,
                False,
                session=session,
            )
            if image is None and shape.is_shared:
                image = self._call(
                    "image.allocate", "NAME=public TYPE=OS SIZE=1 FORMAT=raw", store, False
                )
                self._call("image.chmod", image, 1, 1, 0, 1, 0, 0, 1, 0, 0)
            disk = own if image is None or name == PROBE else image
            devices = f"DISK=[IMAGE_ID={disk}] NIC=[NETWORK_ID={network}] GRAPHICS=[TYPE=VNC]"
            self._call(
                "template.allocate", f"NAME={name} CPU=1 MEMORY=128 {devices}", session=session
            )
            self._call("secgroup.allocate", f"NAME={name}", session=session)
            tenants.append(_Tenant(name, session, devices))
        self._leader.wait_for(len(names) + shape.is_shared, "image_pool", "body LIKE '%<STATE>1<%'")
        return tenants

    def _add_group(self, number: int, name: str, clusters: list[int]) -> tuple[int, int]:
        """Add a group and its network, and return their IDs."""
        group = _USERS_GROUP
        if not self._shape.is_shared:
            group = self._call("group.allocate", name)
            if f"<ID>{group}</ID>" not in self._call("vdc.info", 0):
                self._call("vdc.addgroup", 0, group)
        self._call("acl.addrule", f"{GROUP | group:x}", f"{_CREATED | ALL:x}", f"{Right.CREATE:x}")
        addresses = f"AR=[TYPE=IP4, IP={10 + number // 250}.{number % 250}.0.1, SIZE=65000]"
        network = self._call(
            "vn.allocate", f"NAME={name} VN_MAD=dummy BRIDGE=br{number} {addresses}", -1
        )
        self._call("vn.chown", network, -1, group)
        self._call("vn.chmod", network, 1, 1, 0, 1, 0, 0, 0, 0, 0)
        self._each("cluster.addvnet", (("", it, network) for it in clusters))
        return group, network

    def _add_vms(self, tenants: list[_Tenant], vault: int) -> None:
        """Add VMs, of which some have ended, and some have backups and backup jobs."""
        shape, dice, vms = self._shape, self._dice, self._vms
        probe, *others = tenants

        def allocation(tenant: _Tenant, name: str) -> tuple[str, str, bool]:
            notes = "".join(
                f'NOTE_{n}="{dice.randbytes(30).hex()}"\n' for n in range(dice.randint(4, 12))
            )
            size = f"CPU={_BOOKED_CPUS / shape.host} MEMORY=128"
            return (
                tenant.session,
                f"NAME={name} {size} {tenant.devices} CONTEXT=[NETWORK=YES]\n{notes}",
                False,
            )

        own = self._each(
            "vm.allocate", [allocation(probe, f"own-{n}" if n else PROBE) for n in range(PROBE_VMS)]
        )
        count = vms - PROBE_VMS + vms // shape.ended
        rest = self._each(
            "vm.allocate", [allocation(dice.choice(others), f"web-{n}") for n in range(count)]
        )
        self._leader.wait_for(len(own) + count, VMS, RUNNING)
        dice.shuffle(rest)
        rest, ended = rest[: vms - PROBE_VMS], rest[vms - PROBE_VMS :]
        self._each("vm.action", (("", "terminate-hard", it) for it in ended))
        saved = [own[0], *rest[: vms // shape.backup - 1]]
        self._each("vm.backup", (("", it, vault, False) for it in saved))
        self._leader.wait_for(vms, VMS, RUNNING)
        self._leader.wait_for(len(ended), VMS, "state = 6")
        for at, name in enumerate(self._names("job", 10 * PROBE_VMS)):
            members = ",".join(map(str, rest[at * PROBE_VMS :][:PROBE_VMS] if at else own))
            self._call(
                "backupjob.allocate", f'NAME={name} DATASTORE_ID={vault} BACKUP_VMS="{members}"'
            )
        self._call("vmpool.calculateshowback", -1, -1, -1, -1)

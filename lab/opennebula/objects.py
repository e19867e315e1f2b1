"""The objects of an OpenNebula as nested dicts, and methods that add the common kinds."""

import hashlib
from collections import defaultdict
from ipaddress import IPv4Address
from typing import Any

from lab.opennebula.tables import POOLS

type Items = dict[str, Any]

TIME = 1_700_000_000
ONEADMIN_PASSWORD = "opennebula"

_DATASTORE_TYPES = ("IMAGE_DS", "SYSTEM_DS", "FILE_DS", "BACKUP_DS")
_DISK_TYPES = ("FILE", "CD_ROM", "BLOCK", "RBD")
_IMAGE_TYPES = ("OS", "CDROM", "DATABLOCK", "KERNEL", "RAMDISK", "CONTEXT", "BACKUP", "FILESYSTEM")
_RIGHTS = [f"{who}_{right}" for who in ("OWNER", "GROUP", "OTHER") for right in "UMA"]
_UNOWNED = ("CLUSTER", "GROUP", "HOOK", "HOST", "SCHED_ACTION", "USER", "VDC", "ZONE")
_FIRST_100 = ("CLUSTER", "DATASTORE", "GROUP", "MARKETPLACE", "SECURITY_GROUP", "VDC", "ZONE")


class Objects:
    """A zone after its first start.

    Attributes:
        objects: each body by its root element and ID. Edit them freely before writing.
    """

    def __init__(self, version: str) -> None:
        major, minor, *_ = map(int, version.split("."))
        self.version = major, minor
        self.objects: defaultdict[str, dict[int, Items]] = defaultdict(dict)
        self.last_ids = dict.fromkeys(POOLS, -1)
        for name in ("oneadmin", "users"):
            self.group(name)
        self.user("oneadmin", ONEADMIN_PASSWORD, group=0)
        self.user("serveradmin", "service-secret", group=0, driver="server_cipher")
        self.add("ZONE", "OpenNebula", STATE=0, TEMPLATE={"ENDPOINT": "http://localhost:2633/RPC2"})
        self.cluster("default")
        local = "local" if self.version >= (7, 0) else "ssh"
        for name, kind in (("system", "SYSTEM_DS"), ("default", "IMAGE_DS"), ("files", "FILE_DS")):
            self.datastore(name, tm_mad=local, type=kind)
        rules = [{"PROTOCOL": "ALL", "RULE_TYPE": it} for it in ("OUTBOUND", "INBOUND")]
        self.add("SECURITY_GROUP", "default", mode=0o744, TEMPLATE={"RULE": rules})
        everything = {"CLUSTER": {"ZONE_ID": 0, "CLUSTER_ID": -10}}
        self.add("VDC", "default", GROUPS={1}, CLUSTERS=everything, TEMPLATE={})
        self.last_ids |= dict.fromkeys(_FIRST_100, 99)

    def add(self, /, *named: str, **items: Any) -> int:
        """Add an object by its root and name, with elements, ``owner`` and ``mode``; its ID."""
        (root, name), owner, mode = named, items.pop("owner", 0), items.pop("mode", 0o600)
        oid = self.last_ids[root] = self.last_ids[root] + 1
        body: Items = {"ID": oid, "NAME": name} if name else {"ID": oid}
        if root not in _UNOWNED:
            user = self.objects["USER"][owner]
            body |= {
                "UID": owner,
                "GID": user["GID"],
                "UNAME": user["NAME"],
                "GNAME": user["GNAME"],
            }
            body["PERMISSIONS"] = {it: mode >> (8 - at) & 1 for at, it in enumerate(_RIGHTS)}
        self.objects[root][oid] = body | items
        return oid

    def group(self, name: str) -> int:
        return self.add("GROUP", name, TEMPLATE={}, USERS=set(), ADMINS=set())

    def user(self, name: str, password: str, *, group: int = 1, driver: str = "core") -> int:
        token = hashlib.sha256(name.encode()).hexdigest()
        oid = self.add(
            *("USER", name),
            GID=group,
            GROUPS={group},
            GNAME=self.objects["GROUP"][group]["NAME"],
            PASSWORD=hashlib.sha256(password.encode()).hexdigest(),
            AUTH_DRIVER=driver,
            ENABLED=1,
            TEMPLATE={"TOKEN_PASSWORD": token},
        )
        self.objects["GROUP"][group]["USERS"].add(oid)
        return oid

    def cluster(self, name: str) -> int:
        reserved = {"RESERVED_CPU": "", "RESERVED_MEM": ""}
        return self.add(
            "CLUSTER", name, HOSTS=set(), DATASTORES=set(), VNETS=set(), TEMPLATE=reserved
        )

    def host(self, name: str, *, vm_mad: str = "kvm", cluster: int = 0, **template: Any) -> int:
        share: Items = dict.fromkeys(("MEM_USAGE", "CPU_USAGE", "RUNNING_VMS"), 0)
        share |= dict.fromkeys(("TOTAL_MEM", "MAX_MEM"), 2**26)
        share |= {"TOTAL_CPU": 6400, "MAX_CPU": 6400, "VMS_THREAD": 1}
        share["DATASTORES"] = dict.fromkeys(("DISK_USAGE", "FREE_DISK", "MAX_DISK", "USED_DISK"), 0)
        drivers = {"IM_MAD": vm_mad, "VM_MAD": vm_mad}
        oid = self.add(
            *("HOST", name),
            **{"STATE": 2, "PREV_STATE": 2, **drivers, "CLUSTER_ID": cluster},
            CLUSTER=self.objects["CLUSTER"][cluster]["NAME"],
            HOST_SHARE=share | {"PCI_DEVICES": {}, "NUMA_NODES": {}},
            VMS=set(),
            TEMPLATE=drivers | template,
            MONITORING="",
        )
        self.objects["CLUSTER"][cluster]["HOSTS"].add(oid)
        return oid

    def datastore(
        self,
        name: str,
        *,
        tm_mad: str,
        type: str = "IMAGE_DS",  # noqa: A002
        ds_mad: str = "",
        base_path: str = "",
        **template: Any,
    ) -> int:
        ds_mad = ds_mad or (tm_mad if tm_mad in ("ceph", "dummy", "lvm") else "fs")
        disk_type = "RBD" if tm_mad == "ceph" else "BLOCK" if "lvm" in tm_mad else "FILE"
        given = {"TM_MAD": tm_mad, "TYPE": type, "DISK_TYPE": disk_type}
        is_local = tm_mad in ("ssh", "local")
        if type == "SYSTEM_DS":
            given["SHARED"] = "NO" if is_local else "YES"
        else:
            is_copied = is_local or tm_mad.startswith("fs_lvm")
            given |= {"DS_MAD": ds_mad, "LN_TARGET": "SYSTEM" if is_copied else "NONE"}
            given["CLONE_TARGET"] = "SELF" if tm_mad in ("ceph", "lvm") else "SYSTEM"
        given |= template
        oid = self.last_ids["DATASTORE"] + 1
        self.objects["CLUSTER"][0]["DATASTORES"].add(oid)
        return self.add(
            *("DATASTORE", name),
            mode=0o640,
            DS_MAD=given.get("DS_MAD", "-"),
            TM_MAD=tm_mad,
            BASE_PATH=base_path or f"/var/lib/one//datastores/{oid}",
            TYPE=_DATASTORE_TYPES.index(type),
            DISK_TYPE=_DISK_TYPES.index(given["DISK_TYPE"]),
            STATE=0,
            CLUSTERS={0},
            TOTAL_MB=2**30,
            FREE_MB=2**30,
            USED_MB=0,
            IMAGES=set(),
            TEMPLATE=given,
        )

    def image(
        self,
        name: str,
        *,
        datastore: int = 1,
        source: str = "",
        format: str = "qcow2",  # noqa: A002
        size: int = 64,
        type: str = "OS",  # noqa: A002
        persistent: bool = False,
        owner: int = 0,
        **template: Any,
    ) -> int:
        home = self.objects["DATASTORE"][datastore]
        if home["DS_MAD"] == "lvm":
            source = source or f"vg-one-{datastore}/img-one-{self.last_ids['IMAGE'] + 1}"
        source = source or f"{home['BASE_PATH']}/{hashlib.sha256(name.encode()).hexdigest()[:32]}"
        oid = self.add(
            *("IMAGE", name),
            owner=owner,
            TYPE=_IMAGE_TYPES.index(type),
            DISK_TYPE=home["DISK_TYPE"],
            PERSISTENT=int(persistent),
            REGTIME=TIME,
            **({"MODTIME": TIME} if self.version >= (7, 0) else {}),
            SOURCE=source,
            PATH="",
            FORMAT=format,
            FS="",
            SIZE=size,
            STATE=1,
            PREV_STATE=4,
            RUNNING_VMS=0,
            CLONING_OPS=0,
            CLONING_ID=-1,
            TARGET_SNAPSHOT=-1,
            DATASTORE_ID=datastore,
            DATASTORE=home["NAME"],
            VMS=set(),
            CLONES=set(),
            APP_CLONES=set(),
            TEMPLATE={"DEV_PREFIX": "vd"} | template,
            SNAPSHOTS={"ALLOW_ORPHANS": "NO", "CURRENT_BASE": -1, "NEXT_SNAPSHOT": 0},
            BACKUP_INCREMENTS="",
        )
        home["IMAGES"].add(oid)
        return oid

    def network(
        self,
        name: str,
        *,
        bridge: str = "br0",
        ip: str = "10.0.0.1",
        size: int = 100,
        vn_mad: str = "bridge",
        owner: int = 0,
        **template: Any,
    ) -> int:
        link = {"BRIDGE": bridge, "BRIDGE_TYPE": "openvswitch" if "ovs" in vn_mad else "linux"}
        link |= {"VN_MAD": vn_mad}
        link |= {key: template.get(key, "") for key in ("PHYDEV", "VLAN_ID", "OUTER_VLAN_ID")}
        first = {"AR_ID": 0, "TYPE": "IP4", "IP": ip, "MAC": mac_of(ip), "SIZE": size}
        oid = self.add(
            *("VNET", name),
            **{"owner": owner, "CLUSTERS": {0}, **link, "STATE": 1, "PREV_STATE": 1},
            **({"TEMPLATE_ID": ""} if self.version >= (7, 4) else {}),
            PARENT_NETWORK_ID="",
            VLAN_ID_AUTOMATIC=0,
            OUTER_VLAN_ID_AUTOMATIC=0,
            TEMPLATE=link | {"SECURITY_GROUPS": "0"} | template,
            AR_POOL={"AR": [first | {"ALLOCATED": ""}]},
        )
        self.objects["CLUSTER"][0]["VNETS"].add(oid)
        return oid

    def lease(self, network: int, holder: int, *, kind: int = 0x10) -> Items:
        """Lease the next address of a network's first range, and return it as items of a NIC.

        ``kind`` is the holder's type: 0x10 for a VM, 0x40 for a network, 0x40000 for a router.
        """
        first = self.objects["VNET"][network]["AR_POOL"]["AR"][0]
        index = first.get("NEXT_INDEX", 0)
        first["ALLOCATED"] += f" {index} {kind << 32 | holder & 0xFFFF_FFFF}"
        first["NEXT_INDEX"] = index + 1
        ip = str(IPv4Address(first["IP"]) + index)
        return {"AR_ID": 0, "IP": ip, "MAC": mac_of(ip)}


def mac_of(ip: str) -> str:
    return (b"\2\0" + IPv4Address(ip).packed).hex(":")

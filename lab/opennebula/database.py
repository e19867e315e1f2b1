"""Adds VMs with their history and usage to the objects, and writes the database."""

import base64
import json
import sqlite3
import uuid
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any

import pymysql
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

from lab.mariadb import MariaDB
from lab.opennebula import tables
from lab.opennebula.objects import TIME, Items, Objects
from lab.opennebula.tables import POOLS, to_xml

STATES = {
    "PENDING": (1, 0),
    "HOLD": (2, 0),
    "RUNNING": (3, 3),
    "UNKNOWN": (3, 16),
    "DONE": (6, 0),
    "STOPPED": (4, 0),
    "SUSPENDED": (5, 0),
    "POWEROFF": (8, 0),
    "UNDEPLOYED": (9, 0),
    "MIGRATE": (3, 4),
    "BOOT_FAILURE": (3, 36),
}
_LEFT_BY = {"STOPPED": 9, "UNDEPLOYED": 5, "DONE": 27}
"""The states without a host, with the ACTION of their last history record."""
_FIRST_RULES = (
    (2**33 + 1, 81419471691972608, 8, 2**34),
    (2**34, 140754668224512, 1, 2**34),
    *(
        (2**33 + 1, 2**34 + (kind << 32), right, 2**32)
        for kind, right in ((32, 2), (64, 1), (4096, 1))
    ),
)
_INHERITED = ("TM_MAD", "LN_TARGET", "CLONE_TARGET", "LVM_THIN_ENABLE")
_SECTIONS = ("DATASTORE", "NETWORK", "VM", "IMAGE")


class Database(Objects):
    """The database of an OpenNebula.

    Attributes:
        rows: further rows by table, as dicts of their columns.
        history: the records of each VM.
        limits: quotas by ("user" or "group", ID), section and ID, such as ``{"VMS": 5}``.
    """

    one_key = "0123456789abcdef" * 4

    def __init__(self, version: str = "7.4") -> None:
        super().__init__(version)
        self.rows: defaultdict[str, list[Items]] = defaultdict(list)
        self.history: defaultdict[int, list[Items]] = defaultdict(list)
        self.limits: defaultdict[tuple[str, int, str, int | None], Items] = defaultdict(dict)
        self._used: defaultdict[tuple[str, int, str, int | None], Counter[str]] = defaultdict(
            Counter
        )
        for oid, rule in enumerate(_FIRST_RULES):
            self.rows["acl"].append(
                dict(
                    zip(("oid", "userset", "resource", "rights", "zone"), (oid, *rule), strict=True)
                )
            )

    def encrypt(self, text: str) -> str:
        encryptor = Cipher(
            algorithms.AES(self.one_key[:32].encode()), modes.CBC(bytes(16))
        ).encryptor()
        padding = 16 - len(text.encode()) % 16
        return base64.b64encode(
            encryptor.update(text.encode() + bytes([padding] * padding))
        ).decode()

    def vm(
        self,
        name: str,
        *,
        host: int | None = None,
        datastore: int = 0,
        images: Sequence[int] = (),
        networks: Sequence[int] = (),
        state: str = "RUNNING",
        deploy_id: str = "",
        spec: Items | None = None,
        owner: int = 0,
        records: int = 1,
    ) -> int:
        """Add a VM, with history if it has a host. ``spec`` replaces attributes of its TEMPLATE."""
        oid, (number, lcm) = self.last_ids["VM"] + 1, STATES[state]
        deploy_id, is_done = deploy_id or str(uuid.UUID(int=oid + 1, version=4)), state == "DONE"
        template: Items = {"CPU": 1, "MEMORY": 128, "VMID": oid, "OS": {"UUID": deploy_id}}
        template["DISK"] = [self._disk(oid, *each, is_done) for each in enumerate(images)]
        template["NIC"] = [self._nic(oid, *each, is_done) for each in enumerate(networks)]
        self.add(
            *("VM", name),
            owner=owner,
            LAST_POLL=0,
            STATE=number,
            LCM_STATE=lcm,
            PREV_STATE=3,
            PREV_LCM_STATE=2,
            RESCHED=0,
            STIME=TIME,
            ETIME=TIME + 3600 * records if is_done else 0,
            DEPLOY_ID="" if host is None else deploy_id,
            MONITORING="",
            SCHED_ACTIONS=set(),
            TEMPLATE=template | (spec or {}),
            USER_TEMPLATE={},
            BACKUPS={"BACKUP_CONFIG": {}, "BACKUP_IDS": set()},
        )
        if host is not None:
            self._deploy(oid, host, datastore, state, records)
        if not is_done:
            self._count(self.objects["VM"][oid], is_running=number <= STATES["RUNNING"][0])
        return oid

    def _disk(self, vm: int, number: int, oid: int, is_done: bool) -> Items:
        image = self.objects["IMAGE"][oid]
        home, is_own = self.objects["DATASTORE"][image["DATASTORE_ID"]], image["PERSISTENT"]
        if not is_done:
            image["VMS"].add(vm)
            image.update(STATE=8 if is_own else 2, RUNNING_VMS=len(image["VMS"]))
        kind = home["TEMPLATE"]["DISK_TYPE"]
        return {
            **{
                key: image[key] for key in ("DATASTORE", "DATASTORE_ID", "SOURCE", "SIZE", "FORMAT")
            },
            **{key: it for key, it in home["TEMPLATE"].items() if key in _INHERITED},
            "DISK_ID": number,
            "IMAGE": image["NAME"],
            "IMAGE_ID": oid,
            "IMAGE_STATE": 2,
            "TYPE": kind,
            "DISK_TYPE": kind,
            "DRIVER": image["FORMAT"],
            "CLUSTER_ID": 0,
            "DEV_PREFIX": "vd",
            "TARGET": f"vd{chr(ord('a') + number)}",
            "READONLY": "NO",
            "ORIGINAL_SIZE": image["SIZE"],
            "DISK_SNAPSHOT_TOTAL_SIZE": 0,
            **(
                {"CLONE": "NO", "SAVE": "YES", "PERSISTENT": "YES"}
                if is_own
                else {"CLONE": "YES", "SAVE": "NO"}
            ),
        }

    def _nic(self, vm: int, number: int, oid: int, is_done: bool) -> Items:
        network = self.objects["VNET"][oid]
        link = ("BRIDGE", "BRIDGE_TYPE", "VN_MAD", "PHYDEV", "VLAN_ID", "SECURITY_GROUPS")
        return {
            **({"AR_ID": 0, "MAC": "02:00:00:00:00:01"} if is_done else self.lease(oid, vm)),
            **{key: network["TEMPLATE"][key] for key in link if network["TEMPLATE"][key] != ""},
            "NETWORK": network["NAME"],
            "NETWORK_ID": oid,
            "CLUSTER_ID": 0,
            "NIC_ID": number,
            "NAME": f"NIC{number}",
            "TARGET": f"one-{vm}-{number}",
        }

    def _deploy(self, oid: int, host_id: int, datastore: int, state: str, records: int) -> None:
        host, spec = self.objects["HOST"][host_id], self.objects["VM"][oid]["TEMPLATE"]
        for seq in range(records):
            start = TIME + 3600 * seq
            end = start + 3600 if seq < records - 1 or state in _LEFT_BY else 0
            self.history[oid].append(
                {
                    "OID": oid,
                    "SEQ": seq,
                    "HOSTNAME": host["NAME"],
                    "HID": host_id,
                    "CID": host["CLUSTER_ID"],
                    "STIME": start,
                    "ETIME": end,
                    "VM_MAD": host["VM_MAD"],
                    "TM_MAD": self.objects["DATASTORE"][datastore]["TM_MAD"],
                    "DS_ID": datastore,
                    **({"PLAN_ID": -2, "ACTION_ID": -1} if self.version >= (7, 0) else {}),
                    "PSTIME": 0,
                    "PETIME": 0,
                    "RSTIME": start,
                    "RETIME": end,
                    "ESTIME": 0,
                    "EETIME": 0,
                    "ACTION": _LEFT_BY.get(state, 19) if end else 0,
                    "UID": -1,
                    "GID": -1,
                    "REQUEST_ID": -1,
                }
            )
        if state not in _LEFT_BY:
            host["VMS"].add(oid)
            host["HOST_SHARE"]["RUNNING_VMS"] += 1
            host["HOST_SHARE"]["CPU_USAGE"] += int(float(spec["CPU"]) * 100)
            host["HOST_SHARE"]["MEM_USAGE"] += int(spec["MEMORY"]) * 1024

    def _count(self, vm: Items, *, is_running: bool) -> None:
        spec = vm["TEMPLATE"]
        self.charge(vm, "VM", None, VMS=1, RUNNING_VMS=int(is_running), MEMORY=int(spec["MEMORY"]))
        for disk in spec["DISK"]:
            if "IMAGE_ID" in disk:
                self.charge(vm, "IMAGE", disk["IMAGE_ID"], RVMS=1)
        for nic in spec["NIC"]:
            if "NETWORK_ID" in nic:
                self.charge(vm, "NETWORK", nic["NETWORK_ID"], LEASES=1)

    def charge(self, owned: Items, section: str, oid: int | None, **amounts: int) -> None:
        """Add to the quota usage of an object's user and group."""
        for holder, owner in (("user", owned["UID"]), ("group", owned["GID"])):
            if owner:
                self._used[holder, owner, section, oid].update(amounts)

    def write_sqlite(self, path: Path) -> None:
        with closing(sqlite3.connect(path)) as connection, connection:
            self._fill(connection)

    def write_dump(self, path: Path) -> None:
        """Write the statements that create the SQLite file."""
        with closing(sqlite3.connect(":memory:")) as connection:
            self._fill(connection)
            path.write_text(
                "".join(f"{line}\n" for line in connection.iterdump()), encoding="utf-8"
            )

    def write_mysql(self, server: MariaDB, schema: str, charset: str = "utf8mb4") -> None:
        """Create a schema. Like OpenNebula, send UTF-8 whatever its character set is."""
        server.run(f"CREATE DATABASE {schema} CHARACTER SET {charset}")
        connection = pymysql.connect(unix_socket=str(server.socket), user="root", database=schema)
        with connection, connection.cursor() as cursor:
            cursor.execute(f"SET NAMES {charset}")
            for sql, values in self._statements("%s"):
                cursor.execute(sql, values)
            connection.commit()

    def _statements(self, mark: str) -> Iterator[tuple[str, list[Any]]]:
        """Yield the SQL that creates the database, with ``mark`` for each parameter."""
        for table, columns in tables.columns(self.version).items():
            yield tables.create(table, columns), []
            insert = f"INSERT INTO {table} VALUES ({', '.join([mark] * len(columns))})"
            for row in self._rows(table):
                yield insert, [row.get(column, 0) for column in columns]

    def _fill(self, connection: sqlite3.Connection) -> None:
        for sql, values in self._statements("?"):
            connection.execute(sql, values)

    def _rows(self, table: str) -> Iterator[Items]:
        yield from self.rows[table]
        if table.endswith("db_versioning"):
            yield {"oid": 0, "version": "{}.{}.0".format(*self.version), "comment": "bootstrap"}
        elif table == "pool_control":
            last = {POOLS[root]: oid for root, oid in self.last_ids.items() if oid >= 0}
            last["acl"] = len(self.rows["acl"]) - 1
            yield from ({"tablename": name, "last_oid": oid} for name, oid in last.items())
        elif table.endswith("_quotas"):
            yield from self._quotas(table.removesuffix("_quotas"))
        elif table == "history":
            for oid, records in self.history.items():
                for each in records:
                    body = to_xml("HISTORY", each | {"VM": self.objects["VM"][oid]})
                    yield {"vid": oid, "seq": each["SEQ"], "body": body}
        for root in (root for root, name in POOLS.items() if name == table):
            yield from (self._row(root, each) for each in self.objects[root].values())

    def _row(self, root: str, items: Items) -> Items:
        row = {key.lower(): it for key, it in items.items() if isinstance(it, int | str)}
        if root == "VM":
            items = items | {"HISTORY_RECORDS": {"HISTORY": self.history[items["ID"]][-1:]}}
            row.update(short_body="<VM/>", body_json=json.dumps({"VM": items}, default=sorted))
        return row | {"oid": items["ID"], "body": to_xml(root, items)}

    def _quotas(self, holder: str) -> Iterator[Items]:
        bodies: dict[int, Items] = {
            oid: {"ID": oid} | {f"{it}_QUOTA": {it: []} for it in _SECTIONS}
            for oid in self.objects[holder.upper()]
        }
        for key in {**self._used, **self.limits}:
            if key[0] == holder:
                used, item = self._used.get(key, Counter()), dict[str, Any]()
                for name in {**used, **self.limits.get(key, {})}:
                    item |= {
                        name: self.limits.get(key, {}).get(name, -1),
                        f"{name}_USED": used[name],
                    }
                item |= {} if key[3] is None else {"ID": key[3]}
                bodies[key[1]][f"{key[2]}_QUOTA"][key[2]].append(item)
        for oid, body in bodies.items():
            yield {f"{holder}_oid": oid, "body": to_xml("QUOTAS", body)}

"""Compares a zone's XML with the manifests, by docs/reference/fixture-rules.md.

It uses none of the operator's code.
"""

import hashlib
from collections.abc import Callable, Iterator
from typing import Any
from xml.etree import ElementTree as ET

from tests.operator.support.edits.manifests import ATTRIBUTE, PASSWORDS, SHAPES

_ALL = (-2, -1, -1)
_POOLS = {
    "OneGroup": ("grouppool.info",),
    "OneUser": ("userpool.info",),
    "OneCluster": ("clusterpool.info",),
    "OneHost": ("hostpool.info",),
    "OneDatastore": ("datastorepool.info",),
    "OneVDC": ("vdcpool.info",),
    "OneSecurityGroup": ("secgrouppool.info", *_ALL),
    "OneNetwork": ("vnpool.info", *_ALL),
    "OneImage": ("imagepool.info", *_ALL),
    "OneTemplate": ("templatepool.info", *_ALL),
    "OneVM": ("vmpool.infoextended", *_ALL, -1),
}
_NEW = {
    "owner": "oneadmin",
    "group": "oneadmin",
    "permissions": "600",
    "clusters": ["default"],
    "enabled": True,
    "cluster": "default",
    "state": "Enabled",
    "persistent": False,
    "securityGroups": ["default"],
    "quotas": {},
    "context": {},
    "running": True,
    "memoryMB": 8,
    "OneUser": {"group": "users"},
    "OneDatastore": {"permissions": "640"},
    "OneVDC": {"clusters": []},
    "OneVM": {"networks": [{"name": "front"}]},
}
"""What a new object has, with the exceptions of some kinds. Any other list is empty."""
_ALWAYS = {
    *("owner", "group", "permissions", "mayCreate", "secondaryGroups", "admins", "rules"),
    *("attributes.SSH_PUBLIC_KEY", "running", "context"),
}
"""What is taken back even without prune. So are all lists of a VDC."""
_CREATE_BITS = {"VM": 36, "IMAGE": 39}


def _texts(found: ET.Element, path: str) -> list[str]:
    return [each.text or "" for each in found.findall(path)]


def _given(key: str, values: list[Any]) -> dict[str, Any]:
    return {key: values[0]} if values else {}


def _plain(value: Any) -> Any:
    """The order of a list means nothing."""
    if isinstance(value, list):
        return sorted((_plain(each) for each in value), key=repr)
    return dict(sorted(value.items())) if isinstance(value, dict) else value


class Census:
    """All objects of a zone at one moment."""

    def __init__(self, call: Callable[..., str]) -> None:
        self._call = call
        self.pools = {}
        for kind, (method, *parameters) in _POOLS.items():
            root = ET.fromstring(call(method, *parameters))
            listed = root.findall(root.tag.removesuffix("_POOL"))
            self.pools[kind] = {int(each.findtext("ID")): each for each in listed}

    def named(self, name: str) -> dict[int, ET.Element]:
        pool = self.pools[SHAPES[name].kind]
        return {oid: each for oid, each in pool.items() if each.findtext("NAME") == name}

    def is_dying(self, name: str, oid: int) -> bool:
        return SHAPES[name].kind == "OneImage" and self.named(name)[oid].findtext("STATE") == "7"

    def is_on_hold(self, name: str) -> bool:
        """The zone changes few things of a VM that has never run."""
        states = [each.findtext("STATE") for each in self.named(name).values()]
        return SHAPES[name].kind == "OneVM" and states == ["2"]

    def is_used(self, name: str) -> bool:
        """Whether another object depends on it."""
        kind, pools = SHAPES[name].kind, self.pools
        path, kinds = {
            "OneGroup": ("GID", pools),
            "OneUser": ("UID", pools),
            "OneImage": ("TEMPLATE/DISK/IMAGE_ID", ["OneTemplate"]),
            "OneNetwork": ("TEMPLATE/NIC/NETWORK_ID", ["OneTemplate"]),
            "OneSecurityGroup": ("TEMPLATE/SECURITY_GROUPS", ["OneNetwork"]),
        }.get(kind, ("", ()))
        named = ",".join(it for k in kinds for o in pools[k].values() for it in _texts(o, path))
        lists = ("HOSTS", "DATASTORES", "VNETS", "IMAGES", "USERS", "VMS")
        return any(
            str(oid) in named.split(",") or any(found.find(f"{it}/ID") is not None for it in lists)
            for oid, found in self.named(name).items()
        )

    def members(self, name: str) -> list[str]:
        groups = self.named(name).values()
        return [it for each in groups for it in self._names("OneUser", _texts(each, "USERS/ID"))]

    def differences(
        self, name: str, oid: int, fields: dict[str, Any], left: list[str] | None, *, prune: bool
    ) -> Iterator[str]:
        """Compare an object with its fields. ``left`` is None if its past is unknown."""
        shape, found = SHAPES[name], self.named(name)[oid]
        for key in shape.choices.keys() - {"loginSecretRef", "template"}:
            actual = _plain(self._read(shape.kind, found, key))
            if key in fields:
                wanted = fields[key]
            elif left is None:
                continue
            else:
                absent = None if key.startswith(ATTRIBUTE) else []
                wanted = _NEW.get(shape.kind, {}).get(key, _NEW.get(key, absent))
            if key == "secondaryGroups":
                wanted = [it for it in wanted if it != found.findtext("GNAME")]
            is_left = left is None or any(it.startswith(key) for it in left)
            if key == "quotas" and (left is None or (is_left and not prune)):
                actual = {it: actual.get(it) for it in wanted}
            is_right = key in _ALWAYS and (shape.kind, key) != ("OneUser", "group")
            may_stay = key not in fields and not prune and not is_right and shape.kind != "OneVDC"
            if actual != _plain(wanted) and not (may_stay and is_left):
                yield f"{key} is {actual}, not {wanted}"

    def _names(self, kind: str, ids: list[str]) -> list[str]:
        found = {str(oid): each.findtext("NAME") for oid, each in self.pools[kind].items()}
        return [(found | {"-10": "*"}).get(it, f"missing {it}") for it in ids if it]

    def _read(self, kind: str, found: ET.Element, key: str) -> Any:
        """Return a field's value as a manifest would have it."""
        text, names = found.findtext, self._names
        if key in {"attributes.DISK", "attributes.NIC"}:
            item, pool = ("IMAGE", "OneImage") if "DISK" in key else ("NETWORK", "OneNetwork")
            ids = _texts(found, f"TEMPLATE/{key.removeprefix(ATTRIBUTE)}/{item}_ID")
            return _given(item, names(pool, ids)) or None
        if key.startswith(ATTRIBUTE):
            section = "USER_TEMPLATE" if kind == "OneVM" else "TEMPLATE"
            return text(f"{section}/{key.removeprefix(ATTRIBUTE)}")
        hashes = {hashlib.sha256(it.encode()).hexdigest(): it for it in PASSWORDS}
        readers: dict[str, Callable[[], Any]] = {
            "owner": lambda: names("OneUser", [text("UID")])[0],
            "group": lambda: names("OneGroup", [text("GID")])[0],
            "permissions": lambda: f"{int(''.join(_texts(found, 'PERMISSIONS/*')), 2):03o}",
            "clusters": lambda: names(
                "OneCluster", _texts(found, "CLUSTERS/ID") + _texts(found, "CLUSTERS/*/CLUSTER_ID")
            ),
            "groups": lambda: names("OneGroup", _texts(found, "GROUPS/ID")),
            "secondaryGroups": lambda: names(
                "OneGroup", [it for it in _texts(found, "GROUPS/ID") if it != text("GID")]
            ),
            "admins": lambda: names("OneUser", _texts(found, "ADMINS/ID")),
            "enabled": lambda: text("ENABLED") == "1",
            "ldap": lambda: text("AUTH_DRIVER") == "ldap",
            "passwordSecretRef": lambda: {"name": hashes.get(text("PASSWORD"))},
            "mayCreate": lambda: self._may_create(int(text("ID"))),
            "quotas": lambda: self._quotas(int(text("ID"))),
            "cluster": lambda: names("OneCluster", [text("CLUSTER_ID")])[0],
            "state": lambda: "Disabled" if text("STATE") == "4" else "Enabled",
            "driver": lambda: text("VM_MAD"),
            "datastore": lambda: names("OneDatastore", [text("DATASTORE_ID")])[0],
            "sizeMB": lambda: int(text("SIZE")),
            "persistent": lambda: text("PERSISTENT") == "1",
            "rules": lambda: [self._rule(each) for each in found.findall("TEMPLATE/RULE")],
            "addressRanges": lambda: [
                {"ip": each.findtext("IP"), "size": int(each.findtext("SIZE"))}
                for each in found.findall("AR_POOL/AR")
            ],
            "securityGroups": lambda: names(
                "OneSecurityGroup",
                ",".join(set(_texts(found, "TEMPLATE//SECURITY_GROUPS"))).split(","),
            ),
            "networks": lambda: (
                names("OneNetwork", _texts(found, "VNETS/*/VNET_ID"))
                + [{"name": it} for it in _texts(found, "TEMPLATE/NIC/NETWORK")]
            ),
            "running": lambda: {"3/3": True, "8/0": False, "2/0": False}.get(
                f"{text('STATE')}/{text('LCM_STATE')}"
            ),
            "memoryMB": lambda: int(text("TEMPLATE/MEMORY")),
            "context": lambda: _given("ROLE", [*filter(None, _texts(found, ".//CONTEXT/ROLE"))]),
        }
        return readers[key]()

    def _rule(self, rule: ET.Element) -> dict[str, str]:
        items = {"direction": rule.findtext("RULE_TYPE").title(), "ports": rule.findtext("RANGE")}
        network = _given("network", self._names("OneNetwork", _texts(rule, "NETWORK_ID")))
        return items | network | {"protocol": rule.findtext("PROTOCOL")}

    def _may_create(self, gid: int) -> list[str]:
        return [
            word
            for rule in ET.fromstring(self._call("acl.info"))
            if (rule.findtext("USER"), rule.findtext("RIGHTS")) == (f"{1 << 33 | gid:x}", "8")
            for word, bit in _CREATE_BITS.items()
            if int(rule.findtext("RESOURCE"), 16) >> bit & 1
        ]

    def _quotas(self, gid: int) -> dict[str, Any]:
        group = ET.fromstring(self._call("group.info", gid))
        networks = [
            {"name": name, "leases": int(each.findtext("LEASES"))}
            for each in group.findall("NETWORK_QUOTA/NETWORK")
            for name in self._names("OneNetwork", _texts(each, "ID"))
            if each.findtext("LEASES") != "-1" and name in SHAPES
        ]
        vms = _given("vms", [int(it) for it in _texts(group, "VM_QUOTA/VM/VMS") if it != "-1"])
        return vms | ({"networks": networks} if networks else {})

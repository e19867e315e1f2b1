"""Says what the event port may publish, whose subscribers do not log in.

Users can put a secret into an attribute of any name, so only listed values are published: names,
IDs, states, sizes and addresses. They are what FireEdge shows in its lists, and what OneFlow reads.

Any other value is replaced by ``WITHHELD`` rather than left out. FireEdge edits the object that it
last got from an event, and would otherwise delete the missing attributes when it saves. The API
refuses a template with that text.
"""

from collections.abc import Iterator

from oned.model.calls.registry import WITHHELD, Parameter
from oned.model.pools import xml

_OF_ANY_OBJECT = {
    "": "ID UID GID UNAME GNAME NAME STATE PREV_STATE REGTIME PERMISSIONS LOCK CLUSTERS",
    "TEMPLATE": "LABELS",
}
_OF_NIC = (
    "NIC_ID NAME NETWORK NETWORK_ID AR_ID MAC IP EXTERNAL_IP IP6 IP6_ULA IP6_LINK IP6_GLOBAL"
    " VROUTER_IP SECURITY_GROUPS MODEL PARENT PARENT_ID ALIAS_ID ALIAS_IDS NETWORK_MODE RDP SSH"
)
_BY_ROOT = {
    "VM": {
        "": "LAST_POLL LCM_STATE PREV_LCM_STATE RESCHED STIME ETIME DEPLOY_ID SCHED_ACTIONS"
        " SNAPSHOTS",
        "MONITORING": "ID TIMESTAMP CPU MEMORY NETRX NETTX DISKRDBYTES DISKWRBYTES DISKRDIOPS"
        " DISKWRIOPS DISK_SIZE SNAPSHOT_SIZE GUEST_IP GUEST_IP_ADDRESSES",
        "TEMPLATE": "VMID TEMPLATE_ID VROUTER_ID CPU VCPU VCPU_MAX MEMORY MEMORY_MAX CPU_COST"
        " MEMORY_COST DISK_COST",
        "TEMPLATE/DISK": "DISK_ID DATASTORE DATASTORE_ID IMAGE IMAGE_ID SIZE ORIGINAL_SIZE TYPE"
        " FORMAT TARGET CLONE CLONE_TARGET LN_TARGET PERSISTENT READONLY SAVE"
        " DISK_SNAPSHOT_TOTAL_SIZE",
        "TEMPLATE/NIC": _OF_NIC,
        "TEMPLATE/NIC_ALIAS": _OF_NIC,
        "TEMPLATE/PCI": f"{_OF_NIC} PCI_ID TYPE CLASS DEVICE VENDOR SHORT_ADDRESS",
        "TEMPLATE/CONTEXT": "DISK_ID TARGET",
        "TEMPLATE/GRAPHICS": "TYPE LISTEN PORT",
        "TEMPLATE/SNAPSHOT": "SNAPSHOT_ID NAME TIME ACTIVE SYSTEM_DISK_SIZE",
        "TEMPLATE/SCHED_ACTION": "ID PARENT_ID TYPE ACTION TIME REPEAT DAYS END_TYPE END_VALUE"
        " DONE TIME_ZONE",
        "TEMPLATE/SECURITY_GROUP_RULE": "SECURITY_GROUP_ID SECURITY_GROUP_NAME PROTOCOL RULE_TYPE"
        " RANGE ICMP_TYPE NETWORK_ID IP SIZE",
        "TEMPLATE/VMGROUP": "VMGROUP_ID VMGROUP_NAME ROLE",
        "USER_TEMPLATE": "LABELS LOGO HYPERVISOR SERVICE_ID ROLE_NAME",
        "HISTORY_RECORDS/HISTORY": "OID SEQ HOSTNAME HID CID DS_ID VM_MAD TM_MAD ACTION UID GID"
        " REQUEST_ID STIME ETIME PSTIME PETIME RSTIME RETIME ESTIME EETIME",
        "BACKUPS": "BACKUP_IDS",
        "BACKUPS/BACKUP_CONFIG": "MODE KEEP_LAST FS_FREEZE BACKUP_VOLATILE BACKUP_JOB_ID",
    },
    "HOST": {
        "": "IM_MAD VM_MAD CLUSTER_ID CLUSTER HOST_SHARE VMS",
        "MONITORING": "ID TIMESTAMP CAPACITY SYSTEM NUMA_NODE",
        "TEMPLATE": "HOSTNAME HYPERVISOR ARCH MODELNAME CPUSPEED RESERVED_CPU RESERVED_MEM",
    },
    "IMAGE": {
        "": "TYPE DISK_TYPE PERSISTENT FORMAT FS SIZE RUNNING_VMS CLONING_OPS CLONING_ID"
        " TARGET_SNAPSHOT DATASTORE_ID DATASTORE VMS CLONES APP_CLONES SNAPSHOTS BACKUP_DISK_IDS",
        "BACKUP_INCREMENTS/INCREMENT": "ID TYPE SIZE DATE",
    },
    "VNET": {
        "": "VN_MAD BRIDGE BRIDGE_TYPE PHYDEV VLAN_ID OUTER_VLAN_ID PARENT_NETWORK_ID USED_LEASES",
        "AR_POOL/AR": "AR_ID TYPE SIZE MAC IP IP6 USED_LEASES",
    },
}
"""For each root element: the children that are published, by the path of their parent."""

_TEXT_PARAMETERS = frozenset({"action", "name"})


def _paths(children: dict[str, str]) -> Iterator[str]:
    for parent, names in children.items():
        for name in names.split():
            yield f"{parent}/{name}".lstrip("/")


_ANY = frozenset(_paths(_OF_ANY_OBJECT))
_PATHS = {root: _ANY.union(_paths(children)) for root, children in _BY_ROOT.items()}
_WRITTEN_BY_USERS = ("TEMPLATE/", "USER_TEMPLATE/", "AR_POOL/")
"""Here a listed name stands only for a text, since users can also give a vector that name."""


def shown(body: str) -> str:
    """Return an object's XML with ``WITHHELD`` in place of each value that is not listed."""
    return body and xml.masked(body, _is_listed, WITHHELD)


def _is_listed(root: str, path: str) -> bool:
    """Return True if the element at ``path``, or one that contains it, may be published."""
    listed = _PATHS.get(root, _ANY)
    if path.startswith(_WRITTEN_BY_USERS):
        return path in listed
    while path and path not in listed:
        path = path.rpartition("/")[0]
    return bool(path)


def shows(parameter: Parameter, value: object) -> bool:
    """Return True if a call's argument may be published: a number, a name or a VM's action."""
    return not parameter.hides(value) and (
        not isinstance(value, str) or parameter.name in _TEXT_PARAMETERS
    )

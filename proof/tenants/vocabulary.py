"""The values that random users send.

In a text, ``{name}`` is a new name with the tenant's secret, ``{n}`` a small number, ``{byte}`` a
larger one, and a noun such as ``{vn}`` the ID of such an object. The first text of each
``allocate`` must succeed.
"""

from collections.abc import Sequence

PASSWORD = "password"
VAULT = 100
"""The backup datastore that all tenants may use."""

_NIC, _DISK = "NIC=[NETWORK_ID={vn}]", "DISK=[IMAGE_ID={image}]"
_ALIAS = "NIC_ALIAS=[NETWORK_ID={vn}, PARENT=NIC0]"
_FILTERED = "NIC=[NETWORK_ID={vn}, SECURITY_GROUPS={secgroup}]"
_VM = "NAME={name} CPU=0.1 MEMORY=3{n}"
_VMS = [
    f"{_VM} {_DISK} {_NIC} CONTEXT=[NETWORK=YES]",
    f"{_VM} {_NIC} {_FILTERED} {_ALIAS}",
    f"{_VM} DISK=[TYPE=fs, SIZE=8] NIC=[NETWORK_MODE=auto]",
    _VM + " VMGROUP=[VMGROUP_ID={vmgroup}, ROLE=web]",
]
_FLOATING = [
    "NIC=[NETWORK_ID={vn}, FLOATING_IP=YES]",
    "NIC=[NETWORK_ID={vn}, FLOATING_IP=YES, FLOATING_ONLY=YES]",
    _FILTERED,
]
_RANGES = [
    "AR=[TYPE=IP4, IP=10.0.0.1, SIZE=12]",
    "AR=[TYPE=IP4_6, IP=10.0.0.{byte}, GLOBAL_PREFIX=2001:db8::, SIZE=6]",
    "AR=[TYPE=ETHER, SIZE=4] ",
]
_NETWORKS = [
    f"NAME={{name}} VN_MAD={driver} PHYDEV=eth0 AUTOMATIC_VLAN_ID=YES {each}"
    for driver, each in zip(("vxlan", "802.1Q", "vxlan"), _RANGES, strict=True)
]
_JOB = f"DATASTORE_ID={VAULT} BACKUP_VMS={{vm}}"
_NOTE = "DESCRIPTION={name}"
_PUBLISHED = "NAME={name} ORIGIN_ID={image}"
_RULE = "RULE=[PROTOCOL=TCP, RULE_TYPE=inbound, RANGE=2{n}]"
_PEERS = "RULE=[PROTOCOL=ALL, RULE_TYPE=inbound, NETWORK_ID={vn}]"

TEMPLATES: dict[str, Sequence[str]] = {
    "allocate": ["NAME={name}"],
    "backupjob.allocate": [f"NAME={{name}} DATASTORE_ID={VAULT}", "NAME={name} " + _JOB],
    "backupjob.update": [_JOB, _JOB + " MODE=INCREMENT KEEP_LAST=1"],
    **dict.fromkeys(
        ("backupjob.schedadd", "backupjob.schedupdate"), ("SCHED_ACTION=[TIME=+9000]",)
    ),
    "image.restore": ["NAME={name} NO_IP=YES"],
    "datastore.allocate": ["NAME={name} DS_MAD=dummy TM_MAD=dummy"],
    "hook.allocate": ["NAME={name} TYPE=api CALL=one.zone.rename COMMAND=absent"],
    "image.allocate": [
        *("NAME={name} TYPE=DATABLOCK SIZE=8", "NAME={name} SIZE=8 PERSISTENT=YES") * 2,
        "NAME={name} FROM_APP={marketapp}",
    ],
    # Without BRIDGE_LIST, nothing is contacted.
    "market.allocate": ["NAME={name} MARKET_MAD=http BASE_URL=http://127.0.0.1 PUBLIC_DIR=/srv"],
    "marketapp.allocate": ["NAME={name} TYPE=VMTEMPLATE ORIGIN_ID=-1", *[_PUBLISHED] * 3],
    "secgroup.allocate": ["NAME={name} " + rule for rule in (_RULE, _PEERS)],
    "secgroup.update": [_RULE, _PEERS],
    "template.allocate": [f"{_VM} VROUTER=YES", f"{_VMS[0]} VROUTER=YES", *_VMS],
    "vm.allocate": _VMS,
    "vm.attach": [_DISK, "DISK=[TYPE=fs, SIZE=8]"],
    "vm.attachnic": [_NIC, _ALIAS, _FILTERED],
    "vm.attachpci": ["PCI=[VENDOR=10de]", "PCI=[VENDOR=15b3, TYPE=NIC, NETWORK_ID={vn}]"],
    "vm.resize": ["CPU=0.2 MEMORY=4{n}"],
    "vm.updateconf": ["CONTEXT=[NETWORK=YES, NOTE={name}]"],
    "vm.updatenic": ["NIC=[INBOUND_AVG_BW=10{n}]"],
    "vmgroup.allocate": ["NAME={name} ROLE=[NAME=web]"],
    "vn.add_ar": _RANGES,
    "vn.reserve": ["NAME={name} SIZE=3", "NETWORK_ID={vn} SIZE=1"],
    "vn.update": [_NOTE, "GATEWAY_TO={vn}", "MTU=140{n}", "SECURITY_GROUPS={secgroup}"],
    "vn.update_ar": ["AR=[AR_ID={n}, SIZE=1{n}]", "AR=[AR_ID=0, SECURITY_GROUPS={secgroup}]"],
    "vrouter.allocate": ["NAME={name} " + nic for nic in _FLOATING],
    "vrouter.addforward": ["VM_ID={vm} PUBLIC_PORT=8{n}", "VM_ID={vm} PROTOCOL=ALL"],
    "vrouter.attachnic": _FLOATING,
    "group.vlan": ["RULE=[ID=100-200, SCOPE=VLAN_ID, VNTEMPLATE=-1]"],
    "quota": ["VM=[VMS=9{n}]"],
    **dict.fromkeys(("vn.allocate", "vntemplate.allocate"), _NETWORKS),
    **dict.fromkeys(("hold", "release"), ("LEASES=[IP=10.0.0.{byte}]",)),
    **dict.fromkeys(("roleadd", "roleupdate"), ("ROLE=[NAME=role{n}]",)),
    **dict.fromkeys(("schedadd", "schedupdate"), ("SCHED_ACTION=[ACTION=reboot, TIME=+90000]",)),
    **dict.fromkeys(("update", "instantiate", "addserver"), (_NOTE,)),
}
"""By method, or else by verb."""

_ACTIONS = """terminate terminate-hard poweroff poweroff-hard resume resume resume release release
    hold suspend stop undeploy reboot resched"""
_SMALL = """ar_id disk_id nic_id pci_id role_id sched_id snapshot_id execution_id operation status
    type forward_id"""
_UNLIMITED = """start end state seconds since until start_time end_time start_month start_year
    end_month end_year egid valid_period"""
_ZERO = """zone_id server_id result index prev leader_id leader_commit leader_term term prev_index
    prev_term fed_index log_index log_term other_u other_m other_a"""

VALUES: dict[str, Sequence[object]] = {
    **dict.fromkeys(_SMALL.split(), (0, 0, 0, 1, 1, 2, 3, 4, -1)),
    **dict.fromkeys(_UNLIMITED.split(), (-1,)),
    **dict.fromkeys(_ZERO.split(), (0,)),
    **dict.fromkeys(("owner_u", "owner_m", "owner_a", "group_u", "group_m", "group_a"), (1, 1, 0)),
    **dict.fromkeys(
        ("query", "extra", "token", "stdin", "sql", "xml", "vm.disksaveas type"), ("",)
    ),
    **dict.fromkeys(("name", "username", "command"), ("{name}",)),
    **dict.fromkeys(("im_mad", "vmm_mad"), ("dummy",)),
    **dict.fromkeys(("driver", "auth_driver"), ("core",)),
    **dict.fromkeys(("user", "zone"), ("400000000",)),
    **dict.fromkeys(("count", "level"), (1, 2, 3)),
    **dict.fromkeys(("digest", "cursor", "zone.purge from", "zone.purge until"), ("0",)),
    **dict.fromkeys(("zone.bodies object", "zone.setbody object"), ("vm",)),
    "system.find list": tuple(f"one.{it}pool.info" for it in ("vm", "image", "template", "user")),
    "system.find where": ("UID=2&UID=3&UID=4", "ID=0&ID=1&ID=2", "NAME={name}"),
    "vmpool.showbacktotals by": ("user", "group"),
    "zone.purge data": ("done",),
    **dict.fromkeys(("zone.audit after", "zone.audit since"), ("0",)),
    **dict.fromkeys(("zone.audit until", "zone.audit username"), ("",)),
    "zone.audit object": ("vm", "image", "user"),
    "vm.outcome method": ("", "one.vm.action"),
    "vm.outcome position": (-1, 0),
    "object_id": (-1, -1, 0, 1, 2),
    "repairs": ("[]",),
    "deadline": ("", "2030-01-31T02:00:00Z"),
    **dict.fromkeys(("zone.setcertificate chain", "zone.setcertificate key"), ("",)),
    "hook.setscript content": ("dHJ1ZQ==",),
    "zone.setreceiver url": ("",),
    "zone.setreceiver source": ("",),
    "despite": ("",),
    "old_key": ("",),
    "host.introduce names": ("{name}",),
    "host.trust key": ("",),
    "host.trust replace": (False,),
    "is_lost": (False,),
    "mark": ("",),
    **dict.fromkeys(("zone.reclaim mode", "zone.reclaimgateway mode"), ("", "force", "dismiss")),
    "zone.reclaimgateway router_id": (0, 1),
    "zone.activate options": ("",),
    "zone.promote mode": ("drill",),
    **dict.fromkeys(("code", "secret", "recovery_digests"), ("123456",)),
    "login_id": ("170000000{n}-000000000000000{n}",),
    "action": _ACTIONS.split(),
    "increment_id": (-1, -1, 0),
    "app_id": (-1,),
    "priority": (10, 60),
    "vm.backup datastore_id": (VAULT,),
    "append": (1, 1, 1, 1, 0),
    "filter": (-4, -3, -2, -2, -1, 2, 3, 4),
    "force": (False,),  # it breaks references on purpose
    "group_ids": ([],),
    "ids": ("{vm},{vm}",),
    "document.allocate type": (0,),
    "image.chtype type": ("OS", "DATABLOCK"),
    "password": (PASSWORD,),
    "resource": ("1400000000",),
    "rights": ("7",),
    "role": ("web",),
    "size": ("1{byte}",),
}
"""By method and parameter, or else by parameter. Nothing here shares with other tenants."""

SYNONYMS = {"vnet": "vn", "sg": "secgroup"}
"""Nouns in the names of parameters."""

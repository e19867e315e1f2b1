"""What each of OpenNebula's methods does to the zone of ``busy_zone``, as a client sees it.

A call is written as its name and its parameters, quoted as in a shell.
"""

MARKET = (
    "market.allocate 'NAME=new MARKET_MAD=http BASE_URL=http://web PUBLIC_DIR=/www BRIDGE_LIST=web'"
)
APP = f"{MARKET.replace('new', 'shop')}; marketapp.allocate 'NAME=new ORIGIN_ID=1 TYPE=IMAGE' 100"

CREATIONS = {
    "backupjob": "backupjob.allocate NAME=new",
    "cluster": "cluster.allocate new",
    "datastore": "datastore.allocate 'NAME=new DS_MAD=dummy TM_MAD=dummy'",
    "document": "document.allocate NAME=new 0",
    "group": "group.allocate new",
    "hook": "hook.allocate 'NAME=new TYPE=api CALL=one.vm.action COMMAND=a'",
    "host": "host.allocate new dummy dummy -1",
    "image": "image.allocate 'NAME=new SIZE=1' 1",
    "market": MARKET,
    "marketapp": APP,
    "secgroup": "secgroup.allocate NAME=new",
    "template": "template.allocate 'NAME=new CPU=1 MEMORY=1'",
    "user": "user.allocate new a-secret core",
    "vdc": "vdc.allocate NAME=new",
    "vm": "vm.allocate 'NAME=new CPU=1 MEMORY=1'",
    "vmgroup": "vmgroup.allocate 'NAME=new ROLE=[NAME=a]'",
    "vn": "vn.allocate 'NAME=new VN_MAD=bridge'",
    "vntemplate": "vntemplate.allocate 'NAME=new VN_MAD=bridge'",
    "vrouter": "vrouter.allocate NAME=new",
    "zone": "zone.allocate 'NAME=new ENDPOINT=http://other:2633/RPC2'",
}
"""The last call creates an object named "new"."""

COMMON = {
    "chmod": ("-1 -1 -1 -1 -1 -1 -1 1 -1", "PERMISSIONS/OTHER_M", "1"),
    "chown": ("2 1", "concat(UNAME, ':', GNAME)", "alice:users"),
    "lock": ("2", "LOCK/LOCKED", "2"),
    "rename": ("other", "NAME", "other"),
    "update": ("NOTE=noted 1", "*/NOTE", "noted"),
}
"""By verb: the parameters after the ID, an XPath in the object, and its new value."""

_RACK, _TEAM = "cluster.allocate rack", "group.allocate team"
_VDC, _GROUP = "vdc.allocate NAME=v", "secgroup.allocate NAME=s"
_DISK_SNAPSHOT = "vm.action poweroff 0; vm.disksnapshotcreate 0 1 a"
_DISK_SNAPSHOTS = f"{_DISK_SNAPSHOT}; vm.disksnapshotcreate 0 1 b"
_IMAGE_SNAPSHOTS = (
    "image.persistent 1 yes; vm.action poweroff 0; vm.attach 0 DISK=[IMAGE_ID=1];"
    " vm.disksnapshotcreate 0 2 a; vm.disksnapshotcreate 0 2 b; vm.action terminate 0"
)
_QCOW2 = "vm.allocate 'CPU=1 MEMORY=1 DISK=[TYPE=fs, SIZE=1, FORMAT=qcow2]'; vm.deploy 4 1 no 0"
_SNAPSHOTS = f"{_QCOW2}; vm.snapshotcreate 4 a; vm.snapshotcreate 4 b"
_PCI = "vm.deploy 1 1 no 100; vm.action undeploy 1; vm.attachpci 1 PCI=[VENDOR=10de]"
_EXEC, _STATUS = "vm.exec 0 true", "//QEMU_GA_EXEC/STATUS"
_JOB = CREATIONS["backupjob"]
_PLANNED = f"{_JOB}; backupjob.schedadd 0 SCHED_ACTION=[TIME=1800000000]"
_ROLE = "vmgroup.roleadd 0 ROLE=[NAME=db]"
_MEMBER = "vm.vmgroupadd 1 0 web"
_HELD = "count(//LEASE[VM=-1])"
_SHOWBACK = "vmpool.calculateshowback -1 -1 -1 -1"
_DISKS, _NICS = "count(TEMPLATE/DISK)", "count(TEMPLATE/NIC)"
_ACTIVE = "//SNAPSHOT[ACTIVE='YES']/NAME"
_FORWARDED = (
    "vn.allocate 'NAME=g VN_MAD=bridge GATEWAY_TO=0 AR=[TYPE=IP4, IP=10.7.0.1, SIZE=9]' -1;"
    " vm.allocate 'CPU=1 MEMORY=64 NIC=[NETWORK_ID=3]' yes;"
    " vrouter.addforward 1 'VM_ID=4 PUBLIC_PORT=80'"
)

CHANGES = [
    ("acl.addrule 100000002 1400000000 4", "acl.info", "ACL[RESOURCE='1400000000']/RIGHTS", "4"),
    ("acl.delrule 0", "acl.info", "count(ACL[ID=0])", "0"),
    *(
        effect
        for noun, oid in (("host", 1), ("datastore", 1), ("vnet", 0))
        for added, listed in [(f"{_RACK}; cluster.add{noun} 100 {oid}", f"{noun.upper()}S/ID")]
        for effect in (
            (added, "cluster.info 100", listed, str(oid)),
            (f"{added}; cluster.del{noun} 100 {oid}", "cluster.info 100", listed, ""),
        )
    ),
    (f"{_JOB}; backupjob.priority 0 7", "backupjob.info 0", "PRIORITY", "7"),
    (_PLANNED, "backupjob.info 0", "//SCHED_ACTION/TIME", "1800000000"),
    (
        f"{_PLANNED}; backupjob.schedupdate 0 1 SCHED_ACTION=[TIME=1900000000]",
        *("backupjob.info 0", "//SCHED_ACTION/TIME", "1900000000"),
    ),
    (f"{_PLANNED}; backupjob.scheddelete 0 1", "backupjob.info 0", "count(//SCHED_ACTION)", "0"),
    ("datastore.enable 100 no", "datastore.info 100", "STATE", "1"),
    ("group.deladmin 1 2", "group.info 1", "ADMINS/ID", ""),
    ("group.deladmin 1 2; group.addadmin 1 2", "group.info 1", "ADMINS/ID", "2"),
    ("group.quota 1 VM=[VMS=7]", "group.info 1", "VM_QUOTA/VM/VMS", "7"),
    (
        "group.vlan 1 'RULE=[ID=5-9, SCOPE=VLAN_ID, VNTEMPLATE=-1]'",
        *("group.info 1", "//RULE/ID", "5-9"),
    ),
    ("groupquota.update VM=[VMS=7]", "groupquota.info", "//VM/VMS", "7"),
    ("userquota.update VM=[VMS=7]", "userquota.info", "//VM/VMS", "7"),
    ("host.status 1 1", "host.info 1", "STATE", "4"),
    ("image.chtype 1 CDROM", "image.info 1", "TYPE", "1"),
    ("image.enable 1 no", "image.info 1", "STATE", "3"),
    ("image.persistent 1 yes", "image.info 1", "PERSISTENT", "1"),
    (f"{_IMAGE_SNAPSHOTS}; image.snapshotdelete 1 0", "image.info 1", "//SNAPSHOT/NAME", "b"),
    (f"{_IMAGE_SNAPSHOTS}; image.snapshotrevert 1 0", "image.info 1", _ACTIVE, "a"),
    (f"{_IMAGE_SNAPSHOTS}; image.snapshotflatten 1 0", "image.info 1", "count(//SNAPSHOT)", "0"),
    (f"{MARKET}; market.enable 100 no", "market.info 100", "STATE", "1"),
    (f"{APP}; marketapp.enable 0 no", "marketapp.info 0", "STATE", "4"),
    (f"{CREATIONS['template']}; template.instantiate 1 a", "vmpool.infoset 4 no", "VM/NAME", "a"),
    (f"{_TEAM}; user.addgroup 2 100", "user.info 2", "count(GROUPS/ID)", "2"),
    (f"{_TEAM}; user.addgroup 2 100; user.delgroup 2 100", "group.info 100", "USERS/ID", ""),
    (f"{_TEAM}; user.chgrp 2 100", "user.info 2", "GNAME", "team"),
    (f"{_TEAM}; user.move 2 100 -1", "user.info 2", "GNAME", "team"),
    ("vm.chown 1 2 1; user.handover 2 0 0", "vm.info 1", "UNAME", "oneadmin"),
    ("user.chauth 2 public a-secret", "user.info 2", "AUTH_DRIVER", "public"),
    ("user.enable 2 no", "user.info 2", "ENABLED", "0"),
    ("user.login alice '' 60 1", "user.info 2", "LOGIN_TOKEN/EXPIRATION_TIME", "1700000060"),
    ("user.passwd 2 another1", "user.info 2", "substring(PASSWORD, 1, 16)", "a0ac28d3137a1369"),
    ("user.quota 2 VM=[VMS=7]", "user.info 2", "VM_QUOTA/VM/VMS", "7"),
    *(
        effect
        for noun, given in (
            *(("cluster", "0 0"), ("host", "0 1"), ("datastore", "0 1")),
            *(("vnet", "0 1"), ("group", "1")),
        )
        for added, listed in [(f"{_VDC}; vdc.add{noun} 100 {given}", f"count({noun.upper()}S/*)")]
        for effect in (
            (added, "vdc.info 100", listed, "1"),
            (f"{added}; vdc.del{noun} 100 {given}", "vdc.info 100", listed, "0"),
        )
    ),
    ("vm.action suspend 0", "vm.info 0", "STATE", "5"),
    ("vm.deploy 1 2", "vm.info 1", "concat(LCM_STATE, //HOSTNAME)", "3kvm-c"),
    ("vm.migrate 0 1 yes", "host.info 1", "VMS/ID", "0"),
    ("vm.recover 0 3", "vm.info 0", "STATE", "6"),
    ("vm.resize 1 MEMORY=96", "vm.info 1", "TEMPLATE/MEMORY", "96"),
    ("vm.updateconf 1 INPUT=[TYPE=tablet] 1", "vm.info 1", "TEMPLATE/INPUT/TYPE", "tablet"),
    ("vm.attach 0 DISK=[IMAGE_ID=1]", "vm.info 0", _DISKS, "3"),
    ("vm.detach 0 1", "vm.info 0", _DISKS, "1"),
    ("vm.diskresize 0 1 50", "vm.info 0", "TEMPLATE/DISK[DISK_ID=1]/SIZE", "50"),
    ("vm.disksaveas 0 1 saved '' -1", "imagepool.info -2 2 2", "IMAGE[STATE=1]/NAME", "saved"),
    (_DISK_SNAPSHOT, "vm.info 0", _ACTIVE, "a"),
    (f"{_DISK_SNAPSHOT}; vm.disksnapshotrename 0 1 0 c", "vm.info 0", _ACTIVE, "c"),
    (f"{_DISK_SNAPSHOTS}; vm.disksnapshotrevert 0 1 0", "vm.info 0", _ACTIVE, "a"),
    (f"{_DISK_SNAPSHOTS}; vm.disksnapshotdelete 0 1 0", "vm.info 0", "//SNAPSHOT/NAME", "b"),
    (_SNAPSHOTS, "vm.info 4", "TEMPLATE/SNAPSHOT[2]/NAME", "b"),
    (f"{_SNAPSHOTS}; vm.snapshotdelete 4 0", "vm.info 4", "TEMPLATE/SNAPSHOT/NAME", "b"),
    ("vm.attachnic 0 NIC=[NETWORK_ID=0]", "vm.info 0", _NICS, "3"),
    ("vm.detachnic 0 1", "vm.info 0", _NICS, "1"),
    ("vm.updatenic 0 0 NIC=[INBOUND_AVG_BW=5] 1", "vm.info 0", "//NIC/INBOUND_AVG_BW", "5"),
    (_PCI, "vm.info 1", "TEMPLATE/PCI/VENDOR", "10de"),
    (f"{_PCI}; vm.detachpci 1 0", "vm.info 1", "count(TEMPLATE/PCI)", "0"),
    (f"{_GROUP}; vm.attachsg 0 0 100", "vm.info 0", "//NIC/SECURITY_GROUPS", "100"),
    ("vm.detachsg 0 0 0", "vm.info 0", "//NIC[NIC_ID=0]/SECURITY_GROUPS", ""),
    (_EXEC, "vm.info 0", _STATUS, "EXECUTING"),
    (f"{_EXEC}; vm.cancelexec 0", "vm.info 0", _STATUS, "CANCELLED"),
    (f"{_EXEC}; vm.cancelexec 0; vm.retryexec 0", "vm.info 0", _STATUS, "EXECUTING"),
    ("vm.schedadd 1 'SCHED_ACTION=[ACTION=hold, TIME=+9]'", "vm.info 1", "//ACTION", "hold"),
    (
        "vm.schedupdate 0 0 'SCHED_ACTION=[ACTION=suspend, TIME=+9]'",
        *("vm.info 0", "//SCHED_ACTION/ACTION", "suspend"),
    ),
    ("vm.scheddelete 0 0", "vm.info 0", "count(//SCHED_ACTION)", "0"),
    (_MEMBER, "vmgroup.info 0", "//ROLE/VMS", "0,1"),
    (f"{_MEMBER}; vm.vmgroupdel 0", "vmgroup.info 0", "//ROLE/VMS", "1"),
    (_ROLE, "vmgroup.info 0", "//ROLE[ID=1]/NAME", "db"),
    (f"{_ROLE}; vmgroup.roleupdate 0 1 ROLE=[NAME=x]", "vmgroup.info 0", "//ROLE[2]/NAME", "x"),
    (f"{_ROLE}; vmgroup.roledelete 0 1", "vmgroup.info 0", "count(//ROLE)", "1"),
    (
        f"wait; vn.update 0 ADDRESS_COST=1 1; {_SHOWBACK}",
        "vmpool.showback -2 -1 -1 -1 -1",
        "SHOWBACK[VMID=0]/ADDRESS_COST",
        "1",
    ),
    ("vn.add_ar 1 'AR=[TYPE=ETHER, SIZE=3]'", "vn.info 1", "//AR[AR_ID=1]/SIZE", "3"),
    ("vn.update_ar 0 'AR=[AR_ID=0, SIZE=30]'", "vn.info 0", "//AR/SIZE", "30"),
    ("vn.add_ar 1 'AR=[TYPE=ETHER, SIZE=3]'; vn.rm_ar 1 1", "vn.info 1", "count(//AR)", "1"),
    ("vn.hold 0 LEASES=[IP=10.0.0.16]", "vn.info 0", _HELD, "2"),
    ("vn.release 0 LEASES=[IP=10.0.0.15]", "vn.info 0", _HELD, "0"),
    ("vn.reserve 0 'NAME=more SIZE=3'", "vn.info 0", "count(//LEASE[VNET=3])", "3"),
    ("vn.free_ar 2 0", "vn.info 0", "count(//LEASE[VNET=2])", "0"),
    (
        f"{CREATIONS['vntemplate']}; vntemplate.instantiate 0 made",
        *("vnpool.info -2 3 3", "VNET/NAME", "made"),
    ),
    ("vrouter.instantiate 0 1 0 '' yes ''", "vrouter.info 0", "count(VMS/ID)", "2"),
    ("vm.deploy 3 1; vrouter.attachnic 0 NIC=[NETWORK_ID=0]", "vm.info 3", _NICS, "2"),
    ("vm.deploy 3 1; vrouter.detachnic 0 0", "vm.info 3", _NICS, "0"),
    (_FORWARDED, "vrouter.info 1", "//FORWARD/PUBLIC_PORT", "80"),
    (f"{_FORWARDED}; vrouter.delforward 1 1", "vrouter.info 1", "count(//FORWARD)", "0"),
    ("zone.enable 0 no", "zone.info 0", "STATE", "1"),
]
"""Calls, of which the last is the one under test; a read, an XPath in it, and its new value."""

READS = [
    ("system.config", "VNC_PORTS/START", "5900"),
    ("vmpool.accounting -2 -1 -1", "HISTORY[OID=2]/HOSTNAME", "kvm-b"),
    ("vmpool.infoextended -2 0 0 -1", "VM/TEMPLATE/NIC/BRIDGE", "onebr0"),
]
"""The reads that ``CHANGES`` does not use."""

ELSEWHERE = {
    "api/test_api_zones.py::system_version": "system.version",
    "api/test_api_zones.py::an_added_server_is_a_learner": "zone.addserver",
    "api/test_api_zones.py::only_administrators_read_serveradmins": "serveradmin.info",
    "api/test_api_zones.py::delserver": "zone.delserver",
    "api/test_api_zones.py::resetserver_is_for_followers": "zone.resetserver",
    "api/test_api_zones.py::raftstatus_of_a_leader": "zone.raftstatus",
    "api/test_hooks.py::the_log_keeps_the_latest_results": "hook.retry hooklog.info",
    "resources/vms/scheduler/test_cluster_plans.py::balancing_keeps_the_limit": (
        "cluster.optimize cluster.planexecute"
    ),
    "resources/vms/scheduler/test_cluster_plans.py::a_deleted_plan_starts_nothing": (
        "cluster.plandelete"
    ),
    "resources/networks/test_network_links.py::a_failed_update_is_listed_and_recovered": (
        "vn.recover"
    ),
    "resources/usage/test_samples.py::methods_show_saved_and_current_samples": (
        "host.monitoring hostpool.monitoring vm.monitoring vmpool.monitoring"
    ),
    "resources/networks/test_security_groups.py::rules_are_in_force_only_when": "secgroup.commit",
    "../cloud/test_snapshots.py::a_running_guest_grows": "vm.snapshotrevert",
    "resources/backups/test_backups.py::a_full_backup_is_an_image": "vm.backup",
    "resources/backups/test_backups.py::a_vm_is_shown_as_running_while": "vm.backupcancel",
    "resources/backups/test_backup_jobs.py::a_job_backs_up_its_vms": "backupjob.backup",
    "resources/backups/test_backup_jobs.py::failures_are_listed_and_retried": "backupjob.retry",
    "resources/backups/test_backup_jobs.py::cancel_ends_the_backups": "backupjob.cancel",
    "resources/backups/test_backup_restores.py::disks_are_restored_in_place": "vm.restore",
    "resources/backups/test_backup_restores.py::a_terminated_vm_comes_back": "image.restore",
}
"""The methods whose effect needs servers, a guest or a leader's loop, by their test."""

REFUSED = {
    **dict.fromkeys(("system.sql", "system.sqlquery"), "raw SQL.* onedb change-body"),
    **dict.fromkeys(("zone.replicate", "zone.voterequest"), "servers replicate over their own"),
    **dict.fromkeys(("zone.fedreplicate", "zone.updatedb"), "federation"),
    **dict.fromkeys(("market.allocatedb", "market.updatedb"), "federation"),
    **dict.fromkeys(("marketapp.allocatedb", "marketapp.updatedb"), "federation"),
    "marketapp.dropdb": "federation",
}
"""The methods without an effect, and the reason that they give."""

"""Scenarios that call the methods and views of each resource on objects at their limits.

Where a factor only repeats a step that pauses, a few large objects stand for all.
"""

from base64 import b64encode
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import NamedTuple

import pytest

from oned.resources.accounts import users
from oned.resources.accounts.vdcs.methods import PAIRS_MAX
from oned.resources.hooks import scripts
from oned.resources.hooks.methods import HOOKS_MAX
from oned.resources.markets.model import APP_CHARACTERS_MAX
from oned.resources.networks import model as networks
from oned.resources.networks.definitions import RANGES_MAX
from oned.resources.networks.filtering import GROUPS_MAX
from oned.resources.networks.leases import LEASES_MAX
from oned.resources.networks.reservations import ADDRESSES_MAX
from oned.resources.secgroups.rules import NETWORK_RULES_MAX
from oned.resources.vm_sets.vrouters.model import VMS_MAX
from oned.resources.vmgroups import methods as vmgroups
from oned.resources.vmgroups import rules as roles
from oned.resources.vms import affinity
from oned.resources.vms.attributes.core import DISKS_MAX, NICS_MAX
from oned.resources.vms.attributes.schedules import ACTIONS_MAX
from oned.resources.vms.definition import spec
from oned.resources.vrouters import methods
from oned.resources.vrouters.gateways.forwards import FORWARDS_MAX
from oned.template.attributes import NAMES_MAX
from oned.transactions.reservations import CHANGE_MAX
from tests.oned.limits.builders import (
    CAPACITY,
    SHARED,
    address_ranges,
    common,
    devices,
    each,
    filler,
    grow,
    image,
    network,
    security_group,
)
from tests.oned.limits.metered_zone import ADMIN, TENANT_ID, Refused


class Scenario(NamedTuple):
    run: Callable
    nouns: list[str]
    views: list[str]


SCENARIOS = {}


def covers(nouns="", views=""):
    """Declare that a scenario calls all methods of these nouns, and opens these views."""

    def register(run):
        SCENARIOS[run.__name__] = Scenario(run, nouns.split(), views.split())
        return run

    return register


@covers(
    "vm vmpool template",
    "vms vm placement screen vm-graphs vm-backups vm-firewall operations cost"
    " templates template-text overview health activity recent-activity submitted"
    " availability availability-counts vm-availability",
)
def virtual_machines(zone):
    actions = each("SCHED_ACTION=[ACTION=reboot, TIME=+9000{}]", ACTIONS_MAX - 1)
    text = f"{CAPACITY} {devices(zone)} {actions} {filler(spec.SIZE_MAX // 3, 3400)}"
    template = zone("template.allocate", f"NAME=t {text}")
    zone("template.dryrun", template, "", "", False)
    zone("template.instantiate", template, "own", True, "", True)
    zone("template.delete", zone("template.clone", template, "deep", True), True)
    zone("template.chmod", template, *SHARED, True)
    zone.view("template-text", id=template)
    common(zone, "template", template)
    zone.several(
        lambda it: zone("template.allocate", f"NAME=t{it} {filler(spec.SIZE_MAX - 8192)}"), 8
    )
    zone.view("templates", search="t")
    common(
        zone, "template", zone("template.allocate", f"NAME=big {each('DISK=[IMAGE_ID={}]', 14)}")
    )

    vm, other = zone("vm.allocate", text, True), zone("vm.allocate", text, True)
    grow(zone, range(2 * NICS_MAX))
    zone.view("placement", id=vm)
    zone("vm.why", vm)
    zone("vm.ha", vm)
    zone("vm.resize", vm, "MEMORY=9", False)
    group = zone("vmgroup.allocate", "NAME=g ROLE=[NAME=r]")
    action = zone("vm.schedadd", vm, "SCHED_ACTION=[ACTION=reboot, TIME=+99999]")
    for method, *arguments in (
        ("vmgroupadd", group, "r"),
        ("vmgroupdel",),
        ("schedupdate", action, "SCHED_ACTION=[TIME=+99998]"),
        ("scheddelete", action),
    ):
        zone.admin(f"vm.{method}", vm, *arguments)
    zone("vm.action", "release", vm)
    zone.running(vm)
    vault = zone.admin("datastore.allocate", "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy", -1)
    for method, *arguments in (
        ("attach", "DISK=[IMAGE_ID=0, DEV_PREFIX=vd]"),
        ("diskresize", 0, "2"),
        ("detach", 1),
        ("attachnic", "NIC=[NETWORK_MODE=auto]"),
        ("updatenic", 0, "NIC=[INBOUND_AVG_BW=5]", 1),
        ("detachnic", 1),
        ("attachsg", 0, security_group(zone, "g")),
        ("detachsg", 0, 0),
        ("updateconf", "INPUT=[TYPE=tablet]", 1),
        ("snapshotcreate", "s"),
        ("snapshotrevert", 0),
        ("snapshotdelete", 0),
        ("disksaveas", 0, "saved", "", -1),
        ("migrate", 1, True),
        ("exec", "true", ""),
        ("cancelexec",),
        ("backup", vault, False),
        ("save", "saved"),
        ("savetemplate", "whole"),
        *[(it,) for it in ("firewall", "log", "monitoring", "operations", "orders")],
        ("outcome", "one.vm.action", -1),
    ):
        zone.admin(f"vm.{method}", vm, *arguments)
        zone.running(vm)
    for name in ("vm", "screen", "vm-graphs", "vm-backups", "vm-firewall", "operations"):
        zone.view(name, id=vm)
    for name in ("availability", "availability-counts", "submitted"):
        zone.view(name)
    zone.view("vm-availability", id=vm)
    zone("vm.action", "poweroff", vm)
    for method, *arguments in (
        ("disksnapshotcreate", 0, "a"),
        ("disksnapshotcreate", 0, "b"),
        ("disksnapshotrename", 0, 0, "c"),
        ("disksnapshotrevert", 0, 0),
        ("disksnapshotdelete", 0, 1),
        ("attachpci", "PCI=[VENDOR=10de]"),
        ("detachpci", 0),
        ("recover", 3),
    ):
        zone.until("vm", vm, "STATE=8")
        zone.admin(f"vm.{method}", vm, *arguments)

    zone.admin("vm.deploy", vm := other, 0)
    zone.running(vm)
    common(zone, "vm", vm, clones=False)
    zone.view("vms", search="x", sort="address")
    zone("vmpool.infoextended", -2, -1, -1, -2, "VM.USER_TEMPLATE.F001=x")
    zone("vmpool.infoset", "0,1,2", True)
    zone("vmpool.monitoring", -2, -1)
    zone("vmpool.accounting", -2, -1, -1)
    zone.admin("vmpool.calculateshowback", -1, -1, -1, -1)
    zone("vmpool.showback", -2, -1, -1, -1, -1)
    zone("vmpool.showbacktotals", "user", -2, -1, -1, -1, -1)
    for name in ("cost", "overview", "health", "activity", "recent-activity"):
        zone.view(name)
    zone.view("activity", id=vm)
    zone("vm.action", "terminate", vm)
    zone.until("vm", vm, "STATE=6")

    # Without NICs: the networks have grown beyond what one call may take leases in.
    disks = each("DISK=[IMAGE_ID={}, DEV_PREFIX=vd]", DISKS_MAX - 2)
    vm = zone("vm.allocate", f"{CAPACITY} {disks} {filler(spec.SIZE_MAX // 3, 3400)}", False)
    zone.running(vm)
    zone("vm.clone", vm, "clone", True)


@covers("vn vntemplate", "networks network")
def networks_and_reservations(zone):
    parent, *_ = zone.several(partial(network, zone), 8)
    text = f"NAME=t VN_MAD=fw BRIDGE=br0 {filler(networks.SIZE_MAX // 2, 480)}"
    template = zone.admin("vntemplate.allocate", text)
    common(zone, "vntemplate", template, ADMIN, deletes=False)
    own = zone("vntemplate.instantiate", template, "own", address_ranges(100, RANGES_MAX - 1))
    zone.admin("vntemplate.delete", template)
    zone("vn.add_ar", own, "AR=[TYPE=IP6_STATIC, IP6=2001:db9::, PREFIX_LENGTH=64, SIZE=9]")
    zone("vn.update_ar", own, each("AR=[AR_ID={0}, GLOBAL_PREFIX=2001:db7:{0}::]", RANGES_MAX - 1))
    zone("vn.hold", own, "LEASES=[IP=10.100.200.1]")
    zone("vn.release", own, "LEASES=[IP=10.100.200.1]")
    zone("vn.free_ar", own, 0)
    zone("vn.rm_ar", own, 1)
    with suppress(Refused):
        zone("vn.recover", own, 1)
    common(zone, "vn", own)

    scattered = zone("vn.reserve", parent, "NAME=scattered SIZE=256")
    for _ in range(ADDRESSES_MAX // 256 - 1):
        zone("vn.reserve", parent, f"NETWORK_ID={scattered} SIZE=256")
    common(zone, "vn", scattered)
    text = "NAME=wide VN_MAD=fw AR=[TYPE=IP4_6, IP=11.0.0.0, SIZE=99999, GLOBAL_PREFIX=2001:1::]"
    wide = zone.admin("vn.allocate", text, -1)
    for number in range(LEASES_MAX // ADDRESSES_MAX // 4):
        last = zone("vn.reserve", wide, f"NAME=r{number} SIZE={ADDRESSES_MAX}")
    zone("vn.info", wide)
    zone.view("network", id=wide)
    zone.view("network", id=wide, sort="-holder")
    zone.view("networks", sort="used")
    zone.admin("vn.update", wide, "MTU=1400", 1)
    zone("vn.delete", last)


@covers("secgroup", "secgroups secgroup")
def security_groups(zone):
    named = zone.several(partial(network, zone), NETWORK_RULES_MAX // 4)
    groups = zone.several(lambda it: security_group(zone, f"g{it}", named * 4), GROUPS_MAX // 4)
    text = f'{CAPACITY} NIC=[NETWORK_ID=0, SECURITY_GROUPS="{",".join(map(str, groups))}"]'
    vm = zone("vm.allocate", text, True)
    zone.admin("vm.deploy", vm, 0)
    zone.running(vm)
    zone("vm.info", vm)
    zone("vm.firewall", vm)
    zone.view("vm", id=vm)
    zone.view("secgroups", sort="inbound")
    zone.view("secgroup", id=groups[0])
    zone("secgroup.commit", groups[0], False)
    common(zone, "secgroup", groups[0], deletes=False)
    zone("secgroup.delete", groups[-1] + 1)


@covers("vrouter", "gateway vm-forwards")
def virtual_routers(zone):
    zone.admin("acl.addrule", "200000001", "4000400000000", "8")
    network_ids = zone.several(lambda it: network(zone, it, 4), NICS_MAX)
    nics = each("NIC=[NETWORK_ID={}, FLOATING_IP=YES]", network_ids[1:])
    text = f"NAME=r {nics} {filler(methods.SIZE_MAX - 8192, 2000)}"
    router = zone("vrouter.allocate", text)
    text = filler(CHANGE_MAX // VMS_MAX // 2, 2000)
    text = f"NAME=t VROUTER=YES {CAPACITY} CONTEXT=[NETWORK=YES] {text}"
    template = zone("template.allocate", text)
    with pytest.raises(Refused, match="One call creates"):
        zone("vrouter.instantiate", router, VMS_MAX, template, "", False, "")
    zone.several(lambda _: zone("vrouter.instantiate", router, 1, template, "", False, ""), VMS_MAX)
    for method, argument in (
        ("attachnic", "NIC=[NETWORK_ID=0]"),
        ("detachnic", 1),
        ("info", False),
    ):
        for vm in range(VMS_MAX):
            zone.running(vm)
        zone(f"vrouter.{method}", router, argument)
    common(zone, "vrouter", router)
    for vm in range(VMS_MAX):  # Their orders end together, which must be metered too.
        zone.until("vm", vm, "STATE=6")
    gateway(zone)


def gateway(zone):
    text = "NAME={} VN_MAD=vxlan PHYDEV=eth1 AUTOMATIC_VLAN_ID=YES AR=[TYPE=IP4, IP={}, SIZE=9]"
    public = zone.admin("vn.allocate", text.format("outside", "198.51.100.1"), -1)
    inside = zone.admin("vn.allocate", text.format("inside", "172.16.0.1"), -1)
    nics = f"NIC=[NETWORK_ID={inside}] NIC=[NETWORK_ID={public}]"
    router = zone.admin("vrouter.allocate", f"NAME=g TYPE=GATEWAY {nics}")
    vm = zone.admin("vm.allocate", f"{CAPACITY} NIC=[NETWORK_ID={inside}]", True)
    forwards = zone.several(
        lambda it: zone.admin("vrouter.addforward", router, f"VM_ID={vm} PUBLIC_PORT={it + 1}"),
        FORWARDS_MAX,
    )
    zone.view("gateway", id=inside)
    zone.view("vm-forwards", id=vm)
    zone.admin("vrouter.delforward", router, forwards[0])
    zone.admin("vrouter.delete", router)


@covers("vmgroup")
def vm_groups(zone):
    hosts = ",".join(map(str, range(vmgroups.SIZE_MAX // roles.ROLES_MAX // 8)))
    text = each(f'ROLE=[NAME=r{{}}, HOST_AFFINED="{hosts}"]', roles.ROLES_MAX - 1)
    names = [f"r{it}" for it in range(roles.ROLES_MAX - 1)]
    rules = [names[: 2 + it] for it in range(29)] + [names[it:] for it in range(1, 29)]
    text += each('AFFINED="{}"', map(",".join, rules))
    group = zone("vmgroup.allocate", f"NAME=g {text}")
    zone("vmgroup.roleadd", group, "ROLE=[NAME=last]")
    zone("vmgroup.roleupdate", group, roles.ROLES_MAX - 1, "ROLE=[POLICY=AFFINED]")
    zone("vmgroup.roledelete", group, roles.ROLES_MAX - 1)
    text = f"{CAPACITY} VMGROUP=[VMGROUP_ID={group}, ROLE=r0] {filler(spec.SIZE_MAX - 8192)}"
    zone.admin("host.status", 1, 1)
    zone.admin("host.status", 0, 1)
    vms = zone.several(lambda _: zone("vm.allocate", text, False), affinity.FOLLOWERS_MAX // 2)
    zone.admin("host.status", 0, 0)
    zone.running(vms[0])
    common(zone, "vmgroup", group)


@covers("image datastore", "images backups image datastores datastore")
def images_and_datastores(zone):
    first, *_, last = zone.several(lambda it: image(zone, f"i{it}"), 12)
    zone.until("image", last, "STATE=1")
    for method, *arguments in (("chtype", "OS"), ("enable", True), ("persistent", False)):
        zone(f"image.{method}", first, *arguments)
    zone("image.orders", first)
    zone.view("images", search="i", sort="vms")
    zone.view("backups")
    zone.view("image", id=last)
    common(zone, "image", last, deletes=False)
    zone("image.delete", first)
    zone.admin("datastore.update", 100, filler(), 1)
    zone.view("datastores")
    zone.view("datastore", id=100)
    common(zone, "datastore", 100, ADMIN, deletes=False)
    zone.admin("datastore.delete", 0)


@covers("document")
def documents(zone):
    for _ in range(4):
        document = zone("document.allocate", f"NAME=d {filler()}", 0)
    common(zone, "document", document)


@covers("backupjob", "backupjobs backupjob backup-coverage")
def backup_jobs(zone):
    vms = [zone("vm.allocate", CAPACITY, True) for _ in range(8)] + [*range(8, 1024)]
    text = f'NAME=j DATASTORE_ID=102 BACKUP_VMS="{",".join(map(str, vms))}"'
    zone.admin("datastore.allocate", "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy", -1)
    job = zone("backupjob.allocate", f"{text} {filler(200_000)}")
    for method, *arguments in (
        ("schedadd", "SCHED_ACTION=[TIME=2000000000]"),
        ("schedupdate", 0, "SCHED_ACTION=[TIME=2000000001]"),
        ("scheddelete", 0),
        ("priority", 7),
        *[(it,) for it in ("backup", "cancel", "retry")],
    ):
        zone(f"backupjob.{method}", job, *arguments)
    for name in ("backupjobs", "backupjob", "backup-coverage"):
        zone.view(name, id=job)
    common(zone, "backupjob", job)


@covers("market marketapp", "apps app")
def marketplaces(zone):
    text = "NAME=m MARKET_MAD=http BASE_URL=http://127.0.0.1:1 PUBLIC_DIR=/www BRIDGE_LIST=aa"
    market = zone.admin("market.allocate", text)
    text = f"TYPE=VMTEMPLATE ORIGIN_ID=-1 {filler(APP_CHARACTERS_MAX - 8192)}"
    apps = zone.several(lambda it: zone.admin("marketapp.allocate", f"NAME={it} {text}", market), 7)
    zone.view("apps", sort="version")
    zone.view("app", id=apps[0])
    zone.admin("marketapp.enable", apps[0], True)
    common(zone, "marketapp", apps[0], ADMIN)
    zone.admin("market.enable", market, False)
    common(zone, "market", market, ADMIN, deletes=False)
    with suppress(Refused):
        zone.admin("market.delete", market)


@covers("user group userquota groupquota vdc acl", "account quotas users user groups group")
def accounts_and_rights(zone):
    side = int(PAIRS_MAX**0.5)
    groups = [zone.admin("group.allocate", f"g{it}") for it in range(side)]
    vdc = zone.admin("vdc.allocate", f"NAME=v {filler(400_000)}", -1)
    zone.several(lambda it: zone.admin("vdc.addgroup", vdc, groups[it]), side)
    zone.several(lambda it: zone.admin("user.addgroup", TENANT_ID, groups[it]), side // 4)
    for noun, oid in (("cluster", 0), ("host", 0), ("datastore", 100), ("vnet", -10)):
        zone.admin(f"vdc.add{noun}", vdc, 0, oid)
        zone.admin(f"vdc.del{noun}", vdc, 0, oid)
    clusters = zone.several(lambda it: zone.admin("cluster.allocate", f"c{it}"), side)
    zone.several(lambda it: zone.admin("vdc.addcluster", vdc, 0, clusters[it]), side)
    zone.admin("acl.delrule", zone.admin("acl.addrule", "100000002", "1400000000", "4"))
    zone.admin("acl.info")
    limits = each("NETWORK=[ID={}, LEASES=1]", NAMES_MAX // 3)
    for noun, oid in (("user", TENANT_ID), ("group", groups[0])):
        zone.admin(f"{noun}.quota", oid, limits)
        zone.admin(f"{noun}.update", oid, filler(users.BODY_MAX - 16384), 1)
        zone.admin(f"{noun}quota.update", limits)
        zone.admin(f"{noun}quota.info")
    zone("vm.allocate", CAPACITY, True)
    zone("user.login", "tenant", "", 60, -1)
    zone("user.passwd", TENANT_ID, "a-secret")
    zone.view("account")
    zone.view("quotas")
    for name, oid in (("user", TENANT_ID), ("group", groups[0])):
        zone.view(name, id=oid)
        zone.view(f"{name}s", sort="vms")
    user = zone.admin("user.allocate", "other", "a-secret", "core", groups)
    for method, *arguments in (
        ("group.vlan", groups[0], each("RULE=[ID={}, SCOPE=VLAN_ID]", range(1, NAMES_MAX // 3))),
        ("group.addadmin", groups[0], user),
        ("group.deladmin", groups[0], user),
        ("user.chgrp", user, groups[1]),
        ("user.handover", TENANT_ID, user, groups[1], False),
        ("user.move", user, groups[2], TENANT_ID),
        ("user.chauth", user, "core", "a-secret"),
        ("user.enable", user, True),
        ("user.delgroup", user, groups[-1]),
        ("vdc.delgroup", vdc, groups[-2]),
    ):
        zone.admin(method, *arguments)
    for noun, oid in (("user", user), ("group", groups[-1]), ("vdc", vdc)):
        common(zone, noun, oid, ADMIN)


@covers("hook hooklog serveradmin")
def hooks(zone):
    text = f"TYPE=api CALL=one.document.update COMMAND=absent {filler(15_000, 500)}"
    text += " ARGUMENTS=$API"
    hook, *_ = zone.several(lambda it: zone.admin("hook.allocate", f"NAME={it} {text}"), HOOKS_MAX)
    zone("document.update", zone("document.allocate", "NAME=d", 0), filler(), 1)
    zone.admin("hooklog.info", -1, -1, -1, 0)
    script = b64encode(b"#" * scripts.SIZE_MAX).decode()
    for number in range(scripts.SCRIPTS_MAX):
        zone.admin("hook.setscript", f"s{number}", script)
    zone.admin("hook.scripts")
    zone.admin("hook.delscript", "s0")
    zone.admin("serveradmin.info")
    with suppress(Refused):
        zone.admin("hook.retry", hook, 0)
    common(zone, "hook", hook, ADMIN)


@covers("cluster host", "hosts host host-graphs zone receivers")
def clusters_and_hosts(zone):
    cluster, lan = zone.admin("cluster.allocate", "c"), network(zone, 0)
    zone.admin("cluster.update", cluster, f"ONE_DRS=[POLICY=balance] {filler()}", 1)
    zone.admin("host.update", 1, filler(), 1)
    members = ("host", 1), ("datastore", 101), ("vnet", lan)
    for noun, oid in members:
        zone.admin(f"cluster.add{noun}", cluster, oid)
    zone.running(zone("vm.allocate", f'{CAPACITY} SCHED_REQUIREMENTS="ID=0"', False))
    for method in ("ha", "optimize", "planexecute", "plandelete"):
        with suppress(Refused):
            zone.admin(f"cluster.{method}", cluster)
    for name in ("hosts", "host", "host-graphs", "zone", "receivers"):
        zone.view(name, id=1)
    zone.admin("host.monitoring", 1)
    zone.admin("hostpool.monitoring", -1)
    for noun, oid in members:
        zone.admin(f"cluster.del{noun}", cluster, oid)
    zone.admin("host.flush", 0)
    zone.admin("host.maintenance", 0)
    zone.admin("host.status", 1, 1)
    common(zone, "cluster", cluster, ADMIN)
    common(zone, "host", 1, ADMIN)


@covers()
def many_members(zone):
    """Without pauses, each of these changes would be too long."""
    with zone.unmetered():
        cluster = zone.admin("cluster.allocate", "c")
        for it in range(16):
            host = zone.admin("host.allocate", f"h{it}", "dummy", "dummy", cluster)
            zone.admin("host.status", host, 2)
            zone.admin("host.update", host, filler(110_000, 3000), 1)
        for _ in range(200):
            zone.admin("vm.deploy", vm := zone("vm.allocate", CAPACITY, True), 0)
        zone.running(vm)
    for noun, oid in (("cluster", cluster), ("host", 0)):
        zone.admin(f"{noun}.rename", oid, "renamed")
    zone.admin("cluster.update", cluster, "VMS_THREAD=2", 1)
    zone.admin("cluster.addhost", cluster, 0)
    zone.view("user", id=TENANT_ID)
    zone.admin("user.handover", TENANT_ID, 0, 0, True)


NOT_RUN = {
    "zone system": "Only administrators manage zones and servers, and those methods have pages.",
    "federation": "Only administrators manage zones, and what those methods list has a limit.",
    "market.allocatedb market.updatedb marketapp.allocatedb marketapp.updatedb marketapp.dropdb": (
        "They always refuse."
    ),
    "user.logout host.fenced": "They write one small row.",
    "user.enrollfactor user.checkcode user.spendcode user.resetfactor": "They edit one user.",
    "host.check": "It asks real hosts, and stores findings of a limited length.",
    "host.scan host.introduce host.forget host.trust": "They ask real hosts, or write a small row.",
    "vm.backupcancel vm.retryexec vm.restore image.restore": (
        "They need a host's answer that dummy hosts do not give, and edit or create one VM."
    ),
    "image.snapshotdelete image.snapshotflatten image.snapshotrevert": "They edit one image.",
}
"""The nouns and methods without a scenario, and why."""

"""Fills the demo zone with what a small company has, so that every page has something to show."""

import json
from base64 import b64encode

from lab import marketsite
from lab.cloudlab.cloud import settle
from tests.console.demo import PUBLIC, Demo

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDtqJ7zOtqQtYqOo0CpvDXNlMhV3HeJDpjrASKGLWdop"
TENANT = "maria:a-secret"

_PRICES = "CPU_COST=180 MEMORY_COST=0.09 DISK_COST=0.002"
_RULES = """DESCRIPTION="Public web servers"
    RULE=[PROTOCOL=TCP, RULE_TYPE=INBOUND, RANGE="80,443"]
    RULE=[PROTOCOL=TCP, RULE_TYPE=INBOUND, RANGE=22, IP=192.0.2.0, SIZE=256]
    RULE=[PROTOCOL=ICMP, RULE_TYPE=INBOUND, ICMP_TYPE=8, NETWORK_ID=0]
    RULE=[PROTOCOL=ALL, RULE_TYPE=OUTBOUND]"""
_NETWORK = """NAME=public VN_MAD=802.1Q PHYDEV=eth1 VLAN_ID=40 GATEWAY=198.51.100.1 DNS=198.51.100.2
    SECURITY_GROUPS=100 AR=[TYPE=IP4_6, IP=198.51.100.10, SIZE=100, GLOBAL_PREFIX=2001:db8::]"""


def stock(site: marketsite.Site) -> None:
    template = json.dumps({"CPU": "1", "MEMORY": "768", "CONTEXT": {"NETWORK": "YES"}})
    for name, version in (("Debian 13", "13.1"), ("Alpine 3.21", "3.21.2"), ("Ubuntu", "24.04")):
        entry = marketsite.appliance(name, version=version, opennebula_template=template)
        entry["files"][0]["size"] = str(len(name) << 27)
        site.add(entry)


def add_marketplace(demo: Demo, site: marketsite.Site) -> None:
    demo.call("market.allocate", f"NAME=Appliances MARKET_MAD=one ENDPOINT={site.url}")
    last = site.appliances[-1]["name"]
    settle(lambda: last not in demo.call("marketapppool.info", -2, -1, -1))


def build(demo: Demo, site: marketsite.Site) -> dict[str, int]:
    """Return an object to look at for each first part of a path, and a ``backup``."""
    call = demo.call
    call("zone.transferleader", 0, -1)
    stock(site)
    add_marketplace(demo, site)
    demo.add_tenant("jonas")
    demo.add_tenant("maria")
    uid, gid = 3, 101
    call("acl.addrule", f"{1 << 32 | uid:x}", "1008400000000", "8")  # images, security groups
    call("group.update", gid, 'VM_MANAGE_OPERATIONS="backup, restore"', 1)
    call("user.quota", uid, "VM=[VMS=8, CPU=4, MEMORY=16384] DATASTORE=[ID=100, SIZE=102400]")
    call("group.quota", gid, "VM=[VMS=40, MEMORY=65536]")
    for oid in (0, uid):
        call("user.update", oid, f'SSH_PUBLIC_KEY="{KEY} me@laptop"', 1)
    group = call("secgroup.allocate", f"NAME=web {_RULES}")
    network = call("vn.allocate", _NETWORK, -1)
    vault = call("datastore.allocate", "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy", -1)
    image = call("image.allocate", "NAME=debian-13 TYPE=OS SIZE=8192 FORMAT=qcow2", 100)
    call("image.allocate", "NAME=pg-data TYPE=DATABLOCK SIZE=51200 PERSISTENT=YES", 100)
    settle(lambda: "<STATE>1<" not in call("image.info", image))
    devices = f"DISK=[IMAGE_ID={image}] NIC=[NETWORK_ID={network}] GRAPHICS=[TYPE=VNC]"
    about = 'NAME=web-server DESCRIPTION="Debian with nginx" CPU=0.5 VCPU=2 MEMORY=1024'
    backups = "BACKUP_CONFIG=[MODE=INCREMENT]"
    template = call("template.allocate", f"{about} {devices} {backups} {_PRICES}")
    for noun, oid in (("image", image), ("template", template), ("secgroup", group)):
        call(f"{noun}.chmod", oid, *PUBLIC)
    for number in range(48):
        call("vm.allocate", f"NAME=ci-runner-{number} CPU=1 MEMORY={512 << number % 4}", True)
    *_, vm = [call("template.instantiate", template, f"shop-{it}", session=TENANT) for it in "123"]
    call("vm.allocate", "NAME=analytics CPU=1 MEMORY=99999999", False)
    for method, *arguments in (
        ("backup", vault),
        ("backup", vault),
        ("snapshotcreate", "before the upgrade"),
        ("schedadd", "SCHED_ACTION=[ACTION=poweroff, TIME=+86400]"),
    ):
        settle(lambda: "<LCM_STATE>3<" not in call("vm.info", vm))
        call(f"vm.{method}", vm, *arguments)
    members = f"DATASTORE_ID={vault} BACKUP_VMS={vm - 1} SCHED_ACTION=[TIME=+86400]"
    job = call("backupjob.allocate", f"NAME=nightly {members}")
    call("vmpool.calculateshowback", -1, -1, -1, -1)
    return {
        **{"vms": vm, "templates": template, "images": image, "backup": image + 2, "apps": 0},  # noqa: PIE800
        **{"datastores": 100, "networks": network, "secgroups": group, "hosts": 0},  # noqa: PIE800
        **{"users": uid, "groups": gid, "backupjobs": job},  # noqa: PIE800
    }


SHELL_ON_SCREEN = b64encode(b"#!/bin/sh\nsetsid sh -i </dev/tty1 >/dev/tty1 2>&1 &\n").decode()

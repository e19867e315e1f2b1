"""Adds an object of every kind to the demo zone, so that each page has details to show."""

from lxml import etree

from lab.processes import wait_until
from tests.console.demo import PUBLIC, Demo

TENANT = "ann"
DEMO_DATASTORE = 100
_ONE_USER, _IMAGES, _CREATE = 1 << 32, "8400000000", "8"


def shown(demo: Demo, kind: str, oid: int, path: str) -> list[str]:
    """The texts at an XPath of an object."""
    return [it.text or "" for it in etree.fromstring(demo.call(f"{kind}.info", oid)).xpath(path)]


def ids(demo: Demo, kind: str, name: str) -> list[int]:
    filters = {"vm": (-2, -1, -1, -1), "user": (), "group": (), "datastore": ()}.get(
        kind, (-2, -1, -1)
    )
    pool = etree.fromstring(demo.call(f"{kind}pool.info", *filters))
    return [int(it) for it in pool.xpath("*[NAME=$name]/ID/text()", name=name)]


def find(demo: Demo, kind: str, name: str) -> int:
    """Wait for the only object of a name. Some forms submit after a delay."""
    wait_until(lambda: bool(ids(demo, kind, name)), f"created: {kind} {name}")
    (oid,) = ids(demo, kind, name)
    return oid


def wait_for(demo: Demo, kind: str, oid: int, path: str, *texts: str) -> None:
    wait_until(lambda: shown(demo, kind, oid, path) == list(texts), f"{path} = {texts}")


def add_tenant(demo: Demo, name: str) -> str:
    """Create a user with a group of their own who may also create images. Return the session."""
    session = demo.add_tenant(name)
    demo.call("acl.addrule", f"{_ONE_USER | find(demo, 'user', name):x}", _IMAGES, _CREATE)
    return session


def run_vm(demo: Demo, name: str, session: str = "") -> int:
    devices = "DISK=[IMAGE_ID=0] NIC=[NETWORK_ID=0] GRAPHICS=[TYPE=VNC] CONTEXT=[NETWORK=YES]"
    return demo.run_vm(name, session, devices)


def populate(demo: Demo, market_url: str) -> None:
    """Everybody may use the objects."""
    call = demo.call
    call("group.allocate", "web")  # Sunstone lists the groups only at login.
    vault = call("datastore.allocate", "NAME=vault TYPE=BACKUP_DS DS_MAD=dummy TM_MAD=-", 0)
    files = call("datastore.allocate", "NAME=scripts TYPE=FILE_DS DS_MAD=dummy TM_MAD=dummy", 0)
    wait_until(lambda: shown(demo, "datastore", files, "TOTAL_MB") != ["0"], "monitored")
    lan = "VN_MAD=bridge BRIDGE=br1 AR=[TYPE=IP4, IP=10.1.0.10, SIZE=20]"
    call("vm.backup", 1, vault)
    wait_until(lambda: bool(shown(demo, "vm", 1, "BACKUPS/BACKUP_IDS/ID")), "backed up")
    objects = [
        *(("image", 0), ("vn", 0), ("template", 0), ("vm", 2)),
        ("image", int(*shown(demo, "vm", 1, "BACKUPS/BACKUP_IDS/ID"))),
        ("image", call("image.allocate", "NAME=setup TYPE=CONTEXT PATH=/var/tmp/setup", files)),
        ("vn", call("vn.allocate", f"NAME=lan {lan}", 0)),
        ("vntemplate", call("vntemplate.allocate", f"NAME=lans {lan}")),
        ("template", call("template.allocate", "NAME=routers VROUTER=YES CPU=0.1 MEMORY=64")),
        ("vrouter", call("vrouter.allocate", "NAME=router NIC=[NETWORK_ID=0]")),
        ("vmgroup", call("vmgroup.allocate", "NAME=tiers ROLE=[NAME=web] ROLE=[NAME=db]")),
        ("backupjob", call("backupjob.allocate", f"NAME=job BACKUP_VMS=1 DATASTORE_ID={vault}")),
        ("market", call("market.allocate", f'NAME=apps MARKET_MAD=one ENDPOINT="{market_url}"')),
    ]
    for kind, oid in objects:
        call(f"{kind}.chmod", oid, *PUBLIC)
    find(demo, "marketapp", "alpine")

"""Input that the last release accepted is still accepted, except for what the manual lists.

Real servers of this tree and that release get templates from ``generated_input``. Their hosts and
datastores are dummies, and the attributes that would make a server connect to anything are skipped.
"""

import contextlib
import itertools
import json
import os
import re
import subprocess
import sys
import time
import xmlrpc.client
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from lab import history
from oned.config import parse_config
from oned.model.accounts import preferences, quotas
from oned.resources.datastores import attributes as datastores
from oned.resources.hooks import attributes as hooks
from oned.resources.hosts import methods as hosts
from oned.resources.images import attributes as images
from oned.resources.networks import attributes as networks
from oned.resources.secgroups import rules as security_groups
from oned.resources.settings import host_settings
from oned.resources.settings.vm_settings import defaults
from oned.resources.vm_sets.backupjobs import attributes as backup_jobs
from oned.resources.vm_sets.vrouters import model as routers
from oned.resources.vmgroups import rules as vm_groups
from oned.resources.vms import attributes as vms
from oned.resources.zone import zones
from oned.template.schema import Repeated, Schema
from tests.releases.generated_input import Case, cases, settings

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

RELEASES = {history.LAST_RELEASE: history.RELEASES[history.LAST_RELEASE]}
"""It has passed this test against the one before it."""
MANUAL = history.ROOT / "docs" / "reference" / "input-and-output.md"

_FILTERS = "SECURITY_GROUPS|FILTER_(IP|MAC)_SPOOFING|(BRIDGE|OVS)_FILTERING"
_GUARDS = rf"(\w+/)?({_FILTERS}|READONLY|PERSISTENT|FENCE_PASSWORD)"
_FEATURES = "TM_MAD_SYSTEM|CACHE_ENABLE|NFS_AUTO_ENABLE|REPLICA_HOST|DISK_TYPE|LUKS_SECRET"
EXCEPTIONS = {
    "A misspelt guard": (
        ".*",
        rf"{_GUARDS}|GRAPHICS/(RANDOM_)?PASSWD",
        "misspelt|vector",
    ),
    "`BRIDGE_FILTERING` or": ("vn.*", "(AR/)?(BRIDGE|OVS)_FILTERING", "value"),
    "A network's new security group": (r"vn\..*", "(AR/)?SECURITY_GROUPS", "value|repeated"),
    "`ADDRESS_COST`": ("vn.*", "(AR/)?ADDRESS_COST", "value"),
    "A scheduled action's `TIME`": (".*", "SCHED_ACTION/TIME", "value"),
    "A scheduled action's `TIME_ZONE`": (".*", "SCHED_ACTION/TIME_(ZONE|OF_DAY)", "value|misspelt"),
    "A misspelt quota limit": ("user.quota", ".*", "misspelt"),
    "A group's `USER_QUOTA`": ("group.update", "USER_QUOTA|REQUIRE_SECOND_FACTOR", ".*"),
    "`PERSISTENT`": ("image.*", "PERSISTENT", "value|repeated"),
    "`INHERITED_SECURITY_GROUPS`": (".*", r"\w+/INHERITED_SECURITY_GROUPS", "value"),
    "A disk's `NEW_IMAGE_DS`": (".*", "DISK/NEW_IMAGE_DS", "value"),
    "An empty upload": ("image.allocate", "UPLOAD_BYTES", "value"),
    "`GATEWAY_TO`": ("vn.*", "GATEWAY_TO", "value|repeated"),
    "`MIGRATION_ADDRESS`": ("host.update", "MIGRATION_ADDRESS", "value"),
    "An invalid `ALLOW_OWN_GROUP`": (
        "secgroup.*",
        "ALLOW_OWN_GROUP|RULE/(RANGE_TYPE|TARGET)",
        "value",
    ),
    "`IPAM_MAD`": ("vn.*", "(AR/)?IPAM_MAD", "value|vector"),
    "A vector for an unsupported feature": (".*", f"{_FEATURES}|FROM_BACKUP_DS", "vector"),
    "`FENCE_AGENT`": ("host.update", "FENCE_AGENT", "value|repeated"),
    "Default I/O limits": ("(host|cluster|zone).update", r"DISK/\w+_SEC\w*", "value"),
    "An aarch64 CPU model": (".*", ".*cortex.*", "written"),
    "A value that `#` would cut": (".*", ".*#.*", "written"),
    "In oned.conf, a misspelt guard": (
        "oned.conf",
        r"API_TLS.*|ARCHIVE.*|DB/BACKEND|.*LISTEN_ADDRESS|DEFAULT_VDC_.*",
        ".*",
    ),
    "In oned.conf, a bad value": ("oned.conf", "CONSOLE.*|ONEGATE_PORT|STANDBY.*", ".*"),
    "In oned.conf, a second": (
        "oned.conf",
        "DB|DEFAULT_UMASK|ENABLE_OTHER_PERMISSIONS",
        "repeated",
    ),
    "The same mistakes in `MIN_PASSWORD_LENGTH`": (
        "oned.conf",
        "MIN_PASSWORD_LENGTH|OIDC/REQUIRED_CLAIM",
        ".*",
    ),
    "A mistake in a [setting that decides what is kept]": (
        "oned.conf",
        r"(AUDIT|RETENTION|HOOK_LOG_CONF)(/\w+)?|RAFT/LOG_RETENTION|\w+_EXPIRATION_TIME",
        ".*",
    ),
    "XML with attributes": ("document.allocate", "<T>.*", "written"),
}
"""By the start of its row in the manual: patterns for the call, the attribute and the form."""

VM = "CPU=0.01\nMEMORY=8"
NETWORK = "VN_MAD=bridge\nBRIDGE=br0"
DATASTORE = "DS_MAD=dummy\nTM_MAD=dummy"
IMAGE = "TYPE=DATABLOCK\nSIZE=1"
DELETE, TIMEOUT_SECONDS = 3, 60


class Refused(Exception):
    """The text is the server's."""


class Server:
    """A zone of one server, with a host, a network, an image, a VM and a user to update."""

    def __init__(self, directory: Path, source: Path) -> None:
        self.directory, self._source, self._numbers = directory, source, itertools.count()

    def oned(self, *arguments: str) -> None:
        subprocess.run(
            [sys.executable, "-m", "oned", "zone", *arguments, "--dir", self.directory],
            env=os.environ | {"PYTHONPATH": str(self._source)},
            capture_output=True,
            timeout=2 * TIMEOUT_SECONDS,
            check=True,
        )

    def __enter__(self):
        self.oned("up", "--servers", "1")
        (listed,) = json.loads((self.directory / "zone.json").read_text())["servers"]
        self._proxy = xmlrpc.client.ServerProxy(listed["endpoint"])
        self._session = (self.directory / "one_auth").read_text().strip()
        return self

    def __exit__(self, *_) -> None:
        self._proxy("close")()
        self.oned("down")

    def __call__(self, method: str, *arguments):
        done, answer, *_ = getattr(self._proxy, f"one.{method}")(self._session, *arguments)
        if not done:
            raise Refused(answer)
        return answer

    def populate(self) -> None:
        self("datastore.update", 0, "TM_MAD=dummy", 1)
        self("datastore.update", 1, DATASTORE, 1)
        for name in ("runs-vms", "is-updated"):
            self("host.allocate", name, "dummy", "dummy", -1)
        for name in ("leased", "updated"):
            self("vn.allocate", f"NAME={name}\n{NETWORK}\nAR=[TYPE=IP4,IP=127.0.0.1,SIZE=9999]", -1)
        self.wait("host", 0, "<STATE>2<")
        self.wait("image", self("image.allocate", f"NAME=a\n{IMAGE}", 1, False), "<STATE>1<")
        self("datastore.allocate", f"NAME=updated\n{DATASTORE}", -1)
        self("vm.allocate", VM, True)
        self("user.allocate", "ann", "a-secret", "core", [])

    def wait(self, noun: str, oid: int, pattern: str) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not re.search(pattern, self(f"{noun}.info", oid)):
            assert time.monotonic() < deadline, f"{noun} {oid} never has {pattern}"
            time.sleep(0.002)

    def named(self, text: str) -> str:
        return f"NAME=made-{next(self._numbers)}\n{text}"


Send = Callable[[Server, str], object]


def creating(noun: str, *arguments) -> Send:
    def send(server: Server, text: str) -> None:
        oid = server(f"{noun}.allocate", server.named(text), *arguments)
        if noun == "image":
            server.wait(noun, oid, "<STATE>[15]<")
        server(f"{noun}.delete", oid)

    return send


def updating(noun: str, oid: int, base: str = "") -> Send:
    def send(server: Server, text: str) -> None:
        server(f"{noun}.update", oid, text, 0)
        server(f"{noun}.update", oid, base, 0)

    return send


def allocate(server: Server, text: str) -> None:
    server("vm.recover", server("vm.allocate", text, True), DELETE)


def instantiate(server: Server, text: str) -> None:
    oid = server("template.allocate", server.named(text))
    try:
        server("vm.recover", server("template.instantiate", oid, "", True, "", False), DELETE)
    finally:
        server("template.delete", oid, False)


def document(server: Server, text: str) -> None:
    server("document.delete", server("document.allocate", text, 7))


def add_range(server: Server, text: str) -> None:
    oid = server("vn.allocate", server.named(NETWORK), -1)
    try:
        server("vn.add_ar", oid, text)
    finally:
        server("vn.delete", oid)


def on_network(*verbs: str) -> Send:
    return lambda server, text: [server(f"vn.{verb}", 1, text) for verb in verbs]


@dataclass(frozen=True)
class Target:
    """A call. ``more`` has texts that no declaration gives: syntax, and combinations."""

    schema: Schema
    send: Send
    base: str = ""
    needed: dict | None = None
    more: tuple[str, ...] = ()

    def cases(self) -> Iterator[Case]:
        yield from cases(self.schema, self.base, self.needed)
        for text in self.more:
            yield Case(text, "written", f"{self.base}\n{text}")


def _with(schema: Schema, **fields) -> Schema:
    return replace(schema, fields={**schema.fields, **fields})


def _only(*names: str) -> Schema:
    return Schema({name: vms.VM.fields[name] for name in names})


_DEFAULTS = {**defaults.SINGLES, **{name: Schema(it) for name, it in defaults.VECTORS.items()}}
_VM = _with(vms.VM, DISK=Repeated(_with(vms.DISK, **vms.VOLATILE_DISK.fields)))
_VM = _with(_VM, CONTEXT=_with(vms.VECTORS["CONTEXT"], **vms.EXPANDED_CONTEXT.fields))
_NETWORK = _with(networks.NETWORK, AR=Repeated(networks.RANGE))
_QUOTAS = Schema({it.item: Repeated(Schema(dict(it.limits))) for it in quotas.SECTIONS})
_NO_ITEMS = {"DISK": {}, "NIC": {}, "GRAPHICS": {}}

_SPELLINGS = (
    *(
        "V=[A=1, A=2]",
        "A='x",
        "A=\u201cx",
        'A="x"B="y"',
        "URL=a#b\n",
        "NAME=[A=1]",
        "NAME=a NAME=b",
    ),
    *("<T><V><A>1</A><A>2</A></V></T>", '<T><A unit="G">1</A></T>', "<T>stray<A>1</A></T>"),
)
_OF_VMS = (
    *("INPUT=[TYPE=tablet, BUS=ps2]", "OS=[MACHINE=microvm]", "CPU_MODEL=[MODEL=max]"),
    *("VCPU=256 TOPOLOGY=[CORES=256]", 'CONTEXT=[A="$CONTEXT[A]"]', "AS_UID=abc", "AS_GID=1"),
    *("DISK=[IMAGE_ID=0, READONLY=true, TARGET=hda]", "DISK=[] " * 40, "NIC=[] " * 40),
    *("GRAPHICS=[TYPE=VNC, PASSWD=1234567\u00fc]", f"GRAPHICS=[TYPE=SPICE, PASSWD={'x' * 60}]"),
    *("OS=[MACHINE=virt]", "CPU_MODEL=[MODEL=cortex-a57]", "OS=[FIRMWARE_SECURE=YES]"),
    *("OS=[FIRMWARE_FORMAT=qcow2]", "RAW=[TYPE=lxc]", "TOPOLOGY=[SOCKETS=1] NUMA_NODE=[]"),
)
_OF_RANGES = (
    "AR=[TYPE=ETHER, IP=127.2.0.1, SIZE=1]",
    "AR=[TYPE=IP4, IP=127.2.0.1, SIZE=1] GATEWAY=127.2.0.9",
    "AR=[TYPE=IP4, IP=127.2.0.1, SIZE=1, DNS=abc, VLANID=1]",
)
_OF_CHANGED_RANGES = (
    *("AR=[AR_ID=0, IP=127.0.0.2]", "AR=[AR_ID=0, TYPE=ETHER]", "AR=[AR_ID=0] NOTE=a"),
    "AR=[AR_ID=0, NOTE=a] AR=[AR_ID=0, NOTE=b]",
)
_OF_LEASES = (
    *("LEASES=[IP=127.0.0.5]", "LEASES=[IP=127.0.0.5, SIZE=2]", "LEASES=[IP=127.0.0.5] NOTE=a"),
    "LEASES=[IP=127.0.0.5] LEASES=[IP=127.0.0.6]",
)

TARGETS = {
    "document.allocate": Target(Schema({}), document, more=_SPELLINGS),
    "vm.allocate": Target(_VM, allocate, VM, more=_OF_VMS),
    "vm.allocate with an image": Target(_only("DISK"), allocate, VM, {"DISK": {"IMAGE_ID": "0"}}),
    "vm.allocate without a console": Target(_only("GRAPHICS"), allocate, VM, _NO_ITEMS),
    "vm.allocate with a NIC": Target(_only("NIC_DEFAULT"), allocate, f"{VM}\nNIC=[NETWORK_ID=0]"),
    "vm.update": Target(_VM, updating("vm", 0)),
    "template.allocate": Target(_VM, creating("template"), VM),
    "template.instantiate": Target(_VM, instantiate, VM, more=_OF_VMS),
    "vn.allocate": Target(_NETWORK, creating("vn", -1), NETWORK),
    "vn.update": Target(networks.NETWORK, updating("vn", 1, NETWORK), NETWORK, more=_OF_RANGES),
    "vn.add_ar": Target(Schema({}), add_range, more=_OF_RANGES),
    "vn.update_ar": Target(Schema({}), on_network("update_ar"), more=_OF_CHANGED_RANGES),
    "vn.hold": Target(Schema({}), on_network("hold", "release"), more=_OF_LEASES),
    "vntemplate.allocate": Target(_NETWORK, creating("vntemplate"), NETWORK),
    "image.allocate": Target(images.TEMPLATE, creating("image", 1, False), IMAGE),
    "image.update": Target(images.TEMPLATE, updating("image", 0, "DEV_PREFIX=vd")),
    "datastore.allocate": Target(datastores.SCHEMA, creating("datastore", -1), DATASTORE),
    "datastore.update": Target(datastores.SCHEMA, updating("datastore", 100, DATASTORE), DATASTORE),
    "host.update": Target(
        _with(hosts.RESOURCE.schema, **_DEFAULTS), updating("host", 1), "", _NO_ITEMS
    ),
    "cluster.update": Target(
        _with(host_settings.CLUSTER, **_DEFAULTS), updating("cluster", 0), "", _NO_ITEMS
    ),
    "zone.update": Target(
        _with(zones.RESOURCE.schema, **_DEFAULTS),
        updating("zone", 0),
        "",
        _NO_ITEMS,
        ("SERVER=[NAME=a]",),
    ),
    "user.update": Target(preferences.USER, updating("user", 2)),
    "group.update": Target(preferences.GROUP, updating("group", 1)),
    "user.quota": Target(_QUOTAS, lambda server, text: server("user.quota", 2, text)),
    "secgroup.allocate": Target(security_groups.SCHEMA, creating("secgroup")),
    "vmgroup.allocate": Target(vm_groups.GROUP, creating("vmgroup")),
    "vrouter.allocate": Target(routers.SCHEMA, creating("vrouter")),
    "backupjob.allocate": Target(backup_jobs.SCHEMA, creating("backupjob")),
    "hook.allocate": Target(
        hooks.SCHEMA, creating("hook"), "TYPE=api\nCALL=one.vdc.allocate\nCOMMAND=/bin/true"
    ),
}


@pytest.fixture(scope="module")
def sources(tmp_path_factory):
    """By release. That of this tree has the key ``main``."""
    roots = {"main": history.ROOT}
    for release, commit in RELEASES.items():
        roots[release] = tmp_path_factory.mktemp("source")
        try:
            history.extract(commit, roots[release], "oned/src")
        except history.UnknownCommit as error:
            pytest.skip(str(error))
    return {release: root / "oned" / "src" for release, root in roots.items()}


@pytest.fixture(scope="module")
def servers(tmp_path_factory, sources):
    with contextlib.ExitStack() as stack:
        found = {
            release: stack.enter_context(Server(tmp_path_factory.mktemp("zone"), source))
            for release, source in sources.items()
        }
        for server in found.values():
            server.populate()
        yield found


def refusal(server: Server, target: Target, case: Case) -> str:
    try:
        target.send(server, case.text)
    except (Refused, xmlrpc.client.Fault) as error:
        return str(error)
    return ""


def is_listed(call: str, case: Case) -> bool:
    tried = call, case.path.strip(), case.form
    return any(all(map(re.fullmatch, it, tried, strict=False)) for it in EXCEPTIONS.values())


@pytest.mark.parametrize("call", TARGETS)
def test_nothing_that_a_release_took_is_refused(servers, call):
    target, broken, accepted = TARGETS[call], [], 0
    for case in target.cases():
        if not (text := refusal(servers["main"], target, case)):
            accepted += 1
        elif "see the log" in text:
            broken.append(f"CRASH {case.path} ({case.form}) {case.text!r}")
        elif not is_listed(call, case) and (
            took := [it for it in RELEASES if not refusal(servers[it], target, case)]
        ):
            broken.append(f"{took} {case.path} ({case.form}) {case.text!r}: {text}")
    assert accepted
    assert not broken, "\n".join(broken)


_CHECK = """
import json, sys
from oned.config import parse_config

def passes(text):
    try:
        config = parse_config(text)
    except Exception as error:
        if type(error).__name__ != "ConfigError":  # Its module differs between releases.
            raise
        return False
    return not getattr(config, "hazards", getattr(config, "slips", ()))

json.dump([passes(text) for text in json.load(sys.stdin)], sys.stdout)
"""


def test_an_oned_conf_that_passed_the_check_still_does(sources):
    tried = list(settings())
    passed = {
        release: json.loads(
            subprocess.run(
                [sys.executable, "-c", _CHECK],
                input=json.dumps([case.text for case in tried]),
                env=os.environ | {"PYTHONPATH": str(source)},
                capture_output=True,
                text=True,
                check=True,
            ).stdout
        )
        for release, source in sources.items()
    }
    broken = [
        case.text
        for case, now, *then in zip(tried, passed.pop("main"), *passed.values(), strict=True)
        if any(then) and not now and not is_listed("oned.conf", case)
    ]
    assert not broken, "\n".join(broken)


@pytest.mark.parametrize("number", [1, 12, 30])
def test_guarded_settings_still_take_valid_values(number):
    """``EXCEPTIONS`` would excuse any refusal of these."""
    text = f"""
        MIN_PASSWORD_LENGTH={number} SESSION_EXPIRATION_TIME={number}
        HOST_MONITORING_EXPIRATION_TIME={number} VM_MONITORING_EXPIRATION_TIME={number}
        RETENTION=[DONE_VM_DAYS={number}, HISTORY_DAYS={number}, ACCOUNTING_DAYS={number}]
        RAFT=[LOG_RETENTION={number}] HOOK_LOG_CONF=[LOG_RETENTION={number}]
        AUDIT=[ENABLED=YES, DAYS={number}, SIZE_MB={number}] OIDC=[REQUIRED_CLAIM="level={number}"]
    """
    assert not parse_config(text).hazards


def test_the_manual_lists_each_exception():
    rows = [line.removeprefix("| ") for line in MANUAL.read_text().splitlines()]
    assert not [it for it in EXCEPTIONS if not any(row.startswith(it) for row in rows)]

"""Finds the settings of OpenNebula that would stop applying after an import.

They are in the templates of hosts and clusters, and in the configuration files of its drivers. Each
is reported as a ``Concern``, both by the import's dry run and before the zone's activation.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from shlex import quote
from typing import Any, NamedTuple

lazy import yaml

from oned.base.errors import TemplateError
from oned.config.restricted import IO_LIMITS
from oned.model.common import checks
from oned.resources.datastores import Datastore, backends
from oned.resources.networks import links
from oned.resources.networks.drivers import DRIVERS, OPEN_VSWITCH, OPTIONS
from oned.resources.networks.model import Network
from oned.resources.settings.vm_settings.defaults import SINGLES, VECTORS
from oned.template import Template, Vector
from oned.template.types import bare, is_off

KVM = "vmm_exec_kvm.conf"
NETWORK = "OpenNebulaNetwork.conf"
KVMRC = "kvmrc"
_OF_STORAGE = {name: path for it in backends.ALL for name, path in it.imports.files.items()}
IN_ETC = {KVM: "vmm_exec"}
IN_REMOTES = {NETWORK: "etc/vnm", KVMRC: "etc/vmm/kvm", **_OF_STORAGE}
"""The directory of each file, below /etc/one and /var/lib/one/remotes."""
HOOKS = tuple(f"vnm/*/{step}.d/*" for step in ("pre", "post", "clean"))
"""Scripts below /var/lib/one/remotes that run for each NIC."""
FILE_BYTES = 64 << 10

_SHIPPED_KVM = Template.parse(
    """
    EMULATOR = /usr/bin/qemu-kvm-one  MEMORY_SLOTS = 16  MEMORY_TUNE_OFFSET = 256
    Q35_ROOT_PORTS = 16  Q35_NUMA_PCIE = yes
    OS = [ARCH = x86_64, MACHINE = q35]  OS = [ARCH = aarch64, MACHINE = virt]
    FEATURES = [PAE = no, ACPI = yes, APIC = no, HYPERV = no, GUEST_AGENT = yes,
        VIRTIO_SCSI_QUEUES = auto, IOTHREADS = 0]
    DISK = [DRIVER = raw, CACHE = none, DISCARD = unmap, UID_MAP = 100000, GID_MAP = 100000]
    NIC = [MODEL = virtio, VIRTIO_QUEUES = auto]
    """
)
_OF_EACH_VERSION = ("HYPERV_OPTIONS", "HYPERV_TIMERS", "SPICE_OPTIONS", "OVMF_UEFIS")
_SHIPPED_NETWORK = {
    "vlan_mtu": "1500",
    "vxlan_mode": "multicast",
    "vxlan_mc": "239.0.0.0",
    "vxlan_ttl": "16",
    "vxlan_mtu": "1500",
    "vxlan_tep": "dev",
    "keep_empty_bridge": "false",
}
_SHIPPED_VARIABLES = frozenset(
    {
        *("LANG=C", "LIBVIRT_URI=qemu:///system", "QEMU_PROTOCOL=qemu+ssh", "LIBVIRT_MD_KEY=one"),
        *("SHUTDOWN_TIMEOUT=180", "SYNC_TIME=yes", "FORCE_DESTROY=yes", "VIRSH_RETRIES=3"),
        *("VIRSH_TIMEOUT=60", "CLEANUP_MEMORY_ON_STOP=no", "DEFAULT_ATTACH_CACHE=none"),
        *("DEFAULT_ATTACH_DISCARD=unmap", "DEFAULT_ATTACH_NIC_MODEL=virtio"),
        *("OVMF_NVRAM=/usr/share/OVMF/OVMF_VARS.fd", "STAGING_DIR=/var/tmp", "DD_BLOCK_SIZE=64k"),
        *(line for it in backends.ALL for line in it.imports.defaults),
    }
)
_OF_PACKAGES = ("LIBVIRT_MD_URI", "VIRTIOFSD_BINARY_PATH")
_VARIABLE = re.compile(r"^[ \t]*(?:export +)?([A-Z][A-Z0-9_]*)=(.*)", re.MULTILINE)

_FILTERS = "Set FILTER_MAC_SPOOFING and FILTER_IP_SPOOFING in the networks instead"
_PASSWORDS = "Give each VM with a console its own GRAPHICS/PASSWD with 'onevm updateconf'"
_PROTECTIONS = {
    "NIC/FILTER": ("guests would lose this filter", _FILTERS),
    "GRAPHICS/PASSWD": ("consoles would lose this password", _PASSWORDS),
    "GRAPHICS/RANDOM_PASSWD": ("consoles would lose their passwords", _PASSWORDS),
}
_NO_DEFAULTS = ("VCPU", "VCPU_MAX", "MEMORY_SLOTS", "EMULATOR_CPUS", "Q35_ROOT_PORTS")
_CHECK = "Check that your VMs can do without."


class Concern(NamedTuple):
    """A setting that would stop applying, and what to do about it.

    With ``is_loss``, guests would lose a protection, a limit, a connection or a disk.
    """

    problem: str
    action: str
    is_loss: bool = False


class Cloud(NamedTuple):
    """The objects that can take over a setting.

    Attributes:
        defaults: for each host, its own template, its cluster's and the zone's.
        networks: read once at most.
    """

    zone_id: int
    zone: Template
    defaults: Collection[Sequence[Template]]
    networks: Iterable[Network]
    datastores: Collection[Datastore]


def of_template(template: Template, command: str) -> Iterator[Concern]:
    """Yield concerns about the VM defaults in a host's or cluster's template that have no effect.

    ``command`` is the command that edits the template, for the advice.
    """
    values = dict(_values(template))
    yield from _protections(values, f"'{command}'")
    if unused := [it for it in _NO_DEFAULTS if it in values]:
        yield Concern(f"VMs take no {', '.join(unused)} from it here", _CHECK)


def of_files(files: Mapping[str, str], cloud: Cloud) -> Iterator[tuple[str, Concern]]:
    """Yield a file name and a concern for each change from OpenNebula's shipped files that matters.

    ``files`` has the text of each driver file by name. An unreadable file is a concern too.
    """
    readers = {KVM: _kvm, NETWORK: _network, **dict.fromkeys((KVMRC, *_OF_STORAGE), _variables)}
    for name, text in sorted(files.items()):
        try:
            yield from ((name, concern) for concern in readers[name](text, cloud))
        except TemplateError, ValueError, RecursionError:
            yield name, Concern("It cannot be read", "Compare it with the default yourself.")


def of_hooks(paths: Iterable[str]) -> Iterator[Concern]:
    """Yield one concern that lists the network hook scripts, if any, since they will no longer
    run.
    """
    if listed := ", ".join(sorted(set(paths))):
        action = "Do their work in the hosts' own configuration, or in a hook of libvirt."
        yield Concern(f"These scripts will no longer run for NICs: {listed:.600}", action)


def _values(template: Template) -> Iterator[tuple[str, str]]:
    """Yield the values that are not empty, with paths such as NIC/FILTER."""
    for name, value, _ in template:
        items = value.items() if isinstance(value, Vector) else [("", value)]
        yield from ((f"{name}/{key}".rstrip("/"), bare(text)) for key, text in items if bare(text))


def _protections(values: Mapping[str, str], remover: str) -> Iterator[Concern]:
    """Yield a concern for each default NIC filter or console password that guests would lose.

    ``remover`` names the tool that removes the setting, for the advice.
    """
    for path, (effect, advice) in _PROTECTIONS.items():
        if path in values and (path == "GRAPHICS/PASSWD" or not is_off(values[path])):
            problem = f"{path} is no default here, so {effect} at their next boot"
            yield Concern(problem, f"{advice}. Then remove it with {remover}.", is_loss=True)


def _kvm(text: str, cloud: Cloud) -> Iterator[Concern]:
    """Yield concerns about the values in vmm_exec_kvm.conf that differ from the shipped ones."""
    shipped = {(path, value.lower()) for path, value in _values(_SHIPPED_KVM)}
    configured = _values(Template.parse(text, literal=True))
    return _defaults(
        {path: value for path, value in configured if (path, value.lower()) not in shipped}, cloud
    )


def _defaults(changed: Mapping[str, str], cloud: Cloud) -> Iterator[Concern]:
    """Yield concerns about ``changed`` VM defaults, which are given by paths such as DISK/CACHE.

    A default may be a lost protection, have no effect here, or need to be copied to the zone's
    template.
    """
    yield from _protections(changed, "an editor")
    wanted: defaultdict[str, dict[str, str]] = defaultdict(dict)
    unused = []
    for path, value in changed.items():
        name, _, key = path.partition("/")
        if path in _PROTECTIONS or name in _OF_EACH_VERSION:
            continue
        if not (key in VECTORS.get(name, ()) or path in SINGLES):
            unused.append(path)
        elif not all(
            any(_has(template, name, key) for template in templates) for templates in cloud.defaults
        ):
            wanted[name][key] = value
    for name, items in wanted.items():
        line = Template()
        line.set(name, items.get("") or Vector({**(cloud.zone.vector(name) or {}), **items}))
        action = "To keep it, run: " + _update(line, f"onezone update {cloud.zone_id}")
        is_limit = not items.keys().isdisjoint(IO_LIMITS)
        yield Concern(f"Its {name} is a default for all VMs", action, is_limit)
    if unused:
        yield Concern(f"These settings have no effect here: {', '.join(unused)}", _CHECK)


def _has(template: Template, name: str, key: str) -> bool:
    """Return True if the template has the item ``name/key``, or ``name`` if ``key`` is empty."""
    return key in (template.vector(name) or ()) if key else name in template


def _update(line: Template, command: str) -> str:
    """Return a shell command that appends the attributes in ``line`` by means of ``command``."""
    return f"echo {quote(' '.join(line.to_text().split()))} | {command} --append"


def _variables(text: str, cloud: Cloud) -> Iterator[Concern]:
    """Yield concerns about the changed shell variables in kvmrc or a storage driver's file."""
    variables = {
        name: raw.partition(" #")[0].strip("\"' \t") for name, raw in _VARIABLE.findall(text)
    }
    changed = {
        name: setting
        for name, setting in variables.items()
        if setting and name not in _OF_PACKAGES and f"{name}={setting}" not in _SHIPPED_VARIABLES
    }
    for backend in backends.ALL:
        for name, noun in backend.imports.inherited.items():
            value = changed.pop(name, "")
            for datastore in cloud.datastores:
                if value and datastore.backend is backend and not datastore.template.get(name):
                    problem = f"Datastore {datastore.oid} takes its {noun} from it"
                    action = f"Set {name}={value} with 'onedatastore update {datastore.oid}'."
                    yield Concern(problem, action, is_loss=True)
    paths = {f"DEFAULT_ATTACH_{limit}": f"DISK/{limit}" for limit in IO_LIMITS}
    paths["DEFAULT_ATTACH_NIC_FILTER"] = "NIC/FILTER"
    yield from _defaults(
        {paths.get(name, name): setting for name, setting in changed.items()}, cloud
    )


def _parse_yaml(text: str) -> Any:
    """Parse a YAML document, or raise ``ValueError``."""
    try:
        return yaml.safe_load(text)
    except yaml.YAMLError as error:
        raise ValueError("invalid YAML") from error


def _network(text: str, cloud: Cloud) -> Iterator[Concern]:
    """Yield concerns about the settings in OpenNebulaNetwork.conf that networks would lose."""
    options = _options(_parse_yaml(text))
    conf = {
        key: _word(options[key])
        for key, shipped in _SHIPPED_NETWORK.items()
        if _word(options.get(key)).lower() not in ("", shipped)
    }
    nested = {
        name.upper(): _options(options.get(name)) for name in ("ip_link_conf", "ovs_bridge_conf")
    }
    lacking: defaultdict[str, list[int]] = defaultdict(list)
    for network in cloud.networks if conf or any(nested.values()) else ():
        if not network.read_only and (line := _lacking(network, conf, nested)):
            lacking[_update(line, "onevnet update ID")].append(network.oid)
    for command, oids in lacking.items():
        problem = f"Hosts would connect these networks differently: {', '.join(map(str, oids))}"
        yield Concern(problem, f"For each ID, run: {command}", is_loss=True)
    if unused := [
        name for name in ("ip_bridge_conf", "bridge_conf", "tproxy") if options.get(name)
    ]:
        yield Concern(f"These settings have no effect here: {', '.join(unused)}", _CHECK)


def _lacking(
    network: Network, conf: Mapping[str, str], nested: Mapping[str, Mapping[str, object]]
) -> Template:
    """Return the attributes to add to a network so that the global settings keep applying to it.

    ``conf`` has the plain settings, and ``nested`` the option maps. The network's own values win.
    """
    line = Template()
    for link in links.by_range(network).values():
        driver = DRIVERS[link["VN_MAD"]]
        own = {item.lower() for item in link} | (
            {"vlan_mtu", "vxlan_mtu"} if "MTU" in link else set()
        )
        wanted: dict[str, Mapping[str, object]] = {}
        if driver.uplink:
            prefixes = (f"{driver.uplink}_", "keep_")
            used = {key: value for key, value in conf.items() if key.startswith(prefixes)}
            wanted["CONF"] = checks.given(used, without=own)
            wanted["IP_LINK_CONF"] = nested["IP_LINK_CONF"]
        if driver.bridge_type == OPEN_VSWITCH:
            wanted["OVS_BRIDGE_CONF"] = nested["OVS_BRIDGE_CONF"]
        for name, options in wanted.items():
            present = OPTIONS.read(link.get(name, ""), dict[str, str]())
            if options.keys() - present.keys():
                line.set(
                    name,
                    OPTIONS.format({k: _word(value) for k, value in options.items()} | present),
                )
    return line


def _options(document: object) -> dict[str, object]:
    """Return a YAML mapping with the leading colons of Ruby symbols removed from its keys.

    None gives an empty dict. Any other value that is not a mapping raises ``ValueError``.
    """
    if not isinstance(document, dict | None):
        raise ValueError("not a mapping")  # noqa: TRY004
    return {str(key).lstrip(":"): value for key, value in (document or {}).items()}


def _word(value: object) -> str:
    """Format a YAML scalar as text, and None as "". Raise ``ValueError`` for a list or mapping."""
    if isinstance(value, dict | list):
        raise ValueError("not a plain value")  # noqa: TRY004
    return "" if value is None else str(value).lower() if isinstance(value, bool) else str(value)

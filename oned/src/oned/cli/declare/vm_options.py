"""Options that describe a VM, for ``onevm create`` and ``onetemplate``."""

import re
from collections.abc import Iterator, Mapping
lazy import base64

from oned.cli.declare.parameters import (
    NAME,
    Flag,
    Given,
    Option,
    TemplateFile,
    attributes,
    integer,
    megabytes,
    template_text,
)
from oned.cli.terminal import echo
lazy from oned.template import Template

HOLD = Flag("", "--hold", "Create the VM on hold, so that the scheduler does not deploy it")
USER_INPUTS = Option("", "--user-inputs", "A=1,B=2", "Values for the template's USER_INPUTS")

_CONSOLES = ("vnc", "spice")
_EVERY_ADDRESS = "0.0.0.0"  # noqa: S104 (OpenNebula's default)


def _console_options() -> Iterator[Option | Flag]:
    """Yield ``--vnc`` and ``--spice``, each with its password, address and keymap options."""
    for kind in _CONSOLES:
        yield Flag("", f"--{kind}", f"Add a {kind.upper()} console")
        yield Option("", f"--{kind}-password", "password", "Its password")
        yield Option(
            "", f"--{kind}-listen", "ip", "Its address (loopback; all if it has a password)"
        )
        yield Option("", f"--{kind}-keymap", "keymap", "Its keyboard layout")


def _files(names: str) -> str:
    """Convert comma-separated image names to the ``$FILE[...]`` references of FILES_DS."""
    return " ".join(f'$FILE[IMAGE="{name}"]' for name in names.split(","))


def _base64(script: str) -> str:
    return base64.b64encode(script.encode()).decode()


CAPACITY = (
    Option("", "--cpu", "cpu", "Host CPUs to reserve; 0.5 is half of one"),
    Option("", "--vcpu", "vcpu", "CPUs that the guest sees", convert=integer),
    Option("", "--memory", "memory", "In megabytes, or with a unit: 2g", convert=megabytes),
)
OPTIONS = (
    *CAPACITY,
    Option("", "--arch", "arch", "Architecture, such as x86_64"),
    Option("", "--boot", "devices", "Boot order, such as disk0,nic0"),
    Option("", "--disk", "image,...", "Disks: id, name or user[name], then any :key=value"),
    Option("", "--nic", "network,...", "Network interfaces, written like disks"),
    Option(
        "",
        "--ssh",
        "[file]",
        "Public key for the guest (default: your SSH_PUBLIC_KEY)",
        is_file=True,
        bare="$USER[SSH_PUBLIC_KEY]",
    ),
    Flag("", "--net_context", "Put the network settings into the context", "YES"),
    Option("", "--context", "A=1,B=2", "Context variables"),
    Option("", "--files_ds", "image,...", "Files for the context CD", convert=_files),
    Option(
        "",
        "--init",
        "script,...",
        "Scripts of the context CD to run",
        convert=lambda names: names.replace(",", " "),
    ),
    Option("", "--startscript", "file", "Script to run at boot", is_file=True, convert=_base64),
    Flag("", "--report_ready", "Have the guest report to OneGate", "YES"),
    *_console_options(),
    Option("", "--video", "type", "Video device: none, vga, cirrus or virtio"),
    Flag("", "--video-iommu", "Turn on its IOMMU", "YES"),
    Flag("", "--video-ats", "Turn on its address translation", "YES"),
    Option("", "--video-vram", "size", "Its memory", convert=lambda size: megabytes(size) * 1024),
    Option("", "--video-resolution", "WxH", "Its resolution"),
    Option("", "--raw", "text", "More lines for the template"),
    Option("", "--as_uid", "uid", "Create the VM for this user", of="user"),
    Option("", "--as_gid", "gid", "Create the VM in this group", of="group"),
    USER_INPUTS,
)


def compose(given: Given, context: Mapping[str, str] | None = None) -> str:
    """Return the text of the VM template that the options in ``given`` describe.

    If they set context variables, the template's CONTEXT also includes those of ``context``.
    """
    values = attributes(given, NAME="--name", CPU="--cpu", VCPU="--vcpu", MEMORY="--memory")
    values |= attributes(given, AS_UID="--as_uid", AS_GID="--as_gid")
    values = _combined(*values.items(), *_assignments(given.get(USER_INPUTS.name, ""), ",").items())
    video = attributes(given, TYPE="--video", IOMMU="--video-iommu", ATS="--video-ats")
    video |= attributes(given, VRAM="--video-vram", RESOLUTION="--video-resolution")
    variables = _context(given)
    text = template_text(
        *values.items(),
        ("OS", attributes(given, ARCH="--arch", BOOT="--boot")),
        *(("DISK", disk) for disk in _devices(given.get("--disk", ""), "IMAGE")),
        *(("NIC", nic) for nic in _devices(given.get("--nic", ""), "NETWORK")),
        *(("GRAPHICS", _console(given, kind)) for kind in _CONSOLES),
        ("VIDEO", video),
        ("CONTEXT", {**(context or {}), **variables} if variables else {}),
    )
    return "\n".join(filter(None, (text, given.get("--raw"))))


TEMPLATE = TemplateFile((NAME, *OPTIONS), compose)


def _assignments(text: str, separator: str) -> dict[str, str]:
    """Parse text such as ``a=1:b=2`` into a dict with upper-case keys, or raise ``ValueError``.

    A value may contain the separator, as a MAC address does.
    """
    pairs = []
    for part in filter(None, re.split(rf"{separator}(?=\s*\w+\s*=)", text)):
        name, equals, value = part.partition("=")
        if not equals:
            raise ValueError(f'Expected key=value instead of "{part}".')
        pairs.append((name.strip().upper(), value))
    return _combined(*pairs)


def _combined(*pairs: tuple[str, str]) -> dict[str, str]:
    """Build a dict from pairs. If a name has different values, warn and keep the last."""
    values: dict[str, str] = {}
    for name, value in pairs:
        if values.get(name, value) != value:
            echo(f"Warning: The options give two values for {name}. The last counts.", err=True)
        values[name] = value
    return values


def _devices(text: str, source: str) -> Iterator[dict[str, str]]:
    """Parse the value of ``--disk`` or ``--nic``, and yield the attributes of each device.

    ``source`` is "IMAGE" or "NETWORK": the attribute that names what the device uses.
    """
    for device in filter(None, text.split(",")):
        name, _, rest = device.partition(":")
        items = _assignments(rest, ":")
        if owned := re.fullmatch(r"([^\[]+)\[([^\]]+)\]", name):
            items[f"{source}_UNAME"], name = owned.groups()
        if source == "NETWORK" and name.lower() in {"auto", "dummy"}:
            items["NETWORK_MODE"] = name
        else:
            items[f"{source}_ID" if name.isdecimal() else source] = name
        yield items


def _console(given: Given, kind: str) -> dict[str, str]:
    """Return the GRAPHICS attributes for ``kind`` ("vnc" or "spice"); empty if not requested.

    Raises:
        ValueError: a setting such as ``--vnc-password`` was given without its flag, ``--vnc``.
    """
    flag = f"--{kind}"
    settings = attributes(
        given, PASSWD=f"{flag}-password", LISTEN=f"{flag}-listen", KEYMAP=f"{flag}-keymap"
    )
    if flag in given:
        address = {"LISTEN": _EVERY_ADDRESS} if settings.get("PASSWD") else {}
        return {"TYPE": kind, **address, **settings}
    if settings:
        raise ValueError(f"The options {flag}-* need {flag}.")
    return {}


def _context(given: Given) -> dict[str, str]:
    """Return the CONTEXT variables from ``--context``, ``--ssh`` and the related options."""
    typed = Template.parse(f"CONTEXT=[{given.get('--context', '')}]")
    if len(typed) != 1:
        raise ValueError("Expected A=1,B=2 after --context. Put values with ] in double quotes.")
    return dict(typed.vector("CONTEXT") or {}) | attributes(
        given,
        SSH_PUBLIC_KEY="--ssh",
        NETWORK="--net_context",
        FILES_DS="--files_ds",
        INIT_SCRIPTS="--init",
        START_SCRIPT_BASE64="--startscript",
        REPORT_READY="--report_ready",
    )

"""Checks how a host is installed: versions, groups, qemu.conf and AppArmor confinement."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from posixpath import dirname
from xml.etree import ElementTree as ET

from oned.agent.facets.health import Account, Libvirt, Setup
from oned.agent.protocol import oldest, requirements
from oned.agent.protocol.checks import Identity

QEMU_CONF = requirements.QEMU_CONF

PROGRAMS = {"setpriv": "util-linux", "tar": "GNU tar", "cp": "GNU coreutils"}
"""A program of each package whose version or origin matters."""

_SETTING = re.compile(r"""^[ \t]*(\w+)[ \t]*=[ \t]*(?:"([^"]*)"|'([^']*)'|(\w+))""", re.MULTILINE)


def programs(versions: Mapping[str, str]) -> Iterator[str]:
    """Yield findings if util-linux is too old, or if tar or cp is not GNU's.

    ``versions`` has the first line of ``--version`` for each key of ``PROGRAMS``.
    """
    yield from _too_old(oldest.UTIL_LINUX, _version("util-linux ", versions["setpriv"]))
    for program in ("tar", "cp"):
        if versions[program] and PROGRAMS[program] not in versions[program]:
            yield f"{program} is not from {PROGRAMS[program]}, so copies may fail. Install that"


def restic(version: str) -> Iterator[str]:
    """Yield a finding if ``version``, the output of ``restic version``, names an old one."""
    for finding in _too_old(oldest.RESTIC, _version("restic ", version)):
        yield f"{finding}, or it cannot open the repositories that a newer one has created"


def hypervisor(setup: Setup, role: str, location: str, linked: Sequence[str] = ()) -> Iterator[str]:
    """Yield the findings about a host that runs VMs.

    ``role`` is its VM_MAD, and ``location`` the directory of its datastores. ``linked`` has the
    directories to which links among them lead.
    """
    yield from _groups(setup.account, role)
    if setup.is_selinux_enforcing:
        yield requirements.SELINUX_ENFORCES
    if setup.libvirt:
        yield from _too_old(oldest.LIBVIRT, libvirt_version(setup.libvirt.versions))
        yield from _too_old(oldest.QEMU, _qemu_version(setup.libvirt.versions))
        yield from _ownership(setup, setup.libvirt)
        yield from _confinement(setup, setup.libvirt, [location, *linked])


def skipped(setup: Setup) -> Iterator[str]:
    """Yield a description of each check that cannot be made on this host, with the reason."""
    if setup.libvirt is None:
        yield "versions, qemu.conf and confinement, because libvirt does not answer"
    elif setup.qemu_conf is None:
        modes = {dirname(QEMU_CONF): "g+x"} if setup.is_etc_closed else {}
        modes[QEMU_CONF] = "640"
        changes = "".join(f" && sudo chmod {mode} {path}" for path, mode in modes.items())
        yield (
            f"dynamic_ownership, because {setup.account.name} cannot read {QEMU_CONF}. Run on the"
            f" host: sudo chgrp {setup.account.group} {' '.join(modes)}{changes}"
        )
    if setup.libvirt and _model(setup.libvirt) == "selinux":
        yield "SELinux, with which OneZone was never run"


def can_run(libvirt: Libvirt | None, role: str) -> bool:
    """Return True if libvirt answers, and offers the domain type of the VM_MAD ``role``."""
    capabilities = ET.fromstring(libvirt.capabilities if libvirt else "<none/>")  # noqa: S314
    return any(it.get("type") == role for it in capabilities.iterfind("guest/arch/domain"))


def identity(hostname: str, libvirt: Libvirt) -> Identity:
    """Return the host's UUID, name, QEMU version and security driver, for comparing hosts."""
    return Identity(
        uuid=_host(libvirt).findtext("uuid", ""),
        hostname=hostname,
        qemu=list(_qemu_version(libvirt.versions)),
        confinement=_model(libvirt),
    )


def libvirt_version(versions: str) -> tuple[int, ...]:
    """Return (major, minor) from the output of ``virsh version --daemon``, or () if absent."""
    return _version("daemon: ", versions)


def _qemu_version(versions: str) -> tuple[int, ...]:
    """Return QEMU's (major, minor) from the output of ``virsh version --daemon``, or ()."""
    return _version("hypervisor: QEMU ", versions)


def settings(qemu_conf: str) -> dict[str, str]:
    """Return the scalar settings of qemu.conf.

    As in libvirt, the first of a repeated one counts.
    """
    return {name: "".join(forms) for name, *forms in reversed(_SETTING.findall(qemu_conf))}


def _groups(account: Account, role: str) -> Iterator[str]:
    """Yield a finding for each needed group that the account will lose at its next login.

    A group that it lacks already is not reported, because a host may grant the access in another
    way.
    """
    for group, roles in requirements.GROUPS.items():
        if role in roles and group in account.groups - account.next_groups:
            yield (
                f"{account.name} is no longer in the group {group}, so VMs will fail after its next"
                f" login. Run on the host: sudo usermod -aG {group} {account.name}"
            )


def _ownership(setup: Setup, libvirt: Libvirt) -> Iterator[str]:
    """Yield a finding if QEMU does not run as the agent's user and group, or has dynamic ownership.

    Dynamic ownership is checked only if qemu.conf is readable.
    """
    account = setup.account
    restart = f"sudo systemctl restart {libvirt.unit}"
    wanted = requirements.qemu_settings(account.name, account.group, account.uid, account.gid)
    lines = {name: requirements.qemu_line(name, forms[0]) for name, forms in wanted.items()}
    label = _host(libvirt).findtext("secmodel[model='dac']/baselabel")
    is_other_user = label not in (None, f"+{account.uid}:+{account.gid}")
    if setup.qemu_conf is None:
        wrong = list(wanted) if is_other_user else []
    else:
        configured = settings(setup.qemu_conf)
        wrong = [name for name, forms in wanted.items() if configured.get(name) not in forms]
    if wrong:
        added = " ".join(f"'{lines[name]}'" for name in wrong)
        yield (
            f"{QEMU_CONF} needs {', '.join(lines[name] for name in wrong)}. Otherwise QEMU and"
            f" {account.name} cannot open each other's files. Run on the host:"
            f" sudo sed -i -E '/^\\s*({'|'.join(wrong)})\\s*=/d' {QEMU_CONF}"
            f" && printf '\\n%s' {added} '' | sudo tee -a {QEMU_CONF} && {restart}"
        )
    elif is_other_user:
        yield (
            f"libvirt has not read the user and group in {QEMU_CONF}, so guests cannot open their"
            f" disks. Run on the host: {restart}"
        )


def _confinement(setup: Setup, libvirt: Libvirt, places: Sequence[str]) -> Iterator[str]:
    """Yield findings if AppArmor is active but does not confine guests, or has harmful rules.

    A rule is harmful if it grants or denies all guests the datastores in one of ``places``.
    """
    if not setup.has_apparmor:
        return
    if _model(libvirt) != "apparmor":
        yield (
            "AppArmor does not confine guests, so one that escapes from QEMU reaches all others."
            f" Run on the host: sudo sed -i -E '/^\\s*security_driver\\s*=/d' {QEMU_CONF}"
            f" && sudo systemctl restart apparmor {libvirt.unit}"
        )
        return
    for path, text in setup.guest_rules.items():
        for number, line in enumerate(text.splitlines(), 1):
            if effect := next(filter(None, (_effect(line, it) for it in places)), ""):
                yield (
                    f"The AppArmor rule in line {number} of {path} {effect}. Only VMs that"
                    " OpenNebula started need a rule there, until they are adopted."
                    f" Run on the host: sudo sed -i '{number}s/^/# /' {path}"
                )


def _effect(rule: str, location: str) -> str:
    """Return a phrase for a finding if an AppArmor rule grants or denies guests an entire
    datastore, or else "".

    ``location`` is the directory of one datastore, or of all.
    """
    words = rule.partition("#")[0].replace('"', "").split()
    tree, stars, rest = next((it for it in words if it.startswith("/")), "").partition("**")
    is_above = f"{location}/".startswith(tree)
    is_datastore = re.fullmatch(rf"{re.escape(location)}/[\d*]+/", tree)
    if not stars or rest not in ("", ",") or not (is_above or is_datastore):
        return ""
    return "keeps guests from their disks" if "deny" in words else "opens all disks to each guest"


def _host(libvirt: Libvirt) -> ET.Element:
    """Return the ``<host>`` element of libvirt's capabilities, or an empty one."""
    host = ET.fromstring(libvirt.capabilities).find("host")  # noqa: S314 (written by libvirt)
    return ET.Element("host") if host is None else host


def _model(libvirt: Libvirt) -> str:
    """Return libvirt's security driver, such as ``apparmor``, or "" if it has none besides DAC."""
    models = (it.text or "" for it in _host(libvirt).iterfind("secmodel/model"))
    return next((it for it in models if it not in ("dac", "none")), "")


def _version(before: str, text: str) -> tuple[int, ...]:
    """Return the (major, minor) that follows the pattern ``before`` in ``text``, or ()."""
    match = re.search(rf"{before}(\d+)\.(\d+)", text)
    return tuple(map(int, match.groups())) if match else ()


def _too_old(least: oldest.Oldest, version: tuple[int, ...]) -> Iterator[str]:
    """Yield a finding if a program's version is known, and below ``least``."""
    if version and version < least.version:
        yield f"{least._replace(version=version)} is too old. Upgrade it to {least.number} or later"

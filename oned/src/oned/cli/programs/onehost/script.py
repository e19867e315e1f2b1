"""Builds the shell script that prepares a host, from ``oned.agent.protocol.requirements``.

Each step has a test, and changes the host only if that fails. So the script can be repeated, and
with ``--plan`` it lists what it would do. Each line of its output is ``KIND: TEXT``:

- ``change``: a step that is needed.
- ``note``: what the script leaves to the administrator.
- ``key``: one of the host's SSH host keys.
- ``driver``: ``kvm`` or ``qemu``.
- ``next``: the command that follows.

It must never touch the host's interfaces or firewall, or stop a guest.
"""

import textwrap
from collections.abc import Iterator
from shlex import quote
from typing import NamedTuple

from oned.agent.protocol import requirements, tpm_setup
from oned.agent.protocol.requirements import BRIDGE_MODULE, HOME, QEMU_CONF, USER, USER_ID

_RESTART_DUE = "/run/onezone-restart-libvirt"
"""Exists from a change of qemu.conf until libvirt has read it, also after an interruption."""
_MODULES = "/etc/modules-load.d/onezone.conf"

_BEGINNING = rf"""
set -eu
umask 022
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C

fail() {{ echo "$*" >&2; exit 1; }}
note() {{ echo "note: $*"; }}
# Announces a change, and succeeds if it is to be made now.
change() {{ echo "change: $*"; [ -z "$only_plan" ]; }}
has() {{ command -v "$1" > /dev/null; }}
has_user() {{ getent passwd {USER} > /dev/null; }}
as_user() {{ has_user && runuser -u {USER} -- "$@"; }}
user_home() {{ getent passwd {USER} | cut -d: -f6; }}
has_line() {{ grep -qsxF -- "$2" "$1"; }}
is_running() {{ systemctl --quiet is-active "$@" 2> /dev/null; }}
is_enabled() {{ systemctl --quiet is-enabled "$@" 2> /dev/null; }}
# Writes to a file, so that a lost SSH connection does not interrupt a package manager.
quietly() {{
    "$@" > "$work/log" 2>&1 9>&- || {{ tail -n 15 "$work/log" >&2; fail "This has failed: $*"; }}
}}
is_installed() {{
    if [ "$manager" = apt ]; then
        dpkg-query --show --showformat '${{db:Status-Status}}\n' "$1" | grep -qx installed
    else
        rpm --query --quiet --whatprovides "$1"
    fi 2> /dev/null
}}
install_packages() {{
    if [ "$manager" = apt ]; then
        export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
        apt-get update > "$work/log" 2>&1 || note 'apt-get update has failed; using the old lists'
        quietly apt-get install --yes --no-install-recommends --no-remove \
            -o DPkg::Lock::Timeout=600 -o DPkg::Options::=--force-confold "$@"
    else
        quietly dnf install --assumeyes "$@"
    fi
}}
"""

_FOR_LIBVIRT = rf"""
virsh() {{ timeout 300 env virsh --quiet --connect qemu:///system "$@" 2> /dev/null; }}
# Starting the other of the two daemons would stop this one.
daemon() {{
    for state in is_running is_enabled; do
        for unit in virtqemud libvirtd; do
            if $state $unit.socket || $state $unit.service; then echo $unit; return; fi
        done
    done
    if has virtqemud && [ ! -L /etc/systemd/system/virtqemud.socket ]; then
        echo virtqemud
    else
        echo libvirtd
    fi
}}
# As in libvirt, the first of a repeated setting counts.
is_set() {{
    value=$(sed -nE "s/^\s*$1\s*=\s*[\"']?([^\"'#[:space:]]*).*/\1/p" {QEMU_CONF} 2> /dev/null |
        head -n 1)
    shift
    for allowed; do [ "$value" != "$allowed" ] || return 0; done
    return 1
}}
runs_guests_as_user() {{
    has_user && virsh capabilities | grep -qF ">+$(id -u {USER}):+$(id -g {USER})</baselabel>"
}}
filters_bridges() {{
    [ "$(cat /proc/sys/net/bridge/bridge-nf-call-ip*tables 2> /dev/null | tr -d '\n')" = 11 ]
}}
# A cautious guess. libvirt's own rules concern only its bridges.
may_drop_forwarded() {{
    rules=$(nft list ruleset; iptables-save; ip6tables-save; iptables-legacy-save; true)
    echo "$rules" | grep -qE 'hook (forward|prerouting)|^:FORWARD' &&
        echo "$rules" | grep -v virbr | grep -qiwE 'drop|reject'
}} 2> /dev/null
"""

_PRECONDITIONS = rf"""
case "$*" in
    '') only_plan= ;;
    --plan) only_plan=yes ;;
    *) fail 'The only option is --plan, which lists the changes without making them.' ;;
esac
[ "$(id -u)" = 0 ] || fail 'Run this as root.'
[ -d /run/systemd/system ] || fail 'A host needs systemd.'
if [ -e /etc/debian_version ] && has apt-get; then
    manager=apt
elif has dnf; then
    manager=dnf
else
    fail "This system has neither apt nor dnf. 'onezone manual host-setup' lists what to set up."
fi
if has_user; then
    case $(getent passwd {USER}) in
        */nologin | */false) fail '{USER} cannot log in. Run: usermod --shell /bin/bash {USER}' ;;
    esac
    [ "$(id -u {USER})" = {USER_ID} ] ||
        note "{USER} has the ID $(id -u {USER}). Hosts that share files need the same one"
elif getent passwd {USER_ID} > /dev/null ||
    {{ ! getent group {USER} && getent group {USER_ID}; }} > /dev/null; then
    fail 'Another user or group has the ID {USER_ID}.' \
        'Create {USER} yourself, with the same ID on all hosts and the home {HOME}.'
fi
"""

_LOCK = r"""
cd /
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
if [ -z "$only_plan" ]; then
    exec 9> /run/onezone-prepare.lock
    flock --wait 1200 9 || fail 'Another run of this script has not finished.'
fi
"""

_FOREIGN_GUESTS = f"""
if [ -n "$(virsh list --all --name)" ] && ! runs_guests_as_user; then
    fail 'libvirt has guests that do not run as {USER}, and would lose access to their disks.' \\
        'Move them away, or set the user and group in {QEMU_CONF} and restart libvirt yourself.'
fi
has_default_network=$(ls /etc/libvirt/qemu/networks/default.xml 2> /dev/null || true)
"""

_ENDING = f"""
if sshd -T 2> /dev/null | grep -E '^allow(users|groups) ' > "$work/allowed" &&
    ! grep -qw {USER} "$work/allowed"; then
    note 'sshd has AllowUsers or AllowGroups. If these do not cover {USER}, add it'
fi
for file in /etc/ssh/ssh_host_*_key.pub; do
    [ ! -e "$file" ] || echo "key: $(cut -d' ' -f1,2 "$file")"
done
if [ -e /dev/kvm ]; then echo 'driver: kvm'; else echo 'driver: qemu'; fi
key=/etc/ssh/ssh_host_ed25519_key.pub
[ ! -e $key ] ||
    echo "next: onehost trust NAME --fingerprint $(ssh-keygen -l -f $key | cut -d' ' -f2)"
"""


class _Step(NamedTuple):
    """A requirement as shell code: unless ``is_met`` succeeds, ``title`` is shown and ``fix`` runs.

    ``title`` is put between double quotes.
    """

    title: str
    is_met: str
    fix: str

    def __str__(self) -> str:
        return (
            f'\nif ! {{ {self.is_met}; }} &&\n    change "{self.title}"\n'
            f"then\n{_indented(self.fix)}\nfi\n"
        )


def build_script(zone_key: str, *, is_storage: bool = False, weakens_selinux: bool = False) -> str:
    """Return the script that prepares a host, or with ``is_storage`` one that only stores images.

    ``zone_key`` is the public key with which the zone logs in. The script has no secret. Without
    ``weakens_selinux``, it refuses a hypervisor that enforces SELinux, before any change.
    """
    if is_storage:
        parts = [_PRECONDITIONS, _LOCK, *_packages(is_storage=True), *_account(zone_key), _LABEL]
    else:
        parts = [
            *(_PRECONDITIONS, _FOREIGN_GUESTS, _LOCK),
            _WEAKEN_SELINUX if weakens_selinux else _REFUSE_SELINUX,
            *_packages(is_storage=False),
            *(*_account(zone_key), *_privileges(), *_libvirt(), *_confinement(), _BRIDGES),
        ]
    return (
        "#!/bin/sh\n"
        f"# Prepares a {'storage ' * is_storage}host for OneZone. Run it as root, at any time."
        "\n# With --plan, it only lists what it would change."
        f"{_BEGINNING}{'' if is_storage else _FOR_LIBVIRT}\n"
        # A function: a script that is cut short does nothing, and no program reads the rest of it.
        f"main() {{\n{_indented(''.join(map(str, [*parts, _ENDING])))}\n}}\n\n"
        'main "$@" < /dev/null\n'
    )


def _packages(*, is_storage: bool) -> Iterator[_Step | str]:
    """Yield the steps that install the missing packages, and start sshd."""
    wanted = [it for it in requirements.PACKAGES if it.for_storage or not is_storage]
    lists = [
        f"{manager}:{machine or '*'}) wanted="
        + quote(" ".join(getattr(it, manager) for it in wanted if it.machine in ("", machine)))
        + " ;;"
        for manager in ("apt", "dnf")
        for machine in sorted({it.machine for it in wanted}, reverse=True)
    ]
    yield f'\ncase "$manager:$(uname -m)" in\n{_indented(chr(10).join(lists))}\nesac\n'
    yield (
        'set --\nfor package in $wanted; do is_installed "$package" || set -- "$@" "$package"; done'
    )
    yield _Step("install $*", "[ $# = 0 ]", 'install_packages "$@"')
    yield _Step(
        "start sshd",
        "is_running ssh.service ssh.socket sshd.service sshd.socket",
        'if [ "$manager" = apt ]; then sshd=ssh; else sshd=sshd; fi\n'
        'quietly systemctl enable --now "$sshd"',
    )


def _account(zone_key: str) -> Iterator[_Step]:
    """Yield the steps that create the user and its directories, and let the zone log in."""
    yield _Step(
        f"create the user {USER}, with the ID {USER_ID} and the home {HOME}",
        "has_user",
        # No password matches '*'. The default, '!', is a locked account for an sshd without PAM.
        f"getent group {USER} > /dev/null || groupadd --gid {USER_ID} {USER}\n"
        f"quietly useradd --uid {USER_ID} --gid {USER} --home-dir {HOME} --no-create-home \\\n"
        f"    --shell /bin/bash --password '*' {USER}",
    )
    for directory in (HOME, f"{HOME}/datastores"):
        yield _Step(
            f"give {USER} the directory {directory}",
            f"as_user test -w {directory}",
            f"mkdir -p {directory}\nchown --no-dereference {USER}: {directory}",
        )
    key = quote(zone_key)
    file = '"$(user_home)/.ssh/authorized_keys"'
    yield _Step(
        f"let the zone log in as {USER}",
        f"as_user grep -qsE \"^([^#].* )?$(echo {key} | sed 's/+/[+]/g')( |$)\" {file}",
        'as_user mkdir -p -m 700 "$(user_home)/.ssh"\n'
        f"printf '\\n%s onezone\\n' {key} |\n"
        f"    (umask 077 && as_user tee -a {file} > /dev/null)",
    )


def _privileges() -> Iterator[_Step]:
    """Yield the steps that add the user's groups and sudo rules."""
    for group in requirements.GROUPS:
        warning = ", which lets it become root" if group == "libvirt" else ""
        yield _Step(
            f"add {USER} to the group {group}{warning}",
            f"id -nG {USER} 2> /dev/null | tr ' ' '\\n' | grep -qx {group}",
            f"groupadd --force --system {group}\nusermod --append --groups {group} {USER}",
        )
    for rule in requirements.SUDO_RULES:
        yield _Step(
            f"add a sudo rule for {rule.purpose}: {rule.commands}",
            f"has_line {rule.path} {quote(rule.line)}",
            f'{{ grep -s "" {rule.path} || true; echo {quote(rule.line)}; }} > "$work/rule"\n'
            'quietly visudo --check --file "$work/rule"\n'
            f'install -m 440 "$work/rule" {rule.path}',
        )


def _libvirt() -> Iterator[_Step | str]:
    """Yield the steps that start and configure libvirt. Its restart leaves guests running."""
    yield _Step(
        "start libvirt, also at boot",
        'virsh version > /dev/null && is_enabled "$(daemon).socket" "$(daemon).service"',
        'if [ "$(daemon)" = virtqemud ]; then\n'
        "    quietly systemctl enable --now virtqemud.socket virtsecretd.socket \\\n"
        "        virtnodedevd.socket virtproxyd.socket virtlogd.socket\n"
        "else\n"
        "    quietly systemctl enable --now libvirtd.service\n"
        "fi",
    )
    yield (
        "\n# Ubuntu's package starts a network, which would give the host another address.\n"
        'if [ -z "$only_plan$has_default_network" ]; then\n'
        "    virsh net-autostart --disable default > /dev/null || true\n"
        "    virsh net-destroy default > /dev/null || true\n"
        "fi\n"
    )
    yield (
        f"\nuid={USER_ID} gid={USER_ID} group={USER}\n"
        f"! has_user || {{ uid=$(id -u {USER}); gid=$(id -g {USER}); group=$(id -gn {USER}); }}\n"
    )
    settings = requirements.qemu_settings(USER, "$group", "$uid", "$gid")
    tests = {
        name: f"is_set {name} " + " ".join(f'"{value}"' for value in values)
        for name, values in settings.items()
    }
    for name, values in settings.items():
        line = requirements.qemu_line(name, values[0]).replace('"', r"\"")
        yield _Step(
            f"set {line} in {QEMU_CONF}",
            tests[name],
            f"touch {_RESTART_DUE}\n"
            f"sed -i --follow-symlinks -E 's/^\\s*{name}\\s*=/#&/' {QEMU_CONF}\n"
            f"printf '\\n%s\\n' \"{line}\" >> {QEMU_CONF}",
        )
    yield _Step(
        "restart libvirt; guests keep running",
        f"[ ! -e {_RESTART_DUE} ] && {' && '.join(tests.values())} &&\n    runs_guests_as_user",
        'quietly systemctl restart "$(daemon).service"\n'
        f"runs_guests_as_user || fail 'libvirt does not run guests as {USER}.' \\\n"
        '    "See: journalctl -u $(daemon)"\n'
        f"rm -f {_RESTART_DUE}",
    )
    folder = QEMU_CONF.rpartition("/")[0]
    yield _Step(
        f"let {USER} read {QEMU_CONF}",
        f"as_user test -r {QEMU_CONF}",
        f'as_user test -x {folder} || {{ chgrp "$gid" {folder}; chmod g+x {folder}; }}\n'
        f'chgrp "$gid" {QEMU_CONF}\nchmod g+r {QEMU_CONF}',
    )


_IS_PERMISSIVE = (
    "! has_line /sys/fs/selinux/enforce 1 && ! has_line /etc/selinux/config SELINUX=enforcing"
)
_REFUSE_SELINUX = f"""
{{ {_IS_PERMISSIVE}; }} ||
    fail 'SELinux is enforcing, now or from the next boot, and OneZone has no policy for it.' \\
        'With --selinux-permissive, onehost prepare makes the whole host permissive.' \\
        'Nothing then confines a guest that escapes from QEMU.'
"""
_WEAKEN_SELINUX = _Step(
    "WEAKEN THE HOST: make SELinux permissive. Nothing then confines a guest that escapes",
    _IS_PERMISSIVE,
    "! has_line /sys/fs/selinux/enforce 1 || " + "\n".join(requirements.MAKE_PERMISSIVE),
)


def _confinement() -> Iterator[_Step]:
    """Yield the step for Ubuntu's AppArmor profile of swtpm."""
    rules = tpm_setup.LOCAL_RULES
    yield _Step(
        f"let swtpm keep the state of guests' TPMs, in {rules}",
        f"[ ! -e {tpm_setup.PROFILE} ] || has_line {rules} {quote(tpm_setup.RULES[-1])}",
        f"printf '%s\\n' {' '.join(map(quote, ('', *tpm_setup.RULES)))} >> {rules}\n"
        "[ ! -d /sys/kernel/security/apparmor ] ||\n"
        f"    quietly apparmor_parser --replace {tpm_setup.PROFILE}",
    )


_LABEL = _Step(
    "label the zone's key for SELinux",
    "[ ! -e /sys/fs/selinux/enforce ] ||\n"
    '    stat -c %C "$(user_home)/.ssh/authorized_keys" 2> /dev/null | grep -q ssh_home_t',
    'chcon -R -t ssh_home_t "$(user_home)/.ssh"',
)

_BRIDGES = f"""
if is_running firewalld; then
    note 'firewalld stays as it is, and may block VXLAN. See "Open firewalld"'
fi
if filters_bridges && grep -qsx {BRIDGE_MODULE} /etc/modules /etc/modules-load.d/*.conf; then
    :
elif ! filters_bridges && [ -d /proc/sys/net/bridge ]; then
    note 'net.bridge.bridge-nf-call-iptables and -ip6tables stay off. Security groups need them'
elif ! filters_bridges && may_drop_forwarded; then
    note 'with {BRIDGE_MODULE}, the firewall might cut off guests, so it is not loaded.' \\
        'Filtered networks need it: onehost check says what to do'
elif change 'load {BRIDGE_MODULE} for security groups, also at boot'; then
    if filters_bridges || modprobe {BRIDGE_MODULE}; then
        mkdir -p /etc/modules-load.d
        printf '\\n%s\\n' {BRIDGE_MODULE} >> {_MODULES}
    else
        note 'the kernel lacks {BRIDGE_MODULE}, which security groups need'
    fi
fi
"""


def _indented(code: str) -> str:
    return textwrap.indent(code.strip("\n"), "    ")

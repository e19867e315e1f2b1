"""The libvirt version and AppArmor rules that a host needs to emulate TPMs.

The agent and the survey of hosts before a zone's activation share these, to give the same advice.
"""

from __future__ import annotations

LIBVIRT_MIN = (9, 0)
"""The first version that connects a guest to an swtpm that libvirt did not start."""

SOCKETS = "/var/lib/one/.tpm"
"""The directory with a link to each emulator's socket, and its lock."""

PROFILE = "/etc/apparmor.d/usr.bin.swtpm"
LOCAL_RULES = "/etc/apparmor.d/local/usr.bin.swtpm"
DISABLED_PROFILE = "/etc/apparmor.d/disable/usr.bin.swtpm"

RULES = (
    "owner /var/lib/libvirt/qemu/domain-one-*/monitor.sock rwk,",
    f"owner {SOCKETS}/* rwk,",
    "owner /**/{.lock,tpm2-00.*,TMP2-00.*} rwk,",
)
"""The AppArmor rules for swtpm.

State files are allowed by name, because a datastore may be a link to anywhere, and holds disks too.
"""

_QUOTED = " ".join(f"'{it}'" for it in RULES)
ALLOW = (
    f"Run on the host: printf '%s\\n' {_QUOTED} | sudo tee -a {LOCAL_RULES}"
    f" && sudo apparmor_parser -r {PROFILE}"
)


def too_old(libvirt: tuple[int, ...]) -> str:
    """Return an error message if libvirt is too old for TPMs; "" if it is not, or is unknown."""
    if not libvirt or libvirt >= LIBVIRT_MIN:
        return ""
    has, needs = (".".join(map(str, it)) for it in (libvirt, LIBVIRT_MIN))
    return f"libvirt {has} is too old for that. Upgrade it to {needs} or later"

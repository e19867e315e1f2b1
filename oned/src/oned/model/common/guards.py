"""Declares the attributes that an update keeps if it omits them, and restores them.

A *guard attribute* protects something, such as a second factor or a spoofing filter. It ends only
when an update names it, for example with an empty value. Secrets that the caller cannot read are
kept in the same way, because a client could not send them back, and so are the ``GENERATED``
values.

Some attributes are left out on purpose. GROUP_DN, OIDC_GROUP, SAFE_DIRS and VM_USE_OPERATIONS grant
access, so omitting them must revoke it. RESTRICTED_DIRS and KEEP_LAST have safe defaults. So do a
group's views and an image's DEV_PREFIX. Bandwidth limits protect neither access nor data.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace

from oned.base.errors import TemplateError
from oned.config.kinds import HA_POLICY
from oned.model.access.acl import ObjectType
from oned.model.access.callers import Caller
from oned.model.accounts import preferences
from oned.model.accounts import second_factors as factors
from oned.model.accounts.disclosure import MASK, TOKEN_PASSWORD
from oned.model.calls.call import Call
from oned.model.common import former_defaults, restrictions
from oned.template import Template, Vector, types


@dataclass(frozen=True, slots=True)
class Update:
    """The template of the object ``oid`` before and after an update, its syntax and its mode."""

    caller: Caller
    oid: int
    old: Template
    new: Template
    default_umask: int = 0
    was_xml: bool = False
    is_append: bool = False

    def stored(self, path: str) -> str:
        """Return the old value of ``NAME`` or ``VECTOR/ITEM``, or "" if there is none."""
        values = restrictions.values(self.old, path)
        return next((value for value in values if isinstance(value, str)), "")


@dataclass(frozen=True, slots=True)
class Guard:
    """An attribute that an update keeps if it omits it.

    Attributes:
        path: ``NAME`` or ``VECTOR/ITEM``.
        applies: is given the update and the path, and returns False if the stored value protects
            nothing, or if the omission is how a known client removes it.
        companions: attributes that it needs in order to work. They are kept with it.
        is_quiet: it is kept without a warning, because clients routinely omit it.
        placeholder: a value that stands for the stored one, because that is hidden.
        only_warns: returns True for an update that may remove it by omission, with a warning.
    """

    path: str
    applies: Callable[[Update, str], bool] = lambda _update, _path: True
    companions: tuple[str, ...] = ()
    is_quiet: bool = False
    placeholder: str | None = None
    only_warns: Callable[[Update], bool] = lambda _update: False


def keep(
    call: Call,
    guards: Iterable[Guard],
    oid: int,
    old: Template,
    new: Template,
    *,
    was_xml: bool = False,
    is_append: bool = False,
) -> None:
    """Copy the ``guards`` that ``new`` omits from ``old``, and add warnings to the call's reply."""
    for guard in guards:
        if guard.path.partition("/")[0] not in old:
            continue
        update = Update(call.caller, oid, old, new, call.config.default_umask, was_xml, is_append)
        if guard.only_warns(update):
            if restore(replace(update, new=new.copy()), guard):
                call.warn(f"{guard.path} was omitted, and is removed")
        elif restore(update, guard) and not guard.is_quiet:
            name = guard.path.rpartition("/")[2]
            call.warn(
                f'{guard.path} is kept, although it was omitted. To remove it, set {name} = ""'
            )


def restore(update: Update, guard: Guard) -> bool:
    """Copy a guard to ``update.new`` if that omits it, or has its placeholder.

    Returns True if an omitted guard was restored.
    """
    if not (stored := update.stored(guard.path)):
        return False
    values = restrictions.values(update.new, guard.path)
    if values and values[0] == guard.placeholder:
        _set(update.new, guard.path, stored)
    if any(isinstance(value, str) for value in values) or not guard.applies(update, guard.path):
        return False
    _set(update.new, guard.path, stored)
    for name in guard.companions:
        if name not in update.new and name in update.old:
            update.new.set(name, update.old.values(name)[0])
    return True


def _set(template: Template, path: str, text: str) -> None:
    """Set ``NAME`` or ``VECTOR/ITEM`` in a template, creating the vector if needed."""
    name, _, item = path.partition("/")
    template.set(name, Vector({**(template.vector(name) or {}), item: text}) if item else text)


def _is_on(update: Update, path: str) -> bool:
    """Return True unless the stored value is a spelling of NO."""
    return not types.is_off(update.stored(path))


def _is_factor_dropped(update: Update, path: str) -> bool:
    """Return True if the item holds a second factor, and this is not Sunstone removing it."""
    name = path.partition("/")[0]
    return factors.is_factor(update.stored(path)) and not _is_sunstones_removal(update, name)


def _is_sunstones_removal(update: Update, name: str) -> bool:
    """Return True if the update is Sunstone's request to remove the factor in vector ``name``.

    Sunstone acts through a service account, and sends the vector's other items back as text. It
    does not quote them, so a value such as LABELS loses its own quotes. Its settings pages send
    XML, which may lack the factor only because the page is outdated.
    """
    if update.was_xml or not update.caller.service or not _changes_only(update, name):
        return False
    before, after = _preferences(update.old, name), _preferences(update.new, name)
    unquoted = ", ".join(f"{key}={text}" for key, text in before.items())
    try:
        return after == before or after == _preferences(
            Template.parse(f"{name}=[{unquoted}]"), name
        )
    except TemplateError:
        return False


def _preferences(template: Template, name: str) -> dict[str, str]:
    """Return the items of Sunstone's vector ``name``, except for its second factors."""
    items = (template.vector(name) or {}).items()
    return {key: text for key, text in items if key not in factors.SUNSTONE_ITEMS}


def _is_strict_umask_dropped(update: Update, path: str) -> bool:
    """Return True if the umask denies a right that the default grants, and this is no reset.

    OpenNebula's ``oneuser umask`` resets it by sending the rest of the template back unchanged.
    """
    default = update.default_umask
    umask = preferences.umask(update.old, default)
    is_sent_back = TOKEN_PASSWORD in update.new and not update.is_append
    is_reset = is_sent_back and _changes_only(update, path)
    return bool(umask & ~default) and not is_reset


def _changes_only(update: Update, name: str) -> bool:
    """Return True if all attributes other than ``name`` are the same before and after."""
    others = {*update.old.names(), *update.new.names()} - {name}
    return all(update.old.values(other) == update.new.values(other) for other in others)


def _untags(update: Update, _path: str) -> bool:
    """Return True if an administrator leaves an Open vSwitch network without any VLAN tags.

    Its ports would join the untagged network. The same update is refused for other users.
    """
    is_switch = update.old.get("VN_MAD") == update.new.get("VN_MAD") == "ovswitch"
    names_tags = "AUTOMATIC_VLAN_ID" in update.new or bool(update.new.get("VLAN_TAGGED_ID"))
    return update.caller.is_admin and is_switch and not names_tags


def _opens_console(update: Update, _path: str) -> bool:
    """Return True if a console remains, and the update does not name RANDOM_PASSWD."""
    graphics = update.new.vector("GRAPHICS") or Vector()
    has_console = graphics.get("TYPE", "").upper() not in ("", "NONE")
    return has_console and "RANDOM_PASSWD" not in graphics


def _is_random_password_dropped(update: Update, path: str) -> bool:
    """Return True if RANDOM_PASSWD was on, and a console remains that has no PASSWD instead."""
    graphics = update.new.vector("GRAPHICS") or Vector()
    return _is_on(update, path) and _opens_console(update, path) and not graphics.get("PASSWD")


def _has_fixed_port(update: Update) -> bool:
    """Return True if the console has a PORT.

    Terraform then reads RANDOM_PASSWD back. It turns that off by omitting it, so it would never
    converge if the item were kept.
    """
    return any(restrictions.values(update.new, "GRAPHICS/PORT"))


def _can_boot_securely(update: Update, path: str) -> bool:
    """Return True if Secure Boot is on, and the VM keeps its firmware and a suitable machine."""
    system = update.new.vector("OS") or Vector()
    machine = system.get("MACHINE", "")
    return (
        _is_on(update, path)
        and system.get("FIRMWARE", "").upper() == update.stored("OS/FIRMWARE").upper() != ""
        and ("q35" in machine or machine in ("", update.stored("OS/MACHINE")))
    )


def _is_other_tenant(update: Update, _path: str) -> bool:
    """Return True if the caller is neither an administrator nor the updated user."""
    return not update.caller.is_admin and update.caller.uid != update.oid


_FILTERS = (Guard("FILTER_IP_SPOOFING", _is_on), Guard("FILTER_MAC_SPOOFING", _is_on))
_NETWORK = (Guard("EXPLICIT_ACCESS", _is_on), *_FILTERS, Guard("VLAN_ID", _untags))
_ADMIN_OPERATIONS = Guard("VM_ADMIN_OPERATIONS")
_HOST_FAILURE = (
    Guard("HA_POLICY", lambda update, path: bool(HA_POLICY.read(update.stored(path), ""))),
    Guard("HA_BLOCKLIST", lambda update, path: not _is_on(update, path)),  # Never run twice.
)
_CONSOLE_PASSWORD = Guard("GRAPHICS/PASSWD", _opens_console)
_FENCE_DEVICE = ("FENCE_IP", "FENCE_USERNAME", "FENCE_PASSWORD", "FENCE_OPTIONS")

USER_SECRETS = (
    Guard(TOKEN_PASSWORD, _is_other_tenant, is_quiet=True),
    *(
        Guard(path, lambda _update, _path: False, is_quiet=True, placeholder=MASK)
        for path in factors.SUNSTONE_SECRET_PATHS
    ),
)
"""What ``disclosure`` hides. It is restored first, so that other guards compare real values."""

GENERATED: Mapping[ObjectType, tuple[str, ...]] = {
    ObjectType.USER: (TOKEN_PASSWORD, "ADOPTED"),
    ObjectType.GROUP: ("ADOPTED",),
    ObjectType.ZONE: ("ENDPOINT",),
    ObjectType.VROUTER: ("TEMPLATE_ID",),
    ObjectType.NET: (former_defaults.ATTRIBUTE, "FORMER_GATEWAY_IP"),
    ObjectType.SECGROUP: (former_defaults.ATTRIBUTE,),
    ObjectType.IMAGE: (
        *("SAVED_VM_ID", "SAVED_DISK_ID", "SAVED_IMAGE_ID", "FROM_BACKUP_DS"),
        *("FROM_APP", "FROM_APP_NAME", "FROM_APP_MD5"),
    ),
}
"""Values that the zone writes into a template once, and cannot recompute. Every update keeps them.

Values that the zone refreshes, such as a host's ARCH or FENCE_STATE, need no entry.
"""

_PROTECTING: Mapping[ObjectType, tuple[Guard, ...]] = {
    ObjectType.USER: (
        *USER_SECRETS,
        Guard("UMASK", _is_strict_umask_dropped),
        *(Guard(path, _is_factor_dropped) for path in factors.SUNSTONE_PATHS),
        _ADMIN_OPERATIONS,
    ),
    ObjectType.GROUP: (
        Guard(factors.REQUIRED, _is_on),
        Guard(preferences.USER_QUOTA, lambda update, _: preferences.user_quota(update.old) >= 0),
        _ADMIN_OPERATIONS,
    ),
    ObjectType.NET: (*_NETWORK, Guard("SECURITY_GROUPS", is_quiet=True), Guard("GATEWAY_TO")),
    ObjectType.VNTEMPLATE: _NETWORK,
    ObjectType.HOST: (Guard("FENCE_AGENT", companions=_FENCE_DEVICE),),
    ObjectType.CLUSTER: _HOST_FAILURE,
    ObjectType.VM: _HOST_FAILURE,
    ObjectType.TEMPLATE: (
        _CONSOLE_PASSWORD,
        Guard("GRAPHICS/RANDOM_PASSWD", _is_random_password_dropped, only_warns=_has_fixed_port),
    ),
    ObjectType.IMAGE: (Guard("READONLY", _is_on), Guard("PERSISTENT_TYPE")),
    ObjectType.MARKETPLACE: (
        Guard("ACCESS_KEY_ID", is_quiet=True),
        Guard("SECRET_ACCESS_KEY", is_quiet=True),
    ),
}

BY_TYPE: Mapping[ObjectType, tuple[Guard, ...]] = {
    kind: (
        *_PROTECTING.get(kind, ()),
        *(Guard(it, is_quiet=True) for it in GENERATED.get(kind, ())),
    )
    for kind in {**_PROTECTING, **GENERATED}
}
"""The guards of each resource's method ``update``.

Generated values come last, because other guards look at whether the client has sent them.
"""

OF_MACHINE = (
    _CONSOLE_PASSWORD,
    Guard("OS/FIRMWARE_SECURE", _can_boot_securely),
)
"""The guards of ``one.vm.updateconf``."""


def of_range(*, is_untagged: bool) -> list[Guard]:
    """Return the guards of ``one.vn.update_ar``.

    Args:
        is_untagged: without a VLAN_ID, the range's ports would join the untagged network.
    """
    guards = [*_FILTERS, Guard("SECURITY_GROUPS")]
    if is_untagged:
        guards.append(Guard("VLAN_ID", lambda update, _: update.caller.is_admin))
    return guards

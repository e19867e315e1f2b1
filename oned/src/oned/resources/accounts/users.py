"""``one.user.*``: creates users, and changes their credentials."""

from oned.model.access.acl import ObjectType
from oned.model.access.callers import ONEADMIN, USERS_GROUP
from oned.model.access.permissions import Right
from oned.model.accounts import denials, disclosure, passwords, preferences
from oned.model.accounts import quotas as quota_state
from oned.model.accounts.groups import Group
from oned.model.accounts.users import (
    CORE_DRIVER,
    LDAP_DRIVER,
    OIDC_DRIVER,
    WORKING_DRIVERS,
    User,
    stored_password,
)
from oned.model.calls.access import create, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft, save
from oned.model.calls.failures import action_error, internal_error
from oned.model.calls.registry import Parameter, Registry, Type, boolean, integer, string
from oned.model.common import dependents, quotas, verbs
from oned.model.common.dependents import Dependency
from oned.model.common.quotas import Limits
from oned.model.common.resource import Resource, at_most
from oned.model.pools import names
from oned.resources.accounts import credential_rules, memberships, revocations, second_factors
from oned.template import types

PASSWORD_CHANGE = frozenset({CORE_DRIVER, "ssh", LDAP_DRIVER, "saml"})
"""Drivers whose users may change their own password (AUTH_MAD_CONF)."""

_DRIVER = types.Choice(
    *sorted(PASSWORD_CHANGE), OIDC_DRIVER, "public", "x509", "server_cipher", "server_x509"
)
"""The known drivers. "Core" must not count as another one: its password would not be hashed."""

_AUTH_WARNING = "AUTH_WARNING"

_ASK_ANOTHER = "Ask another administrator."

_NAME = names.NAME_LENGTH_MAX

BODY_MAX = 256 * 1024
"""Characters in a user's body, which is read for each of the user's calls."""


def _delete_blocker(call: Call, user: User) -> str | None:
    """Return why a user cannot be deleted (it is oneadmin or the caller), or None."""
    if user.oid == ONEADMIN:
        return "oneadmin cannot be deleted."
    return f"This is your own account. {_ASK_ANOTHER}" if user.oid == call.caller.uid else None


def _leave_groups(draft: Draft, user: User) -> None:
    """Remove a deleted user from all its groups."""
    for gid in sorted(user.groups):
        if group := Group.load(draft.call.reader, gid):
            draft.update(group).remove_user(user.oid)


def _readable(call: Call, oid: int, body: str) -> str:
    """Return a user's XML as the caller may see it, with this zone's revocations applied.

    The read is audited if it shows another user's credentials.
    """
    if credentials := disclosure.audited_credentials(call.caller, oid, body):
        call.reveal(credentials)
    return disclosure.shown(call.caller, oid, denials.body_with(call.reader, oid, body))


RESOURCE: Resource[User] = Resource(
    noun="user",
    model=User,
    verbs=("info", "list", "update", "delete"),
    schema=preferences.USER,
    delete_right=Right.ADMIN,
    self_id=lambda call: call.caller.uid,
    delete_blocker=_delete_blocker,
    cascade=_leave_groups,
    before_update=second_factors.check_change,
    quota=at_most(BODY_MAX),
    show=_readable,
    side_table=Limits(quota_state.USERS),
)
dependents.declare(
    Dependency(
        User,
        ObjectType.GROUP,
        lambda _call, group: group.users,
        "Group {oid} is not empty. It has {used}. Move its users to other groups first.",
    )
)


def register(registry: Registry) -> None:
    registry.write(
        "one.user.allocate",
        _allocate,
        *(string("username"), string("password", secret=True), string("auth_driver", most=_NAME)),
        Parameter("group_ids", Type.INTEGERS, default=()),
        at_master=True,
        rights=verbs.needed(Right.CREATE, User.KIND),
        summary="Create a user",
    )
    registry.write(
        "one.user.passwd",
        _passwd,
        *(integer("id"), string("password", secret=True)),
        at_master=True,
        rights=verbs.needed(Right.MANAGE, User.KIND),
        summary="Change a user's password",
    )
    registry.write(
        "one.user.chauth",
        _chauth,
        *(integer("id"), string("driver", most=_NAME), string("password", secret=True)),
        at_master=True,
        rights=verbs.needed(Right.ADMIN, User.KIND),
        summary="Change a user's authentication driver, and its password unless that is empty",
    )
    registry.write(
        "one.user.enable",
        _enable,
        *(integer("id"), boolean("enable")),
        at_master=True,
        prepare=revocations.new_stamp,
        rights=verbs.needed(Right.ADMIN, User.KIND),
        summary="Let a user log in, or no longer",
    )
    verbs.register(registry, RESOURCE)
    quotas.register(registry, RESOURCE, quota_state.USERS)


def _allocate(call: Call, name: str, password: str, driver: str, group_ids: tuple[int, ...]) -> int:
    """Create a user in the groups ``group_ids``, and return the user's ID.

    The first group is the primary one. Without ``group_ids``, the user joins the caller's group, or
    the group ``users`` if the caller's group is oneadmin.
    """
    caller = call.caller
    driver = _DRIVER.canonical(driver) or CORE_DRIVER
    wanted = [create(User.KIND)]
    for gid in dict.fromkeys(group_ids):
        group = call.load(Group, gid)
        if gid != caller.gid:
            wanted.append(needs(Right.MANAGE, group, Group.KIND))
    call.authorize(*wanted)
    if driver == LDAP_DRIVER:  # the directory has the password
        password = password or "-"
    if fault := _password_fault(call, driver, password):
        raise internal_error(f"{fault}.", attribute="PASSWORD")
    if flaw := names.check_name(name, also_forbidden=" "):
        raise internal_error(f"{flaw}.", attribute="NAME", reason=flaw.reason)
    verbs.check_free_name(call, RESOURCE, name)
    gids = group_ids or (USERS_GROUP if caller.gid == ONEADMIN else caller.gid,)
    members = [call.load(Group, gid) for gid in sorted(set(gids))]
    for group in members:
        memberships.check_room(call, group)
    user = User(
        gid=gids[0],
        gname=next(group.name for group in members if group.oid == gids[0]),
        name=name,
        groups=set(gids),
        password=stored_password(driver, password),
        driver=driver,
    )
    user.template.set(disclosure.TOKEN_PASSWORD, call.fresh)
    _note_login(user)
    with Draft(call) as draft:
        user.uid = oid = draft.insert(user).oid
        for group in members:
            draft.update(group).users.add(oid)
    return oid


def _note_login(user: User) -> None:
    """Set AUTH_WARNING in the user's template if its driver is unsupported, else remove it.

    The warning goes there because a failed login must not reveal its cause. Such users are not
    refused, since they can log in with a token or through a service.
    """
    if user.driver in WORKING_DRIVERS:
        user.template.remove(_AUTH_WARNING)
    else:
        user.template.set(
            _AUTH_WARNING,
            "This authentication driver is not supported yet. The user can log in only with a"
            " token: oneuser token-create",
        )


def _passwd(call: Call, oid: int, password: str) -> int:
    """Change the password of user ``oid``, and return ``oid``.

    A new password ends the user's console logins. If the user's authentication driver is not in
    ``PASSWORD_CHANGE``, only administrators may change the password.
    """
    user = call.load_authorized(User, oid, Right.MANAGE)
    credential_rules.require_lasting_session(call, oid, "password")
    if user.driver not in PASSWORD_CHANGE and not call.caller.is_admin:
        raise action_error(f"Password for driver {user.driver} cannot be changed.")
    _set_password(call, user, password)
    save(call, user)
    return oid


def _password_fault(call: Call, driver: str, password: str) -> str | None:
    """Return why a new password is invalid for this driver, or None.

    Other drivers than ``core`` store a key or an identity, which has no spaces. Only a secret has a
    minimum length.
    """
    if driver != CORE_DRIVER and " " in password:
        return "Invalid password, character ' ' is not allowed"
    is_secret = driver in (CORE_DRIVER, "server_cipher")
    return names.check_password(password, call.config.min_password_length if is_secret else 1)


def _set_password(call: Call, user: User, password: str) -> None:
    """Validate a password, and set it in ``user``, which is not saved here."""
    fault = _password_fault(call, user.driver, password)
    if fault:
        raise action_error(fault, attribute="PASSWORD")
    user.set_password(password)


def _chauth(call: Call, oid: int, driver: str, password: str) -> int:
    """Change a user's authentication driver, and its password unless empty. Return ``oid``."""
    user = call.load_authorized(User, oid, Right.ADMIN)
    credential_rules.require_lasting_session(call, oid, "password or driver")
    user.driver = _DRIVER.canonical(driver) or CORE_DRIVER
    _note_login(user)
    if password:
        _set_password(call, user, password)
    elif user.driver == "server_cipher" and passwords.is_slow_hash(user.password):
        call.warn(
            "This service cannot log in yet, because a protected password is no key. Set one:"
            f" oneuser passwd {oid} --sha256"
        )
    save(call, user)
    return oid


def _enable(call: Call, oid: int, enable: bool, *, prepared: str = "") -> int:
    """Enable a user, or disable it and revoke its tokens. Return ``oid``.

    Refuses oneadmin, and to disable the caller.
    ``prepared`` is the revocation's ID, if a federation's slave zone has forwarded the call.
    """
    user = call.load_authorized(User, oid, Right.ADMIN)
    if oid == ONEADMIN:
        raise action_error("Cannot enable/disable oneadmin user")
    if oid == call.caller.uid and not enable:
        raise action_error(f"You cannot disable your own account. {_ASK_ANOTHER}")
    if enable:
        with Draft(call) as draft:
            revocations.enable(draft, user)
    else:
        revocations.revoke(call, user, denials.ACCOUNT, prepared)
    return oid

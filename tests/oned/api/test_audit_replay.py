"""Replaying the trail gives every user's groups and rights, whichever methods have changed them.

The replay begins with the accounts of a new zone. From then on it reads only audit records.
"""

import json
import random
from dataclasses import replace

import msgspec
import pytest

from oned.model.access.callers import SERVER
from oned.model.access.rules import Rules
from oned.model.accounts import quotas, second_factors
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.failures import Failure
from oned.model.calls.registry import Method, Type
from oned.model.tables import repairs
from oned.resources.accounts import directory_users, provider_users, suspensions
from oned.resources.accounts.vdcs.model import Vdc
from oned.resources.documents import Document
from oned.resources.zone import audit
from oned.resources.zone.credentials import admin_reset

NOUNS = ("user", "group", "acl", "vdc", "userquota", "groupquota")
"""All write methods of these are taken from the registry."""
OTHERS = (
    *("cluster.allocate", "cluster.delete", "zone.setbody"),
    *("document.allocate", "document.chmod", "document.chown", "document.delete"),
)
SUSPEND = Method.internal("suspend", lambda *arguments: suspensions.suspend(*arguments) or "")
ROUNDS_MIN, ROUNDS_MAX = 8, 40
ATTRIBUTES = ("OIDC_GROUP", "GROUP_DN", "REQUIRE_SECOND_FACTOR", "VM_USE_OPERATIONS")
VALUES = {
    **dict.fromkeys(("host_id", "datastore_id", "vnet_id"), (-10,)),
    **dict.fromkeys(("driver", "auth_driver"), ("core", "core", "core", "public")),
    "zone_id": [0],
    "password": ["hush-one", "hush-two"],
    "token": [""],
    "valid_period": [600],
    "egid": [-1],
    "login_id": ["1700000000-0000000000000000"],
    "secret": ["HUSH" * 8],
    "recovery_digests": [second_factors.digest("hush")],
    "code": ["hush"],
    "rights": ["1", "3", "7"],
    "zone": ["", "400000000"],
    "quota_template": ["VM=[VMS=1]", "VM=[VMS=2]", "VM=[VMS=-1]"],
    "template": [
        *("OIDC_GROUP=staff", 'GROUP_DN="cn=staff"', "VM_USE_OPERATIONS=reboot"),
        *("REQUIRE_SECOND_FACTOR=YES", "REQUIRE_SECOND_FACTOR=NO", "RULE=[ID=7, SCOPE=ANY]"),
    ],
}
"""The arguments by parameter name. A new method with another text parameter needs a line here."""


def ids(database, noun):
    table = "acl" if noun == "acl" else f"{noun}_pool"
    return [oid for (oid,) in database.rows(f"SELECT oid FROM {table} ORDER BY oid")]


def stored_rights(database):
    """Return the rights in the tables, as a set of (type, ID, name, value)."""
    rights = set()

    def add(noun, oid, **values):
        for name, value in values.items():
            members = value if isinstance(value, set) else {value}
            rights.update((noun, oid, name, member) for member in members if member != "")

    def vm_limit(limits):
        return (limits or quotas.Quotas()).limits.get("VM", {}).get("", {}).get("VMS", "")

    for noun, model, holder in (("user", User, quotas.USERS), ("group", Group, quotas.GROUPS)):
        add("zone", 0, **{f"default_{noun}_quota/VM/VMS": vm_limit(holder.load_defaults(database))})
        for account in model.load_all(database, ids(database, noun)):
            oid = account.oid
            add(noun, oid, **{name: account.template.get(name) for name in ATTRIBUTES})
            add(noun, oid, **{"quota/VM/VMS": vm_limit(holder.load(database, oid))})
            if model is User:
                add(noun, oid, groups=account.groups, group=account.gid, driver=account.driver)
                add(noun, oid, enabled=account.enabled, second_factor=bool(account.factor.secret))
            else:
                add(noun, oid, users=set(account.users), admins=account.admins)
    for vdc in Vdc.load_all(database, ids(database, "vdc")):
        add("vdc", vdc.oid, groups=set(vdc.groups))
    for rule in Rules.read(database, zone_id=0).rules:
        add("acl", rule.oid, rule=str(rule))
    for document in Document.load_all(database, ids(database, "document")):
        mode = f"{document.permissions.mode:03o}"
        add("document", document.oid, owner=document.uid, group=document.gid, permissions=mode)
    return rights


OF_ACCOUNTS = {*ATTRIBUTES, "quota/VM/VMS"}
REPLAYED = {
    "user": {*OF_ACCOUNTS, "groups", "group", "driver", "enabled", "second_factor"},
    "group": {*OF_ACCOUNTS, "users", "admins"},
    "zone": {"default_user_quota/VM/VMS", "default_group_quota/VM/VMS"},
    "vdc": {"groups"},
    "acl": {"rule"},
    "document": {"owner", "group", "permissions"},
}


def replay(rights, record):
    """Apply a record to ``rights``. Each old value must be there, and each new one must not."""
    for change in record.get("changes", ()):
        subject = change["type"], change["id"]
        for name in change.get("values", {}).keys() & REPLAYED.get(change["type"], ()):
            for side, value in change["values"][name].items():
                for member in value if isinstance(value, list) else [value]:
                    right = (*subject, name, member["id"] if isinstance(member, dict) else member)
                    assert (right in rights) == (side in ("old", "removed")), record
                    rights ^= {right}
        match change:
            case {"type": "document", "event": "created"}:
                rights |= {(*subject, "owner", record["uid"]), (*subject, "group", record["gid"])}
            case {"type": "document", "event": "deleted"}:
                rights -= {right for right in rights if right[:2] == subject}


def random_call(rng, database, method):
    """Return a caller and arguments with which the method may well succeed."""
    user = User.load(database, rng.choice(ids(database, "user")))
    gids = frozenset(rng.choices(ids(database, "group"), k=2))
    name = f"name{rng.randrange(12)}"
    if method is provider_users.SYNCHRONIZE:
        name = f"person{rng.randrange(2)}"
        return SERVER, [msgspec.json.encode(provider_users.Person(name, name, gids)).decode()]
    if method is directory_users.SYNCHRONIZE:
        roles = rng.choice((None, gids, frozenset()))
        account = directory_users.Account(f"entry{rng.randrange(2)}", "uid=x", gids, roles)
        return SERVER, [msgspec.json.encode(account).decode()]
    if method is admin_reset.RESET:
        return SERVER, ["zone-0", "oneadmin", "hush-three", rng.random() < 0.5]
    if method is SUSPEND:
        return SERVER, [user.oid, user.name]
    administrator = replace(SERVER, via="api" if method.name == "one.user.login" else "console")
    if method.name in ("one.user.enrollfactor", "one.user.spendcode"):  # oneadmin cannot enrol.
        administrator = replace(administrator, uid=user.oid, uname=user.name)
    if method.name == "one.zone.setbody":
        digest = repairs.digest([user.body()])
        user.template.set("VM_USE_OPERATIONS", "hold")
        return administrator, ["user", user.oid, digest, user.body()]
    noun = method.name.split(".")[1]
    values = VALUES | {
        "name": [name],
        "username": [user.name if method.name == "one.user.login" else name],
        "template": [f"NAME={name} {text}" for text in VALUES["template"]],
        "group_ids": [tuple(sorted(gids))],
        "user_id": [user.oid],
        "group_id": [*sorted(gids), user.gid],
        "cluster_id": ids(database, "cluster"),
        "user": [f"1{user.oid:08x}", f"2{user.gid:08x}", "400000000"],
        "resource": ["1400000000", f"12{user.gid:08x}", f"101{user.oid:08x}"],
    }
    if "quota" not in noun:
        values["id"] = ids(database, noun) or [0]
    if method.name.endswith("admin"):
        values["id"] = sorted(user.groups)
    numbers = {Type.INT: (0, 1), Type.BOOLEAN: (False, True)}
    arguments = [
        rng.choice(values.get(parameter.name) or numbers[parameter.type])
        for parameter in method.parameters
    ]
    return administrator, method.bind(arguments)


@pytest.mark.parametrize("seed", [1, 2, 3])
async def test_the_trail_rebuilds_all_groups_and_rights(server, database, seed):
    rng = random.Random(seed)
    registry = server.internals.registry
    names = [name for name in registry.names() if name.split(".")[1] in NOUNS]
    methods = [method for method in map(registry.get, names) if method.writes]
    methods += [registry.get(f"one.{name}") for name in OTHERS]
    methods += [provider_users.SYNCHRONIZE, directory_users.SYNCHRONIZE, SUSPEND, admin_reset.RESET]
    methods += [method for method in methods if method.name.endswith(".allocate")]
    unused = {method.name for method in methods}
    rights = stored_rights(database)
    cursor = 0
    for number in range(ROUNDS_MAX):
        calls = methods + [method for method in methods if method.name in unused] * 3 * number
        for method in rng.sample(calls, len(calls)):
            caller, arguments = random_call(rng, database, method)
            applied = database.applied
            try:
                await server.changes.carry_out(method, arguments, caller, lambda who=caller: who)
            except Failure:
                continue
            if database.applied > applied:
                unused.discard(method.name)
            page = server.changes.read(audit._page, str(cursor), -1, "", -1, "", "")
            assert "hush" not in page.lower()
            for record in map(json.loads, page.split("\n")[1:]):
                replay(rights, record)
                cursor = record["id"]
        assert rights == stored_rights(database)
        if not unused and number >= ROUNDS_MIN:
            break
    assert not unused, "these methods have never changed anything"

"""Checks that objects refer only to objects that exist, and that those list them in return.

A ``Link`` describes one such relation. For example, an image (the source) names its datastore (the
target), which must list the image.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from oned.fsck.content import Content
from oned.fsck.findings import Finding, Rows
from oned.fsck.objects import (
    APP,
    CLUSTER,
    DATASTORE,
    DISK,
    GROUP,
    HOOK,
    HOST,
    IMAGE,
    MARKET,
    NETWORK,
    ROUTER,
    USER,
    VDC,
    VM,
    Key,
    Object,
)
from oned.model.tables.repairs import Delete, Fix, Put, Rewrite, SetMember, SetText

REFERENCES = "object_references"
IMAGE_VMS = "IMAGE/VMS"


class Link(NamedTuple):
    """Objects of ``source`` name objects of ``target``, which list them.

    Attributes:
        named_in: the element that has an ID or a list of them, or a function that finds the IDs.
        relation: the path of the list in the target's XML.
        has_rows: the list is stored in ``object_references``, apart from old members.
        may_dangle: whether an object's target may be deleted first.
        fallback: the target to name instead of one that does not exist.
    """

    source: str
    named_in: str | Callable[[Object], Iterable[int]]
    target: str
    relation: str
    has_rows: bool = True
    may_dangle: Callable[[Object], bool] = lambda _: False
    fallback: int | None = None

    def targets(self, of: Object) -> set[int]:
        """Return the IDs of the targets that the source object ``of`` refers to."""
        if callable(self.named_in):
            return set(self.named_in(of))
        return ({of.number(self.named_in, -1)} | of.ids(self.named_in)) - {-1}


def _images(vm: Object) -> Iterator[int]:
    """Yield the IDs of the images that a VM uses as disks or files."""
    devices = vm.each(DISK, "TEMPLATE/FILE_IMAGE")
    return (device.number("IMAGE_ID") for device in devices if "IMAGE_ID" in device)


def _router(vm: Object) -> set[int]:
    """Return a set with the ID of the VM's virtual router, or an empty set."""
    return {vm.first("TEMPLATE").number("VROUTER_ID", -1)} - {-1}


def _groups(user: Object) -> set[int]:
    """Return the IDs of a user's primary and secondary groups."""
    return user.ids("GROUPS") | {user.number("GID")}


def _is_locked(app: Object) -> bool:
    """Whether an app is LOCKED, in which case its file may be undergoing deletion."""
    return app.text("STATE") == "2"


def is_backup(image: Object) -> bool:
    return image.text("TYPE") == "6"


_IMAGE_VMS = Link(VM, _images, IMAGE, IMAGE_VMS)
_CLONES = Link(IMAGE, "CLONING_ID", IMAGE, "IMAGE/CLONES", has_rows=False, fallback=-1)
_LINKS = (
    _IMAGE_VMS,
    _CLONES,
    Link(VM, _router, ROUTER, "VROUTER/VMS", has_rows=False, may_dangle=lambda _: True),
    Link(IMAGE, "DATASTORE_ID", DATASTORE, "DATASTORE/IMAGES"),
    Link(HOST, "CLUSTER_ID", CLUSTER, "CLUSTER/HOSTS", fallback=0),
    Link(DATASTORE, "CLUSTERS", CLUSTER, "CLUSTER/DATASTORES"),
    Link(NETWORK, "CLUSTERS", CLUSTER, "CLUSTER/VNETS"),
    Link(USER, _groups, GROUP, "GROUP/USERS", may_dangle=lambda _: True),
    Link(APP, "MARKETPLACE_ID", MARKET, "MARKETPLACE/MARKETPLACEAPPS", may_dangle=_is_locked),
)

_NAMES = (
    ("UID", "UNAME", USER),
    ("GID", "GNAME", GROUP),
    ("CLUSTER_ID", "CLUSTER", CLUSTER),
    ("DATASTORE_ID", "DATASTORE", DATASTORE),
    ("MARKETPLACE_ID", "MARKETPLACE", MARKET),
)
"""An element with an ID, the one that repeats that object's name, and its table."""

_OWNED_ROWS = (
    ("image_tpms", "image", IMAGE),
    ("image_variables", "image", IMAGE),
    ("cluster_plans", "cluster_id", CLUSTER),
    ("plan_actions", "cluster_id", CLUSTER),
    ("group_quotas", "group_oid", GROUP),
    ("group_vlans", "group_oid", GROUP),
    ("user_quotas", "user_oid", USER),
    ("hook_log", "hook", HOOK),
    ("vdc_grants", "group_id", GROUP),
    ("vdc_grants", "vdc_id", VDC),
)

_READY = 1
_USED = 2
_CLONE = 6
_USED_PERSISTENT = 8
_USERS_GROUP = 1


def check(content: Content) -> Iterator[Finding]:
    """Yield findings for broken references, wrong image states, stale names and orphaned rows."""
    stored = defaultdict[str, set[tuple[int, int]]](set)
    for relation, owner, member in content.scan(REFERENCES):
        stored[relation].add((owner, member))
    for link in _LINKS:
        yield from _check_link(content, link, stored[link.relation])
    yield from _check_vdcs(content, stored["VDC/GROUPS"])
    for check_more in (_check_accounts, _check_image_states, _check_names):
        yield from check_more(content)
    for table, column, pool in _OWNED_ROWS:
        yield from content.orphans(table, column, pool)


def _pairs(content: Content, link: Link) -> set[tuple[int, int]]:
    """Return (target ID, source ID) for every reference that the link's source objects make."""
    sources = content.pools[link.source].values()
    return {(target, source.oid) for source in sources for target in link.targets(source)}


def _check_link(content: Content, link: Link, rows: set[tuple[int, int]]) -> Iterator[Finding]:
    """Yield findings for references to missing targets, and for wrong lists of sources.

    ``link.may_dangle`` may allow a missing target. ``rows`` has the link's (target ID, source ID)
    pairs from the table ``object_references``.
    """
    targets = content.pools[link.target]
    path = link.relation.partition("/")[2]
    inline = {(oid, member) for oid, target in targets.items() for member in target.ids(path)}
    expected = _pairs(content, link)
    if link is _IMAGE_VMS:  # A backup names the VM that was saved, which may be gone.
        expected |= {
            ids for ids in rows | inline if ids[0] in targets and is_backup(targets[ids[0]])
        }
    for pair in sorted(
        expected ^ (rows | inline) | {ids for ids in expected if ids[0] not in targets}
    ):
        owner = Key(link.target, pair[0])
        member = Key(link.source, pair[1])
        row = (link.relation, *pair)
        exists = owner.oid in targets
        rests_on = (member.unchanged, owner.existing if exists else owner.unchanged)
        fixes: list[Fix] = [Delete(REFERENCES, row)] if pair in rows else []
        if pair not in expected:
            if pair in inline:
                fixes.append(SetMember(*owner, path, member.oid, is_listed=False))
            text = f"{owner} lists {member} in {path}, which does not name it"
        elif exists:
            listing = SetMember(*owner, path, member.oid, is_listed=True)
            fixes = [Put(REFERENCES, row) if link.has_rows else listing]
            text = f"{owner} lacks {member} in {path}"
        elif link.may_dangle(content.pools[link.source][member.oid]):
            if not fixes:
                continue
            text = f"{REFERENCES} has a row of {owner}, which does not exist"
        else:
            forgetting = [*_forget(content, link, member, owner.oid)]
            fixes = fixes + forgetting if forgetting else []
            text = f"{member} names {owner}, which does not exist"
        yield Finding(text, tuple(fixes), rests_on)


def _forget(content: Content, link: Link, source: Key, target: int) -> Iterator[Fix]:
    """Yield the fix for a reference from ``source`` to the missing object ``target``.

    An ID in a list is removed, and a single ID is replaced by ``link.fallback``. Yield nothing if
    neither applies, because the source is then of no use without its target.
    """
    if isinstance(link.named_in, str):
        if target in content.pools[source.table][source.oid].ids(link.named_in):
            yield SetMember(*source, link.named_in, target, is_listed=False)
        elif link.fallback is not None:
            yield SetText(*source, link.named_in, str(link.fallback))


def _check_vdcs(content: Content, groups: set[tuple[int, int]]) -> Iterator[Finding]:
    """Yield a finding for each (VDC ID, group ID) pair in which either object is missing."""
    for pair in sorted(groups):
        keys = Key(VDC, pair[0]), Key(GROUP, pair[1])
        for gone in [key for key in keys if key.oid not in content.pools[key.table]][:1]:
            fix = Delete(REFERENCES, ("VDC/GROUPS", *pair))
            text = f"{keys[0]} lists {keys[1]}, but {gone} does not exist"
            yield Finding(text, (fix,), (gone.unchanged,))


def _check_accounts(content: Content) -> Iterator[Finding]:
    """Yield findings for inconsistent group memberships.

    These are a user's group that does not exist, a primary group that is absent from the user's
    GROUPS, and a group administrator who is not a member.
    """
    users = content.pools[USER]
    groups = content.pools[GROUP]
    for user in users.values():
        primary = Key(GROUP, user.number("GID"))
        fix: Fix = SetMember(*user.key, "GROUPS", primary.oid, is_listed=True)
        if primary.oid not in groups:
            fix = SetText(*user.key, "GID", str(_USERS_GROUP))
            text = f"the primary {primary} of {user.key} does not exist"
            yield Finding(text, (fix,), (user.key.unchanged,))
        elif primary.oid not in user.ids("GROUPS"):
            text = f"{user.key} lacks its primary {primary} in GROUPS"
            yield Finding(text, (fix,), (user.key.unchanged, primary.existing))
        for gone in (Key(GROUP, oid) for oid in sorted(user.ids("GROUPS") - groups.keys())):
            fix = SetMember(*user.key, "GROUPS", gone.oid, is_listed=False)
            text = f"{user.key} names {gone}, which does not exist"
            yield Finding(text, (fix,), (user.key.unchanged, gone.unchanged))
    for group in groups.values():
        for admin in (Key(USER, oid) for oid in sorted(group.ids("ADMINS"))):
            if admin.oid not in users or group.oid not in _groups(users[admin.oid]):
                fix = SetMember(*group.key, "ADMINS", admin.oid, is_listed=False)
                text = f"{group.key} has {admin} in ADMINS, who is no member"
                yield Finding(text, (fix,), (admin.unchanged, group.key.existing))


def _check_image_states(content: Content) -> Iterator[Finding]:
    """Yield findings for images whose state or usage counters contradict their actual use."""
    users = dict(_pairs(content, _IMAGE_VMS))
    clones = dict(_pairs(content, _CLONES))
    for oid, image in content.pools[IMAGE].items():
        key = image.key
        state = image.number("STATE")
        expected = _USED if oid in users or oid in clones or image.ids("APP_CLONES") else _READY
        if expected == _USED and image.number("PERSISTENT"):
            expected = _USED_PERSISTENT if oid in users else _CLONE
        is_derived = state in (_READY, _USED, _CLONE, _USED_PERSISTENT) and not is_backup(image)
        if is_derived and state != expected:
            rests_on = [key.unchanged, Rows(REFERENCES, (IMAGE_VMS, oid))]
            rests_on += [Key(VM, users[oid]).unchanged] if oid in users else []
            fix = SetText(*key, "STATE", str(expected))
            yield Finding(f"{key} has STATE {state} instead of {expected}", (fix,), tuple(rests_on))
        for count, *lists in (("RUNNING_VMS", "VMS"), ("CLONING_OPS", "CLONES", "APP_CLONES")):
            if image.number(count) != sum(len(image.ids(tag)) for tag in lists):
                text = f"{count} of {key} is not the number of its {' and '.join(lists)}"
                yield Finding(text, (Rewrite(*key),), (key.existing,))


def _check_names(content: Content) -> Iterator[Finding]:
    """Yield a finding for each outdated copy of another object's name, such as UNAME.

    The name of an object that was deleted may stay.
    """
    for pool in list(content.pools.values()):
        for source in pool.values():
            for id_in, name_in, table in _NAMES:
                named = name_in in source and content.pools[table].get(source.number(id_in, -1))
                if named and (name := named.text("NAME")) != source.text(name_in):
                    yield Finding(
                        f'{source.key} has {name_in} "{source.text(name_in)}" instead of "{name}"',
                        (SetText(*source.key, name_in, name),),
                        (source.key.unchanged, named.key.unchanged),
                    )

"""Console views of the logged-in account, and of users and groups with their quotas."""

import hashlib
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator
from contextlib import suppress

from lxml import etree

from oned import __version__
from oned.console.names import Names
from oned.console.viewer import Viewer
from oned.console.views import summaries
from oned.console.views.base import Json, View, number
from oned.console.views.objects import ObjectView
from oned.console.views.pools import POOLS, QUOTA_TABLES
from oned.model import power_actions
from oned.model.access.permissions import Right
from oned.model.accounts import denials, disclosure, quotas, second_factors, services
from oned.model.accounts.denials import LOGIN_TABLES
from oned.model.accounts.groups import Group
from oned.model.accounts.users import NEVER, NO_EGID, LoginToken, User
from oned.model.calls import access, wording
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.common.lists import ALL, FROM_START, TO_END, Chosen
from oned.model.common.resource import SYSTEM_IDS
from oned.resources import handover
from oned.template import ssh_keys
from oned.transactions.fair_scheduling import pause
from oned.transactions.slicing import finish

KEYS_SHOWN = 100
GROUPS_SHOWN = 100

_SELF = -1
_ALWAYS_SHOWN = ("VMS", "CPU", "MEMORY", "SYSTEM_DISK_SIZE")
_OWNED_TABLES = tuple(it.kind.table for it in handover.RESOURCES)
_PLACES = {"VM": "cluster", "DATASTORE": "datastore", "NETWORK": "vnet", "IMAGE": "image"}


def may_see_zone(viewer: Viewer) -> bool:
    """Return True if the user may call ``one.zone.raftstatus``, and so see the Zone page."""
    with suppress(Failure):
        return bool(viewer.read("one.zone.raftstatus"))
    return False


async def belongings(viewer: Viewer, uid: int) -> list[handover.Owned]:
    """Return the objects that the user ``uid`` owns in this zone.

    This does not check whether ``viewer`` may see them, so do that first.
    """
    return await finish(handover.owned(viewer.call(), uid))


def counted(objects: Iterable[handover.Owned]) -> str:
    """Sum up objects, as in "2 VMs and 1 image"."""
    counts = Counter(wording.noun(it.resource.kind.word) for it in objects)
    phrases = [f"{count} {noun}{'s' if count > 1 else ''}" for noun, count in counts.items()]
    *first, last = phrases or ["nothing"]
    return f"{', '.join(first)} and {last}" if first else last


def token_id(token: LoginToken) -> int:
    """Return the number by which a page names a token. It is no help in guessing the token."""
    facts = (token.serial, token.expires, token.egid, disclosure.abbreviated(token.token))
    return int(hashlib.sha256(ascii(facts).encode()).hexdigest()[:7], 16)


class AccountView(View):
    def stamp(self) -> Hashable:
        """Return a value that changes with the zone table, which has the zone's name."""
        return self.viewer.versions("zone_pool")

    async def read(self) -> Json:
        """Return the user's name, group and zone, and which pages and create buttons they get."""
        viewer = self.viewer
        caller = self.viewer.caller
        call = viewer.call()
        zone = ""
        with suppress(Failure):
            zone_info = viewer.document("one.zone.info", viewer.services.zone_id)
            zone = zone_info.findtext("NAME", "")
        return {
            "user": caller.uname,
            "group": caller.gname,
            "zone": zone,
            "version": __version__,
            "sees_zone": may_see_zone(viewer),
            "sees_hosts": self._sees("hosts", 1),
            "sees_users": self._sees("users", 2) or call.may(access.create(User.KIND)),
            "sees_network_templates": self._sees_network_templates(),
            "has_other_groups": len(caller.groups) > 1,
            "is_admin": caller.is_admin,
            "power_actions": power_actions.describe_all(call.config.shutdown_timeout_seconds),
            "may_create": [
                name for name, pool in POOLS.items() if call.may(access.create(pool.kind))
            ],
        }

    def _sees_network_templates(self) -> bool:
        """Return True if the user sees a template from which to create a private network."""
        chosen: Chosen = self.viewer.read("one.vntemplatepool.info", ALL, FROM_START, TO_END).chosen
        reader = self.viewer.services.database.reader
        return bool(reader.rows(*chosen._replace(page=" LIMIT 1").ids()))

    def _sees(self, pool: str, least: int) -> bool:
        """Return True if the user sees ``least`` or more objects of a pool, or is an admin."""
        viewer = self.viewer
        chosen: Chosen = viewer.read(*POOLS[pool].method).chosen
        rows = viewer.services.database.reader.rows(*chosen._replace(page=f" LIMIT {least}").ids())
        return viewer.caller.is_admin or len(rows) == least


class QuotasView(View):
    """The limits and usage of the user, and of each of their groups that they may see."""

    def stamp(self) -> Hashable:
        """Return a value that changes whenever any quota or its usage does."""
        return self.viewer.versions(*QUOTA_TABLES)

    async def read(self) -> Json:
        """Return the quotas of the user and of their groups, and how many groups are hidden."""
        holders = [self._holder("one.user.info", _SELF)]
        hidden = 0
        for gid in sorted(self.viewer.caller.groups):
            await pause()
            try:
                holders.append(self._holder("one.group.info", gid))
            except Failure:
                hidden += 1
        return {"holders": holders, "hidden": hidden}

    def _holder(self, method: str, oid: int) -> Json:
        """Read a user or group with ``method``, and return its kind, name and quota rows."""
        document = self.viewer.document(method, oid)
        rows = list(_quota_rows(Names(self.viewer), document))
        return {"kind": str(document.tag).lower(), "name": document.findtext("NAME"), "rows": rows}


class UserView(ObjectView):
    """A user, without the password and whole tokens. The ID -1 stands for the viewer."""

    KIND = User.KIND
    RIGHT = Right.ADMIN

    def stamp(self) -> Hashable:
        """Return a value that changes with accounts, quotas, and any owned objects shown."""
        owned = _OWNED_TABLES if self.query.id != _SELF else ()
        return self.viewer.versions(*LOGIN_TABLES, *QUOTA_TABLES, *owned)

    async def details(self) -> Json:
        """Return the user's summary, groups, keys, tokens, second factor, quotas and objects."""
        user = self.viewer.document("one.user.info", self.query.id)
        lines = ssh_keys.lines(user.findtext("TEMPLATE/SSH_PUBLIC_KEY") or "")
        keys = [ssh_keys.read(it) or ssh_keys.Key("", "", "") for it in lines[:KEYS_SHOWN]]
        call = self.viewer.call()
        stored = call.load(User, int(user.findtext("ID", "")))
        denials.add_to(call.reader, stored)
        may_manage = call.may(access.needs(Right.MANAGE, stored, User.KIND))
        factor = {
            "has_one": second_factors.has_one(stored),
            "is_required": second_factors.is_required(call.reader, stored),
            "recovery_codes": len(stored.factor.recovery) if stored.factor.secret else None,
        }
        return summaries.user_row(user) | {
            "other_groups": len(user.findall("GROUPS/ID")) - 1,
            "keys": [key._asdict() for key in keys],
            "second_factor": factor,
            "more_keys": len(lines) - len(keys),
            "quotas": list(_quota_rows(Names(self.viewer), user)),
            "is_service": stored.name == services.NAME,
            "is_suspended": stored.is_suspended,
            "is_own": stored.oid == self.viewer.uid,
            "groups": self._groups(call, stored, may_manage=may_manage),
            "tokens": self._tokens(stored, user) if may_manage else None,
            "owns": await self._owns(stored) if may_manage and self.query.id != _SELF else None,
        }

    def _groups(self, call: Call, user: User, *, may_manage: bool) -> list[Json]:
        """Return the user's first groups, the primary one first.

        ``may_leave`` says whether the viewer may remove the user from a group.
        """
        gids = [user.gid, *sorted(user.groups - {user.gid})][:GROUPS_SHOWN]
        names = Names(self.viewer).labels("group", gids) | {user.gid: user.gname}

        def may_leave(gid: int) -> bool:
            group = call.peek(Group, gid) if may_manage and gid != user.gid else None
            return group is not None and call.may(access.needs(Right.MANAGE, group, Group.KIND))

        return [{"id": gid, "name": names.get(gid), "may_leave": may_leave(gid)} for gid in gids]

    def _tokens(self, user: User, document: etree._Element) -> list[Json]:
        """Describe the user's tokens, those that expire first at the top.

        ``start`` has a token's first characters, if it is long and the API's ``document`` shows
        them to the viewer.
        """
        visible = {it.text for it in document.iterfind("LOGIN_TOKEN/TOKEN")}
        names = Names(self.viewer)
        rows: list[Json] = []
        for token in sorted(user.tokens, key=lambda it: (it.expires == NEVER, it.expires)):
            short = disclosure.abbreviated(token.token)
            is_visible = token.token in visible or short in visible
            gid = None if token.egid == NO_EGID else token.egid
            rows.append(
                {
                    "id": token_id(token),
                    "start": short.removesuffix(disclosure.MASK) if is_visible else "",
                    "expires": None if token.expires == NEVER else token.expires,
                    "gid": gid,
                    "group_name": None if gid is None else names.of("group", gid),
                }
            )
        return rows

    async def _owns(self, user: User) -> list[Json]:
        """Return what ``user`` owns, as one entry for each group that the objects belong to.

        An entry has the group's ID and name, and a text such as "2 VMs and 1 image".
        """
        by_group = defaultdict(list)
        for owned in await belongings(self.viewer, user.oid):
            by_group[owned.gid].append(owned)
        names = Names(self.viewer)
        return [
            {"gid": gid, "name": names.of("group", gid), "objects": counted(by_group[gid])}
            for gid in sorted(by_group)
        ]


class GroupView(ObjectView):
    KIND = Group.KIND
    RIGHT = Right.ADMIN
    JOINED = QUOTA_TABLES

    async def details(self) -> Json:
        """Return the group's summary, quotas, administrators and second-factor requirement."""
        group = self.viewer.document("one.group.info", self.query.id)
        call = self.viewer.call()
        stored = call.load(Group, int(group.findtext("ID", "")))
        return summaries.group_row(group) | {
            "quotas": list(_quota_rows(Names(self.viewer), group)),
            "requires_factor": second_factors.is_required_by(stored.template),
            "admins": sorted(stored.admins),
            "is_system": stored.oid < SYSTEM_IDS,
            "may_add": call.may(access.needs(Right.MANAGE, stored, Group.KIND)),
        }


def _quota_rows(names: Names, holder: etree._Element) -> Iterator[Json]:
    """Yield the limit and usage of each limited metric in a user's or group's XML.

    Default quotas apply where it has none of its own. The basic VM metrics are included even if
    unlimited.
    """
    for section in quotas.SECTIONS:
        path = f"{section.element}/{section.item}"
        own, defaults = (
            {item.findtext(section.key) or "": item for item in holder.iterfind(prefix + path)}
            for prefix in ("", f"DEFAULT_{holder.tag!s}_QUOTAS/")
        )
        ids = [int(key) for key in {*own, *defaults} if key.isdecimal()]
        places = names.labels(_PLACES[section.item], ids)
        for key in sorted({*own, *defaults, *([""] if section.item == "VM" else [])}):
            for metric in section.limits:
                limit = _limit(metric, own.get(key), defaults.get(key))
                is_basic = section.item == "VM" and not key and metric in _ALWAYS_SHOWN
                if limit is not None or is_basic:
                    used = own[key].findtext(f"{metric}_USED") if key in own else ""
                    place = places.get(int(key)) if key.isdecimal() else None
                    row = {"item": section.item, "key": key, "metric": metric, "limit": limit}
                    yield row | {"used": number(used) or 0, "place": place}


def _limit(metric: str, *items: etree._Element | None) -> float | None:
    """Return the quota limit for ``metric``, or None if it is unlimited or not set.

    ``items`` are quota elements in order of precedence. One is skipped if it is None, lacks the
    metric, or says to use the default.
    """
    for item in items:
        limit = None if item is None else number(item.findtext(metric))
        if limit is not None and limit != int(quotas.USE_DEFAULT):
            return limit if limit >= 0 else None
    return None

"""Who the user is and which pages they get; users and groups with their quotas."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from contextlib import suppress

from lxml import etree

from oned import __version__
from oned.console import ssh_keys
from oned.console.viewer import Viewer
from oned.console.views import summaries
from oned.console.views.base import Json, View, number, numbers
from oned.console.views.objects import ObjectView
from oned.console.views.pools import POOLS, QUOTA_TABLES
from oned.model.access.permissions import Right
from oned.model.accounts import quotas, second_factors
from oned.model.accounts.denials import LOGIN_TABLES
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls import access
from oned.model.calls.failures import Failure
from oned.model.common.lists import Chosen
from oned.transactions.fair_scheduling import pause

KEYS_SHOWN = 100

_SELF = -1
_ALWAYS_SHOWN = ("VMS", "CPU", "MEMORY", "SYSTEM_DISK_SIZE")


def may_see_zone(viewer: Viewer) -> bool:
    with suppress(Failure):
        return bool(viewer.read("one.zone.raftstatus"))
    return False


class AccountView(View):
    def stamp(self) -> Hashable:
        return self.viewer.versions("zone_pool")

    async def read(self) -> Json:
        viewer, caller = self.viewer, self.viewer.caller
        call, zone = viewer.call(), ""
        with suppress(Failure):
            found = viewer.document("one.zone.info", viewer.services.zone_id)
            zone = found.findtext("NAME", "")
        return {
            "user": caller.uname,
            "group": caller.gname,
            "zone": zone,
            "version": __version__,
            "sees_zone": may_see_zone(viewer),
            "sees_hosts": self._sees("hosts", 1),
            "sees_users": self._sees("users", 2),
            "is_admin": caller.is_admin,
            "may_create": [
                name
                for name, pool in POOLS.items()
                if not access.refusal(caller, access.create(pool.kind), call.rules)
            ],
        }

    def _sees(self, pool: str, least: int) -> bool:
        viewer = self.viewer
        chosen: Chosen = viewer.read(*POOLS[pool].method).chosen
        found = viewer.services.database.reader.rows(*chosen._replace(page=f" LIMIT {least}").ids())
        return viewer.caller.is_admin or len(found) == least


class QuotasView(View):
    """The limits and usage of the user, and of each of their groups that they may see."""

    def stamp(self) -> Hashable:
        return self.viewer.versions(*QUOTA_TABLES)

    async def read(self) -> Json:
        holders, hidden = [self._holder("one.user.info", _SELF)], 0
        for gid in sorted(self.viewer.caller.groups):
            await pause()
            try:
                holders.append(self._holder("one.group.info", gid))
            except Failure:
                hidden += 1
        return {"holders": holders, "hidden": hidden}

    def _holder(self, method: str, oid: int) -> Json:
        found = self.viewer.document(method, oid)
        rows = list(_quota_rows(found))
        return {"kind": str(found.tag).lower(), "name": found.findtext("NAME"), "rows": rows}


class UserView(ObjectView):
    """A user, without password and tokens. The ID -1 stands for the viewer."""

    KIND, RIGHT = User.KIND, Right.ADMIN

    def stamp(self) -> Hashable:
        return self.viewer.versions(*LOGIN_TABLES, *QUOTA_TABLES)

    async def details(self) -> Json:
        user = self.viewer.document("one.user.info", self.query.id)
        lines = ssh_keys.lines(user.findtext("TEMPLATE/SSH_PUBLIC_KEY") or "")
        keys = [ssh_keys.read(it) or ssh_keys.Key("", "", "") for it in lines[:KEYS_SHOWN]]
        call = self.viewer.call()
        stored = call.load(User, int(user.findtext("ID", "")))
        factor = {
            "has_one": second_factors.has_one(stored),
            "is_required": second_factors.is_required(call.reader, stored),
            "recovery_codes": len(stored.factor.recovery) if stored.factor.secret else None,
        }
        return (
            summaries.user_row(user)
            | numbers(user, gid="GID")
            | {
                "other_groups": len(user.findall("GROUPS/ID")) - 1,
                "keys": [key._asdict() for key in keys],
                "second_factor": factor,
                "more_keys": len(lines) - len(keys),
                "quotas": list(_quota_rows(user)),
            }
        )


class GroupView(ObjectView):
    KIND, RIGHT, JOINED = Group.KIND, Right.ADMIN, QUOTA_TABLES

    async def details(self) -> Json:
        group = self.viewer.document("one.group.info", self.query.id)
        template = self.viewer.call().load(Group, int(group.findtext("ID", ""))).template
        return summaries.group_row(group) | {
            "quotas": list(_quota_rows(group)),
            "requires_factor": second_factors.is_required_by(template),
        }


def _quota_rows(holder: etree._Element) -> Iterator[Json]:
    for section in quotas.SECTIONS:
        path = f"{section.element}/{section.item}"
        own, defaults = (
            {it.findtext(section.key) or "": it for it in holder.iterfind(prefix + path)}
            for prefix in ("", f"DEFAULT_{holder.tag!s}_QUOTAS/")
        )
        for key in sorted({*own, *defaults, *([""] if section.item == "VM" else [])}):
            for metric in section.limits:
                limit = _limit(metric, own.get(key), defaults.get(key))
                is_basic = section.item == "VM" and not key and metric in _ALWAYS_SHOWN
                if limit is not None or is_basic:
                    used = own[key].findtext(f"{metric}_USED") if key in own else ""
                    row = {"item": section.item, "key": key, "metric": metric, "limit": limit}
                    yield row | {"used": number(used) or 0}


def _limit(metric: str, *items: etree._Element | None) -> float | None:
    """Return the first limit that does not defer to the default; None means unlimited."""
    for item in items:
        limit = None if item is None else number(item.findtext(metric))
        if limit is not None and limit != int(quotas.USE_DEFAULT):
            return limit if limit >= 0 else None
    return None

"""The user's own views: who they are and which pages they get, and their quotas."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from contextlib import suppress

from lxml import etree

from oned import __version__
from oned.console.viewer import Viewer
from oned.console.views.base import Json, View, number
from oned.console.views.pools import POOLS
from oned.model.accounts import quotas
from oned.model.calls.failures import Failure
from oned.model.common.lists import Chosen
from oned.transactions.fair_scheduling import pause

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
        hosts: Chosen = viewer.read(*POOLS["hosts"].method).chosen
        reader, zone = viewer.services.database.reader, ""
        with suppress(Failure):
            found = viewer.document("one.zone.info", viewer.services.zone_id)
            zone = found.findtext("NAME", "")
        return {
            "user": caller.uname,
            "group": caller.gname,
            "zone": zone,
            "version": __version__,
            "sees_zone": may_see_zone(viewer),
            "sees_hosts": caller.is_admin
            or bool(reader.rows(*hosts._replace(page=" LIMIT 1").ids())),
        }


class QuotasView(View):
    """The limits and usage of the user, and of each of their groups that they may see."""

    def stamp(self) -> Hashable:
        return self.viewer.versions(
            "user_quotas", "group_quotas", "quota_usage", "system_attributes"
        )

    async def read(self) -> Json:
        holders = [self._holder("one.user.info", _SELF)]
        for gid in sorted(self.viewer.caller.groups):
            await pause()
            with suppress(Failure):
                holders.append(self._holder("one.group.info", gid))
        return {"holders": holders}

    def _holder(self, method: str, oid: int) -> Json:
        found = self.viewer.document(method, oid)
        rows = list(self._rows(found))
        return {"kind": str(found.tag).lower(), "name": found.findtext("NAME"), "rows": rows}

    def _rows(self, holder: etree._Element) -> Iterator[Json]:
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

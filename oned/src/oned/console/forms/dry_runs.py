"""Previews an API call for the console: runs its real handler locally, and commits nothing.

``viewer`` is the logged-in user. A *charge* is the quota usage that the call would add for a user
and a group. A ``Verdict`` holds the call's failure, if any, with its warnings and charges, and
the *drafted* objects that it would create or edit.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from decimal import Decimal

from oned.agent.protocol import Query, Result
from oned.base.errors import ProposalError, TemplateError
from oned.console.forms.base import ApiCall
from oned.console.viewer import Viewer
from oned.console.views.base import Json
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import quotas
from oned.model.calls import subjects, wording
from oned.model.calls.call import Call, Charge
from oned.model.calls.failures import Failure, from_template
from oned.model.common import usage_rows
from oned.model.common.usage import quota_name
from oned.model.pools.objects import PoolObject
from oned.model.tables.orders import Target
from oned.transactions import slicing, templates
from oned.transactions.changes import check_orders, check_zone
from oned.transactions.readers import Current

_ALWAYS_SHOWN = ("VMS", "CPU", "MEMORY", "SYSTEM_DISK_SIZE")


@dataclass
class Verdict:
    """The result of a dry run. Even without a failure, the real call may still be refused."""

    failure: Failure | None = None
    warnings: Sequence[str] = ()
    charges: Sequence[Charge] = ()
    drafted: Collection[PoolObject] = ()


class _NeedsHost(Exception):
    """The decision depends on a host's answer."""


class _WithoutHosts(Current):
    def ask(self, _target: Target, _query: Query) -> Result:
        """Raise ``_NeedsHost`` to end the dry run, instead of querying a host."""
        raise _NeedsHost


async def decide(viewer: Viewer, wanted: ApiCall) -> Verdict:
    """Dry-run a call as the viewer, and return its failure, warnings, charges and objects.

    A handler that needs an answer from a host is stopped there, and counts as not failed.
    """
    services = viewer.services
    method = viewer.api.registry.get(wanted.method)
    arguments = method.bind(wanted.parameters)
    for position in templates.parse_short(method, arguments):
        arguments[position] = await templates.parse_long(arguments[position])

    async def attempt(call: Call) -> Verdict:
        """Run the zone's checks and the handler once, and return the outcome as a verdict."""
        call.reader = _WithoutHosts(services)
        call.charges = []
        failure = None
        try:
            services.check_level(method)
            check_zone(services, method, services.zone.value)
            method.handler(call, *arguments)
            check_orders(call, services.phase)
        except _NeedsHost, ProposalError:
            pass
        except Failure as error:
            failure = error
        except TemplateError as error:
            failure = from_template(error)
        if failure:
            failure.attribute = subjects.in_call(method, failure.attribute)
        return Verdict(failure, call.warnings, call.charges, call.drafted)

    return await slicing.read(services, method.name, viewer.caller, attempt)


def quota_use(viewer: Viewer, charges: Sequence[Charge]) -> list[Json]:
    """Return table rows with the use, increase and limit of the quotas that ``charges`` affect.

    Each metric has one row: the user's or the group's quota, whichever has less room. Left out are
    the quotas of oneadmin, those that the viewer may not see, and unlimited metrics other than
    ``_ALWAYS_SHOWN``.
    """
    totals: dict[tuple[quotas.Holder, str, int], quotas.Usage] = {}
    for uid, gid, usage in charges:
        for owner in ((quotas.USERS, "user", uid), (quotas.GROUPS, "group", gid)):
            total = totals.setdefault(owner, {})
            for metric, amount in usage.items():
                total[metric] = total.get(metric, 0) + amount
    tightest: dict[str, Json] = {}
    for (holder, word, oid), usage in totals.items():
        with suppress(Failure):  # The user may not see these quotas.
            for row in _rows(viewer, holder, word, oid, usage):
                tightest[row["name"]] = min(tightest.get(row["name"], row), row, key=_room)
    return list(tightest.values())


def _room(row: Json) -> float:
    """Return a quota row's limit minus its use, or infinity if it has no limit."""
    return float("inf" if row["limit"] is None else row["limit"] - row["used"])


def _rows(
    viewer: Viewer, holder: quotas.Holder, word: str, oid: int, usage: quotas.Usage
) -> Iterator[Json]:
    """Yield the use, increase and limit of each metric that ``usage`` charges to one owner.

    ``word`` is "user" or "group", and ``oid`` the owner's ID. oneadmin has no rows, and unlimited
    metrics have one only if they are in ``_ALWAYS_SHOWN``.

    Raises:
        Failure: the viewer may not see this owner.
    """
    if oid <= ONEADMIN:
        return
    viewer.read(f"one.{word}.info", oid)
    whose = "your" if (word, oid) == ("user", viewer.uid) else f"the {word}'s"
    reader = viewer.services.database.reader
    own = usage_rows.joined(reader, holder, oid, holder.table.body(reader, oid))
    for need in own.needs(usage, holder.load_defaults(reader) or quotas.Quotas()):
        limit = Decimal(need.limit)
        if limit >= 0 or (not need.key and need.metric in _ALWAYS_SHOWN):
            yield {
                "name": quota_name(viewer.call(), need),
                "holder": whose,
                "is_size": wording.is_size(need.metric),
                "used": float(need.used),
                "more": float(need.more),
                "limit": float(limit) if limit >= 0 else None,
            }

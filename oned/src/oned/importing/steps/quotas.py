"""Imports quotas. Limits are kept, and usage is recomputed from the imported objects."""

from collections import defaultdict
from decimal import Decimal

from lxml import etree

from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.findings import Severity
from oned.importing.workspace import NO_ACTION, Workspace
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import quotas
from oned.model.accounts.groups import Group
from oned.model.accounts.quotas import SECTIONS, UNLIMITED, USE_DEFAULT, Holder, Quotas, Usage
from oned.model.accounts.users import User
from oned.model.common import usage_rows
from oned.model.pools.objects import Kind
from oned.model.tables import attributes

_COUNTED = ("VMS", "RUNNING_VMS", "MEMORY", "IMAGES", "LEASES", "RVMS")
"""Amounts that OpenNebula counts as we do, so that a difference means a wrong counter."""


def convert(space: Workspace) -> None:
    """Write the quotas of all users and groups, and the default quotas."""
    for position, (kind, holder) in enumerate(
        ((User.KIND, quotas.USERS), (Group.KIND, quotas.GROUPS))
    ):
        used: defaultdict[int, Quotas] = defaultdict(Quotas)
        for owners, usage in space.usage.items():
            if owners[position] != ONEADMIN:
                used[owners[position]].add(usage)
        for oid in sorted(space.ids(kind)):
            with space.reading(kind.root, oid):
                _of_owner(space, kind, holder, oid, used[oid].used)
        for _, body in space.staging.rows(attributes.TABLE, holder.defaults):
            with space.reading(holder.defaults, None):
                element = bodies.parse(body, holder.defaults)
                limits = _limits(space, element, holder.defaults, None)
                space.insert(attributes.ROWS, [(holder.defaults, holder.defaults_xml(limits))])


def _of_owner(space: Workspace, kind: Kind, holder: Holder, oid: int, usage: Usage) -> None:
    """Write the quota of the user or group ``oid``: its limits from the source, and ``usage``.

    Nothing is written if both are empty. ``usage`` was counted from the imported objects. The
    import's report gets a note if the source differs in a counter of ``_COUNTED``. ``kind`` and
    ``holder`` select the tables of users or of groups.
    """
    row = next(space.staging.rows(holder.table.name, oid), (oid, "<QUOTAS/>"))
    element = bodies.parse(row[1], "QUOTAS")
    limits = _limits(space, element, kind.root, oid).limits
    if wrong := _miscounted(element, usage):
        problem = f"Its quota usage of {', '.join(wrong)} was wrong, and is counted anew"
        space.add(Severity.NOTE, kind.root, oid, problem, NO_ACTION)
    if limits or usage:
        draft = space.draft()
        stored = usage_rows.edit(draft, holder, oid, usage)
        stored.limits = limits
        stored.add(usage)
        space.target.execute(draft.statements())


def _limits(space: Workspace, element: Element, kind: str, oid: int | None) -> Quotas:
    """Return the limits in a quota's XML, and report those that cannot be enforced.

    Limits that older versions lack are first added to ``element``. ``oid`` is None for the
    defaults.
    """
    for section in SECTIONS:
        for item in element.iterfind(f"{section.element}/{section.item}"):
            fields = bodies.fields(item)
            has_default = oid is not None and not fields.get("CLUSTER_IDS")
            for name in section.limits:
                limit = Decimal(fields.get(name) or (USE_DEFAULT if has_default else UNLIMITED))
                bodies.set_text(item, name, str(int(limit) if limit == int(limit) else limit))
            for name in sorted(fields.keys() - {*section.limits, section.key}):
                if f"{name}_USED" in fields and Decimal(fields[name] or USE_DEFAULT) >= 0:
                    problem = f"The quota {name} = {fields[name]} cannot be enforced"
                    action = "Remove the limit. With --keep-unsupported it is left out."
                    space.add(Severity.UNSUPPORTED, kind, oid, problem, action)
    parsed = Quotas.parse(etree.tostring(element, encoding="unicode"))
    return Quotas(parsed.limits)


def _miscounted(element: Element, usage: Usage) -> list[str]:
    """Return the names of the counters in which a quota's XML and ``usage`` differ.

    Only those in ``_COUNTED``, such as VMS, are compared, and none of a per-cluster quota.
    """
    stored = {
        (str(item.tag), item.findtext("ID") or "", name): Decimal(text)
        for item in element.iterfind("*/*")
        if not item.findtext("CLUSTER_IDS")
        for name in _COUNTED
        if (text := item.findtext(f"{name}_USED"))
    }
    counted = {key: amount for key, amount in usage.items() if key[0] != "VM" or not key[1]}
    keys = {key for key in stored.keys() | counted.keys() if key[2] in _COUNTED}
    return sorted({key[2] for key in keys if stored.get(key, 0) != counted.get(key, 0)})

"""Quotas: limits and usage of users and groups, and the default limits of a zone.

A quota is identified by its *quota item* (VM, DATASTORE, NETWORK or IMAGE), a *quota key* and a
*quota metric*, such as MEMORY. The key is the ID of the datastore, network or image. For VMs it is
a list of cluster IDs, or empty for the entire zone. The XML has one section for each of the four
items. A limit of -1 means the default, and -2 unlimited.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from decimal import Decimal
from functools import lru_cache
from typing import NamedTuple, Self

from oned.base.errors import TemplateError
from oned.model.pools import xml
from oned.model.tables import attributes
from oned.model.tables.attached import Attached, OfGroup, OfUser
from oned.model.tables.entry import Reader
from oned.template import Template, Vector, types
from oned.template.schema import InvalidAttribute, Repeated, Schema, refusal

USE_DEFAULT = "-1"
UNLIMITED = "-2"

EXCESS = re.compile(r"limit of \S+ reached for \w+ quota in ")
"""Finds ``Need.refusal`` in a stored message."""

ITEMS_MAX = 2048
"""Datastores, networks, images and clusters with limits, in one set of quotas."""

_CLUSTERS = "CLUSTER_IDS"
_USAGE = "USAGE"

_MOST = 2**63
_ID = types.Integer()
_IDS = types.ListOf(_ID)


@dataclass(frozen=True)
class _Limit(types.Type[Decimal | int]):
    """An amount, -1 for the default limit, or -2 for none."""

    amount: types.Type[int] | types.Type[Decimal]
    meaning: str

    def parse(self, text: str) -> Decimal | int:
        """Parse a limit: an amount, -1 or -2. Raise ``BadValue`` for anything else."""
        if (limit := self.amount.read(text, None)) is None:
            limit = types.Integer(-2, -1).read(text, None)
        if limit is None:
            raise types.BadValue(f"{self.meaning}, -1 (default) or -2 (unlimited)")
        return limit

    def caveat(self, text: str, /) -> str:
        """Return the warning that the amount's type has for a valid text, or ""."""
        return self.amount.caveat(text)

    def format(self, value: Decimal | int) -> str:
        return _shown(value)


_CPU = _Limit(types.Number(0, _MOST), "a number such as 2 or 0.5")
_COUNT = _Limit(types.Integer(0, _MOST), "a whole number").tolerating(_CPU)
_SIZE = _Limit(types.Size(0, _MOST), "a whole number of MB, a size such as 2G").tolerating(_CPU)

type Usage = dict[tuple[str, str, str], Decimal | int]
"""Amounts by item, key and metric, such as ``{("NETWORK", "3", "LEASES"): 1}``.

The key of ``VM`` is empty for the whole zone, or the id of one cluster.
"""


@dataclass(frozen=True, slots=True)
class Section:
    """One of the four kinds of quota: its elements, and the limits in one of them.

    Attributes:
        key: what tells the items of a section apart. A VM quota without it is for all clusters.
    """

    element: str
    item: str
    limits: Mapping[str, _Limit]
    key: str = "ID"

    def key_of(self, vector: Vector) -> str:
        """Return the normalized key of a quota vector.

        Raise ``InvalidAttribute`` if it is invalid.
        """
        key = vector.get(self.key, "")
        try:
            ids = _IDS.parse(key) if self.key == _CLUSTERS else [_ID.parse(key)]
        except types.BadValue as error:
            raise refusal(self.key, error) from None
        return ",".join(map(str, sorted(set(ids))))

    def limits_of(
        self, vector: Vector, stored: Mapping[str, str]
    ) -> tuple[dict[str, str], list[str]]:
        """Validate a quota vector, and return its limits by metric, and a list of warnings.

        ``stored`` has the current limits. A value that is already stored is accepted even if it is
        invalid.

        Raises:
            InvalidAttribute: a limit is invalid, or its name is misspelt.
        """
        # Clients send the usage back, and unknown limits with a value that limits nothing.
        harmless = {
            name: text
            for name, text in vector.items()
            if name.endswith("_USED") or types.bare(text) == USE_DEFAULT
        }
        # A misspelt limit would be removed, since the item replaces the one before.
        schema = Schema({**self.limits, self.key: types.TEXT}, guarded=(*self.limits, self.key))
        requested = {name: text for name, text in vector.items() if name != self.key}
        schema.check(requested, stored, harmless)
        warnings = replace(schema, closed=True).warnings(requested, stored, harmless)
        limits = schema.canonical(requested)
        return (
            {name: limits[name] for name in self.limits if limits.get(name)},
            [f"{self.item}: {text}" for text in warnings],
        )


_OF_VMS = {"CPU": _CPU, "MEMORY": _SIZE, "PCI_DEV": _COUNT, "PCI_NIC": _COUNT, "VMS": _COUNT}
_OF_RUNNING_VMS = {f"RUNNING_{name}": limit for name, limit in _OF_VMS.items()}

SECTIONS = (
    Section("DATASTORE_QUOTA", "DATASTORE", {"IMAGES": _COUNT, "SIZE": _SIZE}),
    Section("NETWORK_QUOTA", "NETWORK", {"LEASES": _COUNT}),
    Section(
        "VM_QUOTA", "VM", {**_OF_VMS, **_OF_RUNNING_VMS, "SYSTEM_DISK_SIZE": _SIZE}, key=_CLUSTERS
    ),
    Section("IMAGE_QUOTA", "IMAGE", {"RVMS": _COUNT}),
)
_TEMPLATE = Schema({it.item: Repeated(Schema({}), has_labels=True) for it in SECTIONS}, closed=True)


class Need(NamedTuple):
    """The amount (``more``) that a change adds to one quota. A negative limit means unlimited."""

    item: str
    key: str
    metric: str
    limit: str
    used: Decimal | int
    more: Decimal | int

    @property
    def refusal(self) -> str:
        """OpenNebula's error message that this quota's limit is reached."""
        where = "" if self.item == "VM" else f" with ID: {self.key}"
        return f"limit of {self.limit} reached for {self.metric} quota in {self.item}{where}"


class QuotaError(TemplateError, ValueError):
    """A quota template is invalid. The text is OpenNebula's."""


@dataclass(slots=True)
class Quotas:
    """The quotas of a user or a group.

    Attributes:
        limits: by item and key, in the order in which they were set.
        used: exact, and for each cluster, so that a new cluster quota counts the VMs that exist.
            It is stored in an element of its own; clients see it summed and rounded in ``*_USED``.
    """

    limits: dict[str, dict[str, dict[str, str]]] = field(default_factory=dict)
    used: Usage = field(default_factory=dict)

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse limits and usage from their stored XML. The name of the root does not matter."""
        shared = cls._parsed(text)
        limits = {
            item: {key: own.copy() for key, own in by_key.items()}
            for item, by_key in shared.limits.items()
        }
        return cls(limits, dict(shared.used))

    @staticmethod
    @lru_cache(maxsize=4)  # Placing a VM checks the same quotas for each cluster.
    def _parsed(text: str) -> Quotas:
        """Return what ``parse`` does, but shared between callers."""
        body = xml.Body(text)
        quotas = Quotas()
        for section in SECTIONS:
            for item in body.nested(section.element):
                limits = {name: item[name] for name in section.limits if name in item}
                if set(limits.values()) != {USE_DEFAULT}:
                    quotas.limits.setdefault(section.item, {})[item.get(section.key, "")] = limits
        for used in body.nested(_USAGE):
            quotas.used[used["ITEM"], used["KEY"], used["METRIC"]] = Decimal(used["AMOUNT"])
        return quotas

    def set(
        self, template: Template, *, default: bool, is_cluster: Callable[[int], bool]
    ) -> list[str]:
        """Replace the limits of each item and key that ``template`` names, and return warnings.

        An omitted metric gets the default limit. It is unlimited where there is no default: in a
        cluster quota, and if ``default`` says that these are the zone's defaults. An entry is
        removed if all its limits are as if omitted. ``is_cluster`` tells whether a cluster ID
        exists.

        Raises:
            QuotaError: a key or limit is invalid, a cluster is missing or already in another entry,
                or the template adds entries beyond ``ITEMS_MAX``.
        """
        warnings = list(_TEMPLATE.warnings(template))
        before = self._items()
        if not any(template.vectors(section.item) for section in SECTIONS):
            warnings.append("No quota was changed: the text has none, such as VM = [ VMS = 5 ].")
        for section in SECTIONS:
            for key, named in self._read(section, template, warnings).items():
                has_default = not default and not (section.key == _CLUSTERS and key)
                unset = USE_DEFAULT if has_default else UNLIMITED
                new = dict.fromkeys(section.limits, unset)
                new |= {name: limit for name, limit in named.items() if limit != USE_DEFAULT}
                items = self.limits.setdefault(section.item, {})
                if section.key == _CLUSTERS and key not in items:
                    _check_clusters(key, items, is_cluster)
                if set(new.values()) == {unset}:
                    items.pop(key, None)
                else:
                    items[key] = new
        if self._items() > max(before, ITEMS_MAX):
            raise QuotaError(
                f"Quotas have limits for {ITEMS_MAX} datastores, networks, images and clusters at"
                " most. To remove one, set all its limits to -1"
            )
        return warnings

    def _items(self) -> int:
        """Count the datastores, networks, images and cluster lists that have limits."""
        return sum(len(items) - ("" in items) for items in self.limits.values())

    def _read(
        self, section: Section, template: Template, warnings: list[str]
    ) -> dict[str, dict[str, str]]:
        """Return the template's limits for one section, by key, and append to ``warnings``.

        The last vector of a key wins: OpenNebula's ``batchquota`` sends the present quotas, and
        then the new ones.

        Raises:
            QuotaError: a vector is invalid.
        """
        by_key: dict[str, dict[str, str]] = {}
        for vector in template.vectors(section.item):
            try:
                key = section.key_of(vector)
                stored = self.limits.get(section.item, {}).get(key, {})
                limits, item_warnings = section.limits_of(vector, stored)
            except InvalidAttribute as error:
                items = ",".join(f"{name}={vector[name]}" for name in sorted(vector))[:512]
                raise QuotaError(
                    f"Negative limits or bad format in quota {section.item} = [ {items} ]: {error}",
                    attribute=f"{section.item}/{error.attribute}",
                    reason=error.reason,
                ) from None
            warnings += item_warnings
            former = by_key.get(key, {})
            if lost := [
                metric
                for metric in former
                if former[metric] != USE_DEFAULT and metric not in limits
            ]:
                warnings.append(
                    f"The last {section.item} quota replaces an earlier one, and does not limit"
                    f" {', '.join(lost)}."
                )
            by_key[key] = limits
        return by_key

    def add(self, usage: Usage) -> None:
        """Add ``usage`` to ``used`` without checking limits. Totals of zero or less are dropped."""
        for metric, amount in usage.items():
            total = self.used.pop(metric, 0) + amount
            if total > 0:
                self.used[metric] = total

    def needs(self, usage: Usage, defaults: Quotas) -> Iterator[Need]:
        """Yield the limit, current usage and increase of each quota to which ``usage`` adds.

        ``defaults`` supplies the limits that are set to -1.
        """
        for item, single, metric in usage:
            keys = self.limits.get(item, ()) if item == "VM" else ()
            key = next((each for each in keys if single in each.split(",")), single)
            limit = self._limit(item, key, metric)
            if limit == USE_DEFAULT:
                limit = defaults._limit(item, key, metric)
            if (more := _total(usage, item, key, metric)) > 0:
                yield Need(item, key, metric, limit, _total(self.used, item, key, metric), more)

    def exceeded(self, usage: Usage, defaults: Quotas) -> Need | None:
        """Return the first quota whose limit the additional ``usage`` would exceed, or None."""
        for need in self.needs(usage, defaults):
            if 0 <= Decimal(need.limit) < need.used + need.more:
                return need
        return None

    def _limit(self, item: str, key: str, metric: str) -> str:
        """Return a quota's limit as text, or ``USE_DEFAULT`` if none is set."""
        return self.limits.get(item, {}).get(key, {}).get(metric, USE_DEFAULT)

    def to_xml(self) -> str:
        """Render the four sections with their limits and usage, without a root element."""
        return "".join(self.xml_parts())

    def xml_parts(self) -> Iterator[str]:
        """Yield the XML of the four sections in small pieces, so that the caller can pause."""
        for section in SECTIONS:
            yield f"<{section.element}>"
            if self.used or self.limits.get(section.item):
                yield from (self._item_xml(section, key) for key in self._keys(section))
            yield f"</{section.element}>"

    def usage_xml(self) -> str:
        """Render the usage records, which are stored after the quota sections."""
        used = [
            xml.record("USED", {"item": item, "key": key, "metric": metric, "amount": amount})
            for (item, key, metric), amount in sorted(self.used.items())
        ]
        return f"<{_USAGE}>{''.join(used)}</{_USAGE}>" if used else ""

    def _keys(self, section: Section) -> list[str]:
        """Return the keys to render in a section: those that have limits or usage.

        A cluster that has usage but no limits is left out.
        """
        limited = self.limits.get(section.item, {})
        used = {key for item, key, _ in self.used if item == section.item and key not in limited}
        if section.key == _CLUSTERS:
            return [*(used & {""}), *limited]
        return [*limited, *sorted(used, key=int)]

    def _item_xml(self, section: Section, key: str) -> str:
        """Render the element for one key, with each metric's limit and ``*_USED`` amount."""
        parts = {section.key: key} if key else {}
        for name in section.limits:
            parts[name] = self._limit(section.item, key, name)
            used = _total(self.used, section.item, key, name)
            parts[f"{name}_USED"] = _shown(round(Decimal(used), 2)) if used else "0"
        inner = "".join([f"<{name}>{xml.cdata(parts[name])}</{name}>" for name in sorted(parts)])
        return f"<{section.item}>{inner}</{section.item}>"


def _total(usage: Usage, item: str, key: str, metric: str) -> Decimal | int:
    """Return a quota's amount in ``usage``, summed over the clusters if ``key`` lists several."""
    if "," not in key:
        return usage.get((item, key, metric), 0)
    return sum(usage.get((item, single, metric), 0) for single in key.split(","))


def _shown(number: Decimal | int) -> str:
    """Format an amount: an integer without decimals, and a fraction with at least two.

    OpenNebula writes two decimals.
    """
    if number == int(number):
        return str(int(number))
    whole, _, fraction = types.Number().format(Decimal(number)).partition(".")
    return f"{whole}.{fraction:0<2}"


def _check_clusters(key: str, known: Iterable[str], is_cluster: Callable[[int], bool]) -> None:
    """Raise ``QuotaError`` if a cluster in ``key`` does not exist, or is in a ``known`` key."""
    taken = {cluster_id for clusters in known for cluster_id in clusters.split(",") if cluster_id}
    for cluster in key.split(",") if key else ():
        if not is_cluster(int(cluster)):
            raise QuotaError(f"Cluster {cluster} does not exist", attribute=f"VM/{_CLUSTERS}")
        if cluster in taken:
            raise QuotaError(
                f"Quota for cluster id {cluster} already exists", attribute=f"VM/{_CLUSTERS}"
            )


@dataclass(frozen=True, slots=True)
class Holder:
    """Users or groups as holders of quotas: their table, and the element of their defaults."""

    table: Attached
    defaults: str

    def load(self, reader: Reader, oid: int) -> Quotas | None:
        """Return the stored quotas of the user or group ``oid``, or None if it has no row."""
        body = self.table.body(reader, oid)
        return None if body is None else Quotas.parse(body)

    def row(self, oid: int, quotas: Quotas) -> OfUser | OfGroup:
        """Build the row that stores the limits and usage of the user or group ``oid``."""
        return self.table.row(oid, body(oid, quotas, quotas.usage_xml()))

    def load_defaults(self, reader: Reader) -> Quotas | None:
        """Return the zone's default limits for users or groups, or None if none were ever set."""
        stored = attributes.read(reader, self.defaults)
        return None if stored is None else Quotas.parse(stored)

    def defaults_xml(self, quotas: Quotas | None) -> str:
        """Render default limits as their XML element. None gives empty sections."""
        return f"<{self.defaults}>{(quotas or Quotas()).to_xml()}</{self.defaults}>"


def body(oid: int, quotas: Quotas, ending: str = "") -> str:
    """Render the QUOTAS element of a user or group, with the XML ``ending`` after the sections."""
    return wrapped(oid, quotas.to_xml() + ending)


def wrapped(oid: int, content: str) -> str:
    """Wrap XML in a QUOTAS element, after the ID of the user or group."""
    return f"<QUOTAS><ID>{oid}</ID>{content}</QUOTAS>"


USERS = Holder(Attached("user_quotas", OfUser, shared=False), "DEFAULT_USER_QUOTAS")
GROUPS = Holder(Attached("group_quotas", OfGroup, shared=False), "DEFAULT_GROUP_QUOTAS")

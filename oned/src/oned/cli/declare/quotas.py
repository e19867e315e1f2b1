"""Columns, sections and commands for the quotas of users and groups."""

import functools
from collections.abc import Callable, Iterator

lazy from lxml.etree import _Element

from oned.cli.declare.program import Column, Edit, On, Section
from oned.cli.declare.values import (
    USAGE_WORDS,
    Measure,
    Scale,
    Value,
    figure,
    in_units,
    parse_number,
    text,
)

_ONEADMIN = "0"
_DEFAULT = "-1"
_UNLIMITED = "-2"

type _Show = Callable[[str], str]

_HELP = """\
Limits, for example:
  VM        = [ VMS = 10, MEMORY = 8192, CPU = 4, SYSTEM_DISK_SIZE = 100000 ]
  VM also has RUNNING_VMS, RUNNING_MEMORY, RUNNING_CPU, PCI_DEV and PCI_NIC
  DATASTORE = [ ID = 1, IMAGES = 20, SIZE = 100000 ]
  NETWORK   = [ ID = 0, LEASES = 10 ]
  IMAGE     = [ ID = 5, RVMS = 2 ]
Memory and sizes are in MB. -2 is unlimited"""
_AND_DEFAULT = f"{_HELP}, -1 the default limit. What ends in _USED is not changed."


def _whole(amount: str) -> str:
    """Format a number without decimals."""
    return f"{float(amount):.0f}"


def _decimal(amount: str) -> str:
    """Format a number with one decimal."""
    return f"{float(amount):.1f}"


def _hundredths(amount: str) -> str:
    """Format a number with two decimals."""
    return f"{float(amount):.2f}"


def _megabytes(amount: str) -> str:
    """Format a number of megabytes with a suitable unit, such as ``2G``."""
    return in_units(float(amount), "M")


def _limit(quota: _Element, name: str) -> str:
    """Return the limit ``name``, such as "CPU", of a quota element, or else the default limit.

    "-2" means unlimited. It is also returned if there is neither a limit nor a default.
    """
    limit = quota.findtext(name) or _DEFAULT
    if limit != _DEFAULT:
        return limit
    defaults = _defaults(quota.getroottree().getroot()).get((str(quota.tag), quota.findtext("ID")))
    return defaults.findtext(name) or _UNLIMITED if defaults is not None else _UNLIMITED


@functools.lru_cache(maxsize=1)
def _defaults(root: _Element) -> dict[tuple[str, str | None], _Element]:
    """Return the default quota elements in an API answer, keyed by XML tag and object ID.

    An example of a key is ``("DATASTORE", "1")``. The result is cached, since every cell needs it.
    """
    return {
        (str(quota.tag), quota.findtext("ID")): quota
        for defaults in root
        if str(defaults.tag).startswith("DEFAULT_")
        for kind in defaults
        for quota in kind
    }


def _used_of(name: str, width: int, show: _Show) -> Value:
    """Return a function that formats the usage and limit of ``name`` in a quota, as ``2 /   5``.

    An unlimited quota has ``-`` as its limit. ``show`` formats each number, which is padded to
    ``width``.
    """

    def value(quota: _Element) -> str:
        """Format the quota as ``used / limit``."""
        limit = _limit(quota, name)
        used = show(quota.findtext(f"{name}_USED") or "0")
        return f"{used:>{width}} / {'-' if limit == _UNLIMITED else show(limit):>{width}}"

    return value


def _vm_quotas(owner: _Element) -> Iterator[_Element]:
    """Yield the VM quota elements of the user or group ``owner``.

    They are inside ``owner``, or in the following element if ``owner`` comes from a list. If
    VM_QUOTA is empty, an empty quota is first added to the XML, so that the default limits are
    shown. That is not done for oneadmin.
    """
    quotas = owner.find("VM_QUOTA")
    if quotas is None:
        # In a list, the quotas are the sibling after their owner.
        beside = owner.getnext()
        quotas = beside.find("VM_QUOTA") if beside is not None and beside.tag == "QUOTAS" else None
    if quotas is None:
        return
    if not len(quotas) and owner.findtext("ID") != _ONEADMIN:
        quotas.append(quotas.makeelement("VM"))
    yield from quotas.iterfind("VM")


def _in_list(name: str, width: int, show: _Show) -> Measure:
    """Return a formatter for the usage and limit of ``name`` in a user's or group's XML.

    It formats the VM quota that applies to all clusters, or else the first one. It gives "-" if
    there is none. The other arguments are those of ``_used_of``.
    """
    value = _used_of(name, width, show)

    def of_quota[T](read: Callable[[_Element], T], missing: T) -> Callable[[_Element], T]:
        """Return a function that applies ``read`` to an owner's quota, or gives ``missing``."""

        def of_owner(owner: _Element) -> T:
            quotas = sorted(_vm_quotas(owner), key=lambda it: bool(it.findtext("CLUSTER_IDS")))
            return read(quotas[0]) if quotas else missing

        return of_owner

    return Measure(
        of_quota(value, "-"),
        of_quota(figure(f"{name}_USED", missing="0").amount, None),
        Scale.SIZE if show is _megabytes else Scale.NUMBER,
        "M",
        of_quota(lambda quota: parse_number(_limit(quota, name)), None),
        USAGE_WORDS,
    )


def columns(*, cpu: int) -> tuple[Column, ...]:
    """Return the quota columns of a list. ``cpu`` is the width of the CPU column."""
    return tuple(
        Column(name, description, size, _in_list(tag, width, show), adjusts=True)
        for name, description, size, tag, width, show in (
            ("VMS", "Virtual machines, and how many are allowed", 9, "VMS", 3, _whole),
            ("MEMORY", "Memory, and how much is allowed", 15, "MEMORY", 6, _megabytes),
            ("CPU", "CPU, and how much is allowed", cpu, "CPU", 3, _decimal),
            ("PCI", "PCI devices, and how many are allowed", 9, "PCI_DEV", 3, _whole),
        )
    )


def _columns(*columns: tuple[str, int, str, int, _Show]) -> tuple[Column, ...]:
    """Build ``used / limit`` columns from (title, size, XML tag, number width, formatter)."""
    return tuple(
        Column(name, "", size, _used_of(tag, width, show), adjusts=True)
        for name, size, tag, width, show in columns
    )


_CLUSTERS = Column("CLUSTERS", "", 8, text("CLUSTER_IDS"))
_ID = Column("ID", "", 12, text("ID"))

SECTIONS = (
    Section(
        "VMS USAGE & QUOTAS",
        rows=_vm_quotas,
        columns=(
            _CLUSTERS,
            *_columns(
                ("VMS", 9, "VMS", 3, _whole),
                ("MEMORY", 15, "MEMORY", 6, _megabytes),
                ("CPU", 15, "CPU", 6, _hundredths),
                ("PCI DEV", 9, "PCI_DEV", 3, _whole),
                ("PCI NIC", 9, "PCI_NIC", 3, _whole),
                ("DISK SIZE", 15, "SYSTEM_DISK_SIZE", 6, _megabytes),
            ),
        ),
    ),
    Section(
        "VMS USAGE & QUOTAS - RUNNING",
        rows=_vm_quotas,
        columns=(
            _CLUSTERS,
            *_columns(
                ("RUN VMS", 9, "RUNNING_VMS", 3, _whole),
                ("RUN MEMORY", 15, "RUNNING_MEMORY", 6, _megabytes),
                ("RUN CPU", 15, "RUNNING_CPU", 6, _hundredths),
                ("RUN PCI", 12, "RUNNING_PCI_DEV", 3, _whole),
                ("RUN PCI NIC", 12, "RUNNING_PCI_NIC", 3, _whole),
            ),
        ),
    ),
    Section(
        "DATASTORE USAGE & QUOTAS",
        rows="DATASTORE_QUOTA/DATASTORE",
        columns=(
            _ID,
            *_columns(("IMAGES", 20, "IMAGES", 8, _whole), ("SIZE", 19, "SIZE", 8, _megabytes)),
        ),
    ),
    Section(
        "NETWORK USAGE & QUOTAS",
        rows="NETWORK_QUOTA/NETWORK",
        columns=(_ID, *_columns(("LEASES", 20, "LEASES", 8, _whole))),
    ),
    Section(
        "IMAGE USAGE & QUOTAS",
        rows="IMAGE_QUOTA/IMAGE",
        columns=(_ID, *_columns(("RUNNING VMS", 20, "RVMS", 8, _whole))),
    ),
)


def commands(noun: str) -> tuple[Edit, ...]:
    """Return the commands ``quota``, ``batchquota`` and ``defaultquota`` for "user" or "group"."""
    kinds = tuple(f"{kind}_QUOTA" for kind in ("DATASTORE", "VM", "NETWORK", "IMAGE"))
    return (
        Edit("quota", "Set the quotas of {one}.", kinds, _AND_DEFAULT),
        Edit(
            "batchquota", "Set the quotas of {plural}.", (), _AND_DEFAULT, On.EACH, method="quota"
        ),
        Edit(
            "defaultquota",
            "Set the default quotas, for all {plural} that have none of their own.",
            kinds,
            f"{_HELP}.",
            None,
            info=f"one.{noun}quota.info",
            method=f"one.{noun}quota.update",
        ),
    )

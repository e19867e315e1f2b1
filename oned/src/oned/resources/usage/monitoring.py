"""The ``monitoring`` methods of hosts, VMs and their pools."""

from collections.abc import Iterable
from contextlib import closing
from functools import partial

from oned.model import samples
from oned.model.access.permissions import Right
from oned.model.calls.access import Condition
from oned.model.calls.call import Call
from oned.model.calls.failures import wrong_parameter
from oned.model.calls.registry import Parameter, Registry, Type, integer
from oned.model.common import lists, verbs
from oned.model.common.lists import Parts, Stream
from oned.model.pools.objects import PoolObject
from oned.resources.hosts.model import Host
from oned.resources.vms.model import Vm

_ALL = -1
_NEWEST = 0
_ROOT = "MONITORING_DATA"
_MODELS: dict[int, type[PoolObject]] = {samples.HOST: Host, samples.VM: Vm}
_SECONDS = Parameter("seconds", Type.INT, default=_ALL)
_PART_COST, _READ_COST = 400, 10
"""The work for one part of an answer, and for one read, in units of rendering a sample."""


def register(registry: Registry) -> None:
    for kind, model in _MODELS.items():
        registry.read(
            f"one.{model.KIND.root.lower()}.monitoring",
            partial(_of_one, kind),
            integer("id"),
            rights=verbs.needed(Right.USE, model.KIND),
            summary=f"The monitoring samples of a {model.KIND.word}, as XML",
        )
    registry.read(
        "one.hostpool.monitoring",
        lambda call, seconds: _of_pool(samples.HOST, call, lists.ALL, seconds),
        _SECONDS,
        summary="Samples of hosts from the last seconds (0: the newest, -1: all), as XML",
    )
    registry.read(
        "one.vmpool.monitoring",
        partial(_of_pool, samples.VM),
        *(integer("filter"), _SECONDS),
        summary="Samples of VMs from the last seconds (0: the newest, -1: all), as XML",
    )


def _of_one(kind: int, call: Call, oid: int) -> Stream:
    """Stream all retained samples of one host or VM as XML. The caller needs USE on it."""
    call.load_authorized(_MODELS[kind], oid, Right.USE, lock=False)
    return Stream(_ROOT, partial(_render, call, kind, [oid], _ALL))


def _of_pool(kind: int, call: Call, flag: int, seconds: int) -> Stream:
    """Stream the samples of the visible hosts or VMs that match the filter ``flag``, as XML.

    ``seconds`` limits their age; 0 selects the newest, and -1 all.
    """
    if seconds < _ALL:
        raise wrong_parameter("The seconds must be positive, 0 for the newest sample or -1 for all")
    oldest = call.now - call.config.usage.expiration_seconds[kind]
    known = call.reader.observed.samples
    chosen = lists.choose(call, _MODELS[kind].KIND, filter_flag=flag, collects_ended=True)
    if not chosen.is_narrow:
        ids = str(known.ids(kind, oldest))
        chosen = chosen.where(Condition("oid IN (SELECT value FROM json_each(?))", (ids,)))

    def parts() -> Parts:
        """Yield the XML of the selected objects' samples in chunks."""
        with closing(call.reader.scan(*chosen.ids())) as rows:
            oids: Iterable[int] = (int(oid or 0) for (oid,) in rows)
            if chosen.is_narrow:
                oids = (oid for oid in oids if known.newest(kind, oid, oldest))
            yield from _render(call, kind, oids, seconds)

    return Stream(_ROOT, parts)


def _render(call: Call, kind: int, oids: Iterable[int], seconds: int) -> Parts:
    """Yield chunks of XML with the objects' samples of the last ``seconds``.

    0 selects each object's newest sample, and -1 all that are retained.
    """
    known = call.reader.observed.samples
    kept = call.config.usage.expiration_seconds[kind]
    after = call.now - (kept if seconds in (_ALL, _NEWEST) else min(seconds, kept))
    texts = list[str]()
    cost = 0
    for oid in oids if kept else ():
        is_newest = seconds == _NEWEST
        runs = [[known.newest(kind, oid, after)]] if is_newest else known.series(kind, oid, after)
        previous = None
        for run in runs:
            for sample in run:
                if isinstance(sample, samples.VmSample):
                    texts.append(sample.to_xml(previous))
                    previous = sample
                elif sample:
                    texts.append(sample.to_xml())
            cost += len(run) + (0 if is_newest and known.current(kind, oid) else _READ_COST)
            if cost >= _PART_COST:
                yield "".join(texts)
                texts = []
                cost = 0
    yield "".join(texts)

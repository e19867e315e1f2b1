"""Watches that fail while the operator runs affect only their own kind and namespace."""

import asyncio
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from typing import Any

import pytest

from onezone_operator.backoff import Backoff
from onezone_operator.errors import Forbidden, KindUnknown, NotWatched, Unavailable
from onezone_operator.kube import CachedKube, Informers, Store, informer
from onezone_operator.kube.informer import Cause, Gap


@dataclass
class Api:
    """One object of each kind in each namespace. Every watch ends at once."""

    now: float = 0.0
    errors: dict[tuple[str, str, str], Exception] = field(default_factory=dict)

    def fail(self, kind: str, error: Exception, verbs: tuple[str, ...] = ("list", "watch")) -> None:
        self.errors |= {(verb, kind, "b"): error for verb in verbs}

    async def list_all(self, kind: str, namespace: str, _: Any) -> tuple[list[Any], str]:
        if error := self.errors.get(("list", kind, namespace)):
            raise error
        metadata = {"name": "x", "namespace": namespace, "resourceVersion": "5"}
        return [{"metadata": metadata, "spec": {"zoneRef": {"name": "x"}}}], "5"

    async def watch(self, kind: str, namespace: str, *_: Any, **__: Any) -> AsyncIterator[Any]:
        await asyncio.sleep(0)
        if error := self.errors.get(("watch", kind, namespace)):
            raise error
        yield {"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "5"}}}

    async def patch(self, *_: Any, **__: Any) -> Any:
        return {"metadata": {"resourceVersion": "6"}}


@dataclass
class Running:
    api: Api
    informers: Informers
    kube: CachedKube


@pytest.fixture
async def running(monkeypatch) -> AsyncIterator[Running]:
    for name in ("_BACKOFF", "_REFUSAL_BACKOFF"):
        monkeypatch.setattr(informer, name, Backoff(0, 0))
    api: Any = Api()
    store = Store(("OneZone", "Pod", "OneUser"), ("a", "b"))
    async with Informers(api, store, lambda: api.now) as informers:
        await informers.wait_until_tried()
        yield Running(api, informers, CachedKube(api, store, check=informers.check))


async def until(condition: Callable[[], Any]) -> None:
    for _ in range(100):
        await asyncio.sleep(0)
        if condition():
            return
    pytest.fail("the condition never held")


@pytest.mark.parametrize(
    ("error", "verbs", "seconds", "cause"),
    [
        (Forbidden("no"), ("list", "watch"), 0, Cause.FORBIDDEN),
        (Forbidden("no"), ("watch",), 0, Cause.FORBIDDEN),
        (Unavailable("slow"), ("list", "watch"), 200, Cause.UNAVAILABLE),
        (KeyError("spec"), ("list", "watch"), 200, Cause.UNAVAILABLE),
    ],
)
async def test_a_failing_watch_blocks_only_its_own_reads(running, error, verbs, seconds, cause):
    running.api.fail("Pod", error, verbs)
    running.api.now += seconds
    await until(running.informers.gaps)
    assert running.informers.gaps() == [Gap("Pod", "b", cause)]
    assert running.informers.gaps_in("a") == []
    assert running.informers.can_work()
    with pytest.raises(NotWatched, match="Cannot watch Pod in namespace b") as raised:
        await running.kube.get("Pod", "b", "x")
    assert raised.value.last is not None
    assert await running.kube.list_objects("Pod", "a", selector="")
    assert await running.kube.get("OneZone", "b", "x")

    running.api.errors.clear()
    await until(lambda: not running.informers.gaps())
    assert await running.kube.get("Pod", "b", "x")


@pytest.mark.parametrize("error", [Forbidden("no"), KindUnknown("no")])
async def test_a_lost_fixture_kind_is_empty_even_after_a_write_until_it_returns(running, error):
    await running.kube.patch("OneUser", "b", "x", {}, manager="test")
    running.api.fail("OneUser", error)
    await until(running.informers.gaps)
    assert await running.kube.list_objects("OneUser", "b", selector="") == []
    assert not running.informers.gaps()[0].is_blocking


async def test_a_watch_that_recovers_after_the_onezones_is_not_reported(running, monkeypatch):
    for kind in ("OneZone", "Pod"):
        running.api.fail(kind, Unavailable("down"))
    running.api.now += 200
    await until(lambda: len(running.informers.gaps()) == 2)

    async def hanging(kind: str, *rest: Any) -> Any:
        return await (asyncio.Event().wait() if kind == "Pod" else Api().list_all(kind, *rest))

    monkeypatch.setattr(running.api, "list_all", hanging)
    running.api.errors.clear()
    running.api.now += 1
    await until(lambda: len(running.informers.gaps()) == 1)
    with pytest.raises(Unavailable) as raised:
        await running.kube.get("Pod", "b", "x")
    assert not isinstance(raised.value, NotWatched)

"""What ``status``, ``explain`` and ``report`` say about a zone's fixtures. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from pydantic import BaseModel

from onezone_operator.fixtures.steps import Plan
from onezone_operator.models.fixture import AnyFixture
from onezone_operator.models.observed import Manifest

SHOWN_MAX = 20
"""Fixtures in the table. JSON and YAML have all."""

_REFERENCE = "secretKeyRef"
_STANDINGS = ("Stalled", "Reconciling")


@dataclass(frozen=True, slots=True)
class Fixtures:
    """A zone's fixtures. ``unread`` has the kinds of which some could not be read."""

    found: tuple[AnyFixture, ...] = ()
    unread: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class FixtureView:
    """A fixture whose spec is not in force. ``standing`` is Stalled or Reconciling."""

    kind: str
    namespace: str
    name: str
    standing: str
    reason: str
    message: str


@dataclass(frozen=True, slots=True)
class FixturesView:
    """The numbers of a zone's fixtures, and those that are not reconciled, stalled ones first."""

    total: int
    stalled: int
    pending: tuple[FixtureView, ...]
    unread: tuple[str, ...]

    @property
    def summary(self) -> str:
        parts = [f"{self.total - len(self.pending)} of {self.total} reconciled"]
        parts += [f"{self.stalled} stalled"] if self.stalled else []
        parts += [f"cannot read {', '.join(self.unread)}"] if self.unread else []
        return ", ".join(parts)


def build_view(fixtures: Fixtures) -> FixturesView | None:
    """None if the zone has no fixtures."""
    if not fixtures.found and not fixtures.unread:
        return None
    pending = [_pending(each) for each in fixtures.found if not each.is_reconciled]
    pending.sort(key=lambda each: _STANDINGS.index(each.standing))
    stalled = sum(each.standing == "Stalled" for each in pending)
    return FixturesView(len(fixtures.found), stalled, tuple(pending), fixtures.unread)


def _pending(fixture: AnyFixture) -> FixtureView:
    place = (fixture.kind, fixture.metadata.namespace, fixture.name)
    status = fixture.status
    if status.observed_generation == fixture.metadata.generation:
        for each in status.conditions:
            if each.type in _STANDINGS and each.status == "True":
                return FixtureView(*place, each.type, each.reason, each.message)
    return FixtureView(*place, "Reconciling", "NotObserved", "The operator has not seen this spec")


def rows(view: FixturesView, namespace: str) -> list[tuple[str, ...]]:
    """The table of the pending fixtures of a zone in this namespace."""
    found: list[tuple[str, ...]] = [("KIND", "FIXTURE", "STATUS", "REASON", "MESSAGE")]
    for each in view.pending[:SHOWN_MAX]:
        name = each.name if each.namespace == namespace else f"{each.namespace}/{each.name}"
        found.append((each.kind, name, each.standing, each.reason, _printable(each.message)))
    if (more := len(view.pending) - SHOWN_MAX) > 0:
        found.append(("…", f"{more} more", "", "", ""))
    return found


@dataclass(frozen=True, slots=True)
class Preview:
    """What would be done for a fixture: ``steps``, or else the ``reason`` why there are none."""

    kind: str
    name: str
    steps: tuple[str, ...]
    reason: str | None
    message: str


def build_preview(fixture: AnyFixture, plan: Plan) -> Preview:
    if plan.change is not None:
        stops = [f"Stop. {it.reason}: {it.message}" for it in plan.held]
        steps = (plan.change.sentence, *plan.later, *stops)
        return Preview(fixture.kind, fixture.name, steps, None, "")
    reason = next((each.reason for each in plan.status.conditions if each.type == "Ready"), None)
    return Preview(fixture.kind, fixture.name, (), reason, plan.status.message)


def render_previews(previews: Sequence[Preview]) -> str:
    lines = []
    for each in previews:
        steps = [f"{number:>3}. {step}" for number, step in enumerate(each.steps, 1)]
        why = ": ".join(filter(None, (each.reason, each.message)))
        lines += [f"{each.kind} {each.name}", *(steps or [f"  No change. {why}"])]
    return "\n".join(map(_printable, lines))


def _printable(text: str) -> str:
    """A message may quote a tenant."""
    return "".join(filter(str.isprintable, text))


def for_report(fixture: AnyFixture) -> Manifest:
    """A fixture without what may be secret: the values of attributes, and parts of URLs.

    Annotations are left out, because kubectl copies the spec into one.
    """
    return {
        "kind": fixture.kind,
        "metadata": fixture.metadata.model_dump(
            by_alias=True, exclude={"annotations"}, exclude_none=True
        ),
        "spec": _public(fixture.spec),
        "status": fixture.status.model_dump(by_alias=True, exclude_none=True),
    }


def _public(value: Any, *, is_free: bool = False) -> Any:
    """``is_free``: it is part of a field that takes any names and values."""
    match value:
        case BaseModel():
            fields = type(value).model_fields
            return {fields[name].alias or name: _public(it) for name, it in value if it is not None}
        case {"secretKeyRef": {"name": str(name), "key": str(key)}}:
            return {_REFERENCE: {"name": name, "key": key}}
        case dict():
            return {name: _public(it, is_free=True) for name, it in value.items()}
        case list():
            return [_public(each, is_free=is_free) for each in value]
        case _ if is_free:
            return "***"
        case _:
            return _without_login(value) if isinstance(value, str) else value


def _without_login(text: str) -> str:
    """A URL's password may have any character, so only a URL without @ shows its host and path."""
    scheme, separator, rest = text.partition("://")
    if not separator:
        return text
    return f"{scheme}://{'***' if '@' in rest else re.split('[?#;]', rest)[0]}"


def secrets_of(fixtures: Sequence[AnyFixture]) -> list[tuple[str, str]]:
    """The namespace and name of each Secret that these name."""
    named = {(it.metadata.namespace, name) for it in fixtures for name in _named(_public(it.spec))}
    return sorted(named)


def _named(value: Any) -> Iterator[str]:
    for each in value if isinstance(value, list) else ():
        yield from _named(each)
    for key, each in value.items() if isinstance(value, dict) else ():
        if key.endswith(("SecretRef", _REFERENCE)) and isinstance(each, dict) and "name" in each:
            yield str(each["name"])
        else:
            yield from _named(each)

"""Formats a zone's fixtures for ``status``, ``explain`` and ``report``, without I/O."""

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
        """One line such as "3 of 5 reconciled, 1 stalled"."""
        parts = [f"{self.total - len(self.pending)} of {self.total} reconciled"]
        parts += [f"{self.stalled} stalled"] if self.stalled else []
        parts += [f"cannot read {', '.join(self.unread)}"] if self.unread else []
        return ", ".join(parts)


def build_view(fixtures: Fixtures) -> FixturesView | None:
    """Count the fixtures, and list those that are not reconciled, stalled ones first.

    Return None if the zone has none, and all kinds could be read.
    """
    if not fixtures.found and not fixtures.unread:
        return None
    pending = [_pending(fixture) for fixture in fixtures.found if not fixture.is_reconciled]
    pending.sort(key=lambda view: _STANDINGS.index(view.standing))
    stalled = sum(view.standing == "Stalled" for view in pending)
    return FixturesView(len(fixtures.found), stalled, tuple(pending), fixtures.unread)


def _pending(fixture: AnyFixture) -> FixtureView:
    """Describe why a fixture is not reconciled, from its Stalled or Reconciling condition."""
    place = (fixture.kind, fixture.metadata.namespace, fixture.name)
    status = fixture.status
    if status.observed_generation == fixture.metadata.generation:
        for condition in status.conditions:
            if condition.type in _STANDINGS and condition.status == "True":
                return FixtureView(*place, condition.type, condition.reason, condition.message)
    return FixtureView(*place, "Reconciling", "NotObserved", "The operator has not seen this spec")


def rows(view: FixturesView, namespace: str) -> list[tuple[str, ...]]:
    """Return the table of unreconciled fixtures, with a header and at most ``SHOWN_MAX`` entries.

    Names outside ``namespace`` are prefixed with their own.
    """
    table: list[tuple[str, ...]] = [("KIND", "FIXTURE", "STATUS", "REASON", "MESSAGE")]
    for entry in view.pending[:SHOWN_MAX]:
        name = entry.name if entry.namespace == namespace else f"{entry.namespace}/{entry.name}"
        table.append((entry.kind, name, entry.standing, entry.reason, _printable(entry.message)))
    if (more := len(view.pending) - SHOWN_MAX) > 0:
        table.append(("…", f"{more} more", "", "", ""))
    return table


@dataclass(frozen=True, slots=True)
class Preview:
    """What would be done for a fixture: ``steps``, or else the ``reason`` why there are none."""

    kind: str
    name: str
    steps: tuple[str, ...]
    reason: str | None
    message: str


def build_preview(fixture: AnyFixture, plan: Plan) -> Preview:
    """Summarize a fixture's plan: its steps, or the reason why it has none."""
    if plan.change is not None:
        stops = [f"Stop. {it.reason}: {it.message}" for it in plan.held]
        steps = (plan.change.sentence, *plan.later, *stops)
        return Preview(fixture.kind, fixture.name, steps, None, "")
    reason = next((each.reason for each in plan.status.conditions if each.type == "Ready"), None)
    return Preview(fixture.kind, fixture.name, (), reason, plan.status.message)


def render_previews(previews: Sequence[Preview]) -> str:
    """Format each fixture with its numbered steps, or with the reason why nothing changes."""
    lines = []
    for preview in previews:
        steps = [f"{number:>3}. {step}" for number, step in enumerate(preview.steps, 1)]
        why = ": ".join(filter(None, (preview.reason, preview.message)))
        lines += [f"{preview.kind} {preview.name}", *(steps or [f"  No change. {why}"])]
    return "\n".join(map(_printable, lines))


def _printable(text: str) -> str:
    """Remove unprintable characters, since a message may contain text from a tenant."""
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
    """Convert a spec value to plain data, and mask everything that may be secret.

    Values in free-form maps (``is_free``) become ``***``, and URLs lose credentials and query.
    References to Secrets are kept.
    """
    match value:
        case BaseModel():
            fields = type(value).model_fields
            return {
                fields[name].alias or name: _public(item)
                for name, item in value
                if item is not None
            }
        case {"secretKeyRef": {"name": str(name), "key": str(key)}}:
            return {_REFERENCE: {"name": name, "key": key}}
        case dict():
            return {name: _public(item, is_free=True) for name, item in value.items()}
        case list():
            return [_public(each, is_free=is_free) for each in value]
        case _ if is_free:
            return "***"
        case _:
            return _without_login(value) if isinstance(value, str) else value


def _without_login(text: str) -> str:
    """Strip a URL's query, or all but its scheme if it contains @. Other text is unchanged.

    A password may contain any character, so it cannot be cut out reliably.
    """
    scheme, separator, rest = text.partition("://")
    if not separator:
        return text
    return f"{scheme}://{'***' if '@' in rest else re.split('[?#;]', rest)[0]}"


def secrets_of(fixtures: Sequence[AnyFixture]) -> list[tuple[str, str]]:
    """Return the sorted (namespace, name) of all Secrets that the fixtures refer to."""
    named = {(it.metadata.namespace, name) for it in fixtures for name in _named(_public(it.spec))}
    return sorted(named)


def _named(value: Any) -> Iterator[str]:
    """Recursively yield the names of the Secrets that a spec, as plain data, refers to."""
    for child in value if isinstance(value, list) else ():
        yield from _named(child)
    for key, child in value.items() if isinstance(value, dict) else ():
        if key.endswith(("SecretRef", _REFERENCE)) and isinstance(child, dict) and "name" in child:
            yield str(child["name"])
        else:
            yield from _named(child)

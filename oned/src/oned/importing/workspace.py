"""What the steps of a conversion share: the source, the target, and the findings."""

from __future__ import annotations

import sqlite3
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from decimal import Decimal
from typing import Any, TypeAlias, TypeVar, cast

from oned.config import Config
from oned.errors import TemplateError
from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.findings import Finding, Severity
from oned.importing.scratch import Scratch
from oned.importing.secrets import KeyCheck
from oned.importing.staging import Staging
from oned.model.access.callers import SERVER
from oned.model.accounts.quotas import Usage
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.pools.objects import Kind, PoolObject
from oned.model.pools.reference_sets import ReferenceSet
from oned.model.tables import levels
from oned.model.tables.entry import Row
from oned.model.tables.table import Layout

T = TypeVar("T", bound=PoolObject)
Progress: TypeAlias = Callable[[str, int, int], None]
"""Is told what is being counted, how much of it is done, and the total; 0 if that is unknown."""

NO_ACTION = "Nothing to do."
REPAIR = "Repair it in OpenNebula, with 'onedb fsck' or 'onedb update-body'."
WAIT = "Let it finish in OpenNebula, or recover or delete it there."

_MALFORMED = (LookupError, ValueError, ArithmeticError, TemplateError, Failure)


class Workspace:
    """The state of one conversion.

    Attributes:
        config: the settings of the old daemon if they are known, else those of this server.
        usage: what each user and group together use, counted from the objects.
    """

    def __init__(
        self,
        staging: Staging,
        target: Scratch,
        *,
        version: tuple[int, int],
        config: Config,
        keys: KeyCheck,
        now: int,
        progress: Progress,
    ) -> None:
        self.staging, self.target, self.version = staging, target, version
        self.config, self.keys, self.now, self._progress = config, keys, now, progress
        self.findings: list[Finding] = []
        self.counts: Counter[str] = Counter()
        self.usage: defaultdict[tuple[int, int], Usage] = defaultdict(dict)
        self._held: dict[type[PoolObject], dict[int, Any]] = defaultdict(dict)
        self._call = Call(
            method="import",
            caller=SERVER,
            facts=target,
            servers=cast("Any", None),
            config=config,
            now=now,
            level=levels.LATEST,
        )

    def held(self, model: type[T]) -> dict[int, T]:
        """Return the objects of a kind that later steps read or change."""
        return self._held[model]

    def hold(self, found: PoolObject) -> None:
        self._held[type(found)][found.oid] = found

    def draft(self) -> Draft:
        return Draft(self._call.again())

    def each(
        self,
        model: type[T],
        convert: Callable[[T, Element], None],
        *,
        prepare: Callable[[Element], None] | None = None,
    ) -> None:
        """Convert each object of a pool. One that is malformed becomes a finding.

        Args:
            model: its class.
            convert: is given the object, and its XML without the templates.
            prepare: adapts the XML before the object is built.
        """
        kind = model.KIND
        total = len(self.staging.keys(kind.table))
        for oid, body in self.staging.rows(kind.table):
            with self.reading(kind.root, oid):
                element = bodies.parse(body, kind.root)
                if prepare:
                    prepare(element)
                found = bodies.build(model, element)
                if found.oid != oid or not 0 <= oid < 2**31:
                    raise ValueError(f"its body has the ID {found.oid}")
                self.keys.examine(found)
                convert(found, element)
            self.counts[kind.root] += 1
            self._progress(kind.root, self.counts[kind.root], total)

    @contextmanager
    def reading(self, kind: str, oid: int | None) -> Iterator[None]:
        """Record a fault of the source inside the block as an error, and continue after it."""
        try:
            yield
        except sqlite3.IntegrityError:
            self.add(Severity.ERROR, kind, oid, "Another one has the same name", "Rename one.")
        except _MALFORMED as error:
            self.add(Severity.ERROR, kind, oid, f"It cannot be read: {_cause(error)}", REPAIR)

    def add(
        self, severity: Severity, kind: str, oid: int | None, problem: str, action: str
    ) -> None:
        self.findings.append(Finding(severity, kind, oid, "", _sentence(problem), action))

    def report(self, severity: Severity, about: PoolObject, problem: str, action: str) -> None:
        subject = about.KIND.root, about.oid, about.name
        self.findings.append(Finding(severity, *subject, _sentence(problem), action))

    def note(self, about: PoolObject, problem: str, action: str = NO_ACTION) -> None:
        self.report(Severity.NOTE, about, problem, action)

    def unsupported(self, about: PoolObject, problem: str, action: str) -> None:
        """Record why an object cannot be managed here, and make it read-only."""
        self.report(Severity.UNSUPPORTED, about, problem, action)
        about.make_read_only(_sentence(problem))

    @contextmanager
    def checking(self, about: PoolObject, action: str) -> Iterator[None]:
        """Treat a refusal by the API's own validation inside the block as unsupported."""
        try:
            yield
        except Failure as failure:
            self.unsupported(about, failure.text, action)

    def depends(self, about: PoolObject, on: PoolObject | None) -> None:
        """Make an object read-only if one that it needs is."""
        if on is not None and on.read_only and not about.read_only:
            other = f"{on.KIND.word} {on.oid}"
            self.unsupported(about, f"It needs {other}, which is not supported", f"See {other}.")

    def charge(self, owner: PoolObject, usage: Usage) -> None:
        totals = self.usage[owner.uid, owner.gid]
        for metric, amount in usage.items():
            totals[metric] = totals.get(metric, Decimal()) + amount

    def store(self, found: PoolObject, draft: Draft | None = None) -> None:
        """Write an object with its derived rows, and the other rows of ``draft``."""
        draft = draft or self.draft()
        for members in found.reference_sets().values():
            members.added |= members.inline
            members.inline = set()
        draft.update(found)
        self.target.execute(draft.statements())

    def insert(self, table: Layout, rows: Iterable[Row]) -> None:
        self.target.execute(map(table.insert, rows))

    def ids(self, kind: Kind) -> set[int]:
        return self.staging.keys(kind.table)

    def recount(self, owner: PoolObject, name: str, members: Iterable[int]) -> None:
        """Set a list of IDs that follows from other objects, with a note if it was wrong."""
        stored, counted = getattr(owner, name), set(members)
        if wrong := sorted(counted ^ set(stored)):
            shown = ", ".join(map(str, wrong[:8])) + (", ..." if len(wrong) > 8 else "")  # noqa: PLR2004
            self.note(owner, f"Its list {name.upper()} was wrong about {shown}, and is corrected")
        setattr(owner, name, ReferenceSet(counted) if isinstance(stored, ReferenceSet) else counted)


def _cause(error: Exception) -> str:
    if isinstance(error, Failure):
        return error.text
    return f"{error} is missing or unknown" if isinstance(error, KeyError) else str(error)[:200]


def _sentence(text: str) -> str:
    return text if text.endswith((".", "?")) else f"{text}."

"""The state that the steps of an import share: the source, the target database and the findings.

A finding reports a ``problem``, and the ``action`` that the administrator should take. Held objects
are kept in memory for later steps. A *workspace branch* is a copy of the workspace that collects
its results instead of writing them, so that it can run in another process.
"""

import sqlite3
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from copy import copy
from typing import Any, NamedTuple, cast

from oned.base.errors import TemplateError
from oned.config import Config
from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.findings import Finding, Severity
from oned.importing.key_check import KeyCheck, Trials
from oned.importing.scratch import NoRows, Scratch
from oned.importing.staging import Staging
from oned.model.access.callers import SERVER
from oned.model.accounts.quotas import Usage
from oned.model.calls.call import Call, Facts
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.pools.objects import Kind, PoolObject
from oned.model.pools.reference_sets import ReferenceSet
from oned.model.tables import levels
from oned.model.tables.counters import OID_MAX
from oned.model.tables.entry import Row, Statement
from oned.model.tables.table import Layout

type Progress = Callable[[str, int, int], None]
"""Called with what is counted, how much is done, and the total (0 if unknown)."""

NO_ACTION = "Nothing to do."
REPAIR = "Repair it in OpenNebula, with 'onedb fsck' or 'onedb update-body'."
WAIT = "Let it finish in OpenNebula, or recover or delete it there."

_MALFORMED = (LookupError, ValueError, ArithmeticError, TemplateError, Failure)


class Part(NamedTuple):
    """The results of a branch. They can be sent to another process."""

    statements: list[Statement]
    findings: list[Finding]
    usage: dict[tuple[int, int], Usage]
    trials: Trials


class Workspace:
    """The state of one conversion.

    Attributes:
        config: the settings of the old daemon if they are known, else those of this server.
        names: the names of users and groups, which other objects' bodies repeat.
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
        """Begin an import from the source rows in ``staging`` into the database ``target``.

        ``version`` is OpenNebula's major and minor version, and ``keys`` tests the encryption key
        on each object. ``progress`` is called with a kind of object, the number done, and the
        total.
        """
        self.staging = staging
        self.target = target
        self.version = version
        self.config = config
        self.keys = keys
        self.now = now
        self._progress = progress
        self.findings: list[Finding] = []
        self.counts: Counter[str] = Counter()
        self.usage: defaultdict[tuple[int, int], Usage] = defaultdict(dict)
        self.names: dict[tuple[str, int], str] = {}
        self._held: dict[type[PoolObject], dict[int, Any]] = defaultdict(dict)
        self._facts: Facts = target
        self._collected: list[Statement] | None = None

    def held[T: PoolObject](self, model: type[T]) -> dict[int, T]:
        """Return the held objects of a class by ID. The dict is not a copy."""
        return self._held[model]

    def view[T: PoolObject](self, model: type[T], oid: int) -> T:
        """Return the held object of class ``model`` with the ID ``oid``.

        Raise ``ValueError`` if there is none.
        """
        if (held := self.held(model).get(oid)) is None:
            raise ValueError(f"its {model.KIND.word} {oid} does not exist")
        return held

    def hold(self, found: PoolObject) -> None:
        """Keep an object in memory for later steps. This does not write it to the database."""
        self._held[type(found)][found.oid] = found

    def draft(self) -> Draft:
        """Return a new ``Draft``, which collects row changes until it is passed to ``store``.

        It acts with the server's own identity, and not as a user.
        """
        call = Call(
            method="import",
            caller=SERVER,
            facts=self._facts,
            servers=cast("Any", None),
            config=self.config,
            now=self.now,
            level=levels.LATEST,
        )
        return Draft(call)

    def each[T: PoolObject](
        self,
        model: type[T],
        convert: Callable[[T, Element], None],
        *,
        prepare: Callable[[Element], None] | None = None,
    ) -> None:
        """Parse each source object of the class ``model``, and pass it to ``convert``.

        Each is counted for the report. A malformed one is recorded as an error finding, and the
        loop continues.

        Args:
            model: the class of the objects.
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
                convert(self.checked(oid, bodies.build(model, element)), element)
            self.count(kind.root, total)

    def checked[T: PoolObject](self, oid: int, found: T) -> T:
        """Validate the parsed object ``found``, update its user and group names in place, and
        return it.

        Also record whether the import's encryption key decrypts its encrypted attributes. Raise
        ``ValueError`` if its ID is out of range, or differs from ``oid``, the ID of its source row.
        """
        if found.oid != oid or not 0 <= oid <= OID_MAX:
            raise ValueError(f"its body has the ID {found.oid}")
        found.uname = self.names.get(("USER", found.uid), found.uname)
        found.gname = self.names.get(("GROUP", found.gid), found.gname)
        self.keys.examine(found)
        return found

    def count(self, kind: str, total: int) -> None:
        """Count one more processed object of a kind, and report the progress towards ``total``."""
        self.counts[kind] += 1
        self._progress(kind, self.counts[kind], total)

    def branch(self, *, reads: bool) -> Workspace:
        """Return a copy of this workspace that collects SQL statements instead of executing them.

        It has its own findings and quota usage, which ``part`` returns with the statements. Its
        drafts (sets of row changes) read the target database if ``reads`` is set, and otherwise see
        no rows.
        """
        branch = copy(self)
        branch.findings = []
        branch.usage = defaultdict(dict)
        branch.keys = self.keys.fresh()
        facts = self.target if reads else NoRows(self.target)
        branch._collected = []  # noqa: SLF001  # its own class
        branch._facts = facts  # noqa: SLF001  # its own class
        return branch

    def part(self) -> Part:
        """Return this branch's statements, findings, quota usage and key checks, for ``merge``."""
        return Part(self._collected or [], self.findings, dict(self.usage), self.keys.trials)

    def merge(self, part: Part) -> None:
        """Add a branch's findings, key checks and quota usage, and write its statements."""
        self.findings += part.findings
        self.keys.trials.add(part.trials)
        for owners, usage in part.usage.items():
            self._charge(owners, usage)
        self._write(part.statements)

    def _write(self, statements: Iterable[Statement]) -> None:
        """Execute statements on the target database or, in a branch, collect them."""
        if self._collected is None:
            self.target.execute(statements)
        else:
            self._collected += statements

    @contextmanager
    def reading(self, kind: str, oid: int | None) -> Iterator[None]:
        """Catch malformed data or a duplicate name in the block, and record an error finding."""
        try:
            yield
        except sqlite3.IntegrityError:
            self.add(Severity.ERROR, kind, oid, "Another one has the same name", "Rename one.")
        except _MALFORMED as error:
            self.add(Severity.ERROR, kind, oid, f"It cannot be read: {_cause(error)}", REPAIR)

    def add(
        self, severity: Severity, kind: str, oid: int | None, problem: str, action: str
    ) -> None:
        """Record a finding by an object's kind and ID; ``oid`` is None for no particular object."""
        self.findings.append(Finding(severity, kind, oid, "", _sentence(problem), action))

    def report(self, severity: Severity, about: PoolObject, problem: str, action: str) -> None:
        """Record a finding about an object."""
        subject = about.KIND.root, about.oid, about.name
        self.findings.append(Finding(severity, *subject, _sentence(problem), action))

    def note(self, about: PoolObject, problem: str, action: str = NO_ACTION) -> None:
        """Record a note about an object: a finding that does not block the import."""
        self.report(Severity.NOTE, about, problem, action)

    def unsupported(self, about: PoolObject, problem: str, action: str) -> None:
        """Record why an object cannot be managed here, and make it read-only."""
        self.report(Severity.UNSUPPORTED, about, problem, action)
        about.make_read_only(_sentence(problem))

    @contextmanager
    def checking(self, about: PoolObject, action: str) -> Iterator[None]:
        """Catch a validation ``Failure`` in the block, and mark ``about`` unsupported and
        read-only.
        """
        try:
            yield
        except Failure as failure:
            self.unsupported(about, failure.text, action)

    def depends(self, about: PoolObject, on: PoolObject | None) -> None:
        """If ``on`` is read-only and ``about`` is not, mark ``about`` unsupported and read-only."""
        if on is not None and on.read_only and not about.read_only:
            other = f"{on.KIND.word} {on.oid}"
            self.unsupported(about, f"It needs {other}, which is not supported", f"See {other}.")

    def charge(self, owner: PoolObject, usage: Usage) -> None:
        """Add ``usage`` to the quota totals of the user and group that own the object ``owner``."""
        self._charge((owner.uid, owner.gid), usage)

    def _charge(self, owners: tuple[int, int], usage: Usage) -> None:
        """Add ``usage`` to the quota totals of a (user ID, group ID) pair."""
        totals = self.usage[owners]
        for metric, amount in usage.items():
            totals[metric] = totals.get(metric, 0) + amount

    def store(self, found: PoolObject, draft: Draft | None = None) -> None:
        """Write the object ``found`` and its derived rows, with any row changes collected in
        ``draft``.

        A branch only collects the statements.
        """
        draft = draft or self.draft()
        for members in found.reference_sets().values():
            members.added |= members.inline
            members.inline = set()
        draft.update(found)
        self._write(draft.statements())

    def insert(self, table: Layout, rows: Iterable[Row]) -> None:
        """Insert rows into a table of the target database. A branch only collects them."""
        self._write(map(table.insert, rows))

    def ids(self, kind: Kind) -> set[int]:
        """Return the IDs of all objects of a kind in the source database."""
        return self.staging.keys(kind.table)

    def recount(self, owner: PoolObject, name: str, members: Iterable[int]) -> None:
        """Set the ID list ``name`` of ``owner`` to ``members``, and record a note if it
        differed.
        """
        stored = getattr(owner, name)
        counted = set(members)
        if wrong := sorted(counted ^ set(stored)):
            shown = ", ".join(map(str, wrong[:8])) + (", ..." if len(wrong) > 8 else "")  # noqa: PLR2004
            self.note(owner, f"Its list {name.upper()} was wrong about {shown}, and is corrected")
        setattr(owner, name, ReferenceSet(counted) if isinstance(stored, ReferenceSet) else counted)


def _cause(error: Exception) -> str:
    """Return a short description of a parsing error, for a finding."""
    if isinstance(error, Failure):
        return error.text
    return f"{error} is missing or unknown" if isinstance(error, KeyError) else str(error)[:200]


def _sentence(text: str) -> str:
    """Return ``text`` with a final period, unless it ends in one or in a question mark."""
    return text if text.endswith((".", "?")) else f"{text}."

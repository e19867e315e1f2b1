"""Defines the rows of the table in ``reconcile.order``, and runs such a table.

The first step that changes something ends the plan. A wait, or a step that Kubernetes has refused,
ends it only if its row says so. Otherwise the plan keeps the wait, and reports it if no later row
has a change to make.
"""

import inspect
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from enum import Enum

from onezone_operator.reconcile.facts import Facts
from onezone_operator.reconcile.healing import is_replacing_volumes
from onezone_operator.reconcile.identity import is_bootstrapped
from onezone_operator.reconcile.keys import find_lost_keys
from onezone_operator.reconcile.quorum import Health
from onezone_operator.reconcile.refusals import find_refusal
from onezone_operator.reconcile.steps import FENCED, Nothing, Rest, Step


class Need(Enum):
    """A condition without which a row is skipped. The values are the manual's words."""

    DATABASE = "the database"
    AWAKE = "a zone that is not hibernated"
    CLARITY = "a diagnosis other than `Uncertain` or `SplitBrain`"
    QUORUM = "a leader with a quorum"
    HEALTH = "all servers healthy"
    KEYS = "no lost key"
    VOLUMES = "no deleted PVC"
    IDLE = "no wait above"
    IDLE_OR_FENCED = "no wait above, except for a fence"


class Blocks(Enum):
    """Which later rows a wait or a refusal holds back. The values are the manual's words."""

    NOTHING = "nothing"
    GROUP = "its group"
    GROUP_IF_NEW = "its group, until the CA and the StatefulSet exist"
    ALL = "everything"


@dataclass(frozen=True, slots=True)
class Row:
    """One planner, and how it gets along with the others.

    Attributes:
        planner: returns a step or None. Each parameter gets the attribute of ``Facts`` that has
            its name.
        purpose: a sentence for the manual.
        wait: what a wait that the planner returns blocks.
        refusal: what its step blocks once Kubernetes has refused it. If that is nothing, the step
            is skipped until its retry is due.
    """

    planner: Callable[..., Step | None]
    purpose: str
    needs: tuple[Need, ...] = ()
    wait: Blocks = Blocks.GROUP
    refusal: Blocks = Blocks.GROUP
    parameters: tuple[str, ...] = field(init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "parameters", tuple(inspect.signature(self.planner).parameters))


@dataclass(frozen=True, slots=True)
class Group:
    """Consecutive rows, with a title for the manual. ``view`` derives the facts that they see."""

    title: str
    rows: tuple[Row, ...]
    view: Callable[[Facts], Facts] = lambda facts: facts


def run_table(groups: Iterable[Group], facts: Facts) -> Step | None:
    """Return the first change that a row plans, or else the wait to report, or else None."""
    rest: Rest | None = None
    for group in groups:
        seen = group.view(facts)
        for row in group.rows:
            step, blocks = _run_row(row, seen, rest)
            if step is None:
                continue
            if not isinstance(step, Rest) or blocks is Blocks.ALL:
                return step
            if blocks is Blocks.GROUP:
                rest = step
                break
            if _is_idle(rest) or Need.IDLE_OR_FENCED in row.needs:
                rest = step
    return rest


def _run_row(row: Row, facts: Facts, rest: Rest | None) -> tuple[Step | None, Blocks]:
    """Return the row's step, or the wait that replaces a refused one, and what a wait blocks.

    The step is None if the row is skipped. ``rest`` is the wait of the rows above.
    """
    if not all(_is_met(need, facts, rest) for need in row.needs):
        return None, Blocks.NOTHING
    step = row.planner(**{name: getattr(facts, name) for name in row.parameters})
    if (refused := find_refusal(facts.zone, facts.observed, step)) is None:
        return step, row.wait
    blocks = row.refusal
    if blocks is Blocks.GROUP_IF_NEW:
        blocks = Blocks.GROUP if facts.is_new else Blocks.NOTHING
    return (None if blocks is Blocks.NOTHING else refused), blocks


def _is_met(need: Need, facts: Facts, rest: Rest | None) -> bool:
    """Return True if the condition holds, given the wait ``rest`` of the rows above."""
    match need:
        case Need.DATABASE:
            return is_bootstrapped(facts.zone, facts.observed)
        case Need.AWAKE:
            return not facts.zone.spec.hibernated
        case Need.CLARITY:
            return facts.diagnosis.health not in {Health.SPLIT, Health.UNCERTAIN}
        case Need.QUORUM:
            return facts.diagnosis.is_quorate
        case Need.HEALTH:
            return facts.diagnosis.health is Health.HEALTHY
        case Need.KEYS:
            return not find_lost_keys(facts.zone, facts.observed, facts.now)
        case Need.VOLUMES:
            return not is_replacing_volumes(facts.observed, facts.diagnosis)
        case Need.IDLE:
            return _is_idle(rest)
        case Need.IDLE_OR_FENCED:
            return _is_idle(rest) or (rest is not None and rest.awaited == FENCED)


def _is_idle(rest: Rest | None) -> bool:
    """Return True if the rows above wait for nothing."""
    return rest is None or isinstance(rest, Nothing)

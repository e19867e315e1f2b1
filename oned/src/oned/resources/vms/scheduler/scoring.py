"""Filters and ranks hosts, datastores or networks by a VM's expressions.

The VM's owner decides how costly these are, so the work is limited, and yields regularly.
"""

from collections.abc import Generator, Iterable

from oned.model.calls.failures import action_error
from oned.resources.vms.attributes.requirements import expressions
from oned.resources.vms.attributes.requirements.expressions import Attributes
from oned.resources.vms.attributes.requirements.patterns import Budget, TooExpensive
from oned.template import ranks
from oned.template.types import BadValue

type Sliced[T] = Generator[None, None, T]
"""A computation that yields after every few milliseconds, and returns its result."""

STEPS_EACH = 50_000
STEPS_MAX = 2_000_000
"""The limits of a requirement's cost, for one candidate and for all of them."""

SLICE_STEPS = 4000
"""Steps between two pauses: a few milliseconds."""

_LOOKUP_STEPS = 100
"""The cost of gathering the attributes of one candidate."""


def score(
    name: str, requirement: str, rank: str, candidates: Iterable[tuple[int, Attributes]]
) -> Sliced[dict[int, float]]:
    """Return the value of ``rank`` for each candidate that meets ``requirement``, by ID.

    ``name`` is the requirement's attribute, for error messages.

    Raises:
        Failure: an expression is malformed or too expensive.
    """
    scores = {}
    total = Budget(STEPS_MAX)
    unpaused = 0
    try:
        accepts = expressions.parse(requirement)
        value = ranks.parse(rank)
        for oid, attributes in candidates:
            if accepts(attributes, budget := Budget(STEPS_EACH)):
                scores[oid] = value(attributes)
            total.spend(budget.spent)
            unpaused += budget.spent + _LOOKUP_STEPS + len(rank)
            if unpaused >= SLICE_STEPS:
                unpaused = 0
                yield
    except expressions.ExpressionError as error:
        raise action_error(f"Error in {name}: {error}") from None
    except BadValue as error:  # an update stores a malformed rank with a warning
        raise action_error(f"{name.replace('REQUIREMENTS', 'RANK')} must be {error}") from None
    except TooExpensive:
        raise action_error(
            f"Error in {name}: it takes more than {STEPS_EACH} steps for one candidate or"
            f" {STEPS_MAX} for all. Use fewer comparisons or simpler patterns"
        ) from None
    return scores

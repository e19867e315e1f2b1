"""What every kind of step has."""

import inspect

import pytest

from onezone_operator.execute import Executor
from onezone_operator.reconcile import steps

KINDS = [
    kind
    for kind in vars(steps).values()
    if isinstance(kind, type) and issubclass(kind, steps.Step) and not inspect.isabstract(kind)
]


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.__name__)
def test_every_kind_is_carried_out(kind):
    dispatcher = vars(Executor)["_do"].dispatcher
    assert dispatcher.dispatch(kind) is not dispatcher.dispatch(object)

"""What a check reports."""

from typing import NamedTuple

from oned.model.tables.entry import Row
from oned.model.tables.repairs import Fix


class Rows(NamedTuple):
    """The rows of a table whose key begins with ``key``. With ``may_change``, one must exist."""

    table: str
    key: Row
    may_change: bool = False


class Finding(NamedTuple):
    """An inconsistency.

    Attributes:
        fixes: none if only an administrator can say what is right.
        rests_on: the fixes are right as long as these rows stay as they are.
        is_warning: calls of the API can lead to it, so it is not counted as an error.
    """

    text: str
    fixes: tuple[Fix, ...] = ()
    rests_on: tuple[Rows, ...] = ()
    is_warning: bool = False

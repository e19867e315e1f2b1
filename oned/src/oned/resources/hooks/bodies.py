"""Renders the XML of the objects in hook events.

Hooks store their input in a log, so known secrets are encrypted or removed. Subscribers get much
less: see ``public``.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from oned.model.access.callers import SERVER
from oned.model.accounts import disclosure
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.common import joins, sealing
from oned.model.pools.objects import NO_OID, PoolObject
from oned.model.pools.paths import BodyPath
from oned.model.tables.entry import Statement
from oned.model.tables.row_changes import subject
from oned.model.tables.table import Layout
from oned.resources.hosts.methods import RESOURCE as HOSTS
from oned.resources.images.model import RESOURCE as IMAGES
from oned.resources.markets.methods import RESOURCE as MARKETS
from oned.resources.networks.methods import RESOURCE as NETWORKS
from oned.resources.vms.methods import display
from oned.resources.vms.model import Vm

SUBSCRIBER = replace(SERVER, uid=NO_OID)
"""The caller for whom events are rendered: it sees every object, and owns none."""

_CREDENTIALS = {tag: BodyPath(None, f"**/{tag}") for tag in ("PASSWORD", "TOKEN", "TOKEN_PASSWORD")}


def _vm(call: Call, oid: int, body: str) -> str:
    """Return a VM's full XML for an event, with the parts that are stored in other tables."""
    return display.joined(call, oid, display.full(call, oid, body))


def _user(_call: Call, _oid: int, body: str) -> str:
    """Return a user's XML without its passwords, tokens, second factors and internal records."""
    for name, path in _CREDENTIALS.items():
        body = path.rewrite(body, f"<{name}/>")
    return disclosure.without_factors(disclosure.without_records(body))


_VIEWS: dict[type[PoolObject], Callable[[Call, int, str], str]] = {
    Vm: _vm,
    User: _user,
    HOSTS.model: HOSTS.show,
    IMAGES.model: IMAGES.show,
    MARKETS.model: MARKETS.show,
    NETWORKS.model: NETWORKS.show,
}


def render(view: Call, model: type[PoolObject], oid: int, body: str) -> str:
    """Return an object's XML as an event shows it, given its stored ``body``.

    Data from other tables is added, and secrets are encrypted or removed. ``view`` is a read-only
    call by ``SUBSCRIBER``, a caller who sees every object and owns none.
    """
    body = sealing.shown(view, model, body)
    if model in _VIEWS:
        body = _VIEWS[model](view, oid, body)
    return joins.joined(view.reader, model.KIND, oid, body)


def written(table: Layout, entry: Sequence[Statement]) -> Iterator[tuple[int, str]]:
    """Yield the ID and new body of each row of ``table`` that a Raft entry's statements write.

    The body of a deleted row is empty.
    """
    for statement in entry:
        if (row := subject(statement.sql)) and row.table == table.name:
            yield int(statement.parameters[row.parameter] or 0), table.body_in(statement)


def stored(view: Call, model: type[PoolObject], oid: int) -> str:
    """Return an object's stored body; empty if it does not exist."""
    table = model.KIND.rows
    row = table.read(view.reader, (oid,))
    return str(row[table.columns.index("body")]) if row else ""

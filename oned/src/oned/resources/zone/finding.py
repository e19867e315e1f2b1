"""The API method ``one.system.find``, which answers any list with only the wanted objects."""

from dataclasses import replace
from functools import partial
from urllib.parse import parse_qs

from oned.model.calls.call import Call
from oned.model.calls.failures import wrong_parameter
from oned.model.calls.registry import Parameter, Registry, Type, string
from oned.model.common import filters, lists
from oned.model.common.lists import Listing

_LISTS = ("pool.info", "pool.infoextended")
_UNLIMITED = dict.fromkeys(("start", "end", "state"), -1)
"""The arguments of a list for all IDs, and for any state but DONE."""


def register(registry: Registry) -> None:
    """Register ``one.system.find``."""
    registry.read(
        "one.system.find",
        partial(_find, registry),
        *(string("list"), string("where")),
        Parameter("filter", Type.INT, default=lists.ALL),
        summary="What a list such as one.vmpool.info answers, but only the objects that pass"
        " filters such as NAME=web&UID=7 (not in OpenNebula)",
    )


def _find(registry: Registry, call: Call, name: str, where: str, flag: int) -> Listing:
    """Run the list method ``name`` as the caller, and filter its answer.

    ``where`` has the form of a URL's query. ``flag`` is the list's own filter by owner, if it has
    one. Raises ``Failure`` if there is no such list or filter.
    """
    given = _UNLIMITED | {"filter": flag}
    method = registry.get(name) if name.endswith(_LISTS) and name in registry.names() else None
    if method is None or any(it.is_required and it.name not in given for it in method.parameters):
        raise wrong_parameter(f'"{name}" is no list that can be filtered, as one.vmpool.info is')
    try:
        wanted = parse_qs(where, keep_blank_values=True, strict_parsing=True, errors="strict")
    except ValueError:
        raise wrong_parameter("Filters have the form NAME=web&UID=7, encoded as in a URL") from None
    arguments = [given.get(it.name, it.default) for it in method.parameters]
    listing: Listing = method.handler(call, *arguments)
    return replace(listing, chosen=filters.only(call.reader, listing.chosen, wanted))

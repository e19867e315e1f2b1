"""The methods by which a federation's other zones write to its master. There is no federation."""

from __future__ import annotations

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Registry, integer, string

_XML = string("xml", secret=True)
_METHODS = {
    "market.allocatedb": (_XML,),
    "market.updatedb": (integer("id"), _XML),
    "marketapp.allocatedb": (_XML,),
    "marketapp.updatedb": (integer("id"), _XML),
    "marketapp.dropdb": (integer("id"),),
}


def register(registry: Registry) -> None:
    for name, parameters in _METHODS.items():
        registry.read(
            f"one.{name}",
            _refuse,
            *parameters,
            linearizable=False,
            summary="Refused: only the zones of a federation call it",
        )


def _refuse(call: Call, *_parameters: object) -> int:
    raise action_error(
        f"{call.method} is for calls between the zones of a federation, and this zone stands alone"
    )

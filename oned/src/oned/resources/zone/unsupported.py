"""OpenNebula's methods for raw SQL, which say why they are not offered."""

from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.calls.registry import WHOLE_REQUEST, Registry, boolean, string

_SQL = string("sql", secret=True, most=WHOLE_REQUEST)


def register(registry: Registry) -> None:
    for verb, parameters in (("sql", (_SQL, boolean("federate"))), ("sqlquery", (_SQL,))):
        registry.read(
            f"one.system.{verb}",
            _refuse,
            *parameters,
            linearizable=False,
            summary="Refused: raw SQL could make the servers of a zone differ",
        )


def _refuse(_call: Call, *_parameters: object) -> int:
    """Raise the ``Failure`` that explains why raw SQL is not offered, and what to use instead."""
    raise action_error(
        "This zone takes no raw SQL: its tables are not OpenNebula's, and a statement could have a"
        " different effect on each server. Use its own onedb show-body, onedb change-body,"
        " purge-done, purge-history and fsck"
    )

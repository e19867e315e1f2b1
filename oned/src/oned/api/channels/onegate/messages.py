"""A guest's request and its reply, in the form that a follower exchanges with the leader."""

from msgspec import Struct

from oned.api.peer_calls import Procedure


class Request(Struct, frozen=True):
    """A guest's request. The server that forwards an update gives it an idempotency ``key``."""

    method: str
    path: str
    vm: str
    token: str
    parameters: dict[str, str]
    key: str = ""


class Reply(Struct, frozen=True):
    status: int
    text: str = ""


UPDATE_VM = Procedure("OneGate", Request, Reply, writes=True)
"""Passes a guest's update to the leader, which checks the token again."""

"""A guest's request and its reply, in the form that a follower exchanges with the leader."""

from __future__ import annotations

from msgspec import Struct


class Request(Struct, frozen=True):
    method: str
    path: str
    vm: str
    token: str
    parameters: dict[str, str]


class Reply(Struct, frozen=True):
    status: int
    text: str = ""

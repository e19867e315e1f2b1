"""A receiver as it is stored, and the rules for its name and URL."""

import re

import msgspec

from oned.model.calls.json_rows import JsonRows

MOST = 16
URL_LENGTH = 2000

NAME = re.compile(r"[a-z0-9][a-z0-9._-]{0,39}")
URL = re.compile(r"(?P<scheme>[A-Za-z0-9]{2,20})://[!-;=?-~]+")
"""Printable ASCII, without spaces and angle brackets."""
HEARTBEAT_SCHEMES = ("http", "https")


class Receiver(msgspec.Struct, frozen=True, kw_only=True):
    """Where messages or heartbeats go.

    Attributes:
        id: is new for each URL, so that a replaced receiver inherits nothing.
        scheme: the only part of the URL that is ever shown.
        sealed_url: encrypted with ``one_key``.
        source: the operator's name for the version of its Secret; empty if a person has set it.
    """

    name: str
    id: str
    scheme: str
    sealed_url: str
    is_heartbeat: bool = False
    source: str = ""


ROWS = JsonRows("NOTIFY_RECEIVER_", Receiver)

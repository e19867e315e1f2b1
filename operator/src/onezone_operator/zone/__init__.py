"""All I/O to a zone's servers: ``/status``, and the XML-RPC calls that manage the zone."""

from onezone_operator import compat
from onezone_operator.zone.client import ZoneClient
from onezone_operator.zone.interface import ApiAddress, ZoneApi

__all__ = ["ApiAddress", "ZoneApi", "ZoneClient"]

compat.install(__name__)

"""All I/O to a zone's servers: ``/status``, and the XML-RPC calls that manage the zone.

A *status report* is one server's ``/status``, and a session is the "user:password" of a call. Begin
with ``interface``, which lists the calls.

- ``client``: implements them over HTTP.
- ``codec``, ``failures``: encode calls, and parse responses and errors.
- ``failover``: repeats a call at the next leader.
- ``objects``, ``vms``: access the hosts, VMs and other objects that Kubernetes resources declare.
"""

from onezone_operator.zone.client import ZoneClient
from onezone_operator.zone.interface import ApiAddress, ZoneApi

__all__ = ["ApiAddress", "ZoneApi", "ZoneClient"]

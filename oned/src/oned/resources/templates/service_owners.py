"""Creates the VMs of a OneFlow service for the service's owner, also after a failover.

OneFlow acts as the owner, until it is restarted: it then resumes a deployment as ``serveradmin``.
The remaining VMs would escape the owner's quotas and rights, and the owner could not delete them.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import wraps
from typing import Concatenate

from oned.model.access.callers import Caller
from oned.model.accounts import services
from oned.model.calls.call import AuditEvent, Call
from oned.model.calls.template_argument import TemplateArgument
from oned.model.tables.counters import OID_MAX
from oned.resources.documents import Document
from oned.resources.vms import callers
from oned.template.types import Integer

SERVICE = 100
"""The type of a document that is a service."""


def for_service_owner[**P](
    handler: Callable[Concatenate[Call, P], int],
) -> Callable[Concatenate[Call, P], int]:
    """Decorate a handler, so that serveradmin's calls run as the owner of their SERVICE_ID."""

    @wraps(handler)
    def handle(call: Call, /, *arguments: P.args, **options: P.kwargs) -> int:
        """Run the handler, and return its result.

        If serveradmin calls with a template whose SERVICE_ID names a service, the handler runs, and
        is audited, as that service's owner.
        """
        before = call.caller, call.author
        if call.caller.uname == services.NAME and call.caller.is_admin:
            (given,) = (it for it in arguments if isinstance(it, TemplateArgument))
            call.caller = call.author = _owner(call, given)
            if call.caller is not (service := before[0]):
                owner = replace(call.caller, address=service.address, service=service.uname)
                call.audit_event = AuditEvent(owner)
        try:
            return handler(call, *arguments, **options)
        finally:
            call.caller, call.author = before

    return handle


def _owner(call: Call, given: TemplateArgument) -> Caller:
    """Return the user and group of the service in the template's SERVICE_ID, or else the caller."""
    oid = Integer(0, OID_MAX).read(given.accept().get("SERVICE_ID"), None)
    service = None if oid is None else Document.load(call.reader, oid)
    if service is None or service.type != SERVICE or service.uid == call.caller.uid:
        return call.caller
    return callers.caller(call, service.uid, service.gid)

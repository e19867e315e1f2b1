"""Recognises an original zone that runs a release before 0.4, which has no ``/history``."""

import xmlrpc.client

from oned.resources.zone.restores.original import Answer

ANONYMOUS_CALL = xmlrpc.client.dumps(("",), "one.zone.raftstatus")


def read_refusal(body: bytes) -> Answer | None:
    """Return an ``Answer`` for a live zone if ``body`` is an authentication failure; else None.

    ``body`` is the response to ``ANONYMOUS_CALL``. Only a server with a zone looks up the user.
    """
    has_zone = b"be authenticated, aborting call" in body
    return Answer(history=None, has_leader=True) if has_zone else None

"""Implements the methods that set, show and remove the zone's public certificate."""

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Registry, integer, string
from oned.model.common import sealing
from oned.model.pools import xml
from oned.model.tables.levels import Level
from oned.model.zones import Zone
from oned.resources.zone.certificate import reading, stored

_RIGHTS = ("ADMIN ZONE",)


def register(registry: Registry) -> None:
    with registry.since(Level.SAFE_DEFAULTS):
        registry.read(
            "one.zone.certificate",
            _show,
            integer("id"),
            rights=_RIGHTS,
            summary="Names, issuer and dates of the public certificate (not in OpenNebula)",
        )
        registry.write(
            "one.zone.setcertificate",
            _set,
            integer("id"),
            # The chain may include the key.
            *(string(name, secret=True, most=reading.TEXT_MAX) for name in ("chain", "key")),
            when_disabled=True,
            rights=_RIGHTS,
            summary="Set the public certificate, in PEM. If key is empty, chain includes it"
            " (not in OpenNebula)",
        )
        registry.write(
            "one.zone.delcertificate",
            _remove,
            integer("id"),
            when_disabled=True,
            rights=_RIGHTS,
            summary="Remove the public certificate (not in OpenNebula)",
        )


def _authorize(call: Call, oid: int) -> None:
    """Raise ``Failure`` unless ``oid`` is this zone, and the caller may administer it."""
    if oid != call.zone_id:
        raise action_error(
            "A zone's certificate is managed through its own endpoints."
            f" This is zone {call.zone_id}"
        )
    call.load_authorized(Zone, oid, Right.ADMIN)


def _show(call: Call, oid: int) -> str:
    """Return the public certificate's description as XML, which is empty if there is none."""
    _authorize(call, oid)
    if (certificate := stored.ROW.get(call.reader)) is None:
        return xml.record("CERTIFICATE", {})
    fields = {
        "names": " ".join(certificate.names),
        "issuer": certificate.issuer,
        "not_before": certificate.not_before,
        "not_after": certificate.not_after,
        "fingerprint": certificate.fingerprints[0],
    }
    return xml.record("CERTIFICATE", fields)


def _set(call: Call, oid: int, chain: str, key: str) -> int:
    """Store the public certificate in place of any other, and return the zone's ID.

    Raises:
        Failure: it is unusable, all its names are reserved, or the leader lacks ``one_key``.
    """
    _authorize(call, oid)
    certificate = reading.read(chain, key, sealing.zones_key(call), call.now)
    servers = stored.hosts_of(call.servers.configuration().members)
    names = sorted({*certificate.names, *filter(certificate.covers, servers)})
    if reserved := [name for name in names if stored.is_reserved(name, servers)]:
        text = f"It is not used for internal names, or those of servers: {', '.join(reserved)}"
        if reserved == names:
            raise action_error(f"{text}. Give the zone a DNS name of its own", attribute="chain")
        call.warn(f"{text}.")
    if len(certificate.fingerprints) == 1:
        call.warn("The chain has no intermediate CA. If its issuer has one, give the full chain.")
    with Draft(call) as draft:
        sealing.pin_key(draft)
        stored.ROW.put(draft, "", certificate)
    return oid


def _remove(call: Call, oid: int) -> int:
    """Remove the public certificate, if there is one, and return the zone's ID."""
    _authorize(call, oid)
    with Draft(call) as draft:
        stored.ROW.put(draft, "", None)
    return oid

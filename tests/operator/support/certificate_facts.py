"""Builders of facts about certificates."""

from dataclasses import replace
from datetime import timedelta

from onezone_operator.models.observed import (
    ObservedApiCertificate,
)
from onezone_operator.resources.tls import api_hosts
from tests.operator.support.facts import NOW, build_observed, build_zone

OWN = build_zone(tls={"enabled": True})
ISSUED = ObservedApiCertificate(
    fingerprint="api",
    not_before=NOW - timedelta(days=80),
    not_after=NOW + timedelta(days=100),
    names=frozenset(api_hosts(OWN)),
    trusted=("fingerprint",),
    is_of_authority=True,
)


def observe(zone=OWN, **changes):
    changes.setdefault("api_certificate", ISSUED)
    return build_observed(zone, **changes)


def with_authority(observed, **changes):
    authority = replace(observed.authority, **changes)
    peers = replace(observed.peers, trusted=authority.trusted)
    api = observed.api_certificate
    if api is not None and not api.problem:
        api = replace(api, trusted=authority.trusted)
    return replace(observed, authority=authority, peers=peers, api_certificate=api)

"""Builders of facts about a zone that is restored."""

from dataclasses import replace

from onezone_operator.models.observed import (
    ObservedAuthority,
    ObservedStatefulSet,
)
from tests.operator.support.backup_facts import VOLUME
from tests.operator.support.facts import UUID, build_observed, build_zone

LOCATION = "file:///backups/front/zone/one.bck"
NEW = {"bootstrapped": False, "zoneUUID": None}


def build_new(**restore):
    restore = restore or {"location": LOCATION, "storage": VOLUME}
    return build_zone(replicas=3, status=NEW, bootstrap={"restore": restore})


def build_begun(zone, **changes):
    """Facts of a zone that has its Secrets, but no other object yet."""
    observed = build_observed(zone, 1, reports={}, **changes)
    authority = ObservedAuthority(UUID, False, "fingerprint")
    return replace(
        observed, authority=authority, pods=(), statefulset=ObservedStatefulSet(1, "n", True)
    )


def with_rebuild(observed, text):
    key = ("ConfigMap", "zone-config")
    data = {**observed.objects[key]["data"], "founding": text}
    return replace(
        observed, objects={**observed.objects, key: {**observed.objects[key], "data": data}}
    )

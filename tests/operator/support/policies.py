"""A zone's network policies, and the ends of connections that they judge."""

from onezone_operator import naming
from onezone_operator.resources.children import Shape, build_children
from tests.operator.support.facts import UUID, build_zone
from tests.operator.support.network import End

SYSTEM = "onezone-system"


def end(namespace, **labels):
    return End(namespace, labels, {"kubernetes.io/metadata.name": namespace})


SERVER = End("front", naming.selector_labels("zone"), {})
STRANGER = end("front", app="stranger")


def policies(storages=(), restore=None, **given):
    given = {"enabled": True, "operatorNamespace": SYSTEM, **given}
    zone = build_zone(networkPolicy=given)
    shape = Shape(
        zone_uuid=UUID,
        replicas=3,
        voters=3,
        bootstrap="",
        backup_storages=storages,
        restore_storage=restore,
    )
    return [each for each in build_children(zone, shape) if each["kind"] == "NetworkPolicy"]

"""OneGate's port exists only in zones that ask for it."""

import pytest
from pydantic import ValidationError

from onezone_operator.models.onezone import OneZone
from onezone_operator.resources import services
from onezone_operator.resources.configuration import build_oned_conf
from onezone_operator.resources.pod import build_pod_template
from onezone_operator.resources.policies import build_policies

GATE = {"endpoint": "http://[fd00::1]:5030", "nodePort": 30530}


def zone_with(**spec) -> OneZone:
    spec["networkPolicy"] = {"enabled": True}
    return OneZone.model_validate(
        {"metadata": {"name": "zone", "namespace": "team", "uid": "1"}, "spec": spec}
    ).completed(image="oned:1", operator_namespace=None)


@pytest.mark.parametrize(
    "build",
    [
        *(services.build_any_service, services.build_leader_service, services.build_leader_slice),
        *(build_oned_conf, build_pod_template, build_policies),
    ],
)
def test_the_port_is_optional(build):
    assert "5030" in str(build(zone_with(oneGate=GATE)))
    assert "5030" not in str(build(zone_with()))


@pytest.mark.parametrize(("kind", "node_port"), [("ClusterIP", None), ("NodePort", 30530)])
def test_the_node_port(kind, node_port):
    service = services.build_leader_service(zone_with(oneGate=GATE, endpoint={"type": kind}))
    assert service["spec"]["ports"][-1].get("nodePort") == node_port


def test_the_endpoint_cannot_add_settings():
    with pytest.raises(ValidationError):
        zone_with(oneGate={"endpoint": 'http://a"\nPORT="1'})

"""Which nodes a server may use, as read from their cached manifests."""

import pytest

from onezone_operator import naming
from onezone_operator.kube.compaction import compacted
from onezone_operator.kube.nodes import parse_node
from onezone_operator.models.nodes import AVAILABILITY_ZONE, HOSTNAME
from onezone_operator.models.placement import Placement, read_placement
from onezone_operator.models.scheduling import Scheduling


def tainted(key: str, effect: str = "NoSchedule") -> dict:
    return {"taints": [{"key": key, "value": "yes", "effect": effect}]}


def requiring(operator: str, *values: str) -> dict:
    term = {"matchExpressions": [{"key": "cores", "operator": operator, "values": list(values)}]}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
    return {"affinity": {"nodeAffinity": required}}


@pytest.mark.parametrize(
    ("spec", "scheduling", "is_eligible", "is_usable"),
    [
        ({"unschedulable": True}, {}, True, False),
        (tainted("node.kubernetes.io/disk-pressure"), {}, True, False),
        (tainted("gpu"), {}, False, False),
        (tainted("gpu", "PreferNoSchedule"), {}, True, True),
        (tainted("gpu"), {"tolerations": [{"operator": "Exists"}]}, True, True),
        (tainted("gpu"), {"tolerations": [{"key": "gpu", "value": "yes"}]}, True, True),
        (tainted("gpu"), {"tolerations": [{"key": "gpu"}]}, False, False),
        ({}, {"nodeSelector": {"cores": "4"}}, False, False),
        ({}, requiring("Gt", "4"), True, True),
        ({}, requiring("Lt", "4"), False, False),
        ({}, requiring("NotIn", "8"), False, False),
        ({}, requiring("Exists"), True, True),
    ],
)
def test_labels_and_taints(spec, scheduling, is_eligible, is_usable):
    status = {"nodeInfo": {}, "images": [{}], "conditions": [{"type": "Ready", "status": "True"}]}
    metadata = {"name": "a", "labels": {"cores": "8"}}
    cached = compacted({"metadata": metadata, "spec": spec, "status": status})
    assert "images" not in cached["status"]
    node = parse_node(cached)
    rules = Scheduling.model_validate(scheduling)
    assert (node.is_eligible(rules), node.is_usable(rules)) == (is_eligible, is_usable)


def test_heartbeat_changes_no_cached_node():
    def cached(beat):
        ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": beat}
        status = {"nodeInfo": {}, "conditions": [ready]}
        return compacted({"metadata": {"name": "a", "resourceVersion": beat}, "status": status})

    assert cached("1") == cached("2")


def test_limits_repeat_no_constraint_of_the_user():
    stated = [
        {"topologyKey": AVAILABILITY_ZONE, "maxSkew": 3},
        {"topologyKey": HOSTNAME, "maxSkew": 4, "whenUnsatisfiable": "ScheduleAnyway"},
    ]
    scheduling = Scheduling.model_validate({"topologySpreadConstraints": stated})
    limit, *others = Placement(keys=(AVAILABILITY_ZONE, HOSTNAME)).constraints(scheduling)
    assert (limit.topology_key, others) == (HOSTNAME, scheduling.topology_spread_constraints)


@pytest.mark.parametrize("text", ["", "[]", '{"limit": 0}'])
def test_a_damaged_record_counts_as_none(text):
    assert (
        read_placement({"metadata": {"annotations": {naming.PLACEMENT_ANNOTATION: text}}}) is None
    )

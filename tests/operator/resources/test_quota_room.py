"""Whether a full quota explains the refused dry run of a pod's replacement."""

import pytest

from onezone_operator.resources.admission import fits_only_in_place


def build_pod(**limits):
    containers = [
        {"name": name, "resources": {"limits": {"cpu": cpu} if cpu else {}}}
        for name, cpu in limits.items()
    ]
    return {"kind": "Pod", "spec": {"containers": containers}}


@pytest.mark.parametrize(
    ("resource", "hard", "old", "new", "fits"),
    [
        ("pods", "3", {"oned": "1"}, "2", True),
        ("pods", "4", {"oned": "1"}, "2", False),
        ("pods", "2", {"oned": "1"}, "1", False),
        ("services", "3", {"oned": "1"}, "1", False),
        ("limits.cpu", "3", {"oned": "1"}, "1000m", True),
        ("limits.cpu", "3", {"oned": "1"}, "1001m", False),
        ("cpu", "3500m", {"oned": "1"}, "1500m", True),
        ("limits.cpu", "3", {"oned": "1"}, "", True),  # a LimitRange's default
        ("limits.cpu", "3", {"oned": ""}, "", False),
        ("limits.cpu", "3600m", {"oned": "500m", "injected": "500m"}, "500m", True),
    ],
)
def test_the_old_pod_makes_room(resource, hard, old, new, fits):
    quota = {"status": {"hard": {resource: hard}, "used": {resource: "3"}}}
    assert fits_only_in_place([quota], old=build_pod(**old), new=build_pod(oned=new)) == fits

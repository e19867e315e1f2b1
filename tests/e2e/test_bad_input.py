"""A change that the API server refuses leaves a running zone as it is.

What is refused, and with which words: tests/apiserver/test_refused_specs.py.
"""

from tests.e2e import kube, onezones


def test_refused_change_leaves_the_zone(zone: onezones.Zone) -> None:
    """The user is told which field and what is allowed."""
    before = zone.get()
    manifest = onezones.example("three-servers")
    manifest["metadata"]["namespace"] = zone.namespace
    manifest["spec"]["replicas"] = 4
    assert "replicas must be odd" in kube.refused(manifest)
    after = zone.get()
    assert after["spec"] == before["spec"]
    assert after["metadata"]["generation"] == before["metadata"]["generation"]

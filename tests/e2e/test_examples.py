"""Every example is accepted as documentation shows it."""

import pytest

from tests.e2e import kube

EXAMPLES = sorted(path.stem for path in (kube.ROOT / "examples").glob("*.yaml"))


@pytest.mark.parametrize("name", EXAMPLES)
def test_example_is_accepted(namespace: str, name: str) -> None:
    """By the API server itself, rules included, unchanged."""
    path = kube.ROOT / "examples" / f"{name}.yaml"
    kube.kubectl("-n", namespace, "apply", "--dry-run=server", "--validate=strict", "-f", path)

"""A server's API port counts as blocked only if the fault cannot be the witnesses' own."""

import pytest

from oned.server.probes.api_port import Facts, witnesses


@pytest.mark.parametrize(
    ("b", "c", "expected"),
    [
        pytest.param(
            Facts(("b", "c"), ("a",)), Facts(("b", "c"), ("a",)), ["b", "c"], id="blocked"
        ),
        pytest.param(Facts(("b",), ("a", "c")), Facts(("a", "b", "c")), [], id="b's firewall"),
        pytest.param(Facts((), ("a", "b", "c")), Facts((), ("a", "b", "c")), [], id="no DNS"),
        pytest.param(Facts(("b", "c"), ("a",)), Facts(("b", "c")), [], id="c is not sure yet"),
    ],
)
def test_witnesses(b, c, expected):
    assert witnesses("a", {"b": b, "c": c}) == expected

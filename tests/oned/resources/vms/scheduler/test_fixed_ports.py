"""A VM whose template names its VNC port moves only to hosts where that port is free."""

import pytest

from tests.oned.resources.support.fencing_zone import A, B, C
from tests.oned.resources.support.scheduling_zone import Zone


@pytest.mark.parametrize("is_fenced", [False, True])
@pytest.mark.parametrize(("port", "target"), [(", PORT=5900", C), ("", B)])
def test_only_a_named_port_must_be_free_on_the_next_host(known, is_fenced, port, target):
    zone = Zone(known)
    zone.deploy(f"GRAPHICS=[TYPE=VNC{port}]", host=A)
    assert zone.shown("vm", 0, "TEMPLATE/GRAPHICS/PORT") == ["5900"]
    zone.deploy("GRAPHICS=[TYPE=VNC, PORT=5900]", host=B)
    for _ in range(2):
        zone.deploy(host=C)
    if is_fenced:
        zone.declare(A)
    assert zone.next_host(0) == target

"""The XML elements of each release are still there."""

import re
import time

from lab import history
from tools.releases import released, xml_elements

SECONDS = 40
"""For the second report of each host, on a busy machine."""


def advice(losses):
    lines = "".join(f"\n{' '.join(each)}" for each in sorted(losses))
    return f"keep these, or list them in the upgrade notes:{lines}"


def test_no_xml_element_is_lost():
    excused = released.excused("XML elements")
    with xml_elements.served(history.ROOT / "oned" / "src") as zone:
        assert zone.fill() == []
        end = time.monotonic() + SECONDS
        while (lost := released.xml_losses(zone.elements())) - excused and time.monotonic() < end:
            time.sleep(0.2)
    assert not lost - excused, advice(lost - excused)
    assert not excused - lost, "these are there, so the upgrade notes should not list them"


def test_each_info_method_of_a_release_is_recorded():
    names = "".join(path.read_text() for path in (released.RECORDS / "names").glob("*.txt"))
    groups = {group for each in released.recorded().values() for group, _ in each}
    assert set(re.findall(r"^method (one\.\w+\.info\w*):", names, re.MULTILINE)) <= groups

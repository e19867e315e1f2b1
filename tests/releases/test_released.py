"""The XML elements of each release are still there."""

import re
import time

from lab import history
from tools.releases import released, xml_elements

SECONDS = 40
"""For the second report of each host, on a busy machine."""

REMOVED = {
    (release, group, name)
    for release, groups, names in [
        # They take effect and are dropped, as in OpenNebula.
        (
            "0.2",
            ["one.vm.info /USER_TEMPLATE", "one.vmpool.infoextended /VM/USER_TEMPLATE"],
            ["AS_UID", "AS_GID"],
        ),
        # A job has only the settings that its author gave it.
        (
            "0.3",
            ["one.backupjob.info /TEMPLATE", "one.backupjobpool.info /BACKUPJOB/TEMPLATE"],
            ["BACKUP_VOLATILE", "FS_FREEZE", "MODE"],
        ),
    ]
    for group in groups
    for name in names
}
"""The elements that are gone on purpose, with the release that introduced them."""


def advice(losses):
    lines = "".join(f"\n{' '.join(each)}" for each in sorted(losses))
    return f"keep these, or list them in REMOVED and in the changelog:{lines}"


def test_no_xml_element_is_lost():
    with xml_elements.served(history.ROOT / "oned" / "src") as zone:
        assert zone.fill() == []
        end = time.monotonic() + SECONDS
        while (lost := released.xml_losses(zone.elements())) - REMOVED and time.monotonic() < end:
            time.sleep(0.2)
    assert not lost - REMOVED, advice(lost - REMOVED)
    assert not REMOVED - lost, "these are there, so REMOVED should not list them"


def test_each_info_method_of_a_release_is_recorded():
    names = "".join(path.read_text() for path in (released.RECORDS / "names").glob("*.txt"))
    groups = {group for each in released.recorded().values() for group, _ in each}
    assert set(re.findall(r"^method (one\.\w+\.info\w*):", names, re.MULTILINE)) <= groups

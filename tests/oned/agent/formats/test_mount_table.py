"""The judgement of mount options."""

import pytest

from oned.agent.formats import mount_table

USUAL = "rw,relatime,vers=4.2,rsize=1048576,namlen=255,hard,proto=tcp,timeo=600,local_lock=none"


def warnings(mount):
    return mount_table.warnings(f"/dev/a / ext4 rw 0 0\nb {mount} 0 0\n", ["/ds", "/ds/0", "/ds/1"])


@pytest.mark.parametrize(
    ("mount", "cause", "remedy"),
    [
        ("/ds/1 nfs rw,vers=3,local_lock=none", "with vers=3, the server keeps", "with vers=4.2"),
        ("/ds nfs rw,vers=3", "/ds is mounted unsafely", "with vers=4.2"),
        ("/ds/1 nfs rw,vers=3,nolock,local_lock=all", "with nolock, two", "and without nolock"),
        ("/ds/1 nfs4 rw,vers=4.2,local_lock=posix", "two hosts", "without local_lock=posix"),
        ("/ds/1 nfs4 rw,vers=4.1,soft", "with soft, guests lose writes", "with hard"),
        ("/ds/1 nfs4 rw,vers=4.1,softerr,softreval", "with softerr,", "with hard"),
        ("/ds/1 nfs4 rw,vers=4.2,hard,nocto", "can miss", "without nocto"),
    ],
)
def test_an_unsafe_mount_is_named_once_with_its_remedy(mount, cause, remedy):
    (warning,) = warnings(mount)
    problem, _, advice = warning.partition(". Mount it ")
    assert cause in problem
    assert remedy in advice


@pytest.mark.parametrize(
    "mount",
    [
        f"/ds/1 nfs4 {USUAL}",
        "/ds/1 nfs4 rw,vers=4.0,hard,softreval,local_lock=flock",
        "/ds/1 cifs rw,vers=3,soft",
        "/ds/10 nfs rw,vers=3",
        f"/ds/1 nfs rw,vers=3 0 0\nb /ds/1 nfs4 {USUAL}",
    ],
)
def test_safe_unused_and_hidden_mounts_are_not_named(mount):
    assert warnings(mount) == []

"""libvirt passes through the agent's directories as one of the others, where root is squashed."""

import os
import stat

from oned.agent.linux import files, opennebula


def modes(*paths):
    return [stat.S_IMODE(it.stat().st_mode) for it in paths]


async def test_a_strict_umask_does_not_close_new_directories(tmp_path):
    former = os.umask(0o077)
    try:
        await files.make_directory(str(inner := tmp_path / "100/7"))
    finally:
        os.umask(former)
    assert modes(inner.parent, inner) == [0o711, 0o711]


async def test_a_fetched_directory_is_open_and_its_disks_are_private(tmp_path):
    source, target = tmp_path / "source", tmp_path / "target"
    source.mkdir(0o700)
    (source / "disk.0.snap").mkdir(0o700)
    (source / "disk.0.snap/0").touch(0o600)
    await files.make_directory(str(target))
    lock = await files.try_lock(str(tmp_path / "lock"))
    await opennebula.facet().fetch({"host": "", "path": str(source)}, ["."], str(target), lock)
    lock.release()
    assert modes(target, target / "disk.0.snap", target / "disk.0.snap/0") == [0o711, 0o711, 0o600]


async def test_a_path_with_very_many_parts_is_just_missing(tmp_path):
    assert not await files.exists(f"{tmp_path}{'/a' * 1500}")

"""A guest that OpenNebula started needs nothing of its package on the next host."""

from oned.agent.linux import checkpoints, migrations

XML = "<domain type='kvm'><devices><emulator>{}</emulator><disk/></devices></domain>"
OLD = XML.format("/usr/bin/qemu-kvm-one")


def test_a_migration_drops_only_opennebulas_emulator():
    assert "emulator" not in migrations.relocated(OLD, {}, 0)
    assert "/opt/qemu" in migrations.relocated(XML.format("/opt/qemu"), {}, 0)


async def test_a_checkpoint_loses_it_and_keeps_the_guests_memory(tmp_path):
    path, memory = tmp_path / "checkpoint", b"\0" + OLD.encode()
    size = path.write_bytes(b"LibvirtQemudSave\0\0" + OLD.encode() + memory)
    for _ in range(2):
        await migrations.drop_missing_emulator(str(path))
    assert "emulator" not in await checkpoints.definition(str(path))
    assert (path.stat().st_size, path.read_bytes().endswith(memory)) == (size, True)

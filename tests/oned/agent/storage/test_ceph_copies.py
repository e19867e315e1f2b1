"""The commands that copy an RBD image. tests/cloud/test_ceph.py runs them on a real cluster."""

import json

from oned.agent.linux import programs
from oned.agent.storage.ceph.linux import Cluster


async def test_a_copy_has_the_exact_size_is_in_the_data_pool_and_skips_zeros(monkeypatch):
    size = (16 << 20) + 512
    commands = []

    async def run(*command, **_options):
        commands.append(command)
        return json.dumps({"size": size})

    monkeypatch.setattr(programs, "find", lambda program, _package: program)
    monkeypatch.setattr(programs, "run", run)
    settings = {"user": "", "config": "", "key_file": "", "monitors": [], "data_pool": "erasure"}
    await Cluster(settings).copy("one/disk@export", "one/copy")
    _, create, convert = commands
    assert create[-3:] == ("create", f"--size={size}B", "one/copy")
    assert "--rbd_default_data_pool=erasure" in create
    assert "--target-is-zero" in convert

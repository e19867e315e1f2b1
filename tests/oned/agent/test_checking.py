"""The leader's advice follows the facts in a host's check, whatever the findings' wording."""

import msgspec

from oned.agent import checking
from oned.agent.execution.mounts import Mounts
from oned.agent.linux import Linux
from oned.agent.protocol.checks import Checked
from oned.resources.checks import comparison


async def check(home, **subjects):
    """Check this machine, and return the result with its one finding reworded."""
    result = await checking.check(Mounts(Linux(str(home))), {"query": "check", **subjects})
    assert len(result["details"]["findings"]) == 1
    return msgspec.convert(result["details"], Checked) | {"findings": ["Other words"]}


async def test_a_missing_fence_agent_is_not_blamed_on_the_attributes(tmp_path):
    for agent, is_blamed in (("fence_absent", False), ("no such name", True)):
        answer = await check(tmp_path, fence={"agent": agent, "options": {}})
        (warning,) = comparison.power(0, "b", answer)
        assert ("FENCE_*" in warning) == is_blamed


async def test_an_unmounted_datastore_is_not_also_reported_as_unshared(tmp_path):
    directory = "/nonexistent/datastore"
    place = {"query": "measure", "directory": directory, "vms": []}
    need = {"id": 0, "directory": "", "place": place, "programs": []}
    own = await check(tmp_path, datastores=[need], stamps=[place])
    peers = {"b": {"stamps": {directory: {"number": 7, "is_mounted": True}}}}
    assert not list(comparison.sharing(own, peers, {}))
    assert list(comparison.sharing(own | {"unmounted": []}, peers, {}))

"""The journal on real files, with real locks and processes. A FIFO is a copy that takes long."""

import asyncio
import json
import os
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from oned.agent.agent import Agent
from oned.agent.errors import AgentError
from oned.agent.execution.journal import KEPT_ORDERS
from oned.agent.linux import Linux
from proof.orders import Subject, disk

pytestmark = pytest.mark.integration

PROCESS = """
import asyncio, json, sys
from oned.agent.agent import Agent
from oned.agent.linux import Linux
agent = Agent(Linux(sys.argv[1]), {"history": "zone", "term": 1})
asyncio.run(agent.run(json.loads(sys.argv[2]), print))
"""


async def accepted(home: Path, history: str = "zone") -> Agent:
    agent = Agent(Linux(str(home)), {"history": history, "term": 1})
    await agent.accept()
    return agent


@pytest.fixture
def endless(tmp_path: Path) -> Iterator[Path]:
    os.mkfifo(source := tmp_path / "source")
    with source.open("r+b", buffering=0) as writer:
        writer.write(b"half")
        yield source


async def test_a_copy_dies_with_its_agent_and_is_repeated(tmp_path: Path, endless: Path) -> None:
    agent, store = await accepted(tmp_path), tmp_path / "store"
    order = Subject().order("create", directory=str(store), disk=disk(str(endless)))
    command = (sys.executable, "-c", PROCESS, tmp_path, json.dumps(order))
    process = await asyncio.create_subprocess_exec(*command)
    try:
        while not any(store.glob("disk.0.part-*")):
            assert process.returncode is None
            await asyncio.sleep(0.02)
    finally:
        process.kill()
        await process.wait()
    assert not (store / "disk.0").exists()
    (tmp_path / "whole").write_bytes(b"whole")
    (tmp_path / "whole").rename(endless)
    assert (await agent.run(order, print))["outcome"] == "done"
    assert {path.name: path.read_bytes() for path in store.iterdir()} == {"disk.0": b"whole"}


async def test_a_copy_is_stopped_at_its_timeout(tmp_path: Path, endless: Path) -> None:
    agent, image, store = await accepted(tmp_path), Subject(), tmp_path / "store"
    order = image.order("create", seconds=0, directory=str(store), disk=disk(str(endless)))
    assert "Not finished" in (await agent.run(order, print))["message"]
    assert not list(store.iterdir())
    assert await agent.run(image.order("remove", path=f"{store}/a"), pytest.fail) == {
        "outcome": "done"
    }


async def test_the_journal_is_bounded_and_still_rejects_old_orders(tmp_path: Path) -> None:
    agent, image = await accepted(tmp_path), Subject()
    orders = [image.order("remove", path=f"{tmp_path}/image") for _ in range(KEPT_ORDERS + 1)]
    for order in orders:
        await agent.run(order, print)
    entries = json.loads((tmp_path / f"journal/orders/{image.name}.json").read_text())
    assert [entry["id"] for entry in entries] == [order["id"] for order in orders[1:]]
    assert (await agent.run(orders[0], print))["outcome"] == "cancelled"


async def test_what_a_later_release_wrote_is_kept(tmp_path: Path) -> None:
    agent, image = await accepted(tmp_path), Subject()
    with pytest.raises(AgentError, match="upgrade"):
        await agent.run(image.order("flatten"), print)
    file = tmp_path / f"journal/orders/{image.name}.json"
    (entry,) = json.loads(file.read_text())
    assert entry["result"] is None
    file.write_text(json.dumps([entry | {"new": 1}]))
    await agent.run(image.order("remove", path=f"{tmp_path}/image"), print)
    entry = json.loads(file.read_text())[0]
    assert (entry["new"], entry["result"]["outcome"]) == (1, "cancelled")


async def test_an_order_that_is_open_in_a_backup_is_not_repeated(tmp_path: Path) -> None:
    file = tmp_path / "image"
    order = Subject().order("remove", path=str(file))
    for history, stays in (("zone", False), ("zone.restored", True)):
        file.touch()
        assert await (await accepted(tmp_path, history)).run(order, print) == {"outcome": "done"}
        assert file.exists() == stays

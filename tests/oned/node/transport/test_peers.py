"""Real connections between two peers. The simulator opens its own, so it cannot check these."""

import asyncio
import re
from contextlib import AsyncExitStack
from datetime import UTC, datetime, timedelta

from structlog.testing import capture_logs

from lab.processes import free_ports
from oned.net import pki
from oned.net.pki import issuing
from oned.node.transport.codec import PROTOCOL, Hello, Remembered
from oned.node.transport.links import Link
from oned.node.transport.peers import Peers
from oned.raft.timing import Options
from oned.raft.types import ServerId
from tests.oned.node.zone_of_nodes import until


class RacingEvents:
    """Both ends of a connection: as soon as one has greeted, the other hears a newer promise."""

    def __init__(self, name: str, promises: dict[str, Remembered], opened: asyncio.Queue[Link]):
        self.name = name
        self.promises = promises
        self.link_opened = opened.put_nowait

    def hello(self, _name: str) -> Hello:
        self.promises[self.name] = promise(2)
        return Hello(PROTOCOL, "", ServerId(1), "disk", True)

    def remembers(self, name: str) -> Remembered:
        return self.promises[name]

    def is_listed(self, _name: str) -> bool:
        return True

    def leader(self) -> None:
        return None

    def timers(self) -> Options:
        return Options()

    def link_closed(self, _link: Link) -> None:
        pass


def promise(index: int) -> Remembered:
    return Remembered("disk", "run", (1, index))


async def test_a_greeting_is_compared_only_with_promises_from_before_its_connection(
    tmp_path, virtual_time
):
    authority = pki.create_authority(tmp_path / "ca")
    ports = dict(zip(("acceptor", "dialer"), free_ports(2), strict=True))
    promises = dict.fromkeys(ports, promise(1))
    opened: asyncio.Queue[Link] = asyncio.Queue()
    peers = {}
    async with AsyncExitStack() as stack:
        for name, port in ports.items():
            pki.issue_server(authority, name, hosts=["127.0.0.1"], directory=tmp_path)
            events = RacingEvents(name, promises, opened)
            peers[name] = Peers(
                directory=tmp_path, name=name, host="127.0.0.1", port=port, events=events
            )
            await peers[name].start()
            stack.push_async_callback(peers[name].stop)

        peers["dialer"].reach({"acceptor": f"127.0.0.1:{ports['acceptor']}"})
        links = [await opened.get() for _ in ports]

        assert promises == dict.fromkeys(ports, promise(2))
        assert {link.name: link.remembered for link in links} == dict.fromkeys(ports, promise(1))


async def test_a_certificate_that_is_refused_for_its_dates_is_explained(tmp_path, monkeypatch):
    authority, (port,) = pki.create_authority(tmp_path / "ca"), free_ports(1)
    pki.issue_server(authority, "dialer", hosts=[], directory=tmp_path)
    begin = datetime.now(UTC) + timedelta(days=400)
    monkeypatch.setattr(issuing, "validity", lambda days: (begin, begin + timedelta(days=days)))
    pki.issue_server(authority, "acceptor", hosts=[], directory=tmp_path)
    async with AsyncExitStack() as stack:
        logs = stack.enter_context(capture_logs())
        for name, own in (("acceptor", port), ("dialer", 0)):
            events = RacingEvents(name, {"acceptor": promise(1)}, asyncio.Queue())
            peers = Peers(directory=tmp_path, name=name, host="127.0.0.1", port=own, events=events)
            await peers.start()
            stack.push_async_callback(peers.stop)
        peers.reach({"acceptor": f"127.0.0.1:{port}"})
        await until(lambda: any(it["event"] == "peer unreachable" for it in logs))
    said = next(it for it in logs if it["event"] == "peer unreachable")
    assert said["log_level"] == "warning"
    assert re.search(r"not yet valid.*\. This machine's date is", said["error"])

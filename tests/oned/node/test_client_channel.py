"""Which members learn of the clients' connections."""

from types import SimpleNamespace

import pytest

from oned.node.client_channel import ClientChannel
from oned.node.transport import codec
from oned.node.transport.codec import ClientConnections


class Link:
    def __init__(self, supports=codec.SUPPORTS):
        self.hello = SimpleNamespace(supports=supports)
        self.is_full = False
        self.opened = []

    def send(self, frame):
        if not self.is_full:
            self.opened.append(codec.decode(codec.encode(frame)).opened)
        return not self.is_full


@pytest.fixture
def links():
    return {"new": Link(), "old": Link(tuple(codec.REQUIRED)), "down": None}


@pytest.fixture
def channel(links):
    configuration = SimpleNamespace(members=[SimpleNamespace(name=name) for name in links])
    replica = SimpleNamespace(core=SimpleNamespace(configuration=configuration))
    return ClientChannel(replica, SimpleNamespace(link=links.get))


def test_a_member_that_would_close_the_connection_gets_no_frame(channel, links):
    channel.send(ClientConnections((b"a",)), [b"a"])
    assert (links["new"].opened, links["old"].opened) == ([(b"a",)], [])


def test_a_member_that_has_missed_a_change_gets_the_whole_list_once(channel, links):
    channel.send(ClientConnections((b"a",)), [b"a"])
    links["new"].is_full = True
    channel.send(ClientConnections((b"b",)), [b"a", b"b"])
    links["new"].is_full = False
    links["down"] = Link()
    for _ in range(2):
        channel.send(ClientConnections(), [b"a", b"b"])
    channel.send(ClientConnections((b"c",)), [b"a", b"b", b"c"])
    assert links["down"].opened == [(b"a", b"b"), (b"c",)]
    assert links["new"].opened == [(b"a",), *links["down"].opened]

"""Which failures of DNS are problems, and which remembered addresses may get a session."""

import socket

import pytest

from oned.config import Environment
from oned.net.resolver import Resolver
from oned.raft.types import Configuration, Member
from oned.server.probes import names
from oned.server.probes.names import Facts, Names


async def probe(monkeypatch, error, *, scheme="http", dialled=(), pod=""):
    def fail(_host):
        raise socket.gaierror(error, "failure")

    resolver = Resolver(1, fail)
    with pytest.raises(socket.gaierror):
        await resolver.resolve("b")
    resolver.learn("b", "127.0.0.2")
    monkeypatch.setattr(names, "SERVERS", resolver)
    monkeypatch.setattr(names, "FAILING_SECONDS", 0)
    members = Configuration((Member(1, "b", f"{scheme}://b:2633/RPC2", "b:2635"),))
    environment = Environment("a", "", "", "", pod_name=pod)
    return Names(environment, "127.0.0.1", lambda: members, lambda _name: dialled)


@pytest.mark.parametrize(
    ("error", "peers", "pod", "expected"),
    [
        pytest.param(socket.EAI_NONAME, {}, "", [], id="a dead peer's name is gone"),
        pytest.param(socket.EAI_NONAME, {"b": Facts()}, "a", [], id="a pod has just started"),
        pytest.param(socket.EAI_NONAME, {"b": Facts()}, "", ["peer_names"], id="a live peer"),
        pytest.param(socket.EAI_AGAIN, {}, "a", ["peer_names"], id="DNS is down"),
    ],
)
async def test_problem(monkeypatch, error, peers, pod, expected):
    findings = (await probe(monkeypatch, error, pod=pod)).judge(peers)
    assert [finding.name for finding in findings if finding.severity] == expected


@pytest.mark.parametrize(
    ("options", "own", "is_safe"),
    [
        ({}, (), False),
        ({"dialled": ["127.0.0.3"]}, ("127.0.0.3",), False),
        ({"dialled": ["127.0.0.2"]}, (), True),
        ({}, ("127.0.0.2",), True),
        ({"scheme": "https"}, (), True),
    ],
)
async def test_confirmation(monkeypatch, options, own, is_safe):
    made = await probe(monkeypatch, socket.EAI_AGAIN, **options)
    made.hear("b", Facts(own=own))
    assert made.confirmed("b") == (["127.0.0.2"] if is_safe else [])

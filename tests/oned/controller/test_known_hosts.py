"""The index of known_hosts finds what the library finds in the whole file."""

import hmac
from base64 import b64encode

import asyncssh
import pytest

from oned.controller.drivers.ssh.known_hosts import KnownHosts


def hashed(name):
    salt = name.encode().ljust(20)
    parts = (b64encode(it).decode() for it in (salt, hmac.digest(salt, name.encode(), "sha1")))
    return "|1|{}|{}".format(*parts)


def entry(names):
    return f"{names} {asyncssh.generate_private_key('ssh-ed25519').export_public_key().decode()}"


NAMES = [
    *("node1", "  node1,node2,10.0.0.2", "node10", "[node1]:2222", "#node3", "10.1.0.0/16"),
    *("*.lab,!old.lab", hashed("node4"), hashed("[node4]:2222"), hashed("node5")),
    *("@revoked node2", "@revoked *", "@cert-authority *.lab", f"@revoked\t{hashed('node5')}"),
]
TEXT = "".join(map(entry, NAMES))
DAMAGED = "".join(map(entry, ["|1|x|y", "|1|node1", "@other node1"])) + "\nnode1\nnode1 no key\n"


@pytest.mark.parametrize("port", [None, 2222])
@pytest.mark.parametrize(
    "host", [*(f"node{it}" for it in range(1, 6)), "10.0.0.2", "10.1.2.3", "new.lab", "old.lab"]
)
def test_it_agrees_with_the_library(host, port):
    found = KnownHosts((DAMAGED + TEXT).encode()).match(host, port)
    expected = asyncssh.SSHKnownHosts(TEXT).match(host, "", port)
    assert list(map(set, found)) == list(map(set, expected))


def test_the_keys_of_other_hosts_are_not_parsed(monkeypatch):
    parsed, parse = [], asyncssh.known_hosts.import_public_key
    monkeypatch.setattr(
        asyncssh.known_hosts, "import_public_key", lambda it: parsed.append(it) or parse(it)
    )
    text = "".join(entry(form(f"node{it}")) for it in range(20) for form in (str, hashed))
    assert len(KnownHosts(text.encode()).match("node1", None)[0]) == len(parsed) == 2

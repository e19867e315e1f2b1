"""What an attacker with an account tried on a released server, through the port of a real one."""

import http.client
import re
import socket
import subprocess
import time
import xmlrpc.client
from urllib.parse import urlsplit

import pytest

from lab.processes import wait_until
from oned.api.logins.cipher_tokens import seal_cipher_token
from tests.oned.processes.local_zone import LocalZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]

KEY = "b" * 64
READ_USERS = f"{0x100_0000_0000 | 4 << 32:x}"


class From(xmlrpc.client.Transport):
    """A client at another address of this machine."""

    def __init__(self, address: str) -> None:
        super().__init__()
        self.address = address

    def make_connection(self, host):
        if self._connection and self._connection[0] == host:
            return self._connection[1]
        self._connection = host, http.client.HTTPConnection(host, source_address=(self.address, 0))
        return self._connection[1]


class Api:
    """Answers as they are, without a client's interpretation."""

    def __init__(self, zone: LocalZone, address: str = "127.0.0.1") -> None:
        (server,) = zone.listed()
        self._proxy = xmlrpc.client.ServerProxy(server["endpoint"], transport=From(address))
        self.zone = zone
        self.admin, self.directory = zone.session, zone.directory
        self.close = self._proxy("close")

    def __call__(self, method: str, *parameters: object, session: str = "") -> list:
        return getattr(self._proxy, f"one.{method}")(session or self.admin, *parameters)

    def do(self, method: str, *parameters: object, session: str = ""):
        done, value, *_ = self(method, *parameters, session=session)
        assert done, value
        return value

    def refused(self, method: str, *parameters: object, session: str) -> str:
        done, text, *_ = self(method, *parameters, session=session)
        assert not done, f"{method}{parameters} was not refused"
        return text

    def is_admin(self, session: str) -> bool:
        return self("acl.info", session=session)[0]


@pytest.fixture(scope="module")
def one(tmp_path_factory):
    zone = LocalZone(tmp_path_factory.mktemp("zone"), servers=1)
    zone.up()
    zone.down()
    configuration = zone.directory / "server-0" / "oned.conf"
    settings = 'USER_RESTRICTED_ATTR = "LIMITS/MAX"\nDOCUMENT_QUOTA = [ DOCUMENTS = 3, SIZE = 1 ]\n'
    configuration.write_text(f"{configuration.read_text()}\n{settings}")
    zone.up()
    api = Api(zone)
    yield api
    api.close()
    zone.down()


@pytest.fixture(scope="module")
def people(one):
    """A group with an administrator and a member, an ordinary user, and one who may read users."""
    group = one.do("group.allocate", "g")
    ids = {
        name: one.do("user.allocate", name, "password", "", [gid])
        for name, gid in (("boss", group), ("alice", group), ("mallory", 1), ("auditor", 1))
    }
    one.do("group.addadmin", group, ids["boss"])
    one.do("acl.addrule", f"{1 << 32 | ids['auditor']:x}", READ_USERS, "1")
    return ids | {"group": group}


def forged(service: str, key: str) -> str:
    expires = int(time.time()) + 3600
    return f"{service}:oneadmin:{seal_cipher_token(key, f'{service}:oneadmin', expires)}"


def test_a_group_administrator_makes_no_service(one, people):
    alice = people["alice"]
    text = one.refused("user.chauth", alice, "server_cipher", KEY, session="boss:password")
    assert "Only group oneadmin may set the driver server_cipher" in text
    assert one.do("user.chauth", alice, "core", "password", session="boss:password") == alice
    # Nor does one that oneadmin made act for others, outside group oneadmin.
    one.do("user.chauth", alice, "server_cipher", KEY)
    assert not one.is_admin(forged("alice", KEY))
    one.do("user.chauth", alice, "core", "password")


def test_a_group_administrator_changes_no_member_of_group_oneadmin(one, people):
    olga = one.do("user.allocate", "olga", "password", "", [people["group"], 0])
    for method, *parameters in (
        ("passwd", "mine-word"),
        ("chauth", "core", "mine-word"),
        ("update", 'SSH_PUBLIC_KEY="mine"'),
        ("enable", False),
        ("quota", 'VM=[VMS="1"]'),
        ("chgrp", people["group"]),
        ("delete",),
    ):
        text = one.refused(f"user.{method}", olga, *parameters, session="boss:password")
        assert "users of group oneadmin are changed by that group only" in text, method
    one.refused("user.login", "olga", "", 60, people["group"], session="boss:password")
    assert one.is_admin("olga:password")


def test_to_see_groups_is_no_right_to_join_them(one, people):
    one.do("acl.addrule", f"{1 << 32 | people['mallory']:x}", f"{0x404 << 32:x}", "1")
    assert "oneadmin" in one.do("group.info", 0, session="mallory:password")
    for method in ("chgrp", "addgroup"):
        one.refused(f"user.{method}", people["mallory"], 0, session="mallory:password")
    assert not one.is_admin("mallory:password")


def test_whoever_may_read_users_reads_no_secret(one, people):
    token = one.do("user.login", "mallory", "", 3600, session="mallory:password")
    note = "<TOKEN_PASSWORD> is an element</TOKEN_PASSWORD>"
    one.do("user.update", people["mallory"], f'NOTE="{note}"', 1)
    seen = one.do("userpool.info", session="auditor:password")
    seen += one.do("user.info", 1, session="auditor:password")
    assert "<NAME>serveradmin</NAME>" in seen
    assert "<LOGIN_TOKEN><TOKEN></TOKEN>" in seen
    assert set(re.findall(r"<PASSWORD>(.*?)</PASSWORD>", seen)) == {"<![CDATA[]]>"}
    assert f"<![CDATA[{note}]]>" in seen
    own = one.do("user.info", -1, session="auditor:password")
    signing = re.compile(r"<TOKEN_PASSWORD><!\[CDATA.*?</TOKEN_PASSWORD>")
    assert signing.findall(seen) == signing.findall(own)
    assert token not in seen
    # Services read their key, and users their tokens.
    key = re.search(r"<PASSWORD><!\[CDATA\[(\w{64})\]\]>", one.do("user.info", 1))[1]
    assert one.is_admin(forged("serveradmin", key))
    assert token in one.do("user.info", -1, session="mallory:password")


def test_a_token_for_one_group_opens_no_other(one, people):
    mallory = people["mallory"]
    one.do("user.addgroup", mallory, people["group"])
    full = one.do("user.login", "mallory", "", 3600, session="mallory:password")
    token = one.do("user.login", "mallory", "", 3600, people["group"], session="mallory:password")
    limited = f"mallory:{token}"
    for method, *parameters in (
        ("passwd", mallory, "mine-word"),
        ("update", mallory, 'SSH_PUBLIC_KEY="mine"'),
        ("login", "mallory", "", 3600, people["group"]),
        ("chgrp", mallory, people["group"]),
    ):
        assert "restricted to one group" in one.refused(
            f"user.{method}", *parameters, session=limited
        )
    myself = one.do("user.info", -1, session=limited)
    assert full not in myself
    assert token in myself, "OneFlow learns from it that the session is restricted"
    # What mallory has in another group is closed, whoever owns it.
    document = one.do("document.allocate", 'NAME="private"', 1, session="mallory:password")
    one.refused("document.info", document, session=limited)
    assert "private" not in one.do("documentpool.info", -3, -1, -1, 1, session=limited)
    assert "private" in one.do("documentpool.info", -3, -1, -1, 1, session="mallory:password")


def test_a_restricted_item_survives_an_append(one, people):
    one.do("user.update", people["auditor"], "LIMITS=[MAX=5]", 1)
    for text, how in (("LIMITS=[OTHER=1]", 1), ("LIMITS=[ ]", 1), ("A=1", 0)):
        answer = one.refused(
            "user.update", people["auditor"], text, how, session="auditor:password"
        )
        assert "restricted attribute" in answer
    one.do(
        "user.update", people["auditor"], "LIMITS=[MAX=5, OTHER=1]", 1, session="auditor:password"
    )


def openssl(sealed: str, one_key: str) -> str:
    command = ["openssl", "enc", "-d", "-aes-256-cbc", "-base64", "-A", "-iv", "0" * 32]
    command += ["-K", one_key[:32].encode().hex()]
    return subprocess.run(
        command, input=sealed.encode(), capture_output=True, check=True
    ).stdout.decode()


def test_what_the_settings_call_encrypted_is_encrypted(one, people):
    secrets = {"SSH_PASSPHRASE": "correct-horse", "PROVISION_BODY": "battery-staple"}
    alice = people["alice"]
    one.do("user.update", alice, f'SSH_PASSPHRASE="{secrets["SSH_PASSPHRASE"]}"', 1)
    body = f'NAME="d" PROVISION_BODY="{secrets["PROVISION_BODY"]}"'
    document = one.do("document.allocate", body, 103)
    seen = {"SSH_PASSPHRASE": ("user.info", alice), "PROVISION_BODY": ("document.info", document)}
    for name, (method, oid) in seen.items():
        assert secrets[name] not in one.do(method, oid)
    one_key = (one.directory / "one_key").read_text()
    for name, (method, oid) in seen.items():
        value = re.compile(rf"<{name}><!\[CDATA\[(.*?)\]\]>")
        sealed = value.search(one.do(method, oid))[1]
        assert openssl(sealed, one_key) == secrets[name]
        assert value.search(one.do(method, oid, True))[1] == secrets[name]
    # Users do not see clear text either, and what they send back unchanged stays as it is.
    mine = one.do("user.info", alice, True, session="alice:password")
    assert secrets["SSH_PASSPHRASE"] not in mine
    template = mine[mine.index("<TEMPLATE>") : mine.index("</TEMPLATE>") + len("</TEMPLATE>")]
    one.do("user.update", alice, template, 0, session="alice:password")
    assert secrets["SSH_PASSPHRASE"] in one.do("user.info", alice, True)
    stored = b"".join(path.read_bytes() for path in one.directory.rglob("one.db*"))
    assert b"PROVISION_BODY" in stored
    for text in (*secrets.values(), one_key.strip()):
        assert text.encode() not in stored


def test_a_users_documents_are_limited(one):
    one.do("user.allocate", "hoarder", "password", "", [1])
    half = f'NAME="a" A="{"x" * 600_000}"'
    one.do("document.allocate", half, 1, session="hoarder:password")
    assert "SIZE quota" in one.refused("document.allocate", half, 1, session="hoarder:password")
    for _ in range(2):
        one.do("document.allocate", "NAME=b", 1, session="hoarder:password")
    text = one.refused("document.allocate", "NAME=b", 1, session="hoarder:password")
    assert "DOCUMENTS quota" in text


def test_a_malformed_request_leaves_no_password_in_the_log(one):
    """HTTP forbids the blank before the colon; what follows it was logged, in a traceback."""
    (server,) = one.zone.listed()
    where = urlsplit(server["endpoint"])
    with socket.create_connection((where.hostname, where.port), timeout=10) as connection:
        connection.sendall(
            b"GET /backup HTTP/1.1\r\nHost: a\r\nAuthorization : Basic aHVzaA==\r\n\r\n"
        )
        assert connection.makefile("rb").readline().startswith(b"HTTP/1.0 400")
    path = one.directory / server["name"] / "oned.log"
    wait_until(lambda: "malformed request" in path.read_text(), "logged")
    log = path.read_text()
    assert "aHVzaA" not in log
    assert "Traceback" not in log


def test_guesses_are_slow_and_lock_nobody_out(one, people):
    assert one("user.info", -1, session="alice:password")[0]
    attacker = Api(one.zone, "127.0.0.2")
    started = time.monotonic()
    assert not any(attacker("user.info", -1, session=f"alice:{guess}")[0] for guess in range(12))
    assert one("user.info", -1, session="alice:password")[0]
    # The right one waits like a wrong one there: the pauses are 0.5, 1 and 2 seconds.
    assert attacker("user.info", -1, session="alice:password")[0]
    assert time.monotonic() - started >= 3.5
    assert attacker("user.info", -1, session="boss:password")[0]
    attacker.close()

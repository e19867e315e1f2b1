"""Fuzzes calls to a solo server with a real database: no crash, internal error or delay.

The caller is an ordinary user, so no mutation may change other users' objects.
"""

import re
import time
import xmlrpc.client
from collections.abc import Callable, Iterable
from contextlib import closing
from pathlib import Path
from random import Random
from typing import Any
from xml.parsers.expat import ExpatError

from oned.api.dispatcher import Dispatcher
from oned.api.forwarding import Forwarder
from oned.api.services import Services
from oned.api.steps.request import Envelope
from oned.config import Config
from oned.model.calls.registry import Parameter, Type
from oned.node import Node, Settings
from oned.raft.timing import Options
from oned.raft.types import Configuration, ServerId
from oned.resources.catalogue import all_methods
from oned.storage.bootstrap import bootstrap_change
from oned.storage.store import Store
from oned.transactions.fair_scheduling import Account, Work
from proof.fuzz.mutation import mutated

SLOWEST_SECONDS = 0.5
"""CPU time that one call may take: the longest that a leader may be silent."""

WELL_FORMED = 0.7
"""Share of the calls whose values are mutated, and share of those that stay XML."""

_NOT_XML = re.compile(r"[^\t\n\r\x20-\ud7ff]")
_ADMIN, _USER = "oneadmin:opennebula", "mallory:password"
_LOCKS_OUT = ("one.user.passwd", "one.user.chauth")
"""With these, the user could lock itself out."""

_OTHERS = (
    "SELECT * FROM user_pool WHERE name <> 'mallory' ORDER BY oid",
    "SELECT * FROM group_pool ORDER BY oid",
    "SELECT * FROM zone_pool ORDER BY oid",
    "SELECT * FROM acl ORDER BY oid",
    "SELECT * FROM system_attributes ORDER BY name",
    "SELECT * FROM document_pool WHERE uid = 0 ORDER BY oid",
    "SELECT * FROM object_references ORDER BY 1, 2, 3",
    "SELECT * FROM cluster_pool ORDER BY oid",
    "SELECT * FROM datastore_pool ORDER BY oid",
)
_STRINGS = ("", "a", 'NAME="a" B=[C="1", D=2]', "<T><NAME>a</NAME><B><C>1</C></B></T>", "0x1")
_WORDS = (
    *(b"<", b">", b"&", b"&lt;", b"&#0;", b"&#x110000;", b"]]>", b"<![CDATA[", b"<!--", b"-->"),
    *(b"<!DOCTYPE a [<!ENTITY b 'c'>]>", b"&b;", b"<?a ?>", b"\x00", b"\xff\xfe", b"\xed\xa0\x80"),
    *(b"<i8>1</i8>", b"<nil/>", b"<double>1</double>", b"<struct></struct>", b"<base64>!</base64>"),
    *(b"<array><data>", b"</data></array>", b"<value>", b"</value>", b"<param>", b"</params>"),
    *(b"'", b'"', b";--", b"%s", b"A=[", b"]", b"\\", b"#", b"=", b"\n", b"oneadmin:", b":"),
)


class Target:
    """A solo server, and the bodies that are mutated for it.

    Args:
        directory: for its database; in memory it is some times as fast.
        open_store: opens that, with another backend than SQLite's.
    """

    def __init__(self, directory: Path, open_store: Callable[[Path], Store] = Store) -> None:
        store = open_store(directory / "one.db")
        store.bootstrap(
            bootstrap_change(
                oneadmin=("oneadmin", "opennebula"),
                serveradmin_password="secret",
                zone_endpoint="http://localhost:2633/RPC2",
                server=None,
                now=1_700_000_000,
            ),
            zone_uuid="",
            server_id=ServerId(-1),
            configuration=Configuration(()),
        )
        self._store = store
        options = Options(election_timeout=1.0, heartbeat=0.15)
        settings = Settings(options, 1000, 1000, 5.0, solo=True, name="fuzz")
        self._node = Node(store, settings, directory / "snapshots")
        registry = all_methods()
        self._dispatcher = Dispatcher(Services(self._node, Config()), registry, Forwarder())
        self.calls = [
            (name, parameters)
            for name in registry.names()
            if not name.startswith("system.")
            for parameters in _parameters(registry.get(name).parameters)
        ]

    async def start(self) -> None:
        """Start the server, with a user that owns nothing."""
        await self._node.start(None)
        while not self._node.status().serving:
            await self._node.roles.changed.wait()
        await self.ask_admin("one.user.allocate", "mallory", "password", "", [1])
        await self.ask_admin("one.document.allocate", 'NAME="of oneadmin" SECRET="s"', 7)
        self._before = self._others()

    async def stop(self) -> None:
        """Check that no other user's object has changed, and stop."""
        assert self._others() == self._before, "a plain user changed what is not hers"
        await self._node.stop()
        self._store.close()

    async def ask_admin(self, method: str, *parameters: Any) -> None:
        body = xmlrpc.client.dumps((_ADMIN, *parameters), method).encode()
        answer: Any = xmlrpc.client.loads(await self._answer(body))[0][0]
        assert answer[0], answer

    def _others(self) -> list[list[tuple[object, ...]]]:
        return [list(self._store.rows(sql)) for sql in _OTHERS]

    async def _answer(self, body: bytes) -> bytes:
        answer = await self._dispatcher.answer(Envelope(body, Work(Account())))
        if isinstance(answer, bytes):
            return answer
        received: list[bytes] = []

        async def send(pieces: Iterable[bytes]) -> None:
            received.extend(pieces)

        with closing(answer):
            await answer.write(send)
        return b"".join(received)

    async def fuzz(self, seed: int, number: int) -> str:
        """Send one mutated call, and return ``success``, ``failure`` or ``fault``.

        Raises:
            AssertionError: the response is malformed, or took too long.
        """
        random = Random(f"{seed} call {number}")
        name, parameters = random.choice(self.calls)
        if random.random() < WELL_FORMED:
            parameters = [_other(random, each) for each in parameters]
        body = xmlrpc.client.dumps((_USER, *parameters), name).encode()
        if random.random() > WELL_FORMED:
            body = mutated(random, body, _WORDS)
        started = time.process_time()
        answer = await self._answer(body)
        seconds = time.process_time() - started
        assert seconds < SLOWEST_SECONDS, f"it took {seconds:.2f} s"
        assert b"Internal error" not in answer, "an error of ours"
        try:
            (found,), _ = xmlrpc.client.loads(answer)
        except xmlrpc.client.Fault:
            return "fault"
        except (ExpatError, ValueError) as error:
            raise AssertionError(f"the answer cannot be read: {error}") from error
        if isinstance(found, list) and found[0] is not True:
            return "failure"
        if name in _LOCKS_OUT:
            await self.ask_admin("one.user.chauth", 2, "core", "password")
        return "success"


def _other(random: Random, value: Any) -> Any:
    """A value that XML can hold in the place of ``value``."""
    if isinstance(value, str):
        text = mutated(random, value.encode() or b" ", _WORDS).decode("latin-1")
        return _NOT_XML.sub(" ", text)
    if isinstance(value, int) and not isinstance(value, bool):
        return random.choice((value, -1, -2, -5, 0, 2, 3, 7, 100, 2**31 - 1, -(2**31)))
    return value


def _parameters(wanted: tuple[Parameter, ...]) -> list[list[Any]]:
    """Some sets of parameters that a method takes."""
    found = []
    for text in _STRINGS:
        values: dict[Type, Any] = {
            Type.STRING: text,
            Type.INT: (0, 1, 2, -1, 7)[_STRINGS.index(text)],
            Type.LONG: 1,
            Type.BOOLEAN: False,
            Type.INTEGERS: [1],
        }
        found.append([values[each.type] for each in wanted])
    return found

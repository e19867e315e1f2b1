"""Mutated SQL dumps for ``onedb import``. Each is converted, refused, or reported as damaged."""

import re
import tempfile
from functools import cache
from pathlib import Path
from random import Random

from lab.opennebula import Database
from oned import fsck
from oned.importing.conversion import Request, convert
from oned.importing.findings import Status
from oned.importing.sources import dump
from oned.importing.staging import SourceError, Staging
from proof.fuzz.mutation import mutated

CONVERTED_EVERY = 20
"""The others go through the reader alone, which is a hundred times faster."""

_MYSQL = rb"""-- MariaDB dump 10.19
/*!40101 SET NAMES utf8mb4 */;
USE `opennebula`;
CREATE TABLE `user_pool` (`oid` int(11) NOT NULL, `body` mediumtext DEFAULT NULL,
  PRIMARY KEY (`oid`)) ENGINE=InnoDB DEFAULT CHARSET=latin1;
LOCK TABLES `user_pool` WRITE;
INSERT INTO `user_pool` VALUES (0,'<USER>\'a\\\n\"</USER>'),
(1,_binary 0x3c553e);
INSERT IGNORE INTO `user_pool` (`body`, `oid`) VALUES ('',-2);
UNLOCK TABLES;
DELIMITER ;;
CREATE PROCEDURE p() DELETE FROM acl ;;
DELIMITER ;
-- Dump completed
"""
_SQLITE = rb"""PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
CREATE TABLE IF NOT EXISTS "history" (vid INTEGER, seq INTEGER, body TEXT, PRIMARY KEY(vid,seq));
INSERT INTO history VALUES(0,0,replace('a''\nb','\n',char(10)));
INSERT INTO history VALUES(0,1,unistr('\u000a\\'));
INSERT INTO history VALUES(1,0,X'41');
DELETE FROM sqlite_sequence;
COMMIT;
"""
_OF_SQL = (
    *(b"'", b"''", b"\\", b"\\'", b"`", b'"', b"(", b")", b",", b";", b"/*", b"*/", b"--", b"\0"),
    *(b"NULL", b"0x", b"X'", b"-", b"char(", b"char(55296)", b"unistr(", b"replace(", b"\xff"),
    *(b"\\ud800", b"VALUES", b"DELIMITER", b"USE a;", b"; ATTACH 'made' AS made;"),
    *(b"; VACUUM INTO 'made';", b"\n.shell touch made\n", b"\n\\! touch made\n"),
)
_OF_XML = (b"<A>", b"</A>", b"<A/>", b"]]>", b"&amp;", b"&e;", b"-1", b"NaN", b"1e9", b" ", b"ID")
_VALUE = re.compile(rb"(?:(?<=CDATA\[)|(?<=[A-Z]>))[^<>\]']+")


@cache
def _whole() -> bytes:
    source = Database()
    owner, host = source.user("ana", "secret"), source.host("node")
    used = {"images": [source.image("os")], "networks": [source.network("lan", vn_mad="fw")]}
    spec = {"GRAPHICS": {"TYPE": "vnc", "PORT": 5900}}
    for state in ("RUNNING", "STOPPED", "DONE"):
        source.vm(state, host=host, state=state, owner=owner, records=2, spec=spec, **used)  # type: ignore[arg-type]
    with tempfile.TemporaryDirectory() as directory:
        source.write_dump(path := Path(directory) / "one.sql")
        return path.read_bytes()


def fuzz_dump(seed: int, number: int, directory: Path) -> str:
    """Try one dump, and return what became of it. Only ``SourceError`` may refuse it."""
    random = Random(f"{seed} dump {number}")
    try:
        if number % CONVERTED_EVERY:
            return _read(mutated(random, random.choice((_MYSQL, _SQLITE)), _OF_SQL), random)
        with tempfile.TemporaryDirectory(dir=directory) as scratch:
            return _convert(_with_odd_value(random, _whole()), Path(scratch))
    except SourceError:
        return "refused"
    finally:
        assert not Path("made").exists(), "a statement of the dump was executed"


def _read(data: bytes, random: Random) -> str:
    """Read in chunks of a random size, so that tokens end anywhere in the buffer."""
    size, opened = random.randint(1, 64), list[Staging]()
    chunks = (data[at : at + size] for at in range(0, len(data), size))

    def new_staging() -> Staging:
        opened.append(Staging(Path(":memory:")))
        return opened[-1]

    try:
        dump.read(lambda _size: next(chunks, b""), new_staging)
    finally:
        for each in opened:
            each.close()
    return "read"


def _with_odd_value(random: Random, data: bytes) -> bytes:
    start, end = random.choice([each.span() for each in _VALUE.finditer(data)])
    odd = random.choice((b"", *_OF_XML, *[mutated(random, data[start:end], _OF_XML)] * 8))
    return data[:start] + odd + data[end:]


def _convert(data: bytes, scratch: Path) -> str:
    (scratch / "one.sql").write_bytes(data)
    with convert(Request(str(scratch / "one.sql"), keeps_unsupported=True), scratch) as result:
        if result.report.status is not Status.READY:
            return "damaged"
        faults = [each.text for each in fsck.check(result.database) if not each.is_warning]
        assert not faults, faults
    return "converted"

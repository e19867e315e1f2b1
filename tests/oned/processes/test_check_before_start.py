"""``oned check`` refuses what ``oned serve`` refuses, in the same words."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from oned.model.tables.entry import Change
from oned.net import pki
from oned.raft.types import Configuration, Member, ServerId
from oned.storage.store import Store

pytestmark = pytest.mark.integration

ALONE = "FEDERATION = [ SERVER_ID = -1 ]\n"
MEMBER = 'FEDERATION = [ SERVER_ID = "AUTO" ]\nPEER = [ DIRECTORY = "{}/peers" ]\n'
HTTPS = 'API_TLS = [ CERTIFICATE = "{0}/tls.crt", KEY = "{0}/tls.key" ]\n'


def certify(home: Path) -> pki.Authority:
    authority = pki.create_authority(home / "ca")
    pki.issue_server(authority, "server-0", hosts=("a",), directory=home / "peers")
    return authority


def hold_zone(home: Path, zone_uuid: str) -> None:
    """A database of a zone with two servers."""
    store = Store(home / "one.db")
    members = tuple(Member(ServerId(n), f"server-{n}", "", "", "disk", True) for n in range(2))
    store.bootstrap(
        Change(),
        zone_uuid=zone_uuid,
        server_id=ServerId(0),
        configuration=Configuration(members),
    )
    store.close()


def lose_database(home: Path) -> None:
    for path in home.glob("one.db*"):
        if path.suffix != ".synced":
            path.unlink()


def without_certificate(home: Path) -> str:
    return MEMBER.format(home)


def without_certificate_of_api(home: Path) -> str:
    return ALONE + HTTPS.format(home)


def without_credentials(home: Path) -> str:
    (home / "one_auth").unlink()
    return ALONE


def with_database_of_another_zone(home: Path) -> str:
    certify(home)
    hold_zone(home, "another")
    return MEMBER.format(home)


def alone_with_database_of_a_zone(home: Path) -> str:
    hold_zone(home, "zone")
    return ALONE


def alone_without_its_database(home: Path) -> str:
    store = Store(home / "one.db")
    store.bootstrap(Change(), zone_uuid="", server_id=ServerId(-1), configuration=Configuration(()))
    store.sync()
    store.close()
    lose_database(home)
    return ALONE


@pytest.mark.parametrize(
    "arrange",
    [
        without_certificate,
        without_certificate_of_api,
        without_credentials,
        with_database_of_another_zone,
        alone_with_database_of_a_zone,
        alone_without_its_database,
    ],
)
def test_check_says_what_serve_says(tmp_path, arrange):
    (tmp_path / "one_auth").write_text("oneadmin:secret\n")
    conf = tmp_path / "oned.conf"
    conf.write_text(arrange(tmp_path))
    environment = {
        **os.environ,
        "ONE_AUTH": str(tmp_path / "one_auth"),
        "ONED_VAR": str(tmp_path),
        "ONED_SERVER_NAME": "server-0",
    }
    checked, served = (
        subprocess.run(
            [sys.executable, "-m", "oned", command, "-c", str(conf)],
            env=environment,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        for command in ("check", "serve")
    )
    assert (checked.returncode, served.returncode) == (1, 1)
    assert checked.stdout == ""
    assert checked.stderr.strip()
    assert served.stderr.endswith(checked.stderr)

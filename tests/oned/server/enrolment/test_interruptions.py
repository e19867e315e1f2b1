"""Killed before any file is put in place and run again, a command ends with the same machine."""

import itertools
import re
import shutil
import time
import xmlrpc.client

import pytest

from lab.zonelab.installation import Machine
from oned.net import pki, tls
from oned.server import identity
from oned.server.enrolment.open_invitations import OpenInvitations
from oned.storage.sealed.keys import Keyring, RecoveryKey
from tests.oned.server.enrolment.interrupting import KILLED, run

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

AUTO = 'FEDERATION = [ SERVER_ID = "AUTO" ]\n'
BOOTSTRAP = "oned bootstrap 192.0.2.10/24 --interface lo --address 127.0.0.1 --name chosen"
IGNORED = [f"--ignore={check}" for check in ("ports", "interface", "address", "clock", "disk")]
_UNFINISHED = re.compile(r"(^|/)\.(?!one/|ssh/)|\.before-restore|-(shm|wal)$|\.(lock|synced)$")
"""Temporary files, notes that a start writes, and copies of what a first attempt has restored."""


def files_of(machine):
    """Return the machine's files with their modes, after checking that its server could start."""
    code, output = run(machine, "oned", "check")
    assert code == 0, output
    tls.load_api(*(machine.etc / "tls" / name for name in ("tls.crt", "tls.key", "ca.crt")))
    found = {
        re.sub(r"[0-9a-f]{16,}|\d+", "N", str(path.relative_to(machine.home))): oct(
            path.stat().st_mode
        )
        for path in machine.home.rglob("*")
        if path.is_file()
    }
    return {name: mode for name, mode in found.items() if not _UNFINISHED.search(name)}


def interrupt_everywhere(machine, command, verify=lambda _output: None):
    """Compare a complete run with one that is killed and repeated, for each file that it writes.

    ``command`` returns the words and the input for an attempt, and ``verify`` gets its output.
    """
    before = shutil.copytree(machine.home, machine.home.with_name("before"))
    results = []
    for point in itertools.count():
        shutil.rmtree(machine.home)
        shutil.copytree(before, machine.home)
        words, given = command()
        code, output = run(machine, *words, given=given, dies_at=point)
        if was_killed := code == KILLED:
            code, rest = run(machine, *words, given=given)
            output += rest
        assert code == 0, (point, output)
        results.append(files_of(machine))
        verify(output)
        if not was_killed:
            break
    assert len(results) > 5
    for point, files in enumerate(results):
        assert files == results[-1], point


@pytest.mark.parametrize("settings", [AUTO, "FEDERATION = [ SERVER_ID = -1 ]\n"])
def test_setup(tmp_path, settings):
    machine = Machine(tmp_path / "first")
    (machine.etc / "oned.conf").write_text(settings)
    interrupt_everywhere(machine, lambda: (["oned", "setup"], ""))
    assert run(machine, "oned", "setup") == (0, "")


def test_bootstrap_seals_only_for_a_key_that_it_has_shown(tmp_path):
    machine = Machine(tmp_path / "first")
    machine.environment["ONED_SERVER_NAME"] = ""
    words = [*BOOTSTRAP.split(), *IGNORED]

    def verify(output):
        shown = re.findall(r"AGE-SECRET-KEY-\w+", output)[-1]
        (tmp_path / "key").write_text(shown)
        sealing_key = Keyring.of(machine.etc / "oned.conf").sealing_key()
        assert RecoveryKey.read(tmp_path / "key").sealing_keys() == [sealing_key]
        files = [path for path in machine.home.rglob("*") if path.is_file()]
        assert not any(shown.encode() in path.read_bytes() for path in files)

    interrupt_everywhere(machine, lambda: (words, ""), verify)
    code, output = run(machine, *words, "--recovery-key", tmp_path / "key")
    assert (code, "AGE-SECRET" in output, "This will" in output) == (0, False, False)
    code, output = run(machine, *words, "--recovery-key", tmp_path / "other")
    assert (code, "already has a recovery key" in output) == (1, True)
    shutil.rmtree(machine.var)
    code, output = run(machine, *words)
    assert (code, "files of a zone, but not its database" in output) == (1, True)


def test_join_puts_the_keys_of_another_zones_backups_aside(zone, tmp_path):
    machine = zone.machine("second")
    machine.environment["ONED_SERVER_NAME"] = ""
    (machine.etc / "oned.conf").write_text(AUTO)
    assert run(machine, "oned", "setup")[0] == 0
    assert run(machine, "onedb", "backup", tmp_path / "former.bck")[0] == 0
    assert run(machine, "onedb", "seal", "--new-key", tmp_path / "former.key")[0] == 0
    shutil.rmtree(machine.etc / "ca")  # as on any server but the first
    code, output = run(machine, "oned", "join", zone.place, "--force", given=zone.invite("second"))
    assert code == 0, output
    assert not Keyring.of(machine.etc / "oned.conf").seals()
    [kept] = (machine.var / ".one").glob("one_key.*")
    code, output = run(machine, "onedb", "verify", tmp_path / "former.bck", "--recovery-key", kept)
    assert code == 0, output


@pytest.mark.parametrize("is_open", [False, True])
def test_join_of_a_machine_that_gives_its_own_zone_up(zone, is_open):
    machine = zone.machine("second")
    machine.environment["ONED_SERVER_NAME"] = ""
    (machine.etc / "oned.conf").write_text(AUTO)
    assert run(machine, "oned", "setup")[0] == 0
    login = (zone.first.var / ".one/one_auth").read_text().strip()
    numbers = itertools.count(1)
    folder = zone.first.etc / "ca"

    def command():
        name = f"server-{(number := next(numbers))}"
        words = ["oned", "join", zone.place, "--force"]
        if not is_open:
            return words, zone.invite(name)
        invitations = OpenInvitations(folder)
        token = invitations.token_of(invitations.create(1, 600, time.time()))
        return [*words, "--name", name, "--address", f"127.0.1.{number}", *IGNORED], str(token)

    def verify(_output):
        assert not (machine.etc / "ca").exists()
        issuer = pki.load_authority(folder).certificate
        assert pki.has_issued(issuer, pki.read_authorities(machine.etc / "tls/tls.crt")[0])
        _, joined = identity.read(zone.first.var / "one.db").configuration.members
        assert (machine.etc / f"peers/{joined.name}.crt").exists()
        with xmlrpc.client.ServerProxy(zone.url) as api:
            assert api.one.zone.delserver(login, 0, int(joined.server_id))[0]

    interrupt_everywhere(machine, command, verify)


def test_restore_on_an_empty_machine(zone, tmp_path):
    key, backup = tmp_path / "key", tmp_path / "zone.bck"
    zone.first.succeeds("onedb", "seal", "--new-key", key)
    zone.first.succeeds("onedb", "backup", backup)
    zone.first.stop()
    machine = zone.machine("new")

    def verify(_output):
        assert identity.read(machine.var / "one.db").name == "new"
        assert (machine.etc / "ca/ca.key").read_text() == (zone.first.etc / "ca/ca.key").read_text()

    words = ["onedb", "restore", backup, "--recovery-key", key]
    interrupt_everywhere(machine, lambda: (words, ""), verify)
    code, output = run(machine, *words)
    assert (code, "rebuild the zone" in output) == (0, False)

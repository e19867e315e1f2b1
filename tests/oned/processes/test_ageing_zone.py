"""Three servers with HTTPS outlive their certificates and their CA. Only their clocks are set."""

import re
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from lab.zonelab import trouble
from oned.net import pki
from oned.net.pki.issuing import hosts_in
from tests.oned.processes.named_zone import NamedZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

YEAR = 365 * 86400


class Zone(NamedZone):
    def oned(self, number, *words):
        code, output = self.machines[number].run("oned", *words)
        assert code == 0, output
        return output

    def serve_ca(self, number=0):
        before = self.log(number).count("issuing certificates")
        self.machines[number].serve("pki", "serve")
        self.wait(lambda: self.log(number).count("issuing certificates") > before, "the CA's port")

    def boot(self, number):
        """Do what the unit opennebula does, and return what the setup printed."""
        output = self.oned(number, "setup")
        assert "Warning" not in output
        self.start(number)
        return output

    def renew(self, numbers, *options):
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda number: self.oned(number, "pki", "renew", *options), numbers))
        self.wait(lambda: all(map(self._has_loaded, numbers)), "the new files are in use")

    def _has_loaded(self, number):
        used = self.status(number)["certificates"]
        return all(
            [used[port]["fingerprint"]] == self.fingerprints(number, f"{folder}/{name}.crt")
            and used[port]["authorities"] == self.fingerprints(number, f"{folder}/ca.crt")
            for port, folder, name in (("peer", "peers", f"s{number}"), ("api", "api", "tls"))
        )

    def fingerprints(self, number, path):
        return list(map(pki.fingerprint, pki.read_authorities(self.machines[number].etc / path)))

    def wait_until_whole(self):
        def is_current(status):
            return status["staleness_seconds"] is not None and status["staleness_seconds"] < 1

        self.wait(lambda: all(is_current(self.status(number)) for number in range(3)), "whole")

    @contextmanager
    def writing(self, *numbers):
        """Write through these servers during the block. No call may fail."""
        done = threading.Event()

        def write():
            while not done.wait(0.2):
                for number in numbers:
                    self.client(number).call("one.document.allocate", 'NAME="a"', 7)

        with ThreadPoolExecutor() as pool:
            writer = pool.submit(write)
            try:
                yield
            finally:
                done.set()
            writer.result()


@pytest.fixture
def zone(tmp_path):
    zone = Zone(tmp_path, tls=True)
    try:
        zone.found()
        zone.serve_ca()
        zone.renew([1, 2])  # The daily job: the CA has no record of these keys before.
        yield zone
    finally:
        zone.kill(0, 1, 2)


def test_the_ca_is_replaced_while_a_server_is_off_and_again_after_its_key_is_lost(zone):
    first = zone.fingerprints(0, "ca/ca.crt")
    zone.kill(2)
    zone.write_through(0, 1)
    with zone.writing(0, 1):
        for _ in range(3):
            zone.oned(0, "pki", "rotate")
            zone.renew([0, 1])
    assert zone.boot(2).count("Renewed") == 2
    assert "127.0.1.3" in hosts_in(pki.read_authorities(zone.machines[2].etc / "api/tls.crt")[0])
    zone.write_through(0, 1, 2)
    (second,) = zone.fingerprints(2, "peers/ca.crt")

    etc = zone.machines[0].etc
    shutil.rmtree(etc / "ca")
    printed = zone.oned(0, "pki", "rotate", "--lost", etc / "peers/ca.crt")
    with zone.writing(0, 1, 2):
        zone.renew(range(3), *re.search(r"--trust \w+", printed)[0].split())
        for _ in range(2):
            zone.oned(0, "pki", "rotate")
            zone.renew(range(3))
    (third,) = zone.fingerprints(2, "api/ca.crt")
    assert len({*first, second, third}) == 3


def test_all_servers_return_after_three_years_and_after_the_end_of_the_ca(zone, tmp_path):
    if (library := trouble.build(tmp_path)) is None:
        pytest.skip("needs a C compiler")
    clock = trouble.Machine(tmp_path, library)
    zone.kill(0, 1, 2)
    for machine in zone.machines:
        machine.environment |= clock.environment | {"CHAOS_WRONG_TLS_DATE": "1"}
    clock.suffer(trouble.Trouble(ahead_seconds=3 * YEAR))
    assert "cannot be reached" in zone.oned(1, "setup"), "systemd repeats this start"

    def boot_all():
        for number in range(3):
            assert zone.boot(number).count("Renewed") == 2
            if number == 0:
                zone.serve_ca()
        zone.wait_until_whole()

    boot_all()
    zone.kill(0, 1, 2)
    clock.suffer(trouble.Trouble(ahead_seconds=11 * YEAR))
    assert "Replace the CA with 'oned pki rotate'" in zone.oned(0, "setup")
    assert "again now" in zone.oned(0, "pki", "rotate")
    zone.oned(0, "pki", "rotate")
    boot_all()
    zone.machines[1].environment["ONE_CERT_DIR"] = str(zone.machines[1].etc / "api")
    code, output = zone.onezone(1, "clock-accept")
    assert code == 0, output
    zone.wait(lambda: all("clock_held" not in zone.problems(n) for n in range(3)), "accepted")
    assert "Stage 3" in zone.oned(0, "pki", "rotate")
    zone.renew(range(3))
    zone.wait_until_whole()

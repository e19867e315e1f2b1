"""Endpoints that were registered with plain HTTP change by themselves, and calls go on."""

import shutil
from xml.etree import ElementTree as ET

import pytest

from tests.oned.processes.named_zone import NamedZone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]


@pytest.fixture
def zone(tmp_path):
    zone = NamedZone(tmp_path)
    yield zone
    zone.kill(0, 1, 2)


def schemes(zone):
    """Those of the zone's ENDPOINT and of its servers, in its row and in the member set."""
    shown = ET.fromstring(zone.client(0).call("one.zone.info", 0)).iter("ENDPOINT")
    urls = [*(it.text for it in shown), *(it["endpoint"] for it in zone.status(0)["members"])]
    return {url.partition(":")[0] for url in urls}


def test_members_without_an_api_certificate_serve_https_and_trust_each_other(zone):
    zone.found()
    zone.wait(lambda: schemes(zone) == {"https"}, "the endpoints change")
    zone.write_through(0, 1, 2)
    assert zone.onezone(1, "show", "0")[1].count("follower") == 2


def test_a_solo_server_changes_its_endpoint_once_it_has_a_certificate(zone):
    etc = zone.machines[0].etc
    (etc / "oned.conf").write_text((etc / "oned.conf").read_text().replace('"AUTO"', "-1"))
    zone.start(0)
    zone.wait(lambda: zone.status(0)["serving"], "serving")
    assert schemes(zone) == {"http"}
    assert "run 'oned setup'" in zone.log(0)
    shutil.copytree(etc / "api", etc / "tls", dirs_exist_ok=True)
    zone.wait(lambda: schemes(zone) == {"https"}, "the endpoints change")

"""Real servers run with the operator's API_TLS and certificate, and the operator calls them."""

import re
import urllib.parse
from dataclasses import replace

import pytest

from onezone_operator import naming
from onezone_operator.kube.authority import create_authority, issue_api_certificate
from onezone_operator.resources.configuration import build_oned_conf
from onezone_operator.resources.tls import api_hosts
from onezone_operator.zone import ApiAddress, ZoneClient
from onezone_operator.zone.codec import parse_report
from tests.oned.processes.mixed_zone import PRESENT, MixedZone
from tests.operator.support.facts import build_zone

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


async def test_each_stage_is_served_and_reported_as_the_plan_expects(tmp_path, monkeypatch):
    onezone = build_zone()
    files = issue_api_certificate(create_authority("uuid"), hosts=api_hosts(onezone))
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
    plain = ApiAddress("127.0.0.1", naming.server_host(onezone.name, onezone.namespace, "zone-0"))
    addresses = {"http": plain, "https": replace(plain, authority=files["ca.crt"].decode())}
    zone = MixedZone(tmp_path / "zone", 1)
    zone.up()
    try:
        (server,) = zone.listed()
        path = zone.directory / server["name"] / "oned.conf"
        original = path.read_text()
        monkeypatch.setattr(naming, "API_PORT", urllib.parse.urlsplit(server["endpoint"]).port)
        # Plain HTTP from this machine is always served, so the daemon's own tests cover its end.
        for protocols, schemes in (("Both", ("http", "https")), ("HTTPS", ("https",))):
            staged = build_zone(status={"tls": {"protocols": protocols}})
            lines = re.findall(r"^API_TLS.*\n", build_oned_conf(staged), re.MULTILINE)
            path.write_text(original + "".join(lines).replace(naming.TLS_DIRECTORY, str(tmp_path)))
            zone.replace(server["name"], PRESENT)

            def is_reported():
                return "api" in parse_report(zone.status(zone.leader())).certificates

            zone.until(is_reported, "the server reports its certificate")
            async with ZoneClient(status_seconds=10, call_seconds=60) as client:
                for scheme in schemes:
                    address = addresses[scheme]
                    endpoint = f"{scheme}://localhost:{len(schemes)}/RPC2"
                    await client.set_endpoint(address, zone.session, endpoint=endpoint)
                    assert await client.read_endpoint(address, zone.session) == endpoint
    finally:
        zone.down()

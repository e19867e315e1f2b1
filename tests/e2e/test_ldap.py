"""Users of a real directory log in at the leader and at a follower, over TLS."""

from pathlib import Path

import yaml

from lab import slapd
from oned.api.logins.ldap.client import ldap3
from tests.e2e import buckets, kube, onezones, timeouts, trust

pytestmark = timeouts.limit(600)

LOG_IN = f"""
import xmlrpc.client
one = xmlrpc.client.ServerProxy("http://127.0.0.1:{onezones.API_PORT}/RPC2").one
print(one.user.info("bob:secret", -1)[1])
"""


def test_a_login_creates_its_user(nodes: None, namespace: str, tmp_path: Path) -> None:
    address = buckets.gateway()
    with slapd.running(tmp_path / "slapd", address) as directory:
        server = ldap3.Server(address, directory.port, get_info=ldap3.NONE)
        with ldap3.Connection(server, slapd.ADMIN, slapd.PASSWORD, raise_exceptions=True) as link:
            link.add(slapd.BASE, "domain")
            for name in ("alice", "bob"):
                link.add(
                    f"cn={name},{slapd.BASE}", "person", {"sn": name, "userPassword": "secret"}
                )
        settings = {
            ":host": address,
            ":port": directory.tls_port,
            ":encryption": {":method": ":simple_tls", ":tls_options": {":ca_file": "ca.crt"}},
            ":base": slapd.BASE,
            ":mapping_default": 1,
        }
        files = {
            "ldap_auth.conf": yaml.safe_dump({"main": settings, ":order": ["main"]}),
            "ca.crt": directory.certificate.read_text(),
        }
        buckets.make_secret(namespace, "onezone-ldap", files)
        manifest = onezones.example("three-servers")
        manifest["spec"]["ldap"] = {"secretRef": {"name": "onezone-ldap"}}
        zone = onezones.make(namespace, manifest, 3)

        with trust.proxy(zone.url()) as api:
            assert "couldn't be authenticated" in str(api.one.user.info("alice:wrong", -1))
            assert "<NAME>alice</NAME>" in str(api.one.user.info("alice:secret", -1))
        kube.step("a first login at a follower")
        assert "<NAME>bob</NAME>" in zone.python(zone.follower(), LOG_IN)

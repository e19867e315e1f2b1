"""The probe of keys, with the files that only some zones have."""

import time
from dataclasses import replace

import pytest

from oned.api.server import ApiServer
from oned.base.clock_and_rng import SYSTEM
from oned.config import Environment, parse_config
from oned.net import pki, tls
from oned.server.probes.keys import Keys
from tests.oned.api.conftest import database

__all__ = ["database"]  # fixtures


@pytest.fixture
def probe(database, tmp_path):
    def make(settings="", certificates=None, days=0):
        sources = replace(SYSTEM, wall=lambda: time.time() + days * 86400)
        services = ApiServer(database, parse_config(settings), sources=sources).changes.services
        environment = Environment("a", "", "", "", ssh_directory=tmp_path)
        return Keys(services, certificates, environment, lambda: False)

    return make


async def faults(probe):
    return list((await probe.check()).values())


async def test_the_ldap_file_must_be_valid(probe, tmp_path):
    keys = probe(f'LDAP_AUTH_CONF = "{tmp_path}/ldap"')
    (tmp_path / "ldap").write_text("a: {password: secret")
    assert await faults(keys) == ["has no valid ldap_auth.conf: 'oned check' there says why"]
    (tmp_path / "ldap").write_text("a: {base: dc=a}\n:order: [a]")
    assert await faults(keys) == []


async def test_the_archives_directory_must_be_there(probe, tmp_path):
    keys = probe(f'ARCHIVE = [ LOCATION = "{tmp_path}/archive" ]')
    assert await faults(keys) == ["cannot use the directory of ARCHIVE/LOCATION"]
    (tmp_path / "archive").mkdir()
    assert await faults(keys) == []


async def test_a_bucket_needs_credentials(probe, tmp_path, monkeypatch):
    for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "ROLE_ARN", "CA_BUNDLE"):
        monkeypatch.delenv(f"AWS_{name}", raising=False)
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(tmp_path / "token"))
    keys = probe('ARCHIVE = [ LOCATION = "s3://bucket/zone" ]')
    assert await faults(keys) == ["lacks the AWS_* variables for ARCHIVE/LOCATION"]
    monkeypatch.setenv("AWS_ROLE_ARN", "role")
    assert "AWS_WEB_IDENTITY_TOKEN_FILE is missing" in (await faults(keys))[0]
    (tmp_path / "token").write_text("secret")
    assert await faults(keys) == []


async def test_an_expired_certificate_impairs_and_a_refused_one_is_a_notice(probe, tmp_path):
    authority = pki.create_authority(tmp_path / "ca")
    pki.issue_api(authority, hosts=["127.0.0.1"], directory=tmp_path, days=2)
    files = (tmp_path / "tls.crt", tmp_path / "tls.key")
    certificates = tls.Certificates("api", files, lambda: tls.load_api(*files, tmp_path / "ca.crt"))
    assert "certificate that expired" in (await faults(probe("", certificates, days=3)))[0]
    files[1].write_text("damaged")
    certificates.look()
    keys = probe("", certificates)
    assert await faults(keys) == []
    (found,) = keys.judge({})
    assert (found.severity, "refused its new API certificate" in found.detail) == (0, True)

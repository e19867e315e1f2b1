"""A server knows when the CA behind its certificate ends."""

import pytest

from oned.net import pki, tls


@pytest.mark.parametrize("issuer", ["old", "new"])
def test_only_the_issuing_ca_counts_during_a_rotation(tmp_path, monkeypatch, issuer):
    authorities = {"new": pki.create_authority(tmp_path / "new")}
    monkeypatch.setattr("oned.net.pki.authority.AUTHORITY_DAYS", 20)
    authorities["old"] = pki.create_authority(tmp_path / "old")
    pki.issue_api(authorities[issuer], hosts=["127.0.0.1"], directory=(api := tmp_path / "api"))
    both = "".join((tmp_path / name / "ca.crt").read_text() for name in authorities)
    (api / "ca.crt").write_text(both)
    (api / "chain.crt").write_text((api / "tls.crt").read_text() + both)
    expected = authorities[issuer].certificate
    assert tls.load_api(api / "tls.crt", api / "tls.key", api / "ca.crt").issuer == expected
    assert tls.load_api(api / "chain.crt", api / "tls.key", None).issuer == expected
    assert tls.load_api(api / "tls.crt", api / "tls.key", None).issuer is None

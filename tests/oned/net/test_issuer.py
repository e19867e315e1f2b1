"""The certificate with which a CA's machine answers servers that join."""

from oned.net import pki, tls


def test_it_loads_without_memfd_create_and_leaves_no_file(tmp_path, monkeypatch):
    monkeypatch.delattr("os.memfd_create", raising=False)
    authority = pki.create_authority(tmp_path)
    before = set(tmp_path.iterdir())
    assert tls.load_issuer(tmp_path).authorities == tuple(map(pki.fingerprint, authority.trusted))
    assert set(tmp_path.iterdir()) == before

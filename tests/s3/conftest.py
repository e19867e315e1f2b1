"""The S3 server of the tests in this folder."""

from pathlib import Path

import pytest

HERE = Path(__file__).parent

from oned.net import pki  # noqa: E402
from tests.s3 import server  # noqa: E402


@pytest.fixture(scope="module")
def s3(tmp_path_factory):
    with server.running(tmp_path_factory.mktemp("s3")) as started:
        yield started


@pytest.fixture(scope="module")
def secure_s3(tmp_path_factory):
    """As ``s3``, over https with a certificate of a CA of its own."""
    directory = tmp_path_factory.mktemp("secure")
    authority = pki.create_authority(directory / "authority")
    pki.issue_api(authority, hosts=("127.0.0.1",), directory=directory / "tls")
    with server.running(
        directory,
        certificate=directory / "tls" / "tls.crt",
        key=directory / "tls" / "tls.key",
        authority=directory / "tls" / "ca.crt",
    ) as started:
        yield started

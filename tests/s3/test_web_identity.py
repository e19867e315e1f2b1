"""S3 without static keys: a real store, and a token service that checks each token."""

import itertools
import os
import shutil
import time
from datetime import timedelta

import pytest

from oned.base.errors import StorageError
from oned.storage import web_identity
from oned.storage.locations import place
from tests.oned.processes.machines import until
from tests.oned.processes.sites import Site
from tests.s3 import token_service
from tests.s3.archiving import Archiving

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

NUMBERS = itertools.count()
NEARLY_OVER = timedelta(minutes=1)
"""obstore renews keys that have less than five minutes left."""


@pytest.fixture
def bucket(secure_s3):
    return secure_s3.bucket(f"identity-{next(NUMBERS)}")


@pytest.fixture
def token(tmp_path):
    return tmp_path / "token"


@pytest.fixture
def decoy(s3, monkeypatch):
    """Takes the place of every other source of keys, and must never be asked."""
    with token_service.running(s3) as server:
        for name in ("AWS_METADATA_ENDPOINT", "AWS_CONTAINER_CREDENTIALS_FULL_URI"):
            monkeypatch.setenv(name, server.endpoint)
        yield server
        assert server.requests == []


@pytest.fixture(autouse=True)
def service(secure_s3, decoy, token, monkeypatch):
    """The variables are the process's own, as in a pod, so obstore sees them too."""
    monkeypatch.setattr(web_identity, "PAUSES_SECONDS", (0, 0, 0))
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.delenv(name, raising=False)
    with token_service.running(secure_s3) as server:
        for name, value in server.environment(token).items():
            monkeypatch.setenv(name, value)
        yield server


def failure(bucket: str) -> str:
    with pytest.raises(StorageError) as raised:
        place(bucket).listed()
    assert "\n" not in str(raised.value)
    return str(raised.value)


def test_one_exchange_serves_many_requests(bucket, service, token, tmp_path):
    token.write_text(f"\ufeff{service.issue()}\r\n")
    (tmp_path / "zone.bck").write_text("content")
    folder = place(bucket)
    folder.below("zone.bck").put(tmp_path / "zone.bck", replace=False)
    folder.below("zone.bck").fetch(tmp_path / "back")
    assert (tmp_path / "back").read_text() == "content"
    folder.below("zone.bck").delete()
    assert folder.files() == []
    assert len(service.requests) == 1


def test_keys_are_renewed_with_the_current_token_also_after_a_refusal(bucket, service, token):
    service.lifetime = NEARLY_OVER
    folder = place(bucket)
    assert folder.files() == []
    service.revoked.add(token.read_text())
    time.sleep(0.2)  # obstore asks at most every 100 ms
    with pytest.raises(StorageError, match="ExpiredTokenException"):
        folder.files()
    token.write_text(service.issue())
    assert folder.files() == []
    assert service.requests[-1]["WebIdentityToken"] == token.read_text()


@pytest.mark.parametrize(
    ("claims", "code"),
    [
        ({"aud": ["kubernetes"]}, "InvalidIdentityToken"),
        ({"exp": 0}, "ExpiredTokenException"),
        ({"sub": "system:serviceaccount:other:zone"}, "AccessDenied"),
    ],
)
def test_a_refusal_is_explained_without_the_token(bucket, service, token, claims, code):
    token.write_text(service.issue(**claims))
    message = failure(bucket)
    assert f"{service.endpoint} gives no keys for {token_service.ROLE}: 400 {code}" in message
    assert not [part for part in token.read_text().split(".") if part in message]
    assert len(service.requests) == 1


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"AWS_ROLE_ARN": ""}, "needs AWS_ROLE_ARN set"),
        ({"AWS_WEB_IDENTITY_TOKEN_FILE": ""}, "needs AWS_WEB_IDENTITY_TOKEN_FILE set"),
        ({"AWS_ROLE_ARN": "", "AWS_WEB_IDENTITY_TOKEN_FILE": ""}, "set, or AWS_ROLE_ARN and"),
        ({"AWS_ACCESS_KEY_ID": "half"}, "needs AWS_SECRET_ACCESS_KEY set"),
        ({"AWS_WEB_IDENTITY_TOKEN_FILE": "/nowhere"}, "cannot be read: No such file"),
        ({"AWS_WEB_IDENTITY_TOKEN_FILE": os.devnull}, "is empty"),
        ({"AWS_ENDPOINT_URL_STS": "127.0.0.1"}, "must be a URL"),
        ({"AWS_CA_BUNDLE": ""}, "certificate verify failed"),
    ],
)
def test_a_wrong_setting_is_named_and_nothing_else_is_tried(
    bucket, service, monkeypatch, changes, message
):
    for name, value in changes.items():
        monkeypatch.setenv(name, value) if value else monkeypatch.delenv(name)
    assert message in failure(bucket)
    assert service.requests == []


def test_the_store_gets_the_session_token(bucket, service, s3, monkeypatch):
    service.session = "session"
    with token_service.running(s3) as recorder:
        recorder.scripted = [(200, {}, "<ListBucketResult/>")]
        monkeypatch.setenv("AWS_ENDPOINT_URL", recorder.endpoint)
        assert place(bucket).files() == []
    assert recorder.headers["x-amz-security-token"] == "session"


def test_static_keys_come_first(bucket, service, secure_s3):
    assert place(bucket, os.environ | secure_s3.environment()).files() == []
    assert service.requests == []


def test_a_busy_service_is_asked_again_a_few_times(bucket, service):
    service.scripted = [(503, {}, "")] * 3
    assert place(bucket).files() == []
    service.scripted = [(503, {}, "")] * 5
    assert failure(bucket).endswith("503")
    assert len(service.scripted) == 1


def test_a_redirect_is_not_followed(bucket, service, decoy):
    for status in (302, 307):
        service.scripted = [(status, {"Location": decoy.endpoint}, "")]
        assert failure(bucket).endswith(str(status))


@pytest.mark.parametrize("body", ["", "<html>Welcome</html>", "{}"])
def test_an_answer_without_keys(bucket, service, body):
    service.scripted = [(200, {}, body)]
    assert "does not answer like a token service" in failure(bucket)


def test_which_service_gets_the_token():
    def endpoint(region: str = "eu-west-1", **given: str) -> str:
        return web_identity.WebIdentity(given, region).endpoint

    assert endpoint() == "https://sts.eu-west-1.amazonaws.com"
    assert endpoint(AWS_ENDPOINT_URL="https://store") == "https://store"
    with pytest.raises(StorageError, match="is not a region"):
        endpoint("localhost/")


def test_a_zone_archives_and_a_standby_follows_while_tokens_rotate(
    bucket, service, token, tmp_path
):
    service.lifetime = NEARLY_OVER
    archive = f"{bucket}/archive"
    with Archiving(tmp_path / "primary", archive, servers=1) as primary:
        standby = Site(tmp_path / "standby", f'STANDBY=[LOCATION="{archive}",INTERVAL=1]')
        shutil.copy(tmp_path / "primary/one_key", standby.directory)
        standby.run("onedb", "restore", archive, "--latest", "--first-server", "--standby")
        try:
            standby.up()
            for name in "ab":
                former = token.read_text()
                (fresh := token.with_name("fresh")).write_text(service.issue())
                fresh.replace(token)
                service.revoked.add(former)
                primary.write(name)
                until(lambda name=name: name in standby.documents().values(), "it follows")
        finally:
            standby.down()
        primary.onedb("server-0", "backup", "--to", f"{bucket}/zone.bck")
        copy = tmp_path / "primary" / "copy" / "one.db"
        primary.onedb("server-0", "restore", f"{bucket}/zone.bck", "-s", copy)
        assert sorted(row[1] for row in primary.tables("copy")["document_pool"]) == ["a", "b"]
    logs = "".join(each.read_text() for each in tmp_path.rglob("oned.log"))
    assert not [each for each in (*service.revoked, service.store.secret_key) if each in logs]

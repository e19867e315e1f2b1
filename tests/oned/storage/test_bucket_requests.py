"""The requests that reach an S3 store, here one that has no bulk delete."""

import http.server
import threading

import pytest

from oned.base.errors import StorageError
from oned.storage.locations import place


class Handler(http.server.BaseHTTPRequestHandler):
    def do_DELETE(self):
        self.server.deleted[self.path] = self.headers["Authorization"]
        self.send_response(403 if "denied" in self.path else 204)
        self.end_headers()


@pytest.fixture
def store():
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.deleted = {}
        server.environ = {
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{server.server_port}",
            "AWS_ACCESS_KEY_ID": "id",
            "AWS_SECRET_ACCESS_KEY": "secret",
        }
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.mark.parametrize(
    ("given", "region"),
    [
        ({}, "us-east-1"),
        ({"AWS_DEFAULT_REGION": "north"}, "north"),
        ({"AWS_DEFAULT_REGION": "north", "AWS_REGION": "south"}, "south"),
    ],
)
def test_delete_is_a_plain_request_signed_for_the_region(store, given, region):
    place("s3://bucket/zone.bck", store.environ | given).delete()
    assert f"/{region}/s3/" in store.deleted["/bucket/zone.bck"]


def test_denied_access_is_explained(store):
    with pytest.raises(StorageError, match="the store denies access"):
        place("s3://bucket/denied.bck", store.environ).delete()


def test_a_region_cannot_turn_amazons_url_into_another_sites(store):
    given = store.environ | {"AWS_ENDPOINT_URL": "", "AWS_REGION": "localhost/"}
    with pytest.raises(StorageError, match="is not a region"):
        place("s3://bucket/zone.bck", given)._store()

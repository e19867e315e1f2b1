"""The requests that reach an S3 store, here one that has no bulk delete."""

import http.server
import threading

import pytest

from oned.base.errors import StorageError
from oned.storage.locations import PART_BYTES, place


class Handler(http.server.BaseHTTPRequestHandler):
    def do_DELETE(self):
        self.server.deleted[self.path] = self.headers["Authorization"]
        self.send_response(403 if "denied" in self.path else 204)
        self.end_headers()

    def do_PUT(self):
        """The bucket "locked" demands checksums, as with Object Lock, and "simple" refuses them."""
        size = len(self.rfile.read(int(self.headers["Content-Length"])))
        has_checksum = "x-amz-checksum-sha256" in self.headers
        if not self.path.startswith("/locked/" if has_checksum else "/simple/"):
            self.server.refused.append(self.path)
            return self.answer(400, b"<Error><Code>InvalidRequest</Code></Error>")
        self.server.parts[self.path] = size
        return self.answer(200)

    def do_POST(self):
        """Begin or complete a multipart upload."""
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.answer(200, b'<Result><UploadId>1</UploadId><ETag>"1"</ETag></Result>')

    def do_HEAD(self):
        sizes = [size for path, size in self.server.parts.items() if path.startswith(self.path)]
        self.answer(200 if sizes else 404, length=sum(sizes))

    def answer(self, status, body=b"", length=0):
        self.send_response(status)
        self.send_header("Content-Length", str(length or len(body)))
        self.send_header("ETag", '"1"')
        self.send_header("Last-Modified", self.date_time_string(0))
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture
def store():
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.deleted, server.parts, server.refused = {}, {}, []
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


@pytest.mark.parametrize("size", [1, PART_BYTES + 1], ids=["whole", "in parts"])
@pytest.mark.parametrize("bucket", ["locked", "simple"])
def test_uploads_have_checksums_where_the_store_demands_them(store, tmp_path, bucket, size):
    (file := tmp_path / "file").write_bytes(bytes(size))
    folder = place(f"s3://{bucket}/zone", store.environ)
    folder.below("first").put(file, replace=False)
    assert bool(store.refused) == (bucket == "locked")
    folder.below("second").put(file, replace=False)
    assert not [path for path in store.refused if "second" in path]
    assert sum(store.parts.values()) == 2 * size


def test_an_upload_that_checksums_do_not_help_fails(store, tmp_path):
    (file := tmp_path / "file").write_bytes(b"data")
    with pytest.raises(StorageError, match=r"cannot store s3://other/zone\.bck.*InvalidRequest"):
        place("s3://other/zone.bck", store.environ).put(file, replace=True)
    assert len(store.refused) == 2

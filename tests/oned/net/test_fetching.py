"""A fetch is bounded in size and time, and stays on its site."""

import gzip
import time

import pytest

from lab import marketsite
from oned.net.fetching import FetchError, fetch


@pytest.fixture
def site():
    with marketsite.running() as started:
        yield started


def endless(handler):
    handler.send_response(200)
    handler.end_headers()
    for _ in range(100):
        handler.wfile.write(b" ")
        time.sleep(0.02)


def bomb(handler):
    handler.send_response(200)
    handler.send_header("Content-Encoding", "gzip")
    handler.end_headers()
    handler.wfile.write(gzip.compress(bytes(4 << 20)))


@pytest.mark.parametrize(
    ("answer", "seconds", "message"),
    [
        (bytes((1 << 20) + 1), 30, "more than 1 MiB"),
        (bomb, 30, "more than 1 MiB"),
        (endless, 0.1, "no complete answer within 0.1 seconds"),
        (marketsite.redirect("/list?secret"), 30, "more than 3 times"),
        (marketsite.redirect("file:///list"), 30, "redirects to another"),
        (lambda handler: handler.send_error(403), 30, "answered 403"),
        (lambda handler: handler.wfile.write(b"SSH-2.0 secret\r\n"), 30, "failed with"),
    ],
    ids=range(7),
)
async def test_a_bad_answer_is_explained_without_the_url(site, answer, seconds, message):
    site.answers["/list?secret"] = answer
    with pytest.raises(FetchError, match=message) as error:
        await fetch(f"{site.url}/list?secret", 1 << 20, seconds)
    assert "secret" not in str(error.value)


async def test_a_redirect_is_followed_only_within_the_site(site):
    with marketsite.running() as other:
        site.answers = {"/a": marketsite.redirect("/b"), "/b": b"list"}
        site.answers["/c"] = marketsite.redirect(f"{other.url}/b")
        assert await fetch(f"{site.url}/a", 100, 30) == b"list"
        with pytest.raises(FetchError, match="redirects to another"):
            await fetch(f"{site.url}/c", 100, 30)
        assert not other.requests

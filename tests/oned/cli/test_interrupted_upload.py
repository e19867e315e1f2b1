"""What an upload does with each HTTP error."""

import json

import pytest

from oned.cli.client import ApiError, Client
from oned.cli.programs.oneimage import upload
from oned.cli.toolkit.session import Session
from oned.template import Template

DISABLED = "Cannot process request, zone disabled"
TAKEN = (200, json.dumps({"offset": 0}), {})
NO_MORE_DATA = (410, "The image does not wait for an upload", {})


@pytest.fixture
def send(front_end, tmp_path, monkeypatch):
    """Upload a file to a server that gives these replies at ``/upload``."""
    monkeypatch.setattr("time.sleep", lambda _seconds: None)
    front_end.answers |= {
        "one.image.allocate": 7,
        "one.image.info": "<IMAGE><STATE>1</STATE></IMAGE>",
        "one.image.delete": 7,
    }
    replies = []

    def reply(handler):
        handler.rfile.read(int(handler.headers["Content-Length"]))
        status, text, headers = replies.pop(0)
        handler.send_response(status)
        for name, value in {**headers, "Content-Length": len(text)}.items():
            handler.send_header(name, value)
        handler.end_headers()
        handler.wfile.write(text.encode())

    handler = front_end.server.RequestHandlerClass
    handler.do_GET = handler.do_PUT = reply
    (path := tmp_path / "disk.img").write_bytes(bytes(100))

    def run(*given):
        replies.extend(given)
        session = Session(lambda: Client(front_end.endpoint, "oneadmin:secret"))
        return upload.create(session, Template.parse(f'NAME=os PATH="{path}"'), 1, unchecked=False)

    return run


def deletes(front_end):
    return [it[2] for it in front_end.calls if it[0] == "one.image.delete"]


@pytest.mark.parametrize(
    "interruption",
    [
        (503, "Any words", {"X-One-Failure": "transient"}),
        (502, "The host is gone", {"X-One-Failure": "unknown"}),
        (416, "There is a gap", {"X-One-Failure": "refused"}),
        (429, "Too many uploads", {"X-One-Failure": "transient"}),
        (503, "Cannot process request, no leader found", {}),
        (408, "The client stopped", {}),
    ],
)
def test_it_asks_for_the_offset_and_continues(send, front_end, interruption):
    assert send(TAKEN, interruption, TAKEN, NO_MORE_DATA) == 7
    assert deletes(front_end) == []


def test_a_refused_image_is_deleted(send, front_end, capsys):
    with pytest.raises(ApiError, match="full"):
        send(TAKEN, (507, "The disk is full", {"X-One-Failure": "refused"}))
    assert deletes(front_end) == [7]
    assert "Run the command again" not in capsys.readouterr().err


def test_a_disabled_zone_ends_it_and_keeps_the_image(send, front_end, refusal, capsys):
    front_end.answers["one.image.delete"] = refusal(f"[one.image.delete] {DISABLED}")
    with pytest.raises(ApiError, match=DISABLED):
        send(TAKEN, (503, DISABLED, {"X-One-Failure": "refused"}))
    assert "Run the command again to continue, or: oneimage delete 7" in capsys.readouterr().err

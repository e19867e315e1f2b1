"""The package's sendmail, against a real SMTP server."""

import io
import runpy
import smtplib
import sys

import pytest
from aiosmtpd.controller import Controller

from lab.processes import free_ports
from tools.commands import ROOT

MESSAGE = "To: Ops <ops@example.org>, root\nBcc: hidden@example.org\nSubject: a\n\n.\nGrüße\n"


class Mailbox(list):
    async def handle_DATA(self, _server, _session, envelope):  # noqa: N802 (aiosmtpd's name)
        self.append(envelope)
        return "250 OK"


@pytest.mark.parametrize("arguments", [[], ["-i", "-t"], ["-oi", "--", "root"]])
def test_it_passes_on_a_message_as_the_mail_programs_give_it(monkeypatch, arguments):
    (port,) = free_ports(1)
    server = Controller(mailbox := Mailbox(), "127.0.0.1", port)
    monkeypatch.setattr(sys, "argv", ["sendmail", *arguments])
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(MESSAGE.encode())))
    server.start()
    try:
        with smtplib.SMTP("127.0.0.1", port) as connection:
            runpy.run_path(str(ROOT / "packaging/sendmail"))["send"](connection)
    finally:
        server.stop()
    (envelope,) = mailbox
    assert sorted(envelope.rcpt_tos) == ["hidden@example.org", "ops@example.org", "root@localhost"]
    assert b"To: Ops <ops@example.org>, root@localhost\r\n" in envelope.content
    assert b"hidden" not in envelope.content
    assert envelope.content.endswith("\r\n.\r\nGrüße\r\n".encode())

"""Creates VMs from a template, each exactly once, even if the zone's leader dies meanwhile.

Usage: create_once.py TEMPLATE_ID COUNT [ENDPOINT...]

Run it after 'onezone connect' and 'oneuser login'. Further endpoints are needed only if the saved
one does not follow the leader. See docs/how-to/clients.md.
"""

import itertools
import sys
import time
import uuid
import xmlrpc.client
from pathlib import Path
from urllib.parse import urlsplit

import pyone
import requests

ANSWER_SECONDS = 15  # A server holds a call for up to 10 s while it has no leader.
REPEAT_SECONDS = 60  # A receipt is kept for at least 120 s.


class RepeatingTransport(xmlrpc.client.Transport):
    """Gives each call a key, and sends it to the endpoints in turn until it has its true answer."""

    def __init__(self, endpoints: list[str], authority: str) -> None:
        super().__init__()
        self.endpoints = itertools.cycle(endpoints)
        self.endpoint = next(self.endpoints)
        self.verify = authority or True  # or else the CAs of the system

    def request(self, _host: str, _handler: str, body: bytes, **_: object) -> tuple:
        """Return the decoded answer to a call, or raise ``TimeoutError`` if it stays unknown."""
        headers = {"Content-Type": "text/xml", "Idempotency-Key": str(uuid.uuid4())}
        deadline = time.monotonic() + REPEAT_SECONDS
        while time.monotonic() < deadline:
            try:
                reply = requests.post(
                    self.endpoint, body, headers=headers, verify=self.verify, timeout=ANSWER_SECONDS
                )
            except requests.exceptions.SSLError as error:
                if "CERTIFICATE_VERIFY_FAILED" in str(error):
                    raise
            except requests.RequestException:
                pass
            else:
                is_final = reply.headers.get("X-One-Failure") not in ("transient", "unknown")
                if is_final and reply.status_code < requests.codes.server_error:
                    reply.raise_for_status()
                    return xmlrpc.client.loads(reply.content)[0]
            self.endpoint = next(self.endpoints)
            time.sleep(0.2)
        raise TimeoutError("No leader has answered. Check whether the call took effect")


template, count, *others = sys.argv[1:]
settings = Path.home() / ".one"
endpoint = (settings / "one_endpoint").read_text().strip()
url = urlsplit(endpoint)
authority = settings / "trusted" / f"{url.hostname}_{url.port or 443}" / "ca.crt"

one = pyone.OneServer(endpoint, session=(settings / "one_auth").read_text().strip())
# pyone has no parameter for the transport.
one._ServerProxy__transport = RepeatingTransport(  # noqa: SLF001
    [endpoint, *others], str(authority) if authority.exists() else ""
)
for _ in range(int(count)):
    print(one.template.instantiate(int(template), ""), flush=True)  # noqa: T201

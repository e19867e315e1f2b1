"""Reads from the API server over a connection of kubectl's, not with one kubectl for each.

Tests ask several times a second, and a program that knows all of Kubernetes takes longer to start
than the API server to answer.
"""

import atexit
import functools
import http.client
import json
import subprocess
import urllib.parse
from typing import Any

SECONDS = 20
"""Of one request, which may not outlive a fault of the cluster."""

OWN = "apis/onezone.dev/v1alpha1"
KINDS = {
    "pod": ("api/v1", "pods"),
    "pvc": ("api/v1", "persistentvolumeclaims"),
    "secret": ("api/v1", "secrets"),
    "service": ("api/v1", "services"),
    "statefulset": ("apis/apps/v1", "statefulsets"),
    "endpointslice": ("apis/discovery.k8s.io/v1", "endpointslices"),
    "lease": ("apis/coordination.k8s.io/v1", "leases"),
    "onezone": (OWN, "onezones"),
    "onezonetask": (OWN, "onezonetasks"),
    "onezonebackup": (OWN, "onezonebackups"),
}
"""Those that tests wait for: by kubectl's word, where the API server has them."""


class Unanswered(Exception):
    """The API server said no, or nothing."""


def path(namespace: str, kind: str, name: str = "", selector: str = "") -> str | None:
    """Where an object or a list is; None for a kind that is not known here."""
    if (known := KINDS.get(kind) or KINDS.get(kind.removesuffix("s"))) is None:
        return None
    root, plural = known
    found = f"/{root}/namespaces/{namespace}/{plural}" + (f"/{name}" if name else "")
    return found + (f"?{urllib.parse.urlencode({'labelSelector': selector})}" if selector else "")


def ask(where: str, seconds: float = SECONDS) -> Any:
    """What is at a path, parsed.

    Raises:
        Unanswered: there is nothing, or no answer within this time.
    """
    connection = http.client.HTTPConnection("127.0.0.1", _port(), timeout=seconds)
    try:
        connection.request("GET", where)
        answer = connection.getresponse()
        text = answer.read()
    except (OSError, http.client.HTTPException) as error:
        raise Unanswered(f"{where}: {type(error).__name__}: {error}") from error
    finally:
        connection.close()
    if answer.status != http.HTTPStatus.OK:
        raise Unanswered(f"{where}: {answer.status} {text[:500].decode(errors='replace')}")
    return json.loads(text)


@functools.cache
def _port() -> int:
    """Of a kubectl that takes requests for the API server as long as this process runs."""
    proxy = subprocess.Popen(
        ["kubectl", "proxy", "--port=0"],
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
    )
    atexit.register(proxy.wait, 10)
    atexit.register(proxy.terminate)  # the last that is registered is called first
    assert proxy.stdout is not None
    with proxy.stdout as said:
        line = said.readline()  # "Starting to serve on 127.0.0.1:37235"
    return int(line.rpartition(":")[2])

"""Builds the fields that matter only while a server's pod starts.

They are the startup probe, and the init container's command and request. A change of them must
restart no pod: see ``kube.revisions``.
"""

import copy
from typing import Any

from onezone_operator import naming

ATTEMPT_SECONDS = 60
"""How long one attempt of the startup probe waits for the server."""

_ATTEMPTS = 5
"""Five minutes to start: a server may have a long log to apply first."""

_PREPARE = ("onedb", "prepare", "--config", f"/etc/one/{naming.CONFIG_KEY}")

REQUEST_VARIABLE = "ONED_REBUILD"
"""The init container's variable that requests a rebuild."""

FORMER_VARIABLE = "ONED_FOUNDING"
"""Its name in a stored StatefulSet that still has a former startup."""

_IF_REQUESTED = f'[ -z "${REQUEST_VARIABLE}" ] || exec "$@"; echo Nothing to prepare.'

_WAIT = """\
import os, socket, sys, time
port, seconds = map(int, sys.argv[1:])
deadline, answer = time.monotonic() + seconds, b""
while answer[9:12] != b"200" and time.monotonic() < deadline:
    time.sleep(0.1)
    try:
        with socket.create_connection((os.environ["ONED_POD_IP"], port), 2) as server:
            server.sendall(b"GET /readyz HTTP/1.0\\r\\n\\r\\n")
            answer = server.makefile("rb").readline()
    except OSError:
        answer = b""
sys.exit(0 if answer else "the server does not answer on its admin port")
"""

_FORMER_PROBE = {
    "httpGet": {"path": "/livez", "port": "admin", "scheme": "HTTP"},
    "periodSeconds": 2,
    "timeoutSeconds": 2,
    "failureThreshold": 150,
    "successThreshold": 1,
}


def build_preparation_command() -> list[str]:
    """Build the command that runs ``onedb prepare``, but only if a rebuild is requested.

    Without a request, that program would take seconds to load, and then do nothing.
    """
    return ["sh", "-c", _IF_REQUESTED, "sh", *_PREPARE]


def build_startup_probe(
    *, port: int = naming.ADMIN_PORT, seconds: int = ATTEMPT_SECONDS
) -> dict[str, Any]:
    """Build a probe that succeeds once the server is ready, or still answers after ``seconds``.

    The kubelet records a Warning for every failed probe, so this one waits instead of failing. The
    readiness probe begins only afterwards. A server without a quorum is not restarted.
    """
    return {
        "exec": {"command": ["python3", "-IS", "-c", _WAIT, str(port), str(seconds)]},
        "periodSeconds": 1,
        "timeoutSeconds": seconds + 15,
        "failureThreshold": _ATTEMPTS,
        "successThreshold": 1,
    }


def with_former_startup(template: dict[str, Any]) -> dict[str, Any]:
    """Return a copy of the servers' pod template, with these fields in their first form.

    The hash that is stored on pods covers that form, so it must never change.
    """
    former: dict[str, dict[str, Any]] = {
        naming.PREPARATION: {"command": list(_PREPARE)},
        naming.CONTAINER: {"startupProbe": _FORMER_PROBE},
    }
    spec = with_variable(template["spec"], FORMER_VARIABLE)
    for kind in spec.keys() & {"initContainers", "containers"}:
        spec[kind] = [container | former.get(container["name"], {}) for container in spec[kind]]
    return {**template, "spec": spec}


def with_variable(spec: dict[str, Any], name: str) -> dict[str, Any]:
    """Return a copy of a pod's spec, in which the variable that requests a rebuild has ``name``."""
    spec = copy.deepcopy(spec)
    for container in spec.get("initContainers", ()):
        for variable in container.get("env", ()):
            if variable["name"] in {REQUEST_VARIABLE, FORMER_VARIABLE}:
                variable["name"] = name
    return spec

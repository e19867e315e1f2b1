"""What a container needs for spec.outbound: a proxy, and further CAs."""

from typing import Any

from onezone_operator import naming
from onezone_operator.models.outbound import Outbound
from onezone_operator.resources.storages import Access

_DIRECT = ("localhost", "127.0.0.1", "::1", ".svc", ".cluster.local")
_DIRECTORY = "/etc/one/outbound"


def build_outbound_access(outbound: Outbound) -> Access:
    """Return the environment variables, mounts and volumes for the proxy and the further CAs.

    These are the standard variables, such as HTTPS_PROXY, so hook scripts obey them too.
    """
    variables: dict[str, str] = {}
    mounts: list[dict[str, Any]] = []
    volumes: list[dict[str, Any]] = []
    if outbound.proxy is not None:
        variables |= dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY"), outbound.proxy)
        variables["NO_PROXY"] = ",".join((*_DIRECT, *outbound.no_proxy))
    if outbound.ca_secret_ref is not None:
        variables["SSL_CERT_FILE"] = f"{_DIRECTORY}/{naming.AUTHORITY_KEY}"
        variables["SSL_CERT_DIR"] = "/etc/ssl/certs"
        mounts.append({"name": "outbound", "mountPath": _DIRECTORY, "readOnly": True})
        secret = {
            "secretName": outbound.ca_secret_ref.name,
            "defaultMode": 0o440,
            "items": [{"key": naming.AUTHORITY_KEY, "path": naming.AUTHORITY_KEY}],
            # Without it, only these requests fail.
            "optional": True,
        }
        volumes.append({"name": "outbound", "secret": secret})
    environment = tuple({"name": name, "value": value} for name, value in variables.items())
    return Access(environment, tuple(mounts), tuple(volumes))

"""Gives simulated servers the API certificate that their pods mount, also after it is renewed."""

import asyncio
import base64
import contextlib
import ssl
import tempfile

from onezone_operator.errors import KubeError
from onezone_operator.kube import KubeReader
from onezone_operator.models.observed import Manifest
from onezone_operator.resources.tls import read_protocols

POLL_SECONDS = 0.5


class Certificates:
    """Holds one TLS context for each Secret that a pod has mounted."""

    def __init__(self, client: KubeReader) -> None:
        self._client = client
        self._contexts: dict[tuple[str, str], ssl.SSLContext] = {}

    async def of(self, pod: Manifest) -> ssl.SSLContext | None:
        """Return the context for a pod's API port, or None unless it serves only HTTPS."""
        if read_protocols(pod["spec"]) != "HTTPS":
            return None
        (volume,) = (each for each in pod["spec"]["volumes"] if each["name"] == "tls")
        key = (pod["metadata"]["namespace"], volume["secret"]["secretName"])
        context = self._contexts.setdefault(key, ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER))
        await self._load(*key)
        return context

    async def follow(self) -> None:
        """Reload the Secrets until cancelled. One that is gone keeps its last certificate."""
        while True:
            await asyncio.sleep(POLL_SECONDS)
            for key in list(self._contexts):
                with contextlib.suppress(KubeError):
                    await self._load(*key)

    async def _load(self, namespace: str, name: str) -> None:
        data = (await self._client.get("Secret", namespace, name))["data"]
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(base64.b64decode(data["tls.key"]) + base64.b64decode(data["tls.crt"]))
            self._contexts[namespace, name].load_cert_chain(file.name)

"""The kubectl plugin's client: ``KubeApi`` with the user's kubeconfig, and some more calls.

It adds lists across namespaces, logs, dry runs, and calls to servers through the pod proxy.
Forbidden objects are treated as missing and their kinds recorded, except ``_NEEDED``.
"""

import contextlib
from collections.abc import AsyncIterator, Mapping
from pathlib import Path
from typing import Any

import aiohttp
import yaml
from kubernetes.aio import config
from kubernetes.aio.client import Configuration

from onezone_operator import naming
from onezone_operator.errors import Forbidden, KubeError, NotFound, OperatorError, Unavailable
from onezone_operator.kube.client import KubeClient, decode
from onezone_operator.kube.interface import KINDS
from onezone_operator.models.observed import Manifest

_CHUNK = 64 * 1024
_NEEDED = frozenset({naming.KIND, "Pod", "Node", "PersistentVolume"})
"""Kinds whose readers must see a refusal."""
_ZONES_MAX = 2000
"""Most zones that are listed."""


class KubeReader(KubeClient):
    """Use as an async context manager.

    Attributes:
        namespace: the default namespace of the kubeconfig's context.
        forbidden: kinds that the user may not read, whose objects only seem to be missing.
    """

    def __init__(
        self,
        *,
        request_seconds: float,
        kubeconfig: Path | None = None,
        context: str | None = None,
    ) -> None:
        super().__init__(request_seconds=request_seconds)
        self._kubeconfig = str(kubeconfig) if kubeconfig is not None else None
        self._context = context
        self.namespace = "default"
        self.forbidden: set[str] = set()

    async def _log_in(self, configuration: Configuration) -> None:
        """Fill ``configuration`` from the kubeconfig, and set ``namespace`` from its context.

        Raises ``OperatorError`` if the file is unreadable.
        """
        try:
            await config.load_kube_config(  # type: ignore[no-untyped-call]
                config_file=self._kubeconfig,
                context=self._context,
                client_configuration=configuration,
                persist_config=False,
            )
            contexts, current = config.list_kube_config_contexts(  # type: ignore[no-untyped-call]
                config_file=self._kubeconfig
            )
        except yaml.YAMLError as error:
            # The parser's own message can quote a line with a token.
            mark = getattr(error, "problem_mark", None)
            place = f" at line {mark.line + 1}" if mark else ""
            raise OperatorError(f"the kubeconfig is unreadable: invalid YAML{place}") from None
        except (OSError, ValueError, TypeError, LookupError, AttributeError) as error:
            raise OperatorError(f"the kubeconfig is unreadable: {error}") from error
        chosen = next((each for each in contexts if each["name"] == self._context), current)
        self.namespace = (chosen.get("context") or {}).get("namespace") or "default"

    async def get(self, kind: str, namespace: str, name: str) -> Manifest:
        """Get an object.

        If that is forbidden, add the kind to ``forbidden`` and raise ``NotFound``.

        For OneZones, Pods, Nodes and PersistentVolumes, ``Forbidden`` is raised instead.
        """
        try:
            return await super().get(kind, namespace, name)
        except Forbidden as error:
            if kind in _NEEDED:
                raise
            self.forbidden.add(kind)
            raise NotFound(str(error)) from error

    async def list_objects(self, kind: str, namespace: str, *, selector: str) -> list[Manifest]:
        """List objects. If that is forbidden, add the kind to ``forbidden`` and return [].

        For OneZones, Pods, Nodes and PersistentVolumes, ``Forbidden`` is raised instead.
        """
        try:
            return await super().list_objects(kind, namespace, selector=selector)
        except Forbidden:
            if kind in _NEEDED:
                raise
            self.forbidden.add(kind)
            return []

    async def list_zones(self, namespace: str | None) -> list[Manifest]:
        """Return up to ``_ZONES_MAX`` OneZones of a namespace, or of all namespaces for None."""
        if namespace is not None:
            path = KINDS[naming.KIND].path(namespace)
        else:
            path = f"/apis/{naming.API_VERSION}/{naming.PLURAL}"
        answer = await self._call("GET", path, query=[("limit", str(_ZONES_MAX))])
        items: list[Manifest] = answer.get("items") or []
        return items

    async def list_events(self, namespace: str) -> list[Manifest]:
        """List up to 2,000 events of a namespace."""
        answer = await self._call("GET", KINDS["Event"].path(namespace), query=[("limit", "2000")])
        items: list[Manifest] = answer.get("items") or []
        return items

    async def dry_run(self, manifest: Manifest, *, exists: bool) -> Manifest:
        """Return the object as it would be stored, defaulted and validated. Nothing is written.

        Raises:
            Invalid: the API server refuses it.
        """
        metadata = manifest["metadata"]
        name = metadata["name"] if exists else None
        return await self._call(
            "PUT" if exists else "POST",
            KINDS[manifest["kind"]].path(metadata["namespace"], name),
            body=manifest,
            query=[("dryRun", "All"), ("fieldManager", "kubectl-onezone")],
        )

    async def read_status(self, namespace: str, pod: str) -> Any:
        """Read a server's ``/status`` through the pod proxy.

        Raises:
            KubeError: the server does not answer, or the proxy is forbidden.
        """
        path = KINDS["Pod"].path(namespace, f"{pod}:{naming.ADMIN_PORT}", "proxy/status")
        return await self._call("GET", path)

    async def call_server(
        self, namespace: str, pod: str, body: bytes, *, scheme: str = "http"
    ) -> bytes:
        """Send an XML-RPC call to a server through the pod proxy, and return the reply's body."""
        return (await self.send_call(namespace, pod, body, scheme=scheme))[0]

    async def send_call(
        self, namespace: str, pod: str, body: bytes, *, scheme: str = "http", key: str = ""
    ) -> tuple[bytes, Mapping[str, str]]:
        """Send an XML-RPC call through the pod proxy, which does not verify certificates.

        ``key``, unless empty, is its idempotency key.

        Returns:
            The reply's body and headers.

        Raises:
            KubeError: the server does not answer, or the proxy is forbidden. The call may still
                have taken effect.
        """
        place = f"https:{pod}" if scheme == "https" else pod
        path = KINDS["Pod"].path(namespace, f"{place}:{naming.API_PORT}", "proxy/RPC2")
        client = self._require()
        request = await client.param_serialize(
            "POST",
            path,
            header_params={"Content-Type": "text/xml"} | ({"Idempotency-Key": key} if key else {}),
            body=body.decode(),
            auth_settings=["BearerToken"],
        )
        try:
            response = await client.call_api(*request, _request_timeout=self._timeout)
            answer = await response.read()  # type: ignore[no-untyped-call]
        except (TimeoutError, aiohttp.ClientError, OSError) as error:
            raise Unavailable(f"{path}: {type(error).__name__} {error}".rstrip()) from error
        if response.status in {401, 403}:
            raise Forbidden(f"POST {path}: you may not create pods/proxy")
        if response.status != 200 or answer is None:  # noqa: PLR2004 - OK
            raise Unavailable(f"POST {path}: HTTP {response.status}")
        return bytes(answer), response.headers

    async def stream_log(
        self,
        namespace: str,
        pod: str,
        *,
        follow: bool,
        tail: int | None = None,
        limit_bytes: int | None = None,
        previous: bool = False,
    ) -> AsyncIterator[bytes]:
        """Stream a server's log in chunks, which may end in the middle of a line."""
        query = [("container", naming.CONTAINER), ("follow", str(follow).lower())]
        query += [("previous", "true")] if previous else []
        query += [("tailLines", str(tail))] if tail is not None else []
        query += [("limitBytes", str(limit_bytes))] if limit_bytes is not None else []
        path = KINDS["Pod"].path(namespace, pod, "log")
        client = self._require()
        request = await client.param_serialize(
            "GET", path, query_params=query, auth_settings=["BearerToken"]
        )
        total = None if follow else self._timeout.total
        timeout = aiohttp.ClientTimeout(total=total, connect=self._timeout.connect)
        try:
            response = await client.call_api(*request, _request_timeout=timeout)
            if response.status != 200:  # noqa: PLR2004 - OK
                text = decode(await response.read()).get("message") or response.reason  # type: ignore[no-untyped-call]
                raise KubeError(f"the log of {pod}: {response.status} {text}")
            with contextlib.closing(response.response) as stream:
                async for chunk in stream.content.iter_chunked(_CHUNK):
                    yield chunk
        except (TimeoutError, aiohttp.ClientError, OSError) as error:
            raise Unavailable(f"the log of {pod}: {type(error).__name__} {error}") from error

"""A ``KubeApi`` on ``kubernetes.aio``, with raw JSON, typed errors and a timeout per call.

The generated models are not used: manifests are plain data, and drift detection needs objects
exactly as the API server sent them.
"""

import asyncio
import contextlib
import json
import re
import socket
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any, Self

import aiohttp
from kubernetes.aio import config
from kubernetes.aio.client import ApiClient, Configuration

from onezone_operator.errors import (
    Conflict,
    Forbidden,
    Gone,
    Invalid,
    KindUnknown,
    KubeError,
    NotFound,
    Unavailable,
)
from onezone_operator.kube.compaction import compacted
from onezone_operator.kube.connection import connect, open_session
from onezone_operator.kube.interface import KINDS
from onezone_operator.models.observed import Manifest
from onezone_operator.naming import TASK_KIND

_SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount/token")
_ERRORS: dict[int, type[KubeError]] = {
    401: Forbidden,
    403: Forbidden,
    404: NotFound,
    409: Conflict,
    410: Gone,
    400: Invalid,
    422: Invalid,
}
_MERGE_PATCH = "application/merge-patch+json"
_APPLY_PATCH = "application/apply-patch+yaml"
_REVIEWS = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
_NAME = re.compile(r"[A-Za-z0-9][-A-Za-z0-9.:_]*")
_LIST_LIMIT = 500
"""One zone never has this many objects, so more of them mean a wrong selector."""
_PAGE = 100
"""Objects per page when a whole kind is listed. At startup, one page of each kind is in memory."""
_OK = 200
_GONE = 410
_WATCH_GRACE_SECONDS = 10.0
"""A watch that is still silent this long after its timeout has lost its connection."""
_KEEP_ALIVE = {"TCP_KEEPIDLE": 10, "TCP_KEEPINTVL": 5, "TCP_KEEPCNT": 3}
"""TCP keepalive: the kernel closes the connection to a dead peer within half a minute."""
_EVENT_MAX = 4 * 1024 * 1024
"""Largest watch event, in bytes. etcd limits objects to 1.5 MiB."""

READS_MAX = 16
"""The most concurrent reads. Each needs a TLS connection, which takes half a megabyte."""


class KubeClient:
    """A connection to the API server. Use as an async context manager."""

    def __init__(
        self,
        *,
        request_seconds: float,
        note_call: Callable[[str, str, str, float], None] = lambda *_: None,
    ) -> None:
        """Create a client, which logs in when its context is entered.

        Args:
            request_seconds: timeout of a call.
            note_call: called after each call with verb, resource, HTTP status (or ``unavailable``)
                and seconds.
        """
        self._note_call = note_call
        self._timeout = aiohttp.ClientTimeout(total=request_seconds, connect=3.0)
        self._client: ApiClient | None = None
        self._reads = asyncio.Semaphore(READS_MAX)

    async def __aenter__(self) -> Self:
        """Log in: by service account in a pod, else by kubeconfig.

        Raises:
            OperatorError: neither is there, or it is unusable.
        """
        self._client = await connect(self._log_in)
        return self

    def open_session(self) -> tuple[str, aiohttp.ClientSession]:
        """Return the API server's URL, and a new session with this login. The caller closes it."""
        client = self._require()
        return client.configuration.host, open_session(client)

    async def _log_in(self, configuration: Configuration) -> None:
        """Fill ``configuration`` from the pod's service account, or else from the kubeconfig."""
        if _SERVICE_ACCOUNT.exists():  # noqa: ASYNC240 - once, at start
            config.load_incluster_config(  # type: ignore[no-untyped-call]
                client_configuration=configuration
            )
        else:
            await config.load_kube_config(  # type: ignore[no-untyped-call]
                client_configuration=configuration, persist_config=False
            )

    async def __aexit__(self, *_: object) -> None:
        if self._client is not None:
            await self._client.close()  # type: ignore[no-untyped-call]

    async def get(self, kind: str, namespace: str, name: str) -> Manifest:
        """Read an object, or raise ``NotFound``. Concurrent reads are limited, except of Leases."""
        if not _NAME.fullmatch(name):
            # Users choose this name, and one with /../ would lead to another namespace.
            raise NotFound(f"{name[:253]!a} cannot be the name of a {kind}")
        path = KINDS[kind].path(namespace, name)
        if kind == "Lease":  # The operator stops if its renewal has to wait.
            return await self._call("GET", path)
        try:
            async with asyncio.timeout(self._timeout.total):
                await self._reads.acquire()
        except TimeoutError:
            raise Unavailable(f"GET {path}: earlier reads still wait for an answer") from None
        try:
            return await self._call("GET", path)
        finally:
            self._reads.release()

    async def list_objects(self, kind: str, namespace: str, *, selector: str) -> list[Manifest]:
        """List objects by label selector. Raise ``Unavailable`` if over ``_LIST_LIMIT`` match."""
        answer = await self._call(
            "GET",
            KINDS[kind].path(namespace),
            query=[("labelSelector", selector), ("limit", str(_LIST_LIMIT))],
        )
        if answer.get("metadata", {}).get("continue"):
            raise Unavailable(f"more than {_LIST_LIMIT} {kind} objects match {selector}")
        items: list[Manifest] = answer.get("items") or []
        return items

    async def list_all(
        self, kind: str, namespace: str | None, query: list[tuple[str, str]]
    ) -> tuple[list[Manifest], str]:
        """Return all objects that match ``query``, and the list's resourceVersion.

        A ``namespace`` of None means all. To save memory, objects lose ``managedFields``, and Nodes
        most of their status. This is a consistent read, which reflects every earlier write.
        """
        items: list[Manifest] = []
        page = [*query, ("limit", str(_PAGE))]
        while True:
            answer = await self._call("GET", KINDS[kind].path(namespace), query=page)
            items += map(compacted, answer.pop("items", None) or ())
            metadata = answer.get("metadata") or {}
            if not metadata.get("continue"):
                return items, str(metadata.get("resourceVersion", "0"))
            page = [*query, ("limit", str(_PAGE)), ("continue", metadata["continue"])]

    async def watch(
        self,
        kind: str,
        namespace: str | None,
        query: list[tuple[str, str]],
        *,
        version: str,
        seconds: float,
    ) -> AsyncIterator[Manifest]:
        """Yield the events and bookmarks after ``version``, for about ``seconds``.

        Raises:
            Gone: the version is too old; list again.
            KubeError: the watch could not start, or was interrupted.
        """
        path = KINDS[kind].path(namespace)
        client = self._require()
        request = await client.param_serialize(
            "GET",
            path,
            query_params=[
                *query,
                ("watch", "true"),
                ("allowWatchBookmarks", "true"),
                ("resourceVersion", version),
                ("timeoutSeconds", str(max(1, int(seconds)))),
            ],
            header_params={"Accept": "application/json"},
            auth_settings=["BearerToken"],
        )
        timeout = aiohttp.ClientTimeout(connect=3.0, sock_read=seconds + _WATCH_GRACE_SECONDS)
        started = time.monotonic()
        status = "unavailable"
        try:
            # The headers arrive at once, unless the pooled connection is dead.
            async with asyncio.timeout(self._timeout.total):
                response = await client.call_api(*request, _request_timeout=timeout)
            status = str(response.status)
            self._note_call("WATCH", _resource(path), status, time.monotonic() - started)
            if response.status != _OK:
                text = (await response.read())[:300].decode(errors="replace")  # type: ignore[no-untyped-call]
                raise _ERRORS.get(response.status, Unavailable)(f"watch {path}: {text}")
            _keep_alive(response.response)
            with contextlib.closing(response.response) as stream:
                async for line in _lines(stream.content):
                    yield _event(line, path)
        except (TimeoutError, aiohttp.ClientError, OSError) as error:
            if status == "unavailable":
                self._note_call("WATCH", _resource(path), status, time.monotonic() - started)
            raise Unavailable(f"watch {path}: {type(error).__name__} {error}".rstrip()) from error

    async def apply(self, manifest: Manifest, *, manager: str) -> Manifest:
        """Apply a manifest server-side, taking over conflicting fields, and return the result."""
        metadata = manifest["metadata"]
        return await self._call(
            "PATCH",
            KINDS[manifest["kind"]].path(metadata["namespace"], metadata["name"]),
            body=manifest,
            query=[("fieldManager", manager), ("force", "true")],
            content_type=_APPLY_PATCH,
        )

    async def create(self, manifest: Manifest, *, manager: str) -> Manifest:
        """Create an object, and return it as stored. Raise ``Conflict`` if the name is taken."""
        # An older CRD would drop a field such as keepVolume, and the task would do something else.
        strict = [("fieldValidation", "Strict")] if manifest["kind"] == TASK_KIND else []
        return await self._call(
            "POST",
            KINDS[manifest["kind"]].path(manifest["metadata"]["namespace"]),
            body=manifest,
            query=[("fieldManager", manager), *strict],
        )

    async def try_create(self, manifest: Manifest) -> None:
        """Create an object as a dry run: raise what ``create`` would, and store nothing."""
        path = KINDS[manifest["kind"]].path(manifest["metadata"]["namespace"])
        await self._call("POST", path, body=manifest, query=[("dryRun", "All")])

    async def is_allowed(self, verb: str, kind: str) -> bool:
        """Ask whether this login may use ``verb`` on all objects of a kind. Anybody may ask."""
        resource = KINDS[kind]
        group = resource.api_version.rpartition("/")[0]
        asked = {"verb": verb, "group": group, "resource": resource.plural}
        answer = await self._call("POST", _REVIEWS, body={"spec": {"resourceAttributes": asked}})
        return bool(answer["status"]["allowed"])

    async def list_warnings(self, namespace: str, *, uid: str) -> list[Manifest]:
        """List the Warning Events of the object with this uid."""
        fields = f"involvedObject.uid={uid},type=Warning"
        query = [("fieldSelector", fields), ("limit", str(_LIST_LIMIT))]
        answer = await self._call("GET", KINDS["Event"].path(namespace), query=query)
        return answer.get("items") or []

    async def patch(
        self,
        kind: str,
        namespace: str,
        name: str,
        change: dict[str, Any],
        *,
        manager: str,
        subresource: str | None = None,
    ) -> Manifest:
        """Send a JSON merge patch as the field manager ``manager``, and return the result."""
        return await self._call(
            "PATCH",
            KINDS[kind].path(namespace, name, subresource),
            body=change,
            query=[("fieldManager", manager)],
            content_type=_MERGE_PATCH,
        )

    async def delete(
        self,
        kind: str,
        namespace: str,
        name: str,
        *,
        uid: str,
        version: str | None = None,
        orphans: bool = False,
        force: bool = False,
    ) -> None:
        """Delete an object, or raise ``Conflict`` if its uid or version differs.

        With ``orphans``, its dependents are kept. With ``force``, a pod gets no grace period.
        """
        conditions = {"uid": uid} | ({} if version is None else {"resourceVersion": version})
        options: Manifest = {
            "apiVersion": "v1",
            "kind": "DeleteOptions",
            "preconditions": conditions,
        }
        if orphans:
            options["propagationPolicy"] = "Orphan"
        if force:
            options["gracePeriodSeconds"] = 0
        await self._call("DELETE", KINDS[kind].path(namespace, name), body=options)

    def _require(self) -> ApiClient:
        """Return the underlying client, or raise ``RuntimeError`` before the login."""
        if self._client is None:
            raise RuntimeError("KubeClient is used outside of its context")
        return self._client

    async def _call(
        self,
        verb: str,
        path: str,
        *,
        body: Manifest | None = None,
        query: list[tuple[str, str]] | None = None,
        content_type: str = "application/json",
    ) -> Manifest:
        """Send one request, report it to the metrics callback, and return the JSON reply.

        Raises the ``KubeError`` for the HTTP status, or ``Unavailable`` without a usable reply.
        """
        client = self._require()
        request = await client.param_serialize(
            verb,
            path,
            query_params=query or [],
            header_params={"Accept": "application/json", "Content-Type": content_type},
            body=body,
            auth_settings=["BearerToken"],
        )
        started = time.monotonic()
        status = "unavailable"
        try:
            response = await client.call_api(*request, _request_timeout=self._timeout)
            data = await response.read()  # type: ignore[no-untyped-call]
            status = str(response.status)
        except (TimeoutError, aiohttp.ClientError, OSError) as error:
            raise Unavailable(f"{verb} {path}: {type(error).__name__} {error}".rstrip()) from error
        finally:
            self._note_call(verb, _resource(path), status, time.monotonic() - started)
        answer = decode(data)
        if not 200 <= response.status <= 299:  # noqa: PLR2004 - HTTP's own classes
            text = answer.get("message") or response.reason
            kind = _ERRORS.get(response.status, Unavailable)
            if kind is NotFound and answer.get("kind") != "Status":
                # A missing object yields a Status. Any other 404 means that the path is not served.
                kind = KindUnknown
            raise kind(f"{verb} {path}: {text}", str(text))
        if not answer and (data or b"").strip() != b"{}":
            raise Unavailable(f"{verb} {path}: the answer is not a JSON object")
        return answer


def _keep_alive(response: aiohttp.ClientResponse) -> None:
    """Enable TCP keepalive on the response's connection."""
    transport = response.connection.transport if response.connection is not None else None
    connection = transport.get_extra_info("socket") if transport is not None else None
    if connection is None:
        return
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in _KEEP_ALIVE.items():
        if hasattr(socket, option):  # not available on every platform
            connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, option), value)


async def _lines(content: aiohttp.StreamReader) -> AsyncIterator[bytes]:
    """Yield the non-empty lines of a watch stream, which may exceed aiohttp's line limit.

    Raises ``Unavailable`` if an unfinished line grows beyond ``_EVENT_MAX``.
    """
    pending = bytearray()
    async for chunk in content.iter_any():
        pending += chunk
        if b"\n" not in chunk:
            if len(pending) > _EVENT_MAX:
                raise Unavailable(f"an event of more than {_EVENT_MAX} bytes")
            continue
        *whole, rest = bytes(pending).split(b"\n")
        pending = bytearray(rest)
        for line in whole:
            if line:
                yield line


def _event(line: bytes, path: str) -> Manifest:
    """Parse one watch event. For an ERROR event, raise ``Gone`` (410) or ``Unavailable``."""
    event = decode(line)
    if event.get("type") == "ERROR":
        status = event.get("object") or {}
        kind = Gone if status.get("code") == _GONE else Unavailable
        raise kind(f"watch {path}: {status.get('message', '')}")
    return event


def _resource(path: str) -> str:
    """Return the resource's plural in an API path, such as "pods", as a label for metrics."""
    parts = path.strip("/").split("/")
    parts = parts[2:] if parts[0] == "api" else parts[3:]
    if parts[:1] == ["namespaces"] and len(parts) > 2:  # noqa: PLR2004 - and a name
        parts = parts[2:]
    return parts[0] if parts else "unknown"


def decode(data: bytes | None) -> Manifest:
    """Parse a JSON object. Return {} for anything else, including invalid JSON."""
    try:
        answer = json.loads(data or b"{}")
    except ValueError:
        return {}
    return answer if isinstance(answer, dict) else {}

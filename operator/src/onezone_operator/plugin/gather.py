"""Reads the data that ``kubectl onezone`` shows, from Kubernetes and from a zone's servers.

``raw`` is a OneZone's manifest.
"""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

from pydantic import ValidationError

from onezone_operator import naming
from onezone_operator.config import Settings
from onezone_operator.errors import BadConfig, KubeError, NotFound, OperatorError, ZoneError
from onezone_operator.kube import KubeReader
from onezone_operator.kube.fixtures import named_secrets
from onezone_operator.kube.observe import observe_kubernetes
from onezone_operator.models.fixture import AnyFixture
from onezone_operator.models.fixture_kinds import FIXTURES
from onezone_operator.models.observed import Manifest, ObservedZone, ServerReport
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.zone_config import parse_settings, secret_names
from onezone_operator.plugin.fixtures import Fixtures, for_report, secrets_of
from onezone_operator.plugin.view import Facts
from onezone_operator.resources.policies import POLICY, find_operator_namespace
from onezone_operator.resources.rewrites import applied_image
from onezone_operator.zone.codec import parse_report

ZONES_AT_ONCE = 8
"""Zones that are read at the same time."""

LISTS_AT_ONCE = 8
"""Lists of one zone's fixtures that are read at the same time."""

LOG_BYTES_MAX = 4 * 1024 * 1024
"""Limit of each server's log in a report."""

LINE_MAX = 1024 * 1024
"""Limit of one log line, in bytes."""

_OBJECTS = ("Pod", "StatefulSet", "Service", "EndpointSlice", "PersistentVolumeClaim")


async def read_one(kube: KubeReader, namespace: str, name: str) -> Manifest:
    """Get the OneZone, or raise ``NotFound`` with a message for the user."""
    try:
        return await kube.get(naming.KIND, namespace, name)
    except NotFound as error:
        raise NotFound(f"there is no OneZone {name} in namespace {namespace}") from error


def parse_zone(raw: Manifest) -> OneZone:
    """Parse a OneZone, and add the defaults to its spec.

    Raises:
        OperatorError: it does not match this version's model.
    """
    try:
        return OneZone.model_validate(raw).with_defaults()
    except ValidationError as error:
        first = error.errors(include_url=False, include_input=False)[0]
        place = ".".join(map(str, first["loc"]))
        raise OperatorError(f"the OneZone is unreadable: {place}: {first['msg']}") from error


async def gather(kube: KubeReader, raw: Manifest) -> Facts:
    """Read a zone's Kubernetes objects and its servers' ``/status``, as input for the planner."""
    zone = parse_zone(raw)
    observation = await observe_kubernetes(kube, zone)
    observed = observation.zone
    if "Secret" in kube.forbidden:
        # The key only seems to be missing.
        sealing = replace(observed.sealing, default_key=zone.status.key_state)
        observed = replace(observed, sealing=sealing)
    reports = {}
    silent = {}
    names = [pod.name for pod in observed.pods]
    answers = await asyncio.gather(*(read_report(kube, zone.namespace, name) for name in names))
    for name, answer in zip(names, answers, strict=True):
        if isinstance(answer, ServerReport):
            reports[name] = answer
        else:
            silent[name] = answer
    return Facts(
        zone=_completed(zone, observed),
        observed=replace(observed, reports=reports),
        silent=silent,
        unread=frozenset(kube.forbidden - FIXTURES.keys()),
    )


async def gather_fixtures(kube: KubeReader, zone: OneZone) -> Fixtures:
    """Read a zone's fixtures, also those in its tenants' namespaces."""
    gate = asyncio.Semaphore(LISTS_AT_ONCE)
    unread = set()

    async def read(kind: str, namespace: str) -> list[AnyFixture]:
        """Return the zone's fixtures of one kind in one namespace.

        If they cannot be read, return [], and add the kind to ``kube.forbidden`` if permission is
        missing, or else to the set ``unread``. A missing CRD just gives [].
        """
        try:
            async with gate:
                listed = await kube.list_objects(kind, namespace, selector="")
            parsed = map(FIXTURES[kind].model_validate, listed)
            return [
                fixture for fixture in parsed if fixture.zone_key == (zone.namespace, zone.name)
            ]
        except NotFound:
            return []  # The CRD is not installed.
        except KubeError, ValidationError:
            unread.add(kind)
            return []

    lists = await asyncio.gather(
        *(
            read(kind, namespace)
            for namespace in dict.fromkeys((zone.namespace, *zone.spec.tenant_namespaces))
            for kind, model in FIXTURES.items()
            if namespace == zone.namespace or model.takes_login()
        )
    )
    missing = (kind for kind in FIXTURES if kind in unread or kind in kube.forbidden)
    return Fixtures(tuple(fixture for fixtures in lists for fixture in fixtures), tuple(missing))


async def gather_status(kube: KubeReader, raw: Manifest) -> Facts:
    """Read a zone's Kubernetes objects, its servers' ``/status`` and its fixtures."""
    facts = await gather(kube, raw)
    return replace(facts, fixtures=await gather_fixtures(kube, facts.zone))


async def gather_all(kube: KubeReader, raws: list[Manifest]) -> list[Facts]:
    """Read the objects, servers' ``/status`` and fixtures of several zones concurrently."""
    gate = asyncio.Semaphore(ZONES_AT_ONCE)

    async def one(raw: Manifest) -> Facts:
        """Read one zone's facts and fixtures, within the limit on concurrency."""
        async with gate:
            return await gather_status(kube, raw)

    answers = await asyncio.gather(*(one(raw) for raw in raws), return_exceptions=True)
    facts = []
    for answer in answers:
        if isinstance(answer, BaseException):
            raise answer
        facts.append(answer)
    return facts


class Material:
    """The contents of a report. ``missing`` lists what could not be read."""

    def __init__(self) -> None:
        """Start an empty collection of objects, statuses, logs and Secrets for a report."""
        self.objects: dict[str, list[Manifest]] = {}
        self.statuses: dict[str, Any] = {}
        self.logs: dict[str, bytes] = {}
        self.secrets: list[Manifest] = []
        self.missing: dict[str, str] = {}


async def gather_report(
    kube: KubeReader, zone: OneZone, fixtures: Fixtures | None = None
) -> Material:
    """Collect a zone's objects, Events, ``/status`` and logs for a diagnostic report.

    The result also has the Secrets whose values must be redacted. Failed reads are listed in its
    ``missing``, not raised.
    """
    material = Material()
    namespace = zone.namespace
    fixtures = fixtures or Fixtures()
    selector = naming.zone_selector(zone.name)
    for kind in _OBJECTS:
        try:
            material.objects[kind] = await kube.list_objects(kind, namespace, selector=selector)
        except KubeError as error:
            material.missing[kind] = str(error)
        if kind in kube.forbidden:
            material.missing[kind] = "you may not list them"
    if fixtures.found:
        material.objects["Fixture"] = [for_report(fixture) for fixture in fixtures.found]
    material.missing |= dict.fromkeys(fixtures.unread, "they cannot all be read")
    uids = {fixture.metadata.uid for fixture in fixtures.found}
    try:
        material.objects["Event"] = [
            event
            for event in await kube.list_events(namespace)
            if _is_about(zone, event) or event.get("involvedObject", {}).get("uid") in uids
        ]
    except KubeError as error:
        material.missing["Event"] = str(error)
    for pod in material.objects.get("Pod", []):
        await _read_server(kube, zone, pod, material)
    own = (
        naming.authority_secret_name(zone.name),
        naming.peers_secret_name(zone.name),
        naming.ssh_secret_name(zone.name),
        zone.auth_secret_name,
        *_config_secrets(zone),
        *named_secrets("", zone.spec.model_dump(mode="json", by_alias=True)),
    )
    for place, name in dict.fromkeys(
        [*((namespace, secret) for secret in own), *secrets_of(fixtures.found)]
    ):
        try:
            material.secrets.append(await kube.get("Secret", place, name))
        except KubeError as error:
            material.missing[f"Secret {name}, to be looked for"] = str(error)
    return material


def _config_secrets(zone: OneZone) -> list[str]:
    """Return the names of the Secrets that ``spec.config`` refers to, or [] if it is invalid."""
    try:
        return secret_names(parse_settings(zone.spec.config))
    except BadConfig:
        return []


async def _read_server(kube: KubeReader, zone: OneZone, pod: Manifest, material: Material) -> None:
    """Add a server's ``/status`` and log to ``material``, or the errors of reading them.

    The previous container's log is added too if the pod has restarted.
    """
    name = pod["metadata"]["name"]
    try:
        material.statuses[name] = await kube.read_status(zone.namespace, name)
    except KubeError as error:
        material.missing[f"status of {name}"] = str(error)
    statuses = pod.get("status", {}).get("containerStatuses") or []
    restarted = any(each.get("restartCount") for each in statuses)
    for previous in (False, True) if restarted else (False,):
        key = f"{name}.previous" if previous else name
        try:
            chunks = [
                chunk
                async for chunk in kube.stream_log(
                    zone.namespace,
                    name,
                    follow=False,
                    limit_bytes=LOG_BYTES_MAX,
                    previous=previous,
                )
            ]
            material.logs[key] = b"".join(chunks)
        except KubeError as error:
            material.missing[f"log of {key}"] = str(error)


async def read_report(kube: KubeReader, namespace: str, pod: str) -> ServerReport | str:
    """Return a server's parsed ``/status``, or a string that says why it could not be read."""
    try:
        report = parse_report(await kube.read_status(namespace, pod))
    except (KubeError, ZoneError) as error:
        return f"no answer: {error}"
    return report if report.name == pod else f"answers as {report.name}"


def _is_about(zone: OneZone, event: Manifest) -> bool:
    """Return True if an Event's object is named like the zone, a server or a server's PVC.

    A fixed list of further names, such as ``<zone>-leader``, also counts. Those of Jobs and
    companions are not on it.
    """
    name = str(event.get("involvedObject", {}).get("name", ""))
    name = name.removeprefix(f"{naming.DATA_VOLUME}-")
    rest = name.removeprefix(f"{zone.name}-")
    known = {"any", "auth", "ca", "config", "leader", "peers", "servers", "ssh"}
    return name == zone.name or (rest != name and (rest.isdecimal() or rest in known))


def _completed(zone: OneZone, observed: ObservedZone) -> OneZone:
    """Return the zone with the operator's defaults, as inferred from the zone's live objects."""
    live = observed.objects.get(("StatefulSet", zone.name), {})
    pod = live.get("spec", {}).get("template", {}).get("spec", {})
    image = applied_image(live) or Settings.model_fields["oned_image"].default
    policy = observed.objects.get((POLICY, naming.servers_policy_name(zone.name)))
    route = observed.objects.get(("EndpointSlice", naming.leader_slice_name(zone.name)), {})
    return zone.completed(
        image=image,
        operator_namespace=find_operator_namespace(policy),
        address_type=route.get("addressType", "IPv4"),
        platform_assigns_users=bool(pod) and "runAsUser" not in pod.get("securityContext", {}),
    )


def completed_like(zone: OneZone, pod: Manifest) -> OneZone:
    """Return the zone with the operator's defaults, as inferred from a pod's spec."""
    return zone.completed(
        image=pod["containers"][0]["image"],
        operator_namespace=None,
        platform_assigns_users="runAsUser" not in pod.get("securityContext", {}),
    )


async def lines(stream: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Split a stream of chunks into lines. An overlong line is yielded in parts."""
    rest = b""
    async for piece in stream:
        *whole, rest = (rest + piece).split(b"\n")
        for line in whole:
            yield line
        if len(rest) > LINE_MAX:
            yield rest
            rest = b""
    if rest:
        yield rest

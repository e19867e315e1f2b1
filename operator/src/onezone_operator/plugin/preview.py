"""Implements ``explain`` for fixtures, the resources (such as OneHost) that declare objects.

It runs the operator's planner on the zone's objects, and only reads.
"""

import sys
from collections.abc import Mapping, Sequence
from contextlib import redirect_stdout
from dataclasses import dataclass, replace
from typing import Any

from pydantic import ValidationError

from onezone_operator import naming
from onezone_operator.config import Allowed, Settings
from onezone_operator.errors import Forbidden, Invalid, KubeError, ZoneUnreachable
from onezone_operator.execute.fixtures import Connection, FixtureExecutor
from onezone_operator.fixtures.outage import Outage
from onezone_operator.handlers.fixtures import FixtureMemory, FixtureReconciler
from onezone_operator.handlers.tenants import TenantReconciler
from onezone_operator.kube import KubeReader
from onezone_operator.kube.fixtures import list_all_fixtures
from onezone_operator.models.fixture import AnyFixture
from onezone_operator.models.fixture_kinds import FIXTURES
from onezone_operator.models.observed import Manifest, ServerReport
from onezone_operator.models.zone_objects import Parameter
from onezone_operator.plugin.direct import call_through_proxy
from onezone_operator.plugin.fixtures import Preview, build_preview
from onezone_operator.plugin.gather import read_report
from onezone_operator.zone.codec import encode_call
from onezone_operator.zone.interface import ApiAddress


@dataclass(frozen=True, slots=True)
class _ProxiedApi:
    """Reaches the servers of one namespace through the API server's pod proxy."""

    kube: KubeReader
    namespace: str

    async def read_reports(self, addresses: Mapping[str, str]) -> dict[str, ServerReport]:
        """Read the named servers' ``/status``, leaving out those that give no valid answer."""
        answers = {name: await read_report(self.kube, self.namespace, name) for name in addresses}
        return {
            name: answer for name, answer in answers.items() if isinstance(answer, ServerReport)
        }

    async def call(self, address: ApiAddress, method: str, *parameters: Parameter) -> Any:
        """Send an XML-RPC call through the pod proxy. Return its result, or raise ``ZoneError``."""
        assert address.failover is not None
        body = encode_call(method, *parameters)
        scheme = "http" if address.authority is None else "https"
        try:
            return await call_through_proxy(
                self.kube, self.namespace, scheme, address.failover, method=method, body=body
            )
        except KubeError as error:
            raise ZoneUnreachable(str(error)) from error


async def preview(kube: KubeReader, checked: Sequence[Manifest]) -> list[Preview]:
    """Plan each of these fixtures as if all were applied, ignoring the operator's allowlist.

    Raises:
        OperatorError: something that the plans need cannot be read.
    """
    groups: dict[tuple[str, tuple[str, str], str | None], list[AnyFixture]] = {}
    for fixture in (wanted := [_parse(manifest) for manifest in checked]):
        key = (fixture.metadata.namespace, fixture.zone_key, fixture.login_secret)
        groups.setdefault(key, []).append(fixture)
    previews = []
    with redirect_stdout(sys.stderr):  # The operator's code logs failures.
        for (namespace, zone_key, secret), members in groups.items():
            peers = await _find_peers(kube, members[0], wanted)
            settings = Settings(allowed=Allowed.everything())
            operator = FixtureReconciler(kube, _ProxiedApi(kube, zone_key[0]), settings)
            zone: Connection | Outage
            if secret is None:
                zone = await operator.connect(*zone_key, peers, is_brief=False)
            else:
                zone = await TenantReconciler(operator).connect(
                    namespace, (zone_key, secret), peers
                )
            zone = replace(zone, is_brief=False) if isinstance(zone, Outage) else zone
            executor = FixtureExecutor(kube, zone, operator.clock, {}, {}, is_brief=False)
            previews += [build_preview(member, await executor.plan(member)) for member in members]
    if kube.forbidden:
        unread = ", ".join(sorted(kube.forbidden))
        raise Forbidden(f"the plan needs what you may not read: {unread}")
    return previews


def _parse(checked: Manifest) -> AnyFixture:
    """Parse a fixture's manifest, or raise ``Invalid``.

    With ``deletionPolicy: Delete`` it gets the operator's finalizer, so that its plan does not
    begin with adding that. Other finalizers are dropped.
    """
    is_needed = checked["spec"].get("deletionPolicy") == "Delete"
    metadata = checked["metadata"] | {"finalizers": [naming.FIXTURE_FINALIZER] if is_needed else []}
    try:
        return FIXTURES[checked["kind"]].model_validate(checked | {"metadata": metadata})
    except ValidationError as error:
        place = ".".join(map(str, error.errors()[0]["loc"]))
        raise Invalid(f"{checked['kind']} {metadata['name']}: {place} is unreadable") from None


async def _find_peers(
    kube: KubeReader, fixture: AnyFixture, wanted: list[AnyFixture]
) -> list[AnyFixture]:
    """Return all fixtures of ``fixture``'s namespace and zone, as if ``wanted`` were applied."""
    stored = FixtureMemory()
    namespace = fixture.metadata.namespace
    stored.update(await list_all_fixtures(kube, namespace))
    alike = (
        peer for peer in (*stored.parsed.values(), *wanted) if peer.zone_key == fixture.zone_key
    )
    return [
        *{
            (peer.kind, peer.name): peer for peer in alike if peer.metadata.namespace == namespace
        }.values()
    ]

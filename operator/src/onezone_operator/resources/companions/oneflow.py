"""Describes how OneFlow runs: in at most one pod, which is restarted after each election."""

import json
from collections.abc import Iterator

from onezone_operator import naming
from onezone_operator.models.companions import CompanionSpec
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.companions.base import Companion, Json, Link, events_url


class OneFlow(Companion):
    """OneFlow as a single pod. Two concurrent ones would create each VM of a service twice."""

    name = "oneflow"
    title = "OneFlow"
    field = "oneFlow"
    # Unlike a Deployment, a StatefulSet creates no pod while the old one may still run.
    kind = "StatefulSet"
    port = naming.ONEFLOW_PORT
    settings_file = "oneflow-server.conf"
    keys = (naming.ONEFLOW_AUTH_KEY,)
    authority_variable = "SSL_CERT_FILE"

    def spec(self, zone: OneZone) -> CompanionSpec | None:
        """Return ``spec.oneFlow``, or None if OneFlow is not enabled."""
        return zone.spec.one_flow

    def api_url(self, zone: OneZone, link: Link) -> str:  # noqa: ARG002
        """Return the XML-RPC URL of the zone's leader Service."""
        return naming.zone_endpoint(zone.name, zone.namespace, scheme=zone.api.scheme)

    def own_settings(self, zone: OneZone, link: Link) -> Json:
        """Return the operator's settings: where to listen, and the zone's API and event URLs."""
        return {
            "host": naming.ANY_ADDRESS[zone.address_type],
            "port": self.port,
            "one_xmlrpc": self.api_url(zone, link),
            "subscriber_endpoint": events_url(zone),
        }

    def render(self, settings: Json) -> str:
        """Return the text of oneflow-server.conf, with a default log level."""
        return "".join(_lines({"log": {"level": 2}} | settings, ""))

    def workload(self, zone: OneZone) -> Json:
        """Return the StatefulSet's spec for one replica, without selector and template."""
        # With OrderedReady, a pod with a broken image would block the update that corrects it.
        return {
            "replicas": 1,
            "serviceName": self.object_name(zone),
            "podManagementPolicy": "Parallel",
        }

    def restarts_with(self, link: Link) -> object:
        """Return the Raft term, so that each election restarts OneFlow.

        OneFlow retries no failed call, but resumes its work at startup.
        """
        return link.term


def _lines(settings: Json, indent: str) -> Iterator[str]:
    """Yield the settings as lines of YAML whose keys are Ruby symbols, such as ``:port:``."""
    for key, value in settings.items():
        if isinstance(value, dict) and value:
            yield f"{indent}:{key}:\n"
            yield from _lines(value, f"{indent}  ")
        else:
            yield f"{indent}:{key}: {json.dumps(value, ensure_ascii=False)}\n"

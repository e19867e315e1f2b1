"""Decides when the request of a finished rebuild is retired, so that servers no longer read it.

The request is in the servers' ConfigMap. A server renames its database and starts empty if the
request is not the last one that its volume carried out. So a permanent request would empty the zone
if volumes and ConfigMap were restored from different times.
"""

import json

from onezone_operator import naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.bootstrap.forced_bootstrap import keeps_volumes
from onezone_operator.reconcile.quorum import Diagnosis


def retired_request(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> str:
    """Return the JSON text of the ConfigMap's rebuild request if it can be or is retired, or "".

    It can be retired once the rebuild has ended, and every volume belongs to a healthy voter of the
    complete zone.
    """
    live = observed.objects.get(("ConfigMap", naming.config_map_name(zone.name)), {})
    data: dict[str, str] = live.get("data") or {}
    if not (request := data.get(naming.FORCED_BOOTSTRAP_KEY)):
        return data.get(naming.RETIRED_BOOTSTRAP_KEY, "")
    try:
        is_rebuilt = json.loads(request)["server"] == ""
    except ValueError, KeyError, TypeError:
        return ""
    if not is_rebuilt or not diagnosis.is_quorate or keeps_volumes(observed):
        return ""
    following = {voter.name for voter in diagnosis.voters} & diagnosis.healthy
    servers = {volume.name.removeprefix(f"{naming.DATA_VOLUME}-") for volume in observed.volumes}
    return request if servers <= following and len(following) >= zone.spec.replicas else ""

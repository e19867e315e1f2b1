"""spec.fireEdge and spec.oneFlow, with stand-ins, behind TLS and NetworkPolicies."""

import json
from typing import Any

from tests.e2e import kube, onezones, policing, stand_ins, timeouts

pytestmark = timeouts.limit(900)

CLIENT = {"role": "client"}
FIREEDGE = "http://zone-fireedge:2616"
GET = "import sys, urllib.request as it; print(it.urlopen(sys.argv[1], timeout=15).read().decode())"
CHANGE_PASSWORD = """
import hashlib, os, ssl, xmlrpc.client
context = ssl.create_default_context(cafile="/etc/one/tls/ca.crt")
url = f"https://{{os.environ['ONED_POD_NAME']}}.zone-servers.{namespace}.svc:2633/RPC2"
session = open(os.environ["ONE_AUTH"]).read().strip()
one = xmlrpc.client.ServerProxy(url, context=context).one
assert one.user.passwd(session, 1, hashlib.sha256(b"new").hexdigest())[0]
"""


class Companions:
    """A zone's stand-ins, as a client in the cluster sees them."""

    def __init__(self, zone: onezones.Zone, image: str) -> None:
        self.zone = zone
        self.client = policing.Visitor.make(zone.namespace, "client", image, CLIENT)

    def kubectl(self, *words: object, **options: Any) -> str:
        return kube.kubectl("-n", self.zone.namespace, *words, **options)

    def get(self, url: str) -> Any:
        return json.loads(self.kubectl("exec", "client", "--", "python3", "-c", GET, url))

    def pods(self, program: str) -> set[str]:
        selector = f"app.kubernetes.io/component={program}"
        found = self.kubectl("get", "pods", "-l", selector, "-o", "jsonpath={..metadata.uid}")
        return set(found.split())

    def wait_until(self, kind: str, reason: str) -> None:
        def holds() -> bool:
            live = self.zone.get()
            wanted = (kind, "True", reason, live["metadata"]["generation"])
            return any(
                (it["type"], it["status"], it["reason"], it["observedGeneration"]) == wanted
                for it in live.get("status", {}).get("conditions", [])
            )

        kube.wait_until(f"the zone is {kind}: {reason}", holds, timeouts.ZONE_READY)

    def expect_events(self, seconds: float = timeouts.STEP) -> None:
        """Both create a VM as serveradmin, and both hear of a VM that is newer than this call."""
        newest = None

        def both_hear() -> bool:
            nonlocal newest
            if newest is None:
                newest = max(self.get(FIREEDGE)["events"], default=-1)
            self.get("http://zone-oneflow:2474/vm")
            report = self.get(f"{FIREEDGE}/vm")
            heard = set(report["events"]) & set((report["oneflow"] or {}).get("events", ()))
            return max(heard, default=-1) > newest

        kube.wait_until("FireEdge and OneFlow receive an event", both_hear, seconds)


def test_both_log_in_and_receive_events_after_a_failover(
    nodes: None, policed: None, namespace: str
) -> None:
    images, manifest = stand_ins.build(), onezones.example("sunstone")
    spec = manifest["spec"]
    spec["fireEdge"]["image"], spec["oneFlow"]["image"] = images["fireedge"], images["oneflow"]
    spec["networkPolicy"]["clientsFrom"] = [{"podSelector": {"matchLabels": CLIENT}}]
    spec |= {"endpoint": {"type": "ClusterIP"}, "tls": {"enabled": True}}
    zone = onezones.declare(namespace, manifest, 3)
    both = Companions(zone, images["oneflow"])
    stranger = policing.Visitor.make(namespace, "stranger", images["oneflow"], {})
    both.wait_until("Reconciled", "AsDesired")
    both.expect_events()
    assert len({both.get(FIREEDGE)["pod"] for _ in range(8)}) == 1
    doors = [("zone-fireedge", 2616), ("zone-oneflow", 2474), ("zone", 2101)]
    assert stranger.tries(doors) == ["cut off"] * 3
    assert both.client.tries(doors) == ["open", "open", "cut off"]

    kube.step("freezing the leader: its connections stay open, and go silent")
    fireedges, oneflow, route = both.pods("fireedge"), both.pods("oneflow"), zone.route()
    node = zone.node_of(route.leader)
    uid = kube.kubectl_json("-n", namespace, "get", "pod", route.leader)["metadata"]["uid"]
    process = kube.process_of_pod(uid, node)
    kube.docker("exec", node, "sh", "-c", f"kill -STOP {process}")
    kube.wait_until("a newer term", lambda: zone.route().term > route.term, timeouts.ROUTE)

    def is_replaced() -> bool:
        found = both.pods("oneflow")
        assert len(found) <= 1
        return bool(found - oneflow)

    kube.wait_until("OneFlow is restarted", is_replaced, timeouts.STEP)
    both.expect_events()
    assert both.pods("fireedge") == fireedges
    # Its liveness probe may have ended it by now.
    kube.docker("exec", node, "sh", "-c", f"kill -CONT {process} || true")
    both.wait_until("Reconciled", "AsDesired")

    kube.step("changing serveradmin's password, with a Service that leaves the cluster")
    zone.python(zone.route().leader, CHANGE_PASSWORD.format(namespace=namespace))
    zone.patch(endpoint={"type": "NodePort"})
    both.wait_until("Stalled", "ServerAdminPasswordUnknown")
    secret = ("secret", "generic", "onezone-serveradmin")
    both.kubectl("create", *secret, "--from-literal=sunstone_auth=serveradmin:new")
    zone.patch(serverAdminSecretRef={"name": secret[-1]})
    both.wait_until("Reconciled", "AsDesired")
    both.expect_events()

    zone.patch(fireEdge=None, oneFlow=None, events={"enabled": True})
    both.wait_until("Reconciled", "AsDesired")
    kinds = "deployments,statefulsets,services,configmaps,networkpolicies,secrets"
    left = both.kubectl("get", kinds, "-o", "name")
    assert "fireedge" not in left
    assert "oneflow" not in left
    assert "service-keys" not in left

"""OneGate answers at the zone's Service and on a follower, before and after a failover."""

from tests.e2e import kube, onezones, timeouts

pytestmark = timeouts.limit(600)

GUEST = f"""
import os, urllib.request, xmlrpc.client
from lxml import etree
from oned.model.pools.encryption import AttributeCipher
session = open(os.environ["ONE_AUTH"]).read().strip()
one = xmlrpc.client.ServerProxy("http://127.0.0.1:{onezones.API_PORT}/RPC2").one
read = lambda kind, oid, name: etree.fromstring(kind.info(session, oid)[1]).findtext(".//" + name)
vm = one.vm.allocate(session, "CPU=1 MEMORY=64 CONTEXT=[TOKEN=YES]", True)[1]
cipher = AttributeCipher(read(one.user, 0, "TOKEN_PASSWORD"))
token = cipher.seal("%d:%s" % (vm, read(one.vm, vm, "STIME")))
headers = {{"X-ONEGATE-VMID": vm, "X-ONEGATE-TOKEN": token}}
service = read(one.vm, vm, "ONEGATE_ENDPOINT")
try:
    for url, data in (service, b"A=1"), ("http://127.0.0.1:5030", b"B=2"):
        request = urllib.request.Request(url + "/vm", data, headers, method="PUT")
        urllib.request.urlopen(request, timeout=5)
except OSError as error:
    print(error)
print(read(one.vm, vm, "A"), read(one.vm, vm, "B"))
"""


def test_onegate_follows_the_leader(namespace: str) -> None:
    def expect_updates() -> None:
        kube.wait_until(
            "both updates arrive",
            lambda: zone.python(zone.follower(), GUEST).strip() == "1 2",
            timeouts.STEP,
        )

    manifest = onezones.example("onegate")
    manifest["spec"] |= {
        "endpoint": {"type": "ClusterIP"},
        "oneGate": {"endpoint": "http://gated:5030"},
        # A server's pod stands in for the guest, and its policy would not let it out.
        "networkPolicy": {"enabled": False},
    }
    zone = onezones.make(namespace, manifest, 3)
    expect_updates()
    kube.kubectl("-n", namespace, "delete", "pod", zone.leader(), seconds=timeouts.STEP)
    zone.wait_until_ready(3)
    expect_updates()

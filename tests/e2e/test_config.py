"""``spec.config`` reaches the servers; an invalid one does not, even when a pod is lost."""

from tests.e2e import kube, onezones, timeouts

pytestmark = timeouts.limit(600)

SHOW = f"""
import os, xmlrpc.client
session = open(os.environ["ONE_AUTH"]).read().strip()
server = xmlrpc.client.ServerProxy("http://127.0.0.1:{onezones.API_PORT}/RPC2")
print(server.one.system.config(session)[1])
"""


def test_config_is_checked_and_rolled_out(namespace: str) -> None:
    def set_prefix(value: str) -> None:
        metadata = {"name": "onezone-site", "namespace": namespace}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata}
        kube.apply({**secret, "stringData": {"prefix": value}})

    def shows(name: str, value: str) -> bool:
        answer = zone.python(pod, SHOW)
        return f"<{name}><![CDATA[{value}]]></{name}>" in answer

    def is_refused() -> bool:
        return any(each["reason"] == "InvalidConfig" for each in zone.get()["status"]["conditions"])

    def pod_uid() -> str:
        return str(kube.kubectl_json("-n", namespace, "get", "pod", pod)["metadata"]["uid"])

    set_prefix("02:42")
    manifest = onezones.example("config")
    reference = {"secretKeyRef": {"name": "onezone-site", "key": "prefix"}}
    manifest["spec"]["config"]["MAC_PREFIX"] = reference
    zone = onezones.make(namespace, manifest, 1)
    (pod,) = zone.pods()
    kube.wait_until(
        "the Secret's value is used", lambda: shows("MAC_PREFIX", "02:42"), timeouts.STEP
    )
    assert shows("DEFAULT_UMASK", "077")
    assert shows("START", "6000")
    assert shows("USER_ENCRYPTED_ATTR", "API_TOKEN")

    before = pod_uid()
    set_prefix("not-a-prefix")
    kube.wait_until("the value is refused", is_refused, timeouts.STEP)
    assert pod_uid() == before
    assert "not-a-prefix" not in str(zone.get())
    kube.kubectl("-n", namespace, "delete", "pod", pod, seconds=timeouts.STEP)
    kube.wait_until(
        "the old value is kept", lambda: shows("MAC_PREFIX", "02:42"), timeouts.ZONE_READY
    )

    set_prefix("02:44")
    kube.wait_until(
        "the new value is used", lambda: shows("MAC_PREFIX", "02:44"), timeouts.ZONE_READY
    )

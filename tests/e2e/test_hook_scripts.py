"""Hooks run scripts from a ConfigMap, and events reach the zone's Service, across a failover."""

from base64 import b64encode

from tests.e2e import https, kube, onezones, policing, stand_ins, timeouts

pytestmark = timeouts.limit(600)

CLIENT = f"""
import os, xmlrpc.client
session = open(os.environ["ONE_AUTH"]).read().strip()
one = xmlrpc.client.ServerProxy("http://127.0.0.1:{onezones.API_PORT}/RPC2").one
"""
SUBSCRIBE = r"""
import ssl, xmlrpc.client, zmq
trusted = ssl.create_default_context(cadata={authority!r})
one = xmlrpc.client.ServerProxy("https://hooked:2633/RPC2", context=trusted).one
with zmq.Context() as context, context.socket(zmq.SUB) as events:
    events.linger = 0
    events.subscribe("EVENT STATE VM/HOLD")
    events.connect("tcp://hooked:2101")
    events.poll(1000)
    one.vm.allocate({session!r}, "CPU=1\nMEMORY=64", True)
    print(events.recv_string() if events.poll(3000) else "")
"""
HOOK = "NAME=greet\nTYPE=state\nRESOURCE=VM\nSTATE=HOLD\nCOMMAND="


def test_hooks_and_events_follow_the_leader(namespace: str) -> None:
    def call(method: str, argument: object) -> str:
        script = f"{CLIENT}print(one.{method}(session, {argument!r})[1])"
        return zone.python(zone.follower(), script).strip()

    def expect_event_and_run() -> None:
        command = ("-n", namespace, "exec", "-i", "subscriber", "--", "python3", "-")
        authority = https.secret(zone, "hooked-tls")["ca.crt"].decode()
        script = SUBSCRIBE.format(session=zone.session(), authority=authority)
        kube.wait_until(
            "an event arrives",
            lambda: "VM/HOLD" in kube.kubectl(*command, stdin=script),
            timeouts.STEP,
        )
        output = b64encode(f"{zone.leader()}\n".encode()).decode()
        kube.wait_until("the script ran", lambda: output in call("hook.info", 0), timeouts.STEP)

    metadata = {"name": "onezone-hooks", "namespace": namespace}
    scripts = {"greet": '#!/bin/sh\necho "$ONED_POD_NAME"\n'}
    kube.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": scripts})
    manifest = onezones.example("hooks")
    manifest["spec"]["endpoint"] = {"type": "ClusterIP"}
    manifest["spec"]["networkPolicy"] |= {"eventsFrom": [{"podSelector": {}}]}
    zone = onezones.make(namespace, manifest, 3)
    policing.Visitor.make(namespace, "subscriber", stand_ins.build()["oneflow"], {})

    assert "spec.hooks.configMapRef" in call("hook.allocate", HOOK + "/bin/true")
    assert call("hook.allocate", HOOK + "greet") == "0"
    expect_event_and_run()
    kube.kubectl("-n", namespace, "delete", "pod", zone.leader(), seconds=timeouts.STEP)
    zone.wait_until_ready(3)
    expect_event_and_run()

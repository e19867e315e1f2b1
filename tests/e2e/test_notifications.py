"""spec.notifications: under NetworkPolicies, faults reach a mail server and a webhook."""

import time
from urllib.parse import urlsplit

from lab.receivers import SECRET, Mailbox, Webhook
from tests.e2e import buckets, kube, leader_faults, onezones, timeouts

pytestmark = timeouts.limit(1200)

MINUTE = 60
SILENCE_SECONDS = 45


def test_faults_are_reported_and_a_rollout_is_not(policed: None, namespace: str) -> None:
    def expect(count: int, text: str, seconds: float = MINUTE) -> None:
        both = mailbox.messages, hook.messages
        kube.wait_until(f"{text!r} arrives", lambda: min(map(len, both)) >= count, seconds)
        for messages in both:
            assert (len(messages), text in messages[-1].body) == (count, True), messages

    address = buckets.gateway()
    with Mailbox(address) as mailbox, Webhook(address=address) as hook:
        urls = {"mail": mailbox.url, "chat": hook.url, "heartbeat": hook.url}
        buckets.make_secret(namespace, "onezone-notifications", urls)
        zone = onezones.make(namespace, onezones.example("notifications"), 3)

        kube.step("the policy closes the receivers' ports, which the zone lists as a problem")
        kube.wait_until(
            "a receiver is listed",
            lambda: (
                "receiver" in [it["name"] for it in zone.server_status(zone.leader())["problems"]]
            ),
            3 * MINUTE,
        )
        assert mailbox.messages == hook.messages == []
        ports = [urlsplit(each.url).port for each in (mailbox, hook)]
        zone.patch(notifications={"ports": ports})
        kube.wait_until("a heartbeat arrives", lambda: bool(hook.beats), 6 * MINUTE)
        kube.wait_until(
            "all receivers work",
            lambda: (
                "receiver"
                not in [it["name"] for it in zone.server_status(zone.leader())["problems"]]
            ),
            6 * MINUTE,
        )
        time.sleep(SILENCE_SECONDS)
        for messages in (mailbox.messages, hook.messages):
            assert "This is a test" in messages[0].body
            messages.clear()

        kube.step("a rollout is no news")
        zone.patch(resources={"requests": {"memory": "72Mi"}})
        zone.wait_until_rolled("72Mi", timeouts.ZONE_READY)
        zone.wait_until_ready(3)
        time.sleep(SILENCE_SECONDS)
        assert mailbox.messages == hook.messages == []

        kube.step("a leader whose node is cut off is reported, and so is its return")
        with leader_faults.unplugged(zone, leader := zone.leader()):
            expect(1, f"has taken over from {leader}")
        expect(2, f"Ended: {leader} is down", 2 * MINUTE)
        assert SECRET not in f"{zone.get()}{kube.kubectl('-n', namespace, 'logs', zone.leader())}"

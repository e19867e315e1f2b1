"""spec.outbound and spec.retention take effect in a server."""

import json
import ssl
from pathlib import Path

import pyone

from lab import marketsite
from oned.net import pki
from tests.e2e import buckets, kube, onezones, timeouts, trust

pytestmark = timeouts.limit(600)

ALL = (-2, -1, -1)
ANY_STATE = -2


def connect(zone: onezones.Zone) -> pyone.OneServer:
    return trust.one(zone.url(), zone.session())


def expect_app(zone: onezones.Zone, name: str, endpoint: str) -> None:
    one = connect(zone)
    one.market.allocate(f'NAME={name} MARKET_MAD=one ENDPOINT="{endpoint}"')
    kube.wait_until(
        f"the app {name} is listed",
        lambda: name in [app.NAME for app in one.marketapppool.info(*ALL).MARKETPLACEAPP],
        timeouts.STEP,
    )


def test_marketplaces_are_reached_with_a_ca_and_through_a_proxy(
    nodes: None, namespace: str, tmp_path: Path
) -> None:
    address = buckets.gateway()
    authority = pki.create_authority(tmp_path / "authority")
    pki.issue_api(authority, hosts=(address,), directory=(folder := tmp_path / "tls"))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(folder / "tls.crt", folder / "tls.key")
    buckets.make_secret(namespace, "onezone-ca", {"ca.crt": (folder / "ca.crt").read_text()})
    manifest = onezones.example("three-servers")
    manifest["spec"]["outbound"] = {"caSecretRef": {"name": "onezone-ca"}}
    zone = onezones.make(namespace, manifest, 1)
    with marketsite.running(address, tls) as site:
        site.add(marketsite.appliance("trusted"))
        expect_app(zone, "trusted", site.url)

    with marketsite.running(address) as site, marketsite.running(address) as proxy:
        listed = {"appliances": [marketsite.appliance("proxied")]}
        proxy.answers[f"{site.url}/appliance"] = json.dumps(listed).encode()
        zone.patch(outbound={"proxy": proxy.url})
        zone.wait_until_ready(1)
        expect_app(zone, "proxied", site.url)
        assert site.requests == []


def test_only_a_vm_that_ended_long_ago_is_deleted(namespace: str) -> None:
    zone = onezones.make(namespace, onezones.example("three-servers"), 1)
    one = connect(zone)
    old, recent = (one.vm.allocate("CPU=1 MEMORY=64", True) for _ in range(2))
    for vm in (old, recent):
        one.vm.action("terminate", vm)
    kube.wait_until("both have ended", lambda: not one.vmpool.info(*ALL, -1).VM, timeouts.STEP)
    onedb = ("-n", namespace, "exec", zone.leader(), "-c", "oned", "--", "onedb")
    kube.kubectl(*onedb, "change-body", "vm", "--id", old, "/VM/ETIME", 1_700_000_000)

    zone.patch(retention={"doneVmDays": 30})
    zone.wait_until_ready(1)
    kube.wait_until(
        "only the recent one is left",
        lambda: [vm.ID for vm in connect(zone).vmpool.info(*ALL, ANY_STATE).VM] == [recent],
        timeouts.STEP,
    )
    kube.kubectl(*onedb, "fsck")

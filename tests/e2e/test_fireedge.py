"""OpenNebula's FireEdge in the operator's pods, behind Traefik.

``FIREEDGE_DIR`` names the directory ``src/fireedge`` of OpenNebula's source. Only its server has to
be built. It must be later than 7.4.0, which runs ``onevm save`` without the user's credentials.
"""

import os
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event
from typing import Any

import pytest

from tests.e2e import fireedge_images, kube, onezones, timeouts, traefik
from tests.e2e.fireedge_visits import LiveUpdates, Visit
from tools.envs import clusters

pytestmark = [
    timeouts.limit(1200),
    pytest.mark.alone,
    pytest.mark.skipif(
        not os.environ.get("FIREEDGE_DIR"),
        reason="FIREEDGE_DIR does not name OpenNebula's FireEdge",
    ),
]

BUILT = Path(os.environ.get("FIREEDGE_DIR", "")).absolute()
HOST = "sunstone.example.org"
PAGE = (kube.ROOT / "docs/how-to/sunstone.md").read_text()
(EXPOSE,) = re.findall(r"(?s)<!-- exposes Sunstone -->\n```sh\n(.*?)```", PAGE)
DASHBOARD = ("vm", "host", "cluster", "vn", "image", "user", "group", "zone")
RUNNING, POWEROFF = ("3", "3"), ("8", "0")
"""STATE and LCM_STATE."""


@pytest.fixture(scope="module")
def image(nodes: None) -> str:
    return fireedge_images.build(BUILT)


@pytest.fixture
def visit(nodes: None, namespace: str, tmp_path: Path) -> Iterator[Visit]:
    """Create the manual's Ingress, and return a browser that trusts only its certificate."""
    certificate, key = tmp_path / "tls.crt", tmp_path / "tls.key"
    kube.run(
        "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={HOST}",
        "-addext", f"subjectAltName=DNS:{HOST}", "-keyout", key, "-out", certificate,
    )  # fmt: skip
    prelude = f'kubectl() {{ command kubectl "$@" -n {namespace}; }}\n'
    kube.run("env", "-C", tmp_path, "bash", "-euc", prelude + EXPOSE)
    with traefik.running(namespace, tmp_path / "traefik") as controller:
        yield Visit(HOST, controller.address, certificate)


def declare(namespace: str, image: str) -> onezones.Zone:
    """Declare the example's zone without OneFlow, and wait until FireEdge is ready."""
    manifest = onezones.shown_example("sunstone")
    spec = manifest["spec"]
    del spec["oneFlow"]
    spec["fireEdge"]["image"] = image
    # Traefik runs on this node, and calls from its address in the pods' network or from its own.
    node = kube.kubectl_json("get", "node", kube.entry_node())
    ranges = (node["spec"]["podCIDR"], f"{kube.node_address(kube.entry_node())}/32")
    spec["networkPolicy"]["consoleFrom"] = [{"ipBlock": {"cidr": each}} for each in ranges]
    kube.apply(manifest, "-n", namespace)
    zone = onezones.Zone(namespace, "zone")
    zone.wait_until_ready(3, timeouts.ZONE_READY * 2)
    zone.wait_until_reconciled()
    return zone


def fireedges(zone: onezones.Zone) -> dict[str, int]:
    """Return how often each pod of FireEdge has restarted."""
    selector = "app.kubernetes.io/component=fireedge"
    pods = kube.kubectl_json("-n", zone.namespace, "get", "pods", "-l", selector)["items"]
    return {
        pod["metadata"]["name"]: pod["status"]["containerStatuses"][0]["restartCount"]
        for pod in pods
    }


def state(vm: dict[str, Any]) -> tuple[str, str]:
    return vm["STATE"], vm["LCM_STATE"]


def wait_for(visit: Visit, vm: int, wanted: tuple[str, str]) -> None:
    kube.wait_until(
        f"VM {vm} is in state {wanted}",
        lambda: state(visit.call("GET", f"vm/info/{vm}")["VM"]) == wanted,
        timeouts.STEP,
    )


def act(visit: Visit, vm: int, action: str, result: tuple[str, str]) -> None:
    visit.call("PUT", f"vm/action/{vm}", action=action)
    wait_for(visit, vm, result)


def run_vm(visit: Visit, template: int) -> int:
    vm: int = visit.call("PUT", f"template/instantiate/{template}")
    wait_for(visit, vm, RUNNING)
    return vm


@contextmanager
def watching(visit: Visit, vm: int) -> Iterator[list[tuple[str, str]]]:
    """Keep one subscription open, and collect the states that it reports."""
    updates, is_over = LiveUpdates(visit, vm), Event()
    states: list[tuple[str, str]] = []

    def collect() -> None:
        while not is_over.is_set():
            states.extend(map(state, updates.poll()))

    with ThreadPoolExecutor(1) as pool:
        collecting = pool.submit(collect)
        try:
            yield states
        finally:
            is_over.set()
            collecting.result()


def test_a_user_logs_in_creates_vms_and_goes_on_through_a_failover(
    cluster: clusters.Cluster, image: str, policed: None, namespace: str, visit: Visit
) -> None:
    zone = declare(namespace, clusters.load(cluster, {"fireedge": image})["fireedge"])
    status = zone.get()["status"]
    assert (status["tls"]["protocols"], status["credentials"]["state"]) == ("HTTPS", "protected")
    for command in (
        "onehost create simulated -i dummy -v dummy",
        "echo TM_MAD=dummy | onedatastore update system --append",
        "oneuser create alice her-password",
    ):
        kube.kubectl("-n", namespace, "exec", "zone-0", "-c", "oned", "--", "sh", "-c", command)

    page = kube.wait_until(
        "the Ingress is served", lambda: visit.send("GET", "sunstone"), timeouts.ROUTE
    )
    assert "bundle.sunstone.js" in page
    with pytest.raises(kube.CommandFailed, match="401"):
        visit.log_in("alice:wrong")
    visit.log_in("alice:her-password")
    for path in ("system/tab-manifest", "system/config", "sunstone/views", "sunstone/config"):
        assert visit.call("GET", path), path
    template = visit.call("PUT", "template/allocate", template="NAME=small CPU=0.1 MEMORY=64")
    first = run_vm(visit, template)
    pods = fireedges(zone)
    assert list(pods.values()) == [0, 0]

    def restart_is_shown() -> bool:
        act(visit, first, "poweroff", POWEROFF)
        act(visit, first, "resume", RUNNING)
        return {POWEROFF, RUNNING} <= set(states)

    with watching(visit, first) as states:
        kube.wait_until("the page is live", restart_is_shown, timeouts.STEP)

        kube.step("freezing the leader: its connections stay open, and go silent")
        route = zone.route()
        pod = kube.kubectl_json("-n", namespace, "get", "pod", route.leader)
        node = pod["spec"]["nodeName"]
        process = kube.process_of_pod(pod["metadata"]["uid"], node)
        kube.docker("exec", node, "kill", "-STOP", process)
        try:
            kube.wait_until(
                "another server leads",
                lambda: zone.route().leader not in ("", route.leader),
                timeouts.ROUTE,
            )
            kube.wait_until(
                "the session goes on", lambda: visit.call("GET", "user/info"), timeouts.STEP
            )
            second = run_vm(visit, template)
            states.clear()
            # Changes are missed until FireEdge has subscribed at the new leader.
            kube.wait_until("the page is live again", restart_is_shown, timeouts.STEP)
        finally:
            # Its liveness probe may have ended it by now.
            kube.docker("exec", node, "sh", "-c", f"kill -CONT {process} || true")

    kube.step("saving a VM as a template, for which FireEdge runs onevm")
    act(visit, second, "poweroff", POWEROFF)
    visit.call("POST", f"vm/save/{second}", name="saved")
    pool = visit.call("GET", "templatepool/info")["VMTEMPLATE_POOL"]["VMTEMPLATE"]
    assert {(it["NAME"], it["UNAME"]) for it in pool} == {("small", "alice"), ("saved", "alice")}

    kube.step("loading two dashboards at once: FireEdge starts a process for each call")
    visit.log_in(zone.session())
    with ThreadPoolExecutor(len(DASHBOARD) * 2) as browser:
        list(browser.map(lambda kind: visit.call("GET", f"{kind}pool/info"), DASHBOARD * 2))
    assert fireedges(zone) == pods


def test_a_package_gives_the_same_files_as_the_directory(image: str, tmp_path: Path) -> None:
    fireedge_images.pack(BUILT, tmp_path)
    files = fireedge_images.contents(fireedge_images.build(tmp_path))
    assert any(line.endswith("/sunstone-server.conf") for line in files)
    assert files == fireedge_images.contents(image)


@pytest.mark.parametrize(
    "names", [["package.json"], [f"opennebula-fireedge_{n}.deb" for n in "12"]]
)
def test_other_directories_are_refused(nodes: None, tmp_path: Path, names: list[str]) -> None:
    for name in names:
        (tmp_path / name).touch()
    with pytest.raises(kube.CommandFailed, match=r"(?m)^\W*(\d+m)?The directory must have"):
        fireedge_images.build(tmp_path)

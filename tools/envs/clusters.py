"""Finds or creates a Kubernetes cluster, loads the images, installs the operator, and cleans up.

It uses the cluster of KUBECONFIG if that is set, else one that an earlier run created, else a new
kind cluster from kind-config.yaml. Without a registry, lab/kindlab builds the node image.
"""

import dataclasses
import fcntl
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tools import commands
from tools.artifacts import images
from tools.envs import kind_config

NAME = "onezone"
"""The name of the kind cluster that this module creates."""
NAMESPACE = "onezone-system"
RELEASE = "onezone-operator"
CHART = commands.ROOT / "charts" / "onezone-operator"
KUBECONFIG = Path.home() / ".cache" / "onezone" / "kubeconfig"
LOCK = KUBECONFIG.parent / "lock"
LAB_HOME = Path(os.environ.get("KINDLAB_HOME", Path.home() / ".cache" / "kindlab"))
LAB_KUBECONFIG = LAB_HOME / "kubeconfig"
LAB_BIN = LAB_HOME / "bin"
LAB_NAME = os.environ.get("KINDLAB_CLUSTER", "kindlab")
PROGRAMS = ("kind", "kubectl", "helm")
LAB_NEEDS = ("dockerd", "mmdebstrap", "go")
ALLOWED = json.loads((CHART / "values.schema.json").read_text())["properties"]["allowed"][
    "properties"
]
"""The chart's allow lists."""
CREATE_SECONDS = "180s"
OPERATOR_SECONDS = "240s"


@dataclasses.dataclass(frozen=True)
class Cluster:
    """A reachable cluster."""

    kubeconfig: str
    """What KUBECONFIG is set to for kubectl and helm."""
    ours: bool
    """Whether `down` may delete the cluster itself."""

    def use(self) -> None:
        """Point all later commands at this cluster."""
        os.environ["KUBECONFIG"] = self.kubeconfig

    @property
    def context(self) -> str:
        """The name of the kube-context."""
        return commands.output("kubectl", "config", "current-context")

    @property
    def kind_name(self) -> str | None:
        """The cluster's name in kind, or None if it is not a local kind cluster."""
        name = self.context.removeprefix("kind-")
        known = shutil.which("kind") and name in commands.output("kind", "get", "clusters").split()
        return name if known else None


def find_programs() -> None:
    """Append the locally built programs to PATH, so that installed ones take precedence."""
    folders = (os.environ.get("PATH", ""), str(LAB_BIN), "/usr/local/go/bin", "/usr/sbin", "/sbin")
    os.environ["PATH"] = ":".join(folders)


def reachable(kubeconfig: str) -> bool:
    """Return whether the kubeconfig's API server is ready."""
    return commands.answers(
        "kubectl", "--kubeconfig", kubeconfig, "--request-timeout=10s", "get", "--raw", "/readyz"
    )


def find() -> Cluster | None:
    """Return the cluster of KUBECONFIG or of an earlier run, if it is reachable."""
    find_programs()
    if named := os.environ.get("KUBECONFIG"):
        if not shutil.which("kubectl"):
            commands.fail("KUBECONFIG is set, but there is no kubectl on PATH")
        if not commands.answers("kubectl", "--request-timeout=10s", "get", "--raw", "/readyz"):
            commands.fail(
                f"the cluster of KUBECONFIG={named} does not answer",
                next_command="unset KUBECONFIG; make up",
            )
        own = named in (str(KUBECONFIG), str(LAB_KUBECONFIG))
        return Cluster(kubeconfig=named, ours=own)
    for path in (KUBECONFIG, LAB_KUBECONFIG):
        if path.exists() and shutil.which("kubectl") and reachable(str(path)):
            return Cluster(kubeconfig=str(path), ours=True)
    return None


def install_lab_packages() -> None:
    """Install the Debian packages for Docker and node images; without root, list them."""
    commands.run(sys.executable, images.KINDLAB, "deps")


def can_start_engine() -> bool:
    """Whether this user can start a Docker engine. For root on Debian, one is installed."""
    install_lab_packages()
    return os.geteuid() == 0 and shutil.which("dockerd") is not None


def engine() -> None:
    """Start a Docker engine unless one is running."""
    if commands.answers("docker", "info"):
        return
    if not can_start_engine():
        commands.fail(
            "no Docker engine answers, and none can be started here",
            next_command="start Docker, or KUBECONFIG=… make up",
        )
    commands.say("starting a Docker engine")
    commands.run(images.KINDLAB, "engine", quiet=True)


def has_own_nodes() -> bool:
    """Return whether kind's stock node image is available, so that none has to be built."""
    return (
        os.environ.get("BASE_IMAGE") in (None, images.DEFAULT_BASE_IMAGE)
        and all(map(shutil.which, PROGRAMS))
        and images.has_default_base()
    )


def build() -> None:
    """Build the missing programs and images in advance, so that no test's deadline covers them.

    It needs and starts no cluster. Without Go or Docker it builds nothing, and the tests report
    what they lack.
    """
    find_programs()
    if not commands.answers("docker", "info") and not can_start_engine():
        commands.say("no Docker engine: nothing is made for a cluster of this machine")
        return
    engine()
    if "KUBECONFIG" not in os.environ and not has_own_nodes():
        install_lab_packages()
        if os.geteuid() != 0 or not all(map(shutil.which, LAB_NEEDS)):
            commands.say(f"no node image: building one needs root and {', '.join(LAB_NEEDS)}")
            return
        commands.run(images.KINDLAB, "build")
    images.build()


def create() -> Cluster:
    """Create a kind cluster."""
    engine()
    if has_own_nodes():
        commands.say(f"creating the kind cluster {NAME}")
        KUBECONFIG.parent.mkdir(parents=True, exist_ok=True)
        commands.run(
            "kind", "create", "cluster", "--name", NAME, "--config", kind_config.choose(),
            "--kubeconfig", KUBECONFIG, "--wait", CREATE_SECONDS,
        )  # fmt: skip
        return Cluster(kubeconfig=str(KUBECONFIG), ours=True)
    install_lab_packages()
    missing = [name for name in LAB_NEEDS if not shutil.which(name)]
    if missing or os.geteuid() != 0:
        commands.fail(
            f"no container registry answers or one of {', '.join(PROGRAMS)} is missing; to make "
            f"them from packages takes root and {', '.join(missing) or 'nothing else'}",
            next_command="install kind, kubectl and helm, or KUBECONFIG=… make up",
        )
    commands.say(
        "creating a kind cluster from packages (the first time takes about 12 minutes on 2 cores)"
    )
    commands.run(images.KINDLAB, "up", kind_config.choose())
    return Cluster(kubeconfig=str(LAB_KUBECONFIG), ours=True)


def ensure() -> Cluster:
    """Find or create a cluster, and use it."""
    cluster = find() or create()
    cluster.use()
    return cluster


def load(cluster: Cluster, names: dict[str, str]) -> dict[str, str]:
    """Make the images available to the nodes, and return their names there."""
    if registry := os.environ.get("IMAGE_REGISTRY"):
        pushed = {}
        for target, name in names.items():
            pushed[target] = f"{registry.rstrip('/')}/{target}:{name.rpartition(':')[2]}"
            commands.say(f"pushing {pushed[target]}")
            commands.run("docker", "tag", name, pushed[target])
            commands.run("docker", "push", "--quiet", pushed[target], quiet=True)
        return pushed
    if not (kind_name := cluster.kind_name):
        commands.fail(
            f"the cluster of the context {cluster.context} cannot be given images of this machine",
            next_command="IMAGE_REGISTRY=<a registry that you and the cluster reach> make up",
        )
    commands.say("loading the images into the nodes")
    if cluster.kubeconfig == str(LAB_KUBECONFIG):
        commands.run(images.KINDLAB, "load", *names.values(), quiet=True)
    else:
        load = ("kind", "load", "docker-image", "--name", kind_name)
        commands.run(*load, *names.values(), quiet=True)
    return names


def install_operator(names: dict[str, str], *, cleaner: bool = False) -> None:
    """Install or upgrade the CRDs and the chart, and wait until the operator is ready."""
    commands.say(f"installing the operator into the namespace {NAMESPACE}")
    # Helm installs CRDs but never upgrades them, so kubectl applies them.
    commands.run(
        "kubectl",
        "apply",
        "--server-side",
        "--force-conflicts",
        "-f",
        commands.ROOT / "crds",
        quiet=True,
    )
    # Allow everything: a trial cluster's users are its administrators.
    everything = {name: ["*"] for name in ALLOWED}
    settings = ["--set-json", 'watchNamespaces=["*"]']
    settings += ["--set-json", f"allowed={json.dumps(everything)}"]
    settings += ["--set", f"connectionCleaner.enabled={json.dumps(cleaner)}"]
    for value, target in (("image", "operator"), ("onedImage", "oned")):
        repository, _, tag = names[target].rpartition(":")
        settings += [
            "--set-string",
            f"{value}.repository={repository}",
            "--set-string",
            f"{value}.tag={tag}",
        ]
    commands.run(
        "helm", "upgrade", "--install", RELEASE, CHART, "--namespace", NAMESPACE,
        "--create-namespace", "--skip-crds", "--wait", "--timeout", OPERATOR_SECONDS, *settings,
        quiet=True,
    )  # fmt: skip
    # Enforce the strictest Pod Security Standard, which the chart's pods must meet.
    commands.run(
        "kubectl", "label", "--overwrite", "namespace", NAMESPACE,
        "pod-security.kubernetes.io/enforce=restricted", quiet=True,
    )  # fmt: skip


def prepare(*, cleaner: bool = False) -> Cluster:
    """Return a cluster with this checkout's operator, for `make up` and the e2e tests."""
    LOCK.parent.mkdir(parents=True, exist_ok=True)
    with LOCK.open("w") as lock:
        # `make up` in one terminal and `make e2e` in another must not run Helm at once.
        fcntl.flock(lock, fcntl.LOCK_EX)
        cluster = ensure()
        install_operator(load(cluster, images.build()), cleaner=cleaner)
    return cluster


def metallb(cluster: Cluster) -> None:
    """Install MetalLB on a kindlab cluster, unless it is there."""
    if commands.answers("kubectl", "-n", "metallb-system", "get", "deployment/controller"):
        return
    if cluster.kubeconfig != str(LAB_KUBECONFIG):
        commands.fail(
            "MetalLB is not installed on this cluster",
            next_command="see docs/how-to/clients.md",
        )
    commands.say("running MetalLB")
    commands.run(images.KINDLAB, "metallb", quiet=True)


def policies(cluster: Cluster, *, wanted: bool) -> None:
    """Turn NetworkPolicy enforcement on or off in a kindlab cluster; leave others alone."""
    if cluster.kubeconfig != str(LAB_KUBECONFIG):
        return
    commands.run(images.KINDLAB, "policies" if wanted else "no-policies", quiet=True)


@contextmanager
def deleted_afterwards() -> Iterator[None]:
    """Delete a cluster that is created in this block, even one that never became ready."""
    find_programs()
    before = _kind_clusters()
    if not reachable(str(LAB_KUBECONFIG)):
        before.discard(LAB_NAME)  # kindlab replaces a cluster that does not answer
    try:
        yield
    finally:
        created = _kind_clusters() - before
        for name, kubeconfig in ((NAME, KUBECONFIG), (LAB_NAME, LAB_KUBECONFIG)):
            if name in created:
                delete = ["kind", "delete", "cluster", "--quiet", "--name", name]
                subprocess.run([*delete, "--kubeconfig", str(kubeconfig)], check=False)


def _kind_clusters() -> set[str]:
    listing = ("kind", "get", "clusters")
    return set(commands.output(*listing).split()) if commands.answers(*listing) else set()


def down(example: Path) -> None:
    """Delete the cluster if it is ours, else only the example zone and the operator."""
    cluster = find()
    if cluster is None:
        commands.say("no cluster of ours answers: nothing to take away")
        return
    cluster.use()
    if cluster.ours:
        commands.run(
            "kind",
            "delete",
            "cluster",
            "--name",
            cluster.kind_name or NAME,
            "--kubeconfig",
            cluster.kubeconfig,
        )
        return
    # Delete the zone first, while the operator can still clean up.
    commands.run("kubectl", "delete", "--ignore-not-found", "--timeout=120s", "-f", example)
    commands.run(
        "helm", "uninstall", RELEASE, "--namespace", NAMESPACE, "--ignore-not-found", "--wait"
    )
    if left := commands.output("kubectl", "get", "onezones", "--all-namespaces", "-o", "name"):
        commands.say(f"the CRD stays, because other zones need it: {' '.join(left.split())}")
        return
    commands.run("kubectl", "delete", "--ignore-not-found", "-f", commands.ROOT / "crds")
    commands.run("kubectl", "delete", "--ignore-not-found", "namespace", NAMESPACE)
    if kept := commands.output(
        "kubectl", "get", "pvc", "-l", "onezone.dev/zone=zone", "-o", "name"
    ):
        # In somebody else's cluster, leave the data for them to delete.
        commands.say(
            f"volumes are kept ({' '.join(kept.split())}); to delete them and the password:"
        )
        commands.say("  kubectl delete pvc,secret -l onezone.dev/zone=zone")

"""Runs a registry at localhost:5001 for this machine and the nodes of a kind cluster.

    up      find or create the cluster, and start the registry; install no operator
    down    stop the registry, and delete its content

Environment: KUBECONFIG (use that kind cluster), REGISTRY_PORT.
"""

import argparse
import os
import shutil

from lab import apt
from lab.processes import BenchmarkError
from lab.registry import PROGRAM, LoopbackRegistry
from tools import commands
from tools.envs import clusters

PORT = int(os.environ.get("REGISTRY_PORT", "5001"))
REGISTRY = LoopbackRegistry(clusters.KUBECONFIG.parent / f"registry-{PORT}", PORT)


def up() -> None:
    if os.geteuid() != 0:
        commands.fail("serving a registry inside the nodes needs root")
    apt.provide([PROGRAM, "skopeo"])
    cluster = clusters.ensure()
    if not (name := cluster.kind_name):
        commands.fail(f"the context {cluster.context} is not a kind cluster of this machine")
    nodes = commands.output("kind", "get", "nodes", "--name", name).split()
    pids = commands.output("docker", "inspect", "--format={{.State.Pid}}", *nodes).split()
    REGISTRY.start(map(int, pids))
    commands.say(f"this machine and {len(nodes)} nodes have a registry at {REGISTRY.address}")


def down() -> None:
    REGISTRY.stop()
    shutil.rmtree(REGISTRY.folder, ignore_errors=True)


def main() -> None:
    verbs = {"up": up, "down": down}
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("verb", choices=verbs)
    try:
        verbs[parser.parse_args().verb]()
    except BenchmarkError as error:
        commands.fail(str(error))


if __name__ == "__main__":
    main()

"""A Kubernetes with a running zone, for people and for tests.

    up          cluster, images, operator, a zone of three servers; waits for it
    build       compile and fetch all that `prepare` and the tests need; starts none
    prepare     like `up`, without a zone and the connection cleaner
    metallb     MetalLB on a cluster of ours
    policies    a cluster of ours enforces NetworkPolicies; no-policies: no more
    load        build the images and give them to the nodes
    kubeconfig  print what a shell must export: pass it to eval
    down        take it all away

Environment: KUBECONFIG (use that cluster), IMAGE_REGISTRY (push images there), BASE_IMAGE.
"""

from __future__ import annotations

import argparse

from tools import commands
from tools.artifacts import images
from tools.envs import clusters, zones

EXAMPLE = commands.ROOT / "examples" / "three-servers.yaml"
VERBS = (
    "up",
    "build",
    "prepare",
    "metallb",
    "policies",
    "no-policies",
    "load",
    "kubeconfig",
    "down",
)


def exports(cluster: clusters.Cluster) -> str:
    """What a shell needs to use kubectl on the cluster."""
    return f"export KUBECONFIG={cluster.kubeconfig} PATH=$PATH:{clusters.LAB_BIN}"


def main() -> None:
    """Do what the verb says."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("verb", choices=VERBS)
    match parser.parse_args().verb:
        case "up":
            cluster = clusters.prepare(cleaner=True)
            zones.apply(EXAMPLE)
            zones.wait_until_ready(zones.NAME)
            commands.say(zones.how_to_reach(zones.NAME, exports(cluster)))
        case "build":
            clusters.build()
        case "prepare":
            clusters.prepare()
        case "metallb":
            clusters.metallb(clusters.ensure())
        case "policies" | "no-policies" as verb:
            clusters.policies(clusters.ensure(), wanted=verb == "policies")
        case "load":
            cluster = clusters.ensure()
            clusters.load(cluster, images.build())
        case "kubeconfig":
            found = clusters.find()
            if found is None:
                commands.fail("no cluster of ours answers", next_command="make up")
            commands.say(exports(found))
        case "down":
            clusters.down(EXAMPLE)
        case verb:
            raise AssertionError(verb)


if __name__ == "__main__":
    main()

"""Sets up Kubernetes with a running zone, for `make up` and for tests.

    up          create the cluster, images, operator and a zone of three servers
    build       build and download what `prepare` and the tests need; start nothing
    prepare     like `up`, without a zone and the connection cleaner
    metallb     install MetalLB on a kindlab cluster
    policies    enforce NetworkPolicies on a kindlab cluster; no-policies stops that
    load        build the images and load them into the nodes
    kubeconfig  print the variables for kubectl, to pass to eval
    down        remove what `up` created

Environment: KUBECONFIG (use that cluster), IMAGE_REGISTRY (push images there), BASE_IMAGE.
"""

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
    """Return the shell command that points kubectl at the cluster."""
    return f"export KUBECONFIG={cluster.kubeconfig} PATH=$PATH:{clusters.LAB_BIN}"


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("verb", choices=VERBS)
    match parser.parse_args().verb:
        case "up":
            cluster = clusters.prepare(cleaner=True)
            zones.apply(EXAMPLE)
            zones.certify_node(zones.NAME)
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

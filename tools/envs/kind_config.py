"""Chooses the configuration of a new kind cluster: kind-config.yaml, or one with more workers."""

import os
from pathlib import Path

import yaml

from tools import commands

DEFAULT = commands.ROOT / "kind-config.yaml"
WORKERS_VARIABLE = "ONEZONE_KIND_WORKERS"
SHARED = Path.home() / ".cache" / "onezone" / "shared-volumes"
SHARED_ON_NODES = "/var/local/shared-volumes"


def choose() -> Path:
    """Return the configuration file. If the environment sets the number of workers, write one.

    Those workers all mount ``SHARED``, so volumes in it can move between them.
    """
    if not (workers := os.environ.get(WORKERS_VARIABLE)):
        return DEFAULT
    SHARED.mkdir(parents=True, exist_ok=True)
    mount = {"hostPath": str(SHARED), "containerPath": SHARED_ON_NODES}
    config = yaml.safe_load(DEFAULT.read_text())
    config["nodes"][1:] = [{"role": "worker", "extraMounts": [mount]}] * int(workers)
    path = SHARED.with_name(DEFAULT.name)
    path.write_text(yaml.safe_dump(config))
    return path

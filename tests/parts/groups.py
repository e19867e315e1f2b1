"""Names the groups of files that parts declare as their inputs.

A file is in the group that lists the longest prefix of its path. No group lists all of ``oned``,
so a test fails until a new package has been added here.
"""


def _oned(prefixes: str) -> tuple[str, ...]:
    """Return each word of ``prefixes`` as a path in the daemon's package."""
    return tuple(f"oned/src/oned/{prefix}" for prefix in prefixes.split())


INPUT_GROUPS = {
    "consensus": _oned("raft/ node/ fitness/ background clock_"),
    "database": _oned("storage/ model/tables/"),
    "server": _oned(
        """server/ config/ net/ leader_hooks/ telemetry/ cli/server/ compat/ __init__.py __main__.py
        private.py textfiles.py py.typed"""
    ),
    "api": _oned("api/ transactions/ model/ template/ constants.py errors.py printable.py"),
    "resources": _oned("resources/ fsck/"),
    "vms": _oned("resources/vms/ resources/hosts/ controller/"),
    "domain": _oned(
        "resources/vms/domain/ resources/vms/machine/ resources/vms/contextualization/"
    ),
    "agent": _oned("agent/ controller/drivers/ssh"),
    "disks": _oned("agent/storage/ resources/datastores/ resources/images/ resources/vms/storage/"),
    "lvm": _oned("agent/storage/lvm/ resources/datastores/backends/lvm controller/group_locks.py"),
    "ceph": _oned("agent/storage/ceph/ resources/datastores/backends/ceph"),
    "backups": _oned("agent/backups/ resources/backups/ resources/vms/backups controller/backup"),
    "networks": _oned(
        """agent/network/ resources/networks/ resources/secgroups/ resources/vrouters/
        resources/vms/network controller/firewalls.py controller/network_updater.py"""
    ),
    "host-checks": _oned("agent/findings/ resources/checks/ controller/checker.py"),
    "federation": _oned("federation/ resources/federation/ model/federation/"),
    "import": _oned("importing/ resources/vms/adoption"),
    "cli": _oned("cli/"),
    "console": _oned("console/"),
    "browser": _oned("console/static/"),
    "operator": ("operator/src/", "tests/operator/data/"),
    "chart": ("charts/", "crds/"),
    "images": ("Dockerfile", ".dockerignore"),
    "packaging": ("packaging/", "tools/artifacts/", "oned/LICENSE", "operator/LICENSE"),
    "dependencies": ("requirements/", "oned/pyproject.toml", "operator/pyproject.toml"),
    "examples": ("examples/",),
    "manual": ("docs/",),
    "simulator": ("proof/sim/",),
    "mutants": ("proof/mutants/",),
    "kind": ("lab/kindlab/", "kind-config.yaml"),
    "go-programs": ("tests/certmanager/", "tests/s3/go.", "tests/s3/tools.go"),
    "repository": (
        *("tools/", "lab/", "proof/", "benchmarks/", "tests/parts/", ".ci/", ".github/"),
        *("Makefile", "pyproject.toml", ".importlinter"),
    ),
}
"""Prefixes of paths, by the name of their group."""

EVERY_PART = ("dependencies",)
"""The groups that are inputs of a part without being listed."""

ZONE = ("consensus", "database", "server", "api")
METHODS = ("api", "resources", "vms", "disks", "networks", "backups")
GUESTS = ("vms", "domain", "agent", "disks")
LVM = ("agent", "disks", "lvm")
SIMULATED = (*METHODS, "consensus", "database", "domain", "agent", "lvm", "ceph", "simulator")
OPERATOR = ("operator", "chart", "kind")
CLUSTER = (*OPERATOR, "images", "examples")

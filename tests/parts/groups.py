"""Names the groups of files that parts declare as their inputs.

A file is in the group that lists the longest prefix of its path. No group lists all of ``oned``,
so a test fails until a new package has been added here.
"""


def _oned(prefixes: str) -> tuple[str, ...]:
    """Return each word of ``prefixes`` as a path in the daemon's package."""
    return tuple(f"oned/src/oned/{prefix}" for prefix in prefixes.split())


INPUT_GROUPS = {
    "consensus": _oned("raft/ node/ fitness/ base/background base/clock_"),
    "database": _oned("storage/ model/tables/"),
    "server": _oned(
        """server/ config/ net/ leader_hooks/ telemetry/ cli/server/ __init__.py __main__.py base/
        py.typed"""
    ),
    "api": _oned(
        """api/ transactions/ model/ template/ base/constants.py base/errors.py base/printable.py
        base/advice.py"""
    ),
    "resources": _oned("resources/ conversion/ fsck/"),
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
    "host-checks": _oned(
        "agent/findings/ resources/checks/ resources/trust/ controller/checker.py"
    ),
    "oldest-versions": (*_oned("agent/protocol/oldest.py"), "lab/oldest.py", "tests/oldest/"),
    "federation": _oned("federation/ resources/federation/ model/federation/"),
    "import": _oned("importing/ resources/vms/adoption"),
    "cli": _oned("cli/ manual/"),
    "console": _oned("console/"),
    "browser": _oned("console/static/"),
    "operator": ("operator/src/", "tests/operator/data/"),
    "chart": ("charts/", "crds/"),
    "images": ("Dockerfile", ".dockerignore"),
    "packaging": (
        "packaging/",
        "tools/artifacts/",
        "oned/hatch_build.py",
        "oned/LICENSE",
        "operator/LICENSE",
    ),
    "dependencies": (
        "requirements/",
        "oned/pyproject.toml",
        "operator/pyproject.toml",
        ".python-version",
    ),
    "examples": ("examples/",),
    "manual": ("docs/",),
    "simulator": ("proof/sim/",),
    "tests-of-mutants": (
        "tests/cloud/test_device_contract.py",
        "tests/cloud/test_rbd.py",
        "tests/cloud/test_storage_contract.py",
        "tests/oned/agent/storage/test_backends.py",
        "tests/oned/agent/test_rule_sets.py",
        "tests/oned/api/test_api_outcomes.py",
        "tests/oned/api/test_idempotency_keys.py",
        "tests/oned/api/test_tunnels.py",
        "tests/oned/controller/test_group_locks.py",
        "tests/oned/federation/test_replication.py",
        "tests/oned/node/test_maintenance.py",
        "tests/oned/raft/test_paper.py",
        "tests/oned/raft/test_scenarios.py",
        "tests/oned/resources/all_methods/test_draft.py",
        "tests/oned/resources/datastores/test_ceph.py",
        "tests/oned/resources/networks/test_leases.py",
        "tests/oned/resources/reactions/test_fencing.py",
        "tests/oned/resources/vms/lifecycle/test_interruptions.py",
        "tests/oned/resources/vms/lifecycle/test_operations.py",
        "tests/oned/resources/vms/machine/test_dedicated.py",
        "tests/oned/resources/vms/operations/test_hotplug.py",
        "tests/oned/resources/vms/scheduler/test_cluster_plans.py",
        "tests/oned/resources/vms/scheduler/test_vm_groups.py",
        "tests/oned/resources/vms/test_schedules.py",
        "tests/oned/conversion/test_data_migrations.py",
        "tests/oned/resources/zone/test_silent_hosts.py",
        "tests/oned/transactions/test_decisions_under_way.py",
    ),
    "kind": ("lab/kindlab/", "kind-config.yaml"),
    "go-programs": ("tests/certmanager/", "tests/s3/go.", "tests/s3/tools.go"),
    "gitops-tools": ("tests/gitops/flux/", "tests/gitops/argocd/"),
    "velero": ("tests/velero/",),
    "repository": (
        *("tools/", "lab/", "proof/", "benchmarks/", "tests/parts/", ".ci/", ".github/"),
        *("Makefile", "pyproject.toml", ".importlinter", ".gitignore", "LICENSE"),
        "tests/unit_plugin.py",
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

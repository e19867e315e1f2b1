"""Declares the slow parts on a Kubernetes cluster."""

from dataclasses import replace

from tests.parts.groups import CLUSTER, ZONE
from tests.parts.part import Part, files


def on_kind(
    name: str, description: str, tests: tuple[str, ...], *needs: str, inputs: tuple[str, ...] = ()
) -> Part:
    """Return a part that runs on a cluster, one test at a time.

    On two cores, a second worker makes tests miss deadlines of a few seconds.
    """
    needs = ("network tools", "cluster images", *needs)
    return Part(name, description, tests, inputs=inputs, needs=needs, workers_per_cpu=0)


KUBERNETES = (
    on_kind(
        "kind-faults",
        "nodes, volumes, the operator and the API server fail; MetalLB",
        files(
            "tests/e2e",
            """api_server_stopped clients_without_timeouts drain failover_time floating_address
            impaired_leader leader_node_cut_off leader_node_killed lost_volume deleted_objects
            operator_away operator_interrupted operator_node_cut_off soak commands_survive""",
        ),
        inputs=(*CLUSTER, "cli", "consensus", "server"),
    ),
    on_kind(
        "kind-data",
        "backup, archive, restore, import, tasks, growing volumes",
        files(
            "tests/e2e",
            """backup_to_a_volume backup_to_s3 fixtures import tasks point_in_time restored_copy
            standby_promoted volumes_grow archive_on_a_volume mysql no_secret_leaks""",
        ),
        "MariaDB",
        "S3 server",
        inputs=(*CLUSTER, "database", "server", "import", "cli", "go-programs"),
    ),
    on_kind(
        "kind-sealed",
        "a zone returns in an empty namespace from a sealed backup",
        files("tests/e2e", "sealed_backup"),
        "S3 server",
        inputs=(*CLUSTER, "database", "server", "go-programs"),
    ),
    on_kind(
        "kind-profile",
        "the README's zone is safe by default, and returns from its backup and key",
        files("tests/e2e", "defaults"),
        inputs=(*CLUSTER, "database", "server", "manual"),
    ),
    on_kind(
        "kind-upgrade",
        "upgrades of the operator and of zones from the previous release, and the way back",
        files("tests/e2e", "operator_upgrade"),
        inputs=(*CLUSTER, *ZONE),
    ),
    on_kind(
        "kind-gitops",
        "Flux and Argo CD install, upgrade, change and prune the operator and its zones",
        files("tests/e2e", "gitops"),
        "Flux",
        "Argo CD",
        "Redis",
        inputs=(*CLUSTER, "gitops-tools"),
    ),
    on_kind(
        "kind-federation",
        "zones federate behind their policies; a master is restored, a slave joins again, and"
        " a standby replaces a deleted master",
        files("tests/e2e", "federation federation_recovery"),
        "S3 server",
        inputs=(*CLUSTER, "federation", "database", "server", "go-programs"),
    ),
    on_kind(
        "kind-release",
        "`make release`, the tutorial that installs it and boots a VM, and `install.yaml`. "
        "`ONEZONE_DIST` names a release to use instead",
        ("tests/e2e/test_release.py",),
        "host lab",
        "registry",
        inputs=(*CLUSTER, "packaging"),
    ),
    on_kind(
        "kind-ingress",
        "the console and a guest's screen in Chromium, behind Traefik",
        files("tests/e2e", "console_ingress"),
        "OpenSSH",
        "browser",
        "host lab",
        "Traefik",
        inputs=(*CLUSTER, "api", "console", "browser"),
    ),
    on_kind(
        "kind-fireedge",
        "OpenNebula's FireEdge in the operator's pods, behind Traefik, through a failover. "
        "Skipped unless `FIREEDGE_DIR` names a `src/fireedge` after 7.4.0 whose server is built",
        files("tests/e2e", "fireedge"),
        "OpenSSH",
        "Traefik",
        inputs=(*CLUSTER, "api", "cli"),
    ),
    on_kind(
        "kind-velero",
        "the manual's recipes for Velero, with S3 and a plugin that snapshots kind's volumes",
        files("tests/e2e", "velero"),
        "S3 server",
        "Velero",
        inputs=(*CLUSTER, "database", "server", "go-programs", "velero"),
    ),
    on_kind(
        "kind-features",
        "the other tests on Kubernetes: scaling, TLS, policies, `spec.config`, the console, "
        "LDAP, VMs, the docs' commands",
        ("tests/e2e/",),
        "OpenLDAP",
        "Prometheus",
        "host lab",
        "cert-manager",
        inputs=(*CLUSTER, "server", "api", "console", "manual", "go-programs"),
    ),
    replace(
        on_kind(
            "kind-neighbours",
            "drains, lost nodes, a quota, reverted volumes and restored namespaces. It creates a "
            "cluster with four workers, so run `make down` first",
            files("tests/e2e", "among_other_tools"),
            inputs=(*CLUSTER, "server"),
        ),
        kind_workers=4,
    ),
)

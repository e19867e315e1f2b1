"""Divides the tests into named parts.

`make test` runs QUICK, which needs only Python. `make test-system` runs SYSTEM, and `make test-all`
runs SLOW.

Every test is in exactly one part: the one that lists the longest prefix of its ID. A test that no
part lists goes by its marker, so a new test always runs somewhere.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace

SUITES = ("proof/tests", "tests")

PREPARATIONS = {
    "network tools": "-m lab.apt ip arping ping iptables cc",
    "OpenSSH": "-m lab.apt ssh-keygen openssl",
    "LVM": "-m lab.apt lvm",
    "HAProxy": "-m lab.apt haproxy",
    "MariaDB": "-m lab.apt mariadbd mariadb-dump",
    "OpenLDAP": "-m lab.apt slapd",
    "Prometheus": "-m lab.apt promtool",
    "browser": "-m lab.apt chromium /usr/share/novnc/core/rfb.js",
    "QR reader": "-m lab.apt zbarimg",
    "npm": "-m lab.apt npm",
    "Biome and tsc": "-m tools.javascript --install",
    "OpenID provider": "-m lab.openid",
    "Keycloak": "-m lab.keycloak",
    "host lab": "-m lab.hostlab prepare",
    "Debian 13 hosts": "-m lab.hostlab --debian 13 prepare",
    "Debian guest": "-m lab.hostlab prepare-debian",
    "full hosts": "-m lab.hostlab prepare-full",
    "full hosts of both releases": "-m lab.hostlab --debian 12,13 prepare-full",
    "Ceph": "-m lab.hostlab prepare-ceph",
    "NFS": "-m lab.hostlab prepare-nfs",
    "iSCSI": "-m lab.hostlab prepare-iscsi",
    "Open vSwitch": "-m lab.hostlab prepare-ovs",
    "UEFI guest": "-m lab.hostlab prepare-uefi",
    "stand-ins": "-m lab.hostlab prepare-stand-ins",
    "Ansible": "-m lab.ansible",
    "Debian machines": "-m tests.hosts.debian",
    "registry": "-m lab.apt docker-registry skopeo",
    "cosign": "-m lab.conda cosign",
    "ShellCheck": "-m lab.apt shellcheck",
    "actionlint": "-m lab.goprograms actionlint",
    "cluster images": "-m tools.envs.cluster build",
    "Helm": "-m lab.goprograms helm",
    "API server": "-m lab.goprograms kube",
    "S3 server": "-m lab.goprograms versitygw",
    "cert-manager": "-m lab.goprograms certmanager",
    "kstatus": "-m lab.goprograms kstatus",
    "Lua": "-m lab.apt lua5.1",
    "Traefik": "-m lab.conda traefik",
}
"""Arguments of Python that install or build something once, in the order in which they run."""


@dataclass(frozen=True)
class Part:
    """Tests that run together.

    Attributes:
        tests: prefixes of test IDs, in which one ``*`` may stand for a test's name.
        command: arguments of Python, for a part that is not run by pytest.
        needs: keys of PREPARATIONS.
        workers_per_cpu: pytest processes; 0 runs one test at a time.
        background: it only computes, and runs on the CPU time that the other parts leave.
        kind_workers: the worker nodes of its cluster, if not those of kind-config.yaml.
    """

    name: str
    tests: tuple[str, ...] = ()
    command: str = ""
    needs: tuple[str, ...] = ()
    workers_per_cpu: int = 2
    background: bool = False
    kind_workers: int | None = None

    @property
    def needs_cluster(self) -> bool:
        return "cluster images" in self.needs

    @property
    def paths(self) -> list[str]:
        """The files and directories from which pytest has to collect."""
        if self.needs_cluster:
            return ["tests/e2e"]
        return sorted({test.partition("::")[0] for test in self.tests}) or list(SUITES)


def _files(directory: str, names: str) -> tuple[str, ...]:
    return tuple(f"{directory}/test_{name}.py" for name in names.split())


def _on_kind(name: str, tests: tuple[str, ...], *needs: str) -> Part:
    # On two cores, a second worker makes tests miss deadlines of a few seconds.
    return Part(name, tests, needs=("network tools", "cluster images", *needs), workers_per_cpu=0)


def _on_full_hosts(name: str, tests: tuple[str, ...], *needs: str) -> Part:
    # Two emulated hosts take most of two cores.
    needs = ("network tools", "host lab", "full hosts", *needs)
    return Part(name, tests, needs=needs, workers_per_cpu=0)


_SAN = ("full hosts of both releases", "iSCSI")

QUICK = (
    Part("ruff", command="-m tools.lint lint format"),
    Part("unit", workers_per_cpu=1),
    Part(
        "smoke",
        (
            "tests/oned/processes/test_demo.py",
            "proof/tests/test_sim.py::*[first]",
            "proof/tests/test_sim_cloud.py::test_the_first_seeds_break_no_rule",
        ),
        workers_per_cpu=1,
    ),
)

SYSTEM = (
    Part(
        "samples",
        (
            *_files("proof/tests", "sim sim_cloud mutants exhaust linearizability"),
            *_files("tests/operator/convergence", "interruption model_world protocols_in_a_world"),
            "tests/oned/raft/test_reads.py",
        ),
        workers_per_cpu=1,
        background=True,
    ),
    Part(
        "long-unit",
        (
            *_files("tests/oned/agent", "lvm_volumes captures"),
            *_files("tests/oned/api", "simple_http activation backup_over_http api_limits"),
            "tests/oned/api/test_rights_do_not_grow.py",
            *_files("tests/oned/api", "audit_changes audit_replay disconnects"),
            "tests/oned/cli/test_onedb_command.py",
            "tests/oned/console/",
            *_files("tests/oned/controller", "host_probe many_hosts"),
            "tests/oned/federation/",
            "tests/oned/fitness/test_hosts.py",
            "tests/oned/importing/",
            *_files("tests/oned/node", "own_writes snapshot_streams peer_calls"),
            "tests/oned/node/test_replaced_server_returns.py",
            *_files("tests/releases", "public_names released zone_config"),
            "tests/oned/api/test_xmlrpc_codec.py",
            "tests/oned/raft/test_core_under_faults.py",
            "tests/oned/template/test_template_forms.py",
            "tests/oned/resources/test_guards.py",
            "tests/operator/reconcile/test_diagnosis_properties.py",
            *_files("tests/oned/resources/all_methods", "markup_in_texts method_effects"),
            "tests/oned/resources/vms/lifecycle/test_interruptions.py",
            "tests/oned/resources/backups/test_chains_after_a_restore.py",
            "tests/oned/resources/backups/test_firmware_state.py",
            *_files("tests/oned/resources/zone", "fsck reclaiming reclaimed_references restores"),
            *_files(
                "tests/operator/convergence",
                """sealed_backups placement refusals_in_a_world restored_objects neighbours
                lost_nodes copies_in_a_world federation_in_a_world fitness_in_a_world
                companions_in_a_world""",
            ),
            "tests/oned/storage/test_archive.py",
            "tests/oned/storage/test_backup.py",
            "tests/oned/storage/test_credentials.py",
            "tests/oned/storage/test_damage.py",
            "tests/operator/convergence/test_federation_recovery_in_a_world.py",
            "tests/operator/convergence/test_fixture_edits.py",
            "tests/operator/models/test_crd.py",
            *_files("tests/operator/plugin", "plugin plugin_operations"),
            "tests/tools/test_dependency_bounds.py",
            "tests/oned/test_no_decision_by_wording.py",
        ),
        workers_per_cpu=1,
    ),
    Part(
        "programs",
        (
            "tests/oned/cli/test_shared_files.py",
            "tests/oned/model/test_encryption.py",
            "tests/oned/net/test_ssh_files.py",
            *_files("tests/oned/resources/vms/machine", "cpus dedicated vm_hardware"),
            "tests/alerts/test_alerts.py",
            "tests/chart/",
            "tests/workflows/",
            "tests/releases/test_aliases.py",
        ),
        needs=("OpenSSH", "Helm", "Prometheus", "host lab", "ShellCheck", "actionlint"),
        workers_per_cpu=1,
    ),
    Part(
        "scripts",
        ("tests/console/test_smoke.py", "tests/tools/test_javascript.py"),
        needs=("browser", "npm", "Biome and tsc"),
        workers_per_cpu=0,
    ),
    Part("processes", needs=("network tools", "host lab")),
    _on_kind(
        "kind",
        (
            *_files("tests/e2e", "ready_zone leader_pod_killed"),
            "tests/e2e/test_rolling_update.py::test_roll_changes_the_leader_once",
        ),
    ),
)

SLOW = (
    Part(
        "seeds",
        (
            "proof/tests/test_sim.py::*[many",
            "proof/tests/test_sim_cloud.py::*if_its_host_reboots",
            "proof/tests/test_sim_cloud.py::*storage_command_lost",
            "proof/tests/test_sim_cloud.py::*[many]",
            "proof/tests/test_sim_cloud.py::*sample_of_the_sweep",
            "tests/operator/convergence/test_cache_interruption.py",
            "tests/oned/server/forced_bootstrap/test_forced_bootstrap.py::*at_every_step",
        ),
        workers_per_cpu=1,
    ),
    Part("sweep", command="-m proof.sim.cloud.sweep --every 4"),
    Part("mutants", command="-m proof.mutants --write-table"),
    Part(
        "faults",
        (
            *_files("proof/tests", "chaos fuzz hostile tenants"),
            "tests/benchmarks/",
            *_files("tests/oned/processes", "disk_trouble leader_killed_twenty_times"),
            *_files("tests/oned/processes", "certificates_rotate upgrade_of_a_running_zone"),
            *_files("tests/oned/processes", "backup_verified usage_survives"),
            *_files("tests/oned/processes", "upgrade_of_a_full_zone federation_of_old_data"),
            "tests/oned/processes/test_upgrade_from_the_last_release.py",
            "tests/oned/processes/test_protection_of_copies.py",
            "tests/oned/processes/test_switch_to_https.py",
            "tests/oned/server/enrolment/test_machines_join.py",
            "tests/operator/convergence/test_fixture_interruption.py",
            "tests/operator/convergence/test_vm_interruption.py",
            "tests/operator/fixtures/test_other_zones.py",
            *_files("tests/oned/processes", "hooks_and_events while_leading what_a_leader_needs"),
            "tests/oned/processes/test_onedb_on_a_running_zone.py",
            "tests/oned/processes/test_commands_in_a_federation.py",
            "tests/oned/processes/test_wrong_clock.py",
            "tests/oned/processes/test_zone_check.py::test_a_zone_is_checked_during_its_upgrade_from_0_4",
        ),
        needs=("network tools", "MariaDB"),
    ),
    Part(
        "shared-faults",
        (
            *_files("tests/oned/processes", "shared_addresses shared_backup_problem shared_causes"),
            *_files("tests/oned/processes", "shared_clocks shared_disks shared_dns"),
            *_files("tests/oned/processes", "admin_reset shared_floating_ip shared_problems"),
        ),
        needs=("network tools", "MariaDB"),
    ),
    Part(
        "recovery",
        (
            *_files("tests/oned/processes", "copied_zone quorum_recovered silent_corruption"),
            "tests/oned/processes/test_federation_failover.py",
            "tests/oned/processes/test_displaced_servers.py",
            "tests/oned/processes/test_standby_zone.py",
            "tests/operator/test_mysql_of_real_servers.py",
            "tests/operator/fixtures/test_same_apply.py",
            "tests/oned/processes/test_awaited_deposit.py",
            "tests/oned/processes/test_ageing_zone.py",
            "tests/oned/processes/test_later_data.py",
            "tests/oned/processes/test_encrypted_archive.py",
            "tests/oned/server/enrolment/test_sealed_zone.py",
            "tests/oned/processes/test_reverted_volumes.py",
            "tests/cloud/test_reverted_zone.py",
            "tests/cloud/test_takeover.py",
            "tests/cloud/test_total_loss.py",
            "tests/cloud/test_reclaiming.py",
            "proof/tests/test_vm_records.py",
            *_files("tests/oned/processes", "federation_keys federation_recovery"),
            "tests/oned/processes/test_key_of_credentials.py",
            "tests/oned/processes/test_federation_restore.py",
            "tests/cloud/test_faults.py::*[disconnected]",
            "tests/cloud/test_faults.py::*[paused]",
        ),
        needs=("network tools", "host lab", "MariaDB"),
    ),
    Part(
        "limits",
        (
            "tests/oned/limits/test_turns_at_the_limits.py::test_no_turn_is_long",
            "tests/oned/limits/test_turns_at_the_limits.py::*no_room_for_its_rules",
            "tests/oned/limits/test_terminated_vms.py",
            "tests/oned/console/test_old_zone.py",
            "tests/oned/limits/test_long_inputs.py::test_no_input_makes_a_decision_long",
            "tests/oned/console/test_long_answers.py::test_no_answer_makes_a_form_slow",
            "tests/releases/test_accepted_input.py",
        ),
    ),
    Part(
        "services",
        (
            "tests/oned/api/test_ldap_logins.py",
            *_files("tests/oned/processes", "calls_between_releases protected_upgrade"),
            "tests/oned/importing/test_import_from_mariadb.py",
            "tests/oned/processes/test_zone_with_mysql.py",
            "tests/oned/storage/test_mysql.py",
            "tests/oned/storage/test_mysql_shared.py",
            "tests/alerts/test_alerts.py::test_alerts_fire_and_rest",
            "tests/alerts/test_scraped.py",
            "tests/alerts/test_cloud_scraped.py",
            *_files("tests/docs", "commands_run demo_pages"),
            "tests/routing/",
            "tests/s3/",
        ),
        needs=(
            *("network tools", "HAProxy", "MariaDB", "OpenLDAP"),
            *("Prometheus", "API server", "S3 server"),
        ),
    ),
    Part(
        "guests",
        (
            *_files("tests/cloud", "debian_guest first_vm guest_access host_trouble hostlab"),
            *_files("tests/cloud", "changed_vms guest_hotplug shared_storage snapshots"),
            "tests/cloud/test_guest_samples.py",
            "tests/cloud/test_remote_hooks.py",
            "tests/cloud/test_report_ready.py",
            "tests/cloud/test_pinning.py",
            "tests/cloud/test_storage_contract.py::*[real-",
            "tests/cloud/test_uploads.py",
            *_files("tests/cloud", "reconfiguration restored_zone undeploy"),
            "tests/oned/processes/test_upgrade_with_guests.py",
        ),
        needs=("host lab", "Debian guest", "UEFI guest"),
        workers_per_cpu=1,
    ),
    Part(
        "migration",
        (
            *_files("tests/cloud", "days_work lost_hosts migration migration_orders plans uefi"),
            "tests/cloud/test_clones.py",
            *_files("tests/cloud", "host_upgrade unequal_cpus"),
        ),
        needs=("host lab", "Debian 13 hosts", "UEFI guest"),
        workers_per_cpu=1,
    ),
    _on_full_hosts("apparmor", ("tests/cloud/test_apparmor.py",)),
    Part(
        "vm-backups",
        (
            "tests/cloud/test_backups.py",
            "tests/cloud/test_firmware_backups.py",
            "tests/oned/processes/test_vm_backups.py",
            "tests/s3/test_restic_bucket.py",
        ),
        needs=("host lab", "UEFI guest", "S3 server"),
        workers_per_cpu=1,
    ),
    Part(
        "ceph",
        (
            *_files("tests/cloud", "ceph ceph_backups ceph_fencing"),
            "tests/cloud/test_storage_contract.py::*[real-ceph",
        ),
        needs=("host lab", "Ceph", "UEFI guest"),
        workers_per_cpu=1,
    ),
    _on_full_hosts("nfs", _files("tests/cloud", "nfs"), "NFS"),
    _on_full_hosts(
        "nfs-faults",
        (
            "tests/cloud/test_nfs.py::test_a_guest_of_opennebula_is_adopted",
            "tests/cloud/test_nfs.py::test_a_hanging_server_affects_only_its_datastores",
            "tests/cloud/test_nfs.py::test_a_guest_restarts_when_its_fenced_host_has_lost_its_lease",
        ),
        "NFS",
    ),
    Part("lvm-metadata", _files("tests/oned/agent", "lvm_metadata"), needs=("LVM",)),
    _on_full_hosts("lvm-guests", ("tests/cloud/test_lvm_guests.py",)),
    _on_full_hosts(
        "lvm-faults",
        (
            "tests/cloud/test_lvm_guests.py::test_a_live_migration_outlasts_the_leader",
            "tests/cloud/test_lvm_guests.py::test_guests_restart_when_their_host_is_fenced",
        ),
    ),
    _on_full_hosts("lvm-san", _files("tests/cloud", "lvm_san"), *_SAN),
    _on_full_hosts(
        "lvm-actions",
        ("tests/cloud/test_lvm_san.py::test_a_guest_rests_moves_and_is_copied",),
        *_SAN,
    ),
    _on_full_hosts("lvm-moving-in", _files("tests/cloud", "lvm_moving_in")),
    _on_full_hosts("lvm", ("tests/cloud/test_storage_contract.py::*[real-lvm",)),
    _on_full_hosts("lvm-copies", ("tests/cloud/test_storage_contract.py::*[real-fs_lvm",)),
    _on_full_hosts("lvm-volumes", _files("tests/cloud", "lvm lvm_lock")),
    Part(
        "host-check",
        _files("tests/cloud", "host_check other_distributions"),
        needs=("network tools", "host lab", "Open vSwitch", "stand-ins"),
        workers_per_cpu=0,
    ),
    _on_full_hosts("full-host-check", _files("tests/cloud", "full_host_check"), "NFS"),
    Part(
        "moving-in",
        (
            *_files("tests/cloud", "adopted_vms going_back inactive_zone moving_in moving_in_ceph"),
            "tests/cloud/test_moving_in_old_vms.py",
            "tests/oned/agent/test_adoption.py",
        ),
        needs=("host lab", "Ceph"),
        workers_per_cpu=1,
    ),
    Part(
        "networks",
        (
            *_files("tests/cloud", "firewall host_connection routers tenant_networks"),
            "tests/cloud/test_network_contract.py::*[real-",
            "tests/cloud/test_packet_filter.py::*switch-",
            "tests/cloud/test_switch_filter.py",
        ),
        needs=("host lab", "Open vSwitch", "Debian guest"),
        workers_per_cpu=1,
    ),
    _on_full_hosts("full-networks", ("tests/cloud/test_full_networks.py",)),
    Part(
        "marketplaces",
        ("tests/cloud/test_marketplaces.py",),
        needs=("host lab", "S3 server"),
        workers_per_cpu=1,
    ),
    Part(
        "console",
        ("tests/console/",),
        needs=("browser", "host lab", "UEFI guest"),
        workers_per_cpu=0,
    ),
    Part(
        "sign-on",
        _files("tests/console", "sign_on keycloak"),
        needs=("browser", "OpenID provider", "Keycloak"),
        workers_per_cpu=0,
    ),
    Part(
        "fireedge",
        ("tests/fireedge/",),
        needs=("browser", "OpenLDAP", "QR reader"),
        workers_per_cpu=0,
    ),
    Part("clients", ("tests/clients/",), needs=("network tools", "Ansible"), workers_per_cpu=1),
    Part("bare-metal", ("tests/hosts/",), needs=("network tools", "MariaDB", "Debian machines")),
    Part("publishing", ("tests/publishing/",), needs=("Helm", "registry", "cosign")),
    Part(
        "apiserver",
        ("tests/apiserver/", "tests/gitops/"),
        needs=("Helm", "API server", "cert-manager", "kstatus", "Lua"),
    ),
    _on_kind(
        "kind-faults",
        _files(
            "tests/e2e",
            """api_server_stopped clients_without_timeouts drain failover_time floating_address
            impaired_leader leader_node_cut_off leader_node_killed lost_volume operator_away
            operator_interrupted operator_node_cut_off soak""",
        ),
    ),
    _on_kind(
        "kind-data",
        _files(
            "tests/e2e",
            """backup_to_a_volume backup_to_s3 fixtures import tasks point_in_time restored_copy
            standby_promoted volumes_grow archive_on_a_volume mysql""",
        ),
        "MariaDB",
        "S3 server",
    ),
    _on_kind("kind-sealed", _files("tests/e2e", "sealed_backup"), "S3 server"),
    _on_kind("kind-upgrade", _files("tests/e2e", "former_release operator_upgrade")),
    _on_kind("kind-federation", _files("tests/e2e", "federation federation_recovery"), "S3 server"),
    _on_kind("kind-release", ("tests/e2e/test_release.py",), "host lab", "registry"),
    _on_kind(
        "kind-ingress",
        _files("tests/e2e", "console_ingress"),
        "OpenSSH",
        "browser",
        "host lab",
        "Traefik",
    ),
    _on_kind(
        "kind-features", ("tests/e2e/",), "OpenLDAP", "Prometheus", "host lab", "cert-manager"
    ),
    replace(_on_kind("kind-neighbours", _files("tests/e2e", "among_other_tools")), kind_workers=4),
)

LINT = Part("lint", command="-m tools.lint", needs=("npm", "Biome and tsc"), background=True)

GROUPS = {"quick": QUICK, "system": SYSTEM, "slow": SLOW}
PARTS = {part.name: part for part in (*QUICK, LINT, *SYSTEM, *SLOW)}
_PREFIXES = sorted(
    (
        (len(prefix), part.name, *prefix.partition("*")[::2])
        for part in PARTS.values()
        for prefix in part.tests
    ),
    reverse=True,
)


def may_have(part: Part, file: str, markers: Collection[str] = ()) -> bool:
    """Whether a file that uses these markers can hold tests of a part, whatever their names."""
    owners = {part_of(f"{file}::", each) for each in ((), markers)}
    return part.name in owners or any(test.startswith(f"{file}::") for test in part.tests)


def part_of(test_id: str, markers: Collection[str]) -> str:
    """Return the name of the part that runs a test."""
    for _, name, start, later in _PREFIXES:
        if test_id.startswith(start) and later in test_id:
            return name
    return "processes" if "integration" in markers else "unit"

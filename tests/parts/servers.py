"""Declares the slow parts that test simulated and real servers, and their clients."""

from tests.parts.groups import METHODS, OPERATOR, SIMULATED, ZONE
from tests.parts.part import Part, files

SIMULATOR = (
    Part(
        "seeds",
        "more seeds of the simulator; the operator killed while its cache is behind, and a "
        "rebuild at every step",
        (
            "proof/tests/test_sim.py::*[many",
            "proof/tests/test_sim_cloud.py::*if_its_host_reboots",
            "proof/tests/test_sim_cloud.py::*storage_command_lost",
            "proof/tests/test_sim_cloud.py::*[many]",
            "tests/operator/convergence/test_cache_interruption.py",
            "tests/oned/server/forced_bootstrap/test_forced_bootstrap.py::*at_every_step",
        ),
        workers_per_cpu=1,
        inputs=(*SIMULATED, "server", "federation", "operator"),
        background=True,
    ),
    Part(
        "sweep",
        "faults in every step of every VM operation, simulated: a quarter of the runs of "
        "`make sim`",
        command="-m proof.sim.cloud.sweep --every 4",
        inputs=SIMULATED,
        background=True,
    ),
    Part(
        "exhaust",
        "every state of small zones of the Raft core: `make exhaust`",
        command="-m proof.exhaust --write-table",
        inputs=("consensus",),
        background=True,
    ),
    Part(
        "mutants",
        "deliberate bugs that the simulator must find",
        command="-m proof.mutants --found-by simulator --write-table",
        inputs=(*SIMULATED, "server", "federation"),
        background=True,
    ),
    # Not in the background: a test that misses a deadline there would count as finding its bug.
    Part(
        "unit-mutants",
        "deliberate bugs that a unit test must find",
        command="-m proof.mutants --found-by tests --write-table",
        inputs=(*SIMULATED, "federation", "tests-of-mutants"),
    ),
)

SERVERS = (
    Part(
        "faults",
        "short chaos and fuzz runs, hostile clients, failing disks, enrolment, certificate "
        "rotation; fixtures interrupted at every call",
        (
            *files("proof/tests", "chaos fuzz hostile tenants"),
            "tests/benchmarks/",
            *files("tests/oned/processes", "disk_trouble leader_killed_twenty_times"),
            *files("tests/oned/processes", "certificates_rotate federation_of_old_data"),
            *files("tests/oned/processes", "backup_verified usage_survives"),
            *files("tests/oned/processes", "protection_of_copies protection_by_itself"),
            "tests/oned/server/enrolment/test_interruptions.py",
            "tests/oned/server/enrolment/test_machines_join.py",
            "tests/operator/convergence/test_fixture_interruption.py",
            "tests/operator/convergence/test_vm_interruption.py",
            "tests/operator/fixtures/test_other_zones.py",
            *files("tests/oned/processes", "hooks_and_events while_leading what_a_leader_needs"),
            "tests/oned/processes/test_onedb_on_a_running_zone.py",
            "tests/oned/processes/test_commands_in_a_federation.py",
            "tests/oned/processes/test_wrong_clock.py",
        ),
        needs=("network tools", "MariaDB"),
        inputs=(*ZONE, "resources", "vms", "federation", "cli", "operator", "examples"),
    ),
    Part(
        "shared-faults",
        "real servers whose disks, clocks, resolvers or addresses fail together; the floating"
        " IP, and the connections to its former holder; standing problems",
        (
            *files("tests/oned/processes", "shared_addresses shared_backup_problem shared_causes"),
            *files("tests/oned/processes", "shared_clocks shared_disks shared_dns full_disks"),
            *files("tests/oned/processes", "admin_reset shared_floating_ip shared_problems"),
            "tests/oned/processes/test_hanging_connections.py",
        ),
        needs=("network tools", "MariaDB"),
        inputs=(*ZONE, "resources", "packaging"),
    ),
    Part(
        "notifications",
        "real servers report faults and their ends to a mail server and a webhook",
        ("tests/oned/processes/test_notifications.py",),
        needs=("network tools",),
        inputs=(*ZONE, "resources", "cli"),
    ),
    Part(
        "recovery",
        "federated zones, standbys and copies of a zone, lost quorums, corrupt databases; "
        "real VMs while the leader is cut off or paused",
        (
            *files("tests/oned/processes", "copied_zone quorum_recovered silent_corruption"),
            "tests/oned/processes/test_newest_source.py",
            "tests/oned/processes/test_federation_failover.py",
            "tests/oned/processes/test_displaced_servers.py",
            "tests/oned/processes/test_standby_zone.py",
            "tests/operator/test_mysql_of_real_servers.py",
            "tests/operator/fixtures/test_same_apply.py",
            "tests/oned/processes/test_awaited_deposit.py",
            "tests/oned/processes/test_ageing_zone.py",
            "tests/oned/processes/test_lost_changes.py",
            "tests/oned/processes/test_encrypted_archive.py",
            "tests/oned/server/enrolment/test_sealed_zone.py",
            "tests/oned/processes/test_reverted_volumes.py",
            "tests/oned/processes/test_moved_server.py",
            *files("tests/cloud", "reverted_zone moved_zone"),
            "tests/cloud/test_takeover.py",
            "tests/cloud/test_total_loss.py",
            *files("tests/cloud", "later_host reclaiming"),
            "tests/oned/processes/test_hosts_after_the_backup.py",
            "proof/tests/test_vm_records.py",
            *files("tests/oned/processes", "federation_keys federation_recovery"),
            *files("tests/oned/processes", "key_of_credentials honest_logins"),
            "tests/oned/processes/test_federation_restore.py",
            "tests/cloud/test_faults.py::*[disconnected]",
            "tests/cloud/test_faults.py::*[paused]",
        ),
        needs=("network tools", "host lab", "MariaDB"),
        inputs=(*ZONE, "resources", "vms", "agent", "federation", "cli", "operator"),
    ),
    Part(
        "releases",
        "the [frozen data](frozen-data.md) of every release, in place and restored; the rolling "
        "upgrade from the last release",
        (
            *files("tests/releases", "frozen_zones frozen_conversion"),
            "tests/releases/test_frozen_hosts.py::test_open_orders_finish_on_a_real_host",
            "tests/oned/processes/test_upgrade_from_the_last_release.py",
        ),
        needs=("network tools", "host lab"),
        workers_per_cpu=1,
        inputs=(*ZONE, "resources", "vms", "agent", "federation", "cli"),
    ),
    Part(
        "limits",
        "each resource at all its limits at once; input that must stay accepted",
        (
            "tests/oned/limits/test_turns_at_the_limits.py::test_no_turn_is_long",
            "tests/oned/limits/test_turns_at_the_limits.py::*no_room_for_its_rules",
            "tests/oned/limits/test_terminated_vms.py",
            "tests/oned/console/test_old_zone.py",
            "tests/oned/limits/test_long_inputs.py::test_no_input_makes_a_decision_long",
            "tests/oned/console/test_long_answers.py::test_no_answer_makes_a_form_slow",
            "tests/releases/test_accepted_input.py",
        ),
        inputs=("api", "resources", "vms", "domain", "disks", "networks", "backups", "console"),
    ),
    Part(
        "services",
        "MariaDB, S3, HAProxy, Prometheus, the commands in the docs, protecting a running zone",
        (
            "tests/oned/api/test_ldap_logins.py",
            *files("tests/oned/processes", "protection_of_a_running_zone"),
            "tests/oned/importing/test_import_from_mariadb.py",
            "tests/oned/processes/test_zone_with_mysql.py",
            "tests/oned/storage/test_mysql.py",
            "tests/oned/storage/test_mysql_shared.py",
            "tests/alerts/test_alerts.py::test_alerts_fire_and_rest",
            "tests/alerts/test_scraped.py",
            "tests/alerts/test_cloud_scraped.py",
            *files("tests/docs", "commands_run demo_pages"),
            "tests/routing/",
            "tests/s3/",
        ),
        needs=(
            *("network tools", "HAProxy", "MariaDB", "OpenLDAP"),
            *("Prometheus", "API server", "S3 server"),
        ),
        inputs=(
            *ZONE,
            "resources",
            "import",
            "cli",
            "console",
            "operator",
            "chart",
            "examples",
            "manual",
            "go-programs",
        ),
    ),
    Part(
        "console",
        "Chromium on real servers: every page with axe-core, failovers, tenants, a real "
        "guest's screen",
        ("tests/console/",),
        needs=("browser", "host lab", "UEFI guest"),
        workers_per_cpu=0,
        inputs=(*METHODS, "console", "browser", "federation"),
    ),
    Part(
        "sign-on",
        "Chromium logs in through npm's oidc-provider, while leaders die, and through "
        "Keycloak, set up from the manual",
        files("tests/console", "sign_on keycloak"),
        needs=("browser", "OpenID provider", "Keycloak"),
        workers_per_cpu=0,
        inputs=("api", "resources", "console", "browser"),
    ),
    Part(
        "fireedge",
        "OpenNebula's Sunstone in Chromium: every page, its forms, a failover and two zones. "
        "Skipped unless `FIREEDGE_DIR` names a built `src/fireedge` of OpenNebula's "
        "`release-7.5.80`. "
        "`test_credentials.py` needs only its server, and no browser",
        ("tests/fireedge/",),
        needs=("browser", "OpenLDAP", "QR reader"),
        workers_per_cpu=0,
        inputs=(*METHODS, "federation"),
    ),
    Part(
        "clients",
        "Ansible's modules and `pyone` against real servers with dummy hosts; "
        "[OneFlow](../how-to/sunstone.md#install-the-programs) if `ONEFLOW_DIR` is set; "
        "Terraform if `TERRAFORM_PROVIDER_DIR` holds `terraform-provider-opennebula`",
        ("tests/clients/",),
        needs=("network tools", "Ansible"),
        workers_per_cpu=1,
        inputs=(*METHODS, "examples"),
    ),
    Part(
        "bare-metal",
        "the Debian package, the floating IP and OpenNebula's HA guide, on hosts with systemd",
        ("tests/hosts/",),
        needs=("network tools", "MariaDB", "Debian machines"),
        inputs=(*ZONE, "cli", "packaging"),
    ),
    Part(
        "installation",
        "`oned bootstrap` and `join`; the installation page, up to a guest and a restore",
        files("tests/hosts", "bootstrap installation_page"),
        needs=("network tools", "host lab", "Debian machines", "plain hosts"),
        workers_per_cpu=0,
        inputs=(*ZONE, "cli", "packaging", "host-checks"),
    ),
    Part(
        "packages",
        "the `.deb` on Debian 11 to 13, the `.rpm` under `rpm`, and the upgrade of a zone from "
        "the former release's package",
        files("tests/hosts", "packages package_upgrade upgrade_of_an_unprotected_zone"),
        needs=("network tools", "ShellCheck", "Debian 11 to 13", "former package"),
        workers_per_cpu=0,
        inputs=(*ZONE, "cli", "packaging"),
    ),
    Part(
        "publishing",
        "`make publish` with a real registry, two architectures and cosign",
        ("tests/publishing/",),
        needs=("Helm", "registry", "cosign"),
        inputs=("chart", "packaging"),
    ),
    Part(
        "apiserver",
        "operator and chart against a real API server without nodes; kstatus and Argo CD's "
        "health check",
        ("tests/apiserver/", "tests/gitops/"),
        needs=("Helm", "API server", "cert-manager", "kstatus", "Lua"),
        inputs=(*OPERATOR, "examples", "go-programs"),
    ),
    Part(
        "old-programs",
        "with the oldest versions: `apiserver` on Kubernetes and Helm, the queries on SQLite, the "
        "copy and the import on MariaDB; a restic that is too old",
        ("tests/oldest/",),
        command=" ".join(
            (
                "-m lab.oldest pytest -q -n2 --hypothesis-profile=ci tests/oldest tests/apiserver",
                "tests/oned/storage tests/oned/model tests/oned/resources tests/oned/importing",
                *files("tests/oned/processes", "demo zone_with_mysql"),
            )
        ),
        needs=("network tools", "host lab", "API server", "cert-manager", "oldest programs"),
        inputs=(*OPERATOR, *METHODS, "database", "import", "examples", "oldest-versions"),
    ),
)

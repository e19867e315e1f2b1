"""Declares the parts that CI runs for every commit."""

from tests.parts.kubernetes import on_kind
from tests.parts.part import Part, files

QUICK = (
    Part("ruff", "style and formatting", command="-m tools.lint lint format"),
    Part("unit", "tests without a marker, unless another part names them", workers_per_cpu=1),
    Part(
        "smoke",
        "a few seeds of the simulator; three real servers run a VM and lose their leader; budgets"
        " of cost",
        (
            "tests/costs/test_budgets.py",
            "tests/oned/processes/test_demo.py",
            "proof/tests/test_sim.py::*[first]",
            "proof/tests/test_sim_cloud.py::test_the_first_seeds_break_no_rule",
        ),
        workers_per_cpu=1,
    ),
)

LINT = Part(
    "lint",
    "ruff, mypy, import contracts, generated files, `make site`; Biome and tsc, from npm, on "
    "JavaScript that `tools/javascript/unchecked.txt` does not list",
    command="-m tools.lint",
    needs=("Biome and tsc", "Zensical"),
    background=True,
    inputs=("repository", "manual"),
)

SYSTEM = (
    Part(
        "samples",
        "samples of the simulator, the mutants and the exhaustive search; the operator killed"
        " at every call",
        (
            *files("proof/tests", "sim sim_cloud mutants exhaust linearizability"),
            *files("tests/operator/convergence", "interruption model_world protocols_in_a_world"),
            "tests/oned/raft/test_reads.py",
        ),
        workers_per_cpu=1,
        background=True,
    ),
    Part(
        "long-unit",
        "the slowest unit tests, and those of the console, federation and import",
        (
            *files("tests/oned/agent", "lvm_volumes captures"),
            *files("tests/oned/api", "simple_http activation backup_over_http api_limits"),
            "tests/oned/api/test_rights_do_not_grow.py",
            *files("tests/oned/api", "audit_changes audit_replay disconnects"),
            "tests/oned/cli/test_onedb_command.py",
            "tests/oned/console/",
            *files("tests/oned/controller", "host_probe many_hosts"),
            "tests/oned/federation/",
            "tests/oned/fitness/test_hosts.py",
            "tests/oned/importing/",
            *files("tests/oned/node", "own_writes snapshot_streams peer_calls onegate_failover"),
            "tests/oned/node/test_replaced_server_returns.py",
            *files("tests/releases", "public_names released zone_config"),
            "tests/oned/api/test_xmlrpc_codec.py",
            "tests/oned/raft/test_core_under_faults.py",
            "tests/oned/template/test_template_forms.py",
            "tests/oned/resources/test_guards.py",
            "tests/operator/reconcile/test_diagnosis_properties.py",
            *files("tests/oned/resources/all_methods", "markup_in_texts method_effects"),
            "tests/oned/resources/vms/lifecycle/test_interruptions.py",
            "tests/oned/resources/backups/test_chains_after_a_restore.py",
            "tests/oned/resources/backups/test_firmware_state.py",
            *files("tests/oned/resources/zone", "fsck reclaiming reclaimed_references restores"),
            "tests/oned/resources/zone/test_records_decide.py",
            *files(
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
            *files("tests/operator/plugin", "plugin plugin_operations"),
            *files("tests/tools", "dependency_bounds test_status"),
            "tests/oned/test_no_decision_by_wording.py",
        ),
        workers_per_cpu=1,
    ),
    Part(
        "programs",
        "unit tests that need Helm, actionlint, promtool, OpenSSH, Zensical or libvirt's schema; "
        "the oldest Kubernetes accepts the chart and the examples",
        (
            "tests/oned/cli/test_shared_files.py",
            "tests/oned/model/test_encryption.py",
            "tests/oned/net/test_ssh_files.py",
            *files("tests/oned/resources/vms/machine", "cpus dedicated vm_hardware"),
            "tests/alerts/test_alerts.py",
            "tests/chart/",
            "tests/docs/test_site.py",
            "tests/workflows/",
        ),
        needs=(
            "OpenSSH",
            "Helm",
            "oldest Kubernetes",
            "Prometheus",
            "host lab",
            "ShellCheck",
            "actionlint",
            "Zensical",
        ),
        workers_per_cpu=1,
    ),
    Part(
        "host-python",
        "the agent's modules, and its tests that need no server, on the oldest Python of a host",
        ("tests/oned/agent/test_host_python.py",),
        needs=("hosts' Python", "host lab"),
        workers_per_cpu=0,
    ),
    Part(
        "scripts",
        "Chromium opens each page of the console, and searches the manual; Biome and tsc reject "
        "a faulty script",
        (
            "tests/console/test_smoke.py",
            "tests/docs/test_search.py",
            "tests/tools/test_javascript.py",
        ),
        needs=("browser", "Biome and tsc", "Zensical"),
        workers_per_cpu=0,
    ),
    Part(
        "old-data",
        "samples of the [frozen data](frozen-data.md): in place, restored, and converted while "
        "leaders die",
        (
            "tests/releases/test_frozen_zones.py::test_in_place[0.2]",
            "tests/releases/test_frozen_zones.py::test_after_a_restore[0.1-plain.bck]",
            "tests/releases/test_frozen_conversion.py::*[0.3]",
        ),
        needs=("network tools",),
    ),
    Part(
        "processes",
        "tests marked `integration`: real servers and clients, and each VM operation on real "
        "hypervisors",
        needs=("network tools", "host lab", "MariaDB"),
    ),
    on_kind(
        "kind",
        "the images start from bytecode; a zone on Kubernetes is created, loses its leader and "
        "is rolled",
        (
            *files("tests/e2e", "images ready_zone leader_pod_killed"),
            "tests/e2e/test_rolling_update.py::test_roll_changes_the_leader_once",
        ),
    ),
)

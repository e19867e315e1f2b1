"""Every source file is an input of some part, and a change makes no more parts due than it must."""

import subprocess
from collections import defaultdict

import pytest

from proof.mutants.catalogue import MUTANTS
from proof.mutants.mutant import is_test
from tests.parts import PARTS, SLOW, SUITES
from tests.parts.groups import EVERY_PART, INPUT_GROUPS
from tests.parts.inputs import Inputs, group_of
from tools.commands import ROOT

PRODUCT = ("oned/", "operator/", "crds/", "charts/", "packaging/", "requirements/", "Dockerfile")
SLOW_NAMES = {part.name for part in SLOW}


@pytest.fixture(scope="module")
def inputs():
    if not (ROOT / ".git").exists():
        pytest.skip("needs a git repository")
    return Inputs(ROOT)


@pytest.fixture(scope="module")
def parts_of(inputs):
    """The names of the parts that have a file as an input, by its path."""
    names = defaultdict(set)
    for part in PARTS.values():
        for file in set().union(*inputs.of(part).values()):
            names[file].add(part.name)
    return names


def test_every_source_file_is_an_input_and_the_product_is_one_of_a_slow_part(parts_of):
    tracked = subprocess.check_output(["git", "ls-files"], cwd=ROOT, text=True).splitlines()
    sources = [file for file in tracked if not file.endswith((".md", ".csv"))]
    sources = [file for file in sources if (ROOT / file).exists()]
    assert "oned/src/oned/raft/log.py" in sources
    assert [file for file in sources if not parts_of[file]] == [], "see tests/parts/groups.py"
    product = [file for file in sources if file.startswith(PRODUCT)]
    assert [file for file in product if not parts_of[file] & SLOW_NAMES] == []


def test_no_group_catches_a_new_package():
    assert group_of("oned/src/oned/new/__init__.py") == group_of("new.py") == ""


def test_every_prefix_matches_a_file_and_every_group_is_used(inputs):
    for group, prefixes in INPUT_GROUPS.items():
        for prefix in prefixes:
            files = (file for file in inputs.files if file.startswith(prefix))
            assert group in map(group_of, files), prefix
    used = {group for part in PARTS.values() for group in part.inputs}
    assert {*used, *EVERY_PART} == INPUT_GROUPS.keys()
    assert [part.name for part in SLOW if not part.inputs] == []


@pytest.mark.parametrize(
    ("file", "names"),
    [
        ("oned/src/oned/console/static/base.css", "console sign-on kind-ingress"),
        ("tests/cloud/test_ceph.py", "ceph"),
        ("tests/e2e/test_sealed_backup.py", "kind-sealed"),
        ("tests/hosts/conftest.py", "bare-metal installation packages"),
        ("lab/openid/provider.mjs", "sign-on"),
        ("docs/tutorial/first-vm.md", "guests services kind-features kind-profile"),
        ("tests/parts/hosts.py", ""),
        ("proof/results/mutants.csv", ""),
    ],
)
def test_a_file_is_an_input_of_only_these_slow_parts(parts_of, file, names):
    assert (ROOT / file).exists()
    assert parts_of[file] & SLOW_NAMES == set(names.split())


@pytest.mark.parametrize(
    ("file", "name"),
    [
        ("tests/cloud/storage_hosts/ceph.py", "ceph"),
        ("lab/cloudlab/host/proxy.py", "migration"),
        ("lab/operatorlab/simulator.py", "apiserver"),
        ("proof/mutants/faults/__init__.py", "mutants"),
        ("proof/mutants/__main__.py", "mutants"),
    ],
)
def test_code_that_is_used_without_an_import_statement_is_an_input(parts_of, file, name):
    assert name in parts_of[file]


def test_no_test_file_is_support_code_of_a_slow_part(inputs):
    support = set().union(*(inputs.of(part)["support"] for part in SLOW))
    assert [file for file in support if file.startswith(SUITES) and "/test_" in file] == []


def test_the_source_and_the_test_of_each_mutant_are_inputs_of_its_part(parts_of):
    tests = {mutant.runs.partition("::")[0] for mutant in MUTANTS if is_test(mutant.runs)}
    assert tests == set(INPUT_GROUPS["tests-of-mutants"])
    for mutant in MUTANTS:
        name = "unit-mutants" if is_test(mutant.runs) else "mutants"
        for edit in mutant.edits:
            assert name in parts_of[f"oned/src/{edit.module.replace('.', '/')}.py"], edit.module

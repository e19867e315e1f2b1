"""The Python names of earlier releases still work."""

from __future__ import annotations

import ast
import dataclasses
import inspect
import pkgutil
import re
import subprocess
import sys
from importlib import import_module

import pytest
import yaml

from lab import compat as lab_aliases
from lab import history
from oned.compat import ALIASES
from oned.model.calls.failures import Failure
from oned.model.vm_states import State
from oned.resources.vms.model import Vm
from onezone_operator import compat as operator_aliases
from tools.releases import python_names, released


def python(*arguments: str) -> str:
    done = subprocess.run(
        [sys.executable, *arguments], cwd=history.ROOT, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def modules(commit, source, folder):
    try:
        history.extract(commit, folder, source)
    except history.UnknownCommit as error:
        pytest.skip(str(error))
    for path in (folder / source).rglob("*.py"):
        name = ".".join(path.relative_to(folder / source).with_suffix("").parts)
        yield name.removesuffix(".__init__"), path


def defined_names(path):
    for node in ast.parse(path.read_text()).body:
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
            yield node.name
        elif isinstance(node, (ast.Assign, ast.AnnAssign)):
            for target in getattr(node, "targets", None) or [node.target]:
                yield from (it.id for it in getattr(target, "elts", [target]) if hasattr(it, "id"))


@pytest.mark.parametrize("commit", history.RELEASES.values())
@pytest.mark.parametrize("source", ["oned/src", "operator/src"])
def test_every_module_of_a_release_imports_and_is_loaded_once(commit, source, tmp_path):
    by_file = {}
    for name, _ in modules(commit, source, tmp_path):
        module = import_module(name)
        if hasattr(module, "__file__"):
            by_file[module.__file__] = module
    assert by_file
    for file, module in by_file.items():
        assert (
            file.removesuffix(".py")
            .removesuffix("/__init__")
            .endswith(module.__name__.replace(".", "/"))
        )


@pytest.mark.parametrize("commit", history.RELEASES.values())
@pytest.mark.parametrize("source", ["oned/src", "operator/src"])
def test_every_public_name_of_a_release_is_still_there(commit, source, tmp_path):
    """A star gave them too, unless their module had a list: ``test_released`` checks those."""
    lost = set()
    for name, path in modules(commit, source, tmp_path):
        defined = set(defined_names(path))
        if "__all__" in defined:
            gone = {each for each in defined if not hasattr(import_module(name), each)}
        else:
            gone = defined - python_names.starred(name)
        lost.update(f"{name}.{each}" for each in gone if not each.startswith("_"))
    internal = yaml.safe_load((released.RECORDS / "removed_internal_names.yaml").read_text())
    lost -= {f"{entry['package']}.{name}" for entry in internal for name in entry["names"]}
    lost -= {f"{group}.{name}" for _, group, name in released.excused("Exported Python names")}
    assert not lost, f"keep them, or add them to oned.compat.moved_names: {sorted(lost)}"


def test_helpers_without_a_successor_still_work():
    checks, text = import_module("oned.methods.checks"), import_module("oned.template.text")
    assert (text.quoted('a "b"'), checks.integer({"CPU": " 2"}, "CPU")) == (r'"a \"b\""', 2)
    checks.choose(values := {"TYPE": "VNC"}, "TYPE", "vnc", "spice")
    assert values == {"TYPE": "vnc"}
    assert import_module("oned.resources.images.model").parse_size("10") == 10
    assert import_module("oned.state.orders").delete("vm", 3).sql.startswith("DELETE FROM")
    assert "userset" in import_module("oned.schema").acl.columns
    for refuse in (
        lambda: checks.refuse_later({"PCI": "YES"}, "PCI"),
        lambda: import_module("oned.resources.vms.hardware").check_queues({"Q": "100"}, "Q"),
        lambda: import_module("oned.resources.networks.model").check_link({"BRIDGE": "a/b"}),
    ):
        with pytest.raises(Failure):
            refuse()


def test_a_dataclass_can_still_be_defined_in_the_block_that_deferred_its_methods():
    with import_module("oned.cli.lazy_dataclasses").compiled_on_first_use():
        disk = dataclasses.make_dataclass("Disk", ["size"])
    assert repr(disk(1)) == "Disk(size=1)"


def test_each_alias_is_the_current_object():
    for former, current in (ALIASES | lab_aliases.ALIASES | operator_aliases.ALIASES).items():
        module, _, name = former.partition(":")
        if "(" in name:
            function = pkgutil.resolve_name(former.partition("(")[0])
            assert current in inspect.signature(function).parameters, former
        elif "." in name and ":" in current:
            assert pkgutil.resolve_name(former) is pkgutil.resolve_name(current), former
        elif "." in name:
            owner = pkgutil.resolve_name(former.rpartition(".")[0])
            assert hasattr(owner, current) or current in inspect.signature(owner).parameters, former
        elif current and name != "*":
            found = pkgutil.resolve_name(former) if name else import_module(module)
            assert found is pkgutil.resolve_name(current), former


def used_paths(path):
    """What a file imports, and the dotted names in its strings and prose."""
    text = path.read_text()
    for dotted in re.findall(
        r"(?<![\w./-])(?:oned|onezone_operator|proof|benchmarks)(?:\.\w+)+", text
    ):
        yield from (dotted.rsplit(".", cut)[0] for cut in range(dotted.count(".")))
    for module, names in re.findall(r"^ *from ([\w.]+) import (\([^)]*\)|.*)", text, re.MULTILINE):
        for name in re.findall(r"(?:^|[(,])\s*(\w+)", names):
            yield from (f"{module}.{name}", f"{module}:{name}")


@pytest.mark.skipif(not history.is_available(), reason="needs a clone")
def test_the_project_uses_no_former_path():
    former = (ALIASES | lab_aliases.ALIASES | operator_aliases.ALIASES).keys()
    about_them = (
        *("compat", "test_aliases.py", "moved_modules.py", "test_upgrade_", "versions.md"),
        *("e2e/releases.py", "full_zone.py", "upgrade-notes", "test_former_calls.py"),
    )
    files = subprocess.check_output(
        ["git", "ls-files", "*.py", "*.md", "*.toml", "Makefile"], cwd=history.ROOT, text=True
    )
    assert not [
        (file, used)
        for file in files.splitlines()
        if not any(part in file for part in about_them)
        for used in former & set(used_paths(history.ROOT / file))
    ]


def test_renamed_attribute_has_the_same_value():
    assert Vm(oid=1, name="vm", stime=0, state=3, lcm_state=3).phase is State.RUNNING


def test_former_names_load_only_what_is_used():
    code = """
import sys, oned
print(*sorted(name for name in sys.modules if name.startswith("oned.")))
from oned.state import history
from oned.hooks import cards
from oned.methods.failures import later
print(history.__name__, cards.__name__, later.__name__)
print(oned.lifecycle.states.__name__)
print("oned.resources" in sys.modules)
"""
    assert python("-c", code).splitlines() == [
        "oned.compat oned.compat.finder oned.compat.moved_modules oned.compat.moved_names",
        "oned.model.tables.zone_history oned.leader_hooks.interfaces not_supported",
        "oned.model.vm_states",
        "False",
    ]


def test_former_module_runs_as_a_program():
    assert python("-m", "proof.hostlab", "--help").startswith("usage: python -m lab.hostlab")


@pytest.mark.parametrize("package", ["oned", "oned.state", "oned.hooks"])
def test_unknown_names_still_fail(package):
    assert not hasattr(import_module(package), "missing")
    with pytest.raises(ModuleNotFoundError, match=f"{package}.missing"):
        import_module(f"{package}.missing")

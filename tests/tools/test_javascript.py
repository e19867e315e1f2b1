"""New scripts must pass the real Biome and tsc. Those of release 0.5 are not checked."""

import shutil

import pytest

from tools import commands, javascript

STATIC = "oned/src/oned/console/static"
GOOD = """\
import { live, request } from "../connection.js";
import { h } from "../dom.js";
import { PAGES } from "../routes.js";
import { heading, named, table } from "../widgets.js";

/** @param {string} title */
export function summary(title) {
  return [
    heading(title, { detail: live.answers.account?.data.user }),
    table({}, Object.keys(PAGES), undefined, { sort: "name" }),
    h("button", { onclick: () => request("DELETE", "session") }, named(title)),
  ];
}
"""
LINT_ERROR = "debugger;\n"
TYPE_ERROR = "export const size = Math.abs(1).length;\n"


@pytest.fixture
def checkout(tmp_path):
    shutil.copytree(commands.ROOT / STATIC, tmp_path / STATIC)
    commands.run("git", "init", "--quiet", tmp_path)
    return tmp_path


def test_a_good_script_passes_although_it_imports_faulty_old_ones(checkout):
    (checkout / STATIC / "pages/new.js").write_text(GOOD)
    with (checkout / STATIC / "dom.js").open("a") as old:
        old.write(LINT_ERROR + TYPE_ERROR)
    assert javascript.check(checkout) == {}


@pytest.mark.parametrize("name", [f"{STATIC}/pages/dom.js", "elsewhere.mjs"])
def test_a_faulty_new_script_fails_both_tools(checkout, name):
    (checkout / name).write_text(LINT_ERROR + TYPE_ERROR)
    failures = javascript.check(checkout)
    assert f"{name}:1:1 lint/suspicious/noDebugger" in failures["biome"]
    assert f"{name}(2,33): error TS2339" in failures["tsc"]


def test_an_import_that_an_old_script_does_not_export_fails(checkout):
    (checkout / STATIC / "new.js").write_text('import { absent } from "./dom.js";\nabsent();\n')
    assert "'absent'" in javascript.check(checkout)["tsc"]


def test_only_existing_scripts_of_release_0_5_are_unchecked():
    released = commands.output("git", "ls-tree", "-r", "--name-only", "b47dec71").splitlines()
    assert javascript.UNCHECKED.issubset(released)
    assert javascript.UNCHECKED.issubset(javascript.list_scripts(commands.ROOT))

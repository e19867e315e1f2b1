"""Files and other users' text on their way through the commands, against the real API."""

import asyncio
import json
import subprocess
import sys
from pathlib import Path

import click
import pytest
import yaml
from lxml import etree

from oned.cli import programs
from oned.cli.command import exit_code, run
from oned.cli.declare import values, vm_values
from oned.cli.declare.program import Column
from oned.cli.programs.onetemplate import user_inputs
from oned.cli.toolkit.tables import ListOptions, Table
from tests.oned.api.conftest import config, database, server, sources

__all__ = ["config", "database", "server", "sources"]  # fixtures

ANN = ("--user", "ann", "--password", "a-secret")
CONTROLS = "\x7f\x85\x9b\x9d\u202e\u2066"


@pytest.fixture
def typed(server, capsys, monkeypatch, tmp_path):
    """Run a command as oneadmin, check its exit code, and return all that it printed."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("ONE_XMLRPC", f"http://127.0.0.1:{server.port}/RPC2")
    monkeypatch.setenv("ONE_AUTH", "auth")
    save("auth", b"oneadmin:opennebula\n")

    def call(program, words, piped):
        with save("piped", piped).open() as stdin:
            monkeypatch.setattr("sys.stdin", stdin)
            return exit_code(programs.load(program), program, words)

    async def command(line, *more, piped=b"", code=0):
        program, *words = line.split()
        found = await asyncio.to_thread(call, program, [*words, *more], piped)
        printed = "".join(capsys.readouterr())
        assert found == code, printed
        return printed

    return command


def save(name, content):
    path = Path(name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)
    return path


async def template_of(typed, line, part="TEMPLATE"):
    [found] = json.loads(await typed(line, "-j")).values()
    return found[part]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-be"])
async def test_files_from_windows(typed, encoding):
    save("auth", "\r\noneadmin:opennebula\r\n".encode(encoding))
    save("password", "a-secret\r\n".encode(encoding))
    save("file", 'NAME=t\r\nA="ü\r\nb"\r\n'.encode(encoding))
    await typed("oneuser create ann -r password")
    await typed("onetemplate create file", *ANN)
    await typed("onetemplate update t -a", piped='B=""\r\n'.encode(encoding))
    assert await template_of(typed, "onetemplate show t") == {"A": "ü\nb", "B": ""}


async def test_values_stay_values_when_an_administrator_passes_them_on(typed, monkeypatch):
    await typed("oneuser create ann a-secret")
    xml = b"<T><A>x y\\</A><B> VM_USE_OPERATIONS=delete #</B></T>"
    await typed("oneuser update ann -a", *ANN, piped=xml)
    before = await template_of(typed, "oneuser show ann")
    await typed("oneuser umask ann")
    monkeypatch.setenv("EDITOR", "sed -i $aC=1")
    await typed("oneuser update ann")
    assert await template_of(typed, "oneuser show ann") == {**before, "C": "1"}


async def test_user_inputs_do_not_borrow_the_rights_of_an_administrator(typed):
    await typed("oneuser create ann a-secret")
    text = rb'NAME=t CPU=1 MEMORY=64 USER_INPUTS=[A:="O|fixed|||x|y z\\", B="O|fixed|||C=1 #",'
    await typed("onetemplate create", *ANN, piped=text + b'D="O|text|"]')
    # Only release 0.2 let a tenant store this input.
    await typed("onetemplate update t", piped=text + b'CPU_COST="O|fixed|||0"]')
    assert "would set CPU_COST" in await typed("onetemplate instantiate t", code=255)
    await typed("onetemplate instantiate t --hold --user-inputs CPU_COST=2")
    found = await template_of(typed, "onevm show 0", "USER_TEMPLATE")
    assert (found["A"], found["B"], found.get("C")) == ("x|y z\\", "C=1 #", None)


async def test_controls_are_escaped_and_documents_stay_faithful(typed):
    value = f"ü<{CONTROLS}"
    await typed("onetemplate create", piped=f'NAME=t A="{value}"'.encode())
    shown = {form: await typed(f"onetemplate show t {form}") for form in ("", "-j", "-y", "-x")}
    error = await typed("onetemplate show", value, code=255)
    assert not set(CONTROLS) & set("".join([error, *shown.values()]))
    assert json.loads(shown["-j"])["VMTEMPLATE"]["TEMPLATE"]["A"] == value
    assert yaml.safe_load(shown["-y"])["VMTEMPLATE"]["TEMPLATE"]["A"] == value
    assert etree.fromstring(shown["-x"]).findtext("TEMPLATE/A") == value


def test_prompts_are_escaped(monkeypatch, capsys):
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("click.termui.visible_prompt_func", lambda text: click.echo(text) or "")
    assert user_inputs.answer("A", "O|text|a\x9b||b\u202e") == "b\u202e"
    assert r"(A) a\u009b [b\u202e]" in "".join(capsys.readouterr())


def test_cells_are_neither_controls_nor_formulas():
    table = Table([Column("NAME", "", 20, str, left=True)])
    assert table.render(["a\x9b\nb"], ListOptions(header=False)) == r"a\u009b\nb"
    formulas, plain = ["=1+1", "+A1", "@A1", "-2+3", " =1"], ["-", "-1", "-0.5", "-2G", "a=b"]
    cells = table.render(formulas + plain, ListOptions(csv=True, header=False)).splitlines()
    assert cells == [f"'{each}" for each in formulas] + plain


def test_sizes_in_cells():
    swap = etree.fromstring("<DISK><TYPE>swap</TYPE><SIZE>10</SIZE></DISK>")
    assert vm_values.disk_image(swap) == "10M"
    for text in ("2 GB", "--5", "9" * 5000):
        assert values.size(".")(etree.fromstring(f"<SIZE>{text}</SIZE>")) == text


async def test_csv_for_existing_scripts(typed):
    assert await typed("oneuser list --csv --no-header -l ID,ENAB -f ENAB=yes,ID=0") == "0,yes\n"
    assert await typed("oneacl list --csv --no-header -l USER,OPE_UMAC -f ID=0") == "@1,---c\n"


@pytest.mark.parametrize(
    ("layout", "code", "printed"),
    [
        (':name:\r\n\t:size: "5"\r\ndefault:\r\n- name\r\n- :ENAB', 0, "NAME  ENAB\nonead yes\n"),
        (":NAME:\n  :szie: 5\n:NMAE:\n  :size: 5", 0, "ignored: :szie of NAME, NMAE\n"),
        (":NAME:\n  :size:", 255, ":size of NAME must be an integer"),
        (":NAME:\n  :left: maybe", 255, ":left of NAME must be YES or NO"),
        (":default: 5", 255, "a list of columns"),
        ("- a", 255, "the file must hold"),
        ("a: [", 255, "not valid YAML"),
    ],
)
async def test_layout_files(typed, layout, code, printed):
    save(".one/cli/oneuser.yaml", layout.encode("utf-16"))
    assert printed in await typed("oneuser list -f ID=0", code=code)


@pytest.mark.parametrize(
    ("line", "variables", "message"),
    [
        ("onevm create /dev/zero", {}, "larger than"),
        ("onevm create --memory 0.1m", {}, "a whole number of MB"),
        ("onevm create --context A=1]B=[C=2", {}, "after --context"),
        ("onevm hold 5..3,7", {}, "reversed"),
        ("onevm hold 9999999999..9999999999", {}, "above the limit"),
        ("onevm list --delay nan", {}, "delay"),
        ("onecluster create B\udcfcro", {}, "not valid UTF-8"),
        ("onecluster create a\x1bb", {}, "U+001B"),
        ("oneuser update 0", {"EDITOR": "'vi"}, "EDITOR is not a valid command line"),
        ("oneuser update 0", {"EDITOR": "rm"}, "cannot be read"),
        ("oneuser list", {"ONE_XMLRPC": "http://127.0.0..1/"}, "is no URL"),
        ("oneuser list", {"ONE_XMLRPC": "http://127.0.0.1 :1/"}, "is no URL"),
        ("oneuser list", {"ONE_DISABLE_SSL_VERIFY": "maybe"}, "must be YES or NO"),
    ],
)
async def test_mistakes_get_a_message(typed, monkeypatch, line, variables, message):
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert message in await typed(line, code=255)


async def test_latin_1_on_standard_input_is_named(typed):
    assert "Latin-1" in await typed("onevm create", piped=b"NAME=B\xfcro", code=255)


def test_a_full_disk_and_closed_input_get_one_line():
    script = '"$0" create --dry --name a <&- >/dev/full'
    command = ["/bin/sh", "-c", script, Path(sys.executable).with_name("onevm")]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (255, "onevm: No space left on device\n")


def test_a_bug_shows_its_traceback_only_on_request(monkeypatch, capsys):
    faulty = click.Command("faulty", callback=lambda: 1 / 0)
    monkeypatch.delenv("ONE_DEBUG", raising=False)
    with pytest.raises(SystemExit, match="255"):
        run(faulty, "faulty", [])
    assert capsys.readouterr().err.startswith("faulty failed unexpectedly: ZeroDivisionError")
    monkeypatch.setenv("ONE_DEBUG", "1")
    with pytest.raises(ZeroDivisionError):
        run(faulty, "faulty", [])
